import AdminAPI
import BackupFormat
package import Client
import Replication
import SQLText

/// Turns an embedded database into a space of kind `postgres` (docs/decisions/0096-converting-a-database.md).
package final class SpaceConversion {
    package struct Outcome: Codable {
        package var name: String
        /// Nil unless the database was converted.
        package var kept_as: String?
        package var tables = 0
        /// What keeps the database from being converted.
        package var obstacles: [String] = []
        /// The constraints that old rows fail. They hold for new rows only.
        package var not_valid: [String] = []
    }

    /// A session may be silent for as long as the other side takes for a table or an index.
    private static let timeoutMilliseconds = PostgresContents.timeoutMilliseconds.restore
    /// In place of a `DumpHeader`. Without roles, the copy belongs to the role that all writers share.
    private static let header = Array("[]\n".utf8)

    private let name: String
    private let keptName: String
    private let stagedName: String
    private let cluster: ClusterClient
    private let source: DatabaseContents
    private let copy: PostgresContents
    private let announce: (String) -> Void

    /// - Parameter announce: told of each step as it begins.
    package init(
        of name: String, keptAs keptName: String?, in cluster: ClusterClient, announce: @escaping (String) -> Void
    ) {
        self.name = name
        self.keptName = keptName ?? "\(name.prefix(54)).embedded"
        self.stagedName = Self.stagedPrefix(name) + String(UInt32.random(in: 0 ... .max), radix: 16)
        self.cluster = cluster
        self.source = DatabaseContents(cluster: cluster, name: name)
        self.copy = PostgresContents(cluster: cluster, name: self.stagedName)
        self.announce = announce
    }

    private static func stagedPrefix(_ name: String) -> String { "\(name.prefix(40)).convert-" }

    /// Whether a conversion has staged the space, and not a restore.
    package static func isStaged(_ stagedName: String, for name: String) -> Bool {
        stagedName.hasPrefix(self.stagedPrefix(name))
    }

    /// A dry run loads a copy too, but neither stops writes nor compares rows. It leaves other conversions alone.
    ///
    /// - Parameter interruption: a reason to give up, which allows writes again. It is not asked once the swap has begun.
    package func run(isDry: Bool, interruption: @escaping Impatience.Objection) throws -> Outcome {
        let spaces = try self.cluster.ask(.space(.list), for: SpaceList.self).spaces
        let live = try self.live(among: spaces)
        var outcome = Outcome(name: self.name, obstacles: try self.obstacles(of: live, among: spaces))
        guard outcome.obstacles.isEmpty else { return outcome }
        for leftover in spaces where !isDry && leftover.replaces == self.name {
            if Self.isStaged(leftover.name, for: self.name) { try self.drop(leftover.name) }
        }
        defer { if outcome.kept_as == nil { self.giveUp(hasMark: !isDry) } }
        try self.stage(like: live)
        if !isDry { try self.stopWrites() }
        try self.watchingNode(unless: interruption) { objection in
            try self.copyAndCompare(&outcome, isDry: isDry, objection)
        }
        if let reason = interruption() { throw ClientError(description: reason) }
        guard !isDry, outcome.obstacles.isEmpty else { return outcome }
        try self.swap()
        outcome.kept_as = self.keptName
        return outcome
    }

    // MARK: Before the copy

    private func live(among spaces: [SpaceInfo]) throws -> SpaceInfo {
        guard let live = spaces.first(where: { $0.name == self.name }), live.kind == .database else {
            throw BackupError("there is no space '\(self.name)' of kind database")
        }
        guard live.retired != true else { throw BackupError("'\(self.name)' has been converted already") }
        let version = try self.cluster.ask(.node(.list), for: NodeList.self).version ?? 0
        guard version >= Int(Feature.conversions.version) else {
            throw BackupError("a conversion needs all nodes to be upgraded: see `kintsugi node list`")
        }
        return live
    }

    private func obstacles(of live: SpaceInfo, among spaces: [SpaceInfo]) throws -> [String] {
        var obstacles = try self.obstaclesInSchema()
        if [live.strategy, live.asked?.strategy].contains(.primaryBackup) {
            obstacles.append("a crash under primary-backup could undo the stop of writes: switch to consensus first")
        }
        if spaces.contains(where: { $0.name == self.keptName }) {
            obstacles.append("there is a space '\(self.keptName)' already: choose another name with --keep-as")
        }
        return obstacles
    }

    private func obstaclesInSchema() throws -> [String] {
        try self.cluster.retrying {
            try self.source.connect().column("SELECT object || ': ' || reason FROM kintsugi.obstacles")
        }
    }

    private func stage(like live: SpaceInfo) throws {
        self.announce("creating \(self.stagedName)")
        var settings = SpaceSettings(strategy: live.strategy)
        settings.replaces = self.name
        // The functions of these extensions need no installation in an embedded database.
        settings.extensions = ["citext", "pgcrypto", "uuid-ossp"]
        try self.cluster.retrying {
            try self.drop(self.stagedName)
            let request = SpaceRequest.create(name: self.stagedName, kind: .postgres, settings: settings)
            _ = try self.cluster.askOnce(.space(request), for: SpaceList.self)
        }
    }

    private func stopWrites() throws {
        self.announce("stopping writes")
        let mark = ConversionMark.view(of: self.stagedName)
        try self.cluster.retrying {
            // An attempt whose answer was lost may have left the mark, which now refuses this write too.
            guard (try? self.source.connect().run("SELECT * FROM \(mark)")) == nil else { return }
            try self.source.connect().run("CREATE VIEW \(mark) AS SELECT 1")
        }
    }

    // MARK: The copy

    /// Writes are stopped meanwhile, so the conversion gives up if the node that has its sessions goes silent.
    private func watchingNode(
        unless interruption: @escaping Impatience.Objection, _ body: (@escaping Impatience.Objection) throws -> Void
    ) throws {
        let silence = SilenceWatch(of: try self.cluster.preferred(), in: self.cluster)
        let objection: Impatience.Objection = { interruption() ?? silence.objection() }
        do {
            try DropWatch(self.stagedName, in: self.cluster).run(unless: objection) { try body(objection) }
        } catch {
            guard let reason = silence.objection() else { throw error }
            self.cluster.refresh()
            throw BackupError("\(reason), so '\(self.name)' stays as it was: repeat the command")
        }
    }

    private func copyAndCompare(_ outcome: inout Outcome, isDry: Bool, _ objection: @escaping Impatience.Objection)
        throws
    {
        // The schema may have changed before the writes stopped.
        outcome.obstacles = try self.obstaclesInSchema()
        guard outcome.obstacles.isEmpty else { return }
        self.announce("copying")
        let session = try LentSession(self.connectToSource(), unless: objection)
        defer { session.end() }
        if let refusal = try self.copy.loadDump(of: session.address, after: Self.header) {
            outcome.obstacles = ["PostgreSQL refuses the copy: \(refusal)"]
            return
        }
        self.announce("comparing")
        let copy = try self.copy.connect(Self.timeoutMilliseconds, forSQL: true, asAdministrator: true)
        let comparison = try DatabaseComparison(self.connectToSource(), with: copy)
        outcome.tables = comparison.tableCount
        outcome.not_valid = try PostgresImport.unvalidatedConstraints(at: copy)
        outcome.obstacles = try comparison.differencesInColumns()
        guard !isDry, outcome.obstacles.isEmpty else { return }
        outcome.obstacles = try comparison.differencesInContents()
        try copy.run("ANALYZE")
    }

    private func connectToSource() throws -> PostgresClient {
        let session = try self.cluster.retrying { try self.source.connect() }
        session.limit(Self.timeoutMilliseconds)
        return session
    }

    // MARK: The end

    private func swap() throws {
        self.announce("swapping")
        let request = SpaceRequest.convert(staged: self.stagedName, keptAs: self.keptName)
        do { _ = try self.cluster.ask(.space(request), for: SpaceList.self) } catch {
            throw BackupError("swapping: \(error). `kintsugi space list` shows which kind '\(self.name)' has now")
        }
        self.cluster.awaitCatalogs()
    }

    /// Without the staged space, the mark stops no write. After a swap there is no space of that name to drop.
    private func giveUp(hasMark: Bool) {
        do { try self.drop(self.stagedName) } catch {
            return self.announce("writes may be refused until you run `kintsugi space drop \(self.stagedName)`")
        }
        guard hasMark else { return }
        try? self.source.connect().run("DROP VIEW IF EXISTS \(ConversionMark.view(of: self.stagedName))")
    }

    private func drop(_ name: String) throws {
        try self.cluster.retrying {
            guard try self.cluster.space(named: name) != nil else { return }
            _ = try self.cluster.askOnce(.space(.drop(name: name)), for: SpaceList.self)
        }
    }
}
