package import AdminAPI
package import Backup
package import BackupFormat
import ByteText
import Client
import Glibc
import Platform
import Replication

/// Serves the spaces of a `ReplayPlan` on loopback, as they were. It fences nothing, and never writes to the archive.
package final class TemporaryNode {
    /// For how long the node may take to serve its spaces, before the command fails. The limit is generous, because
    /// PostgreSQL first replays its WAL.
    private static let startLimit = Nanoseconds.seconds(3600)
    /// What even an empty node takes on its disk.
    private static let journalBytes = 128 << 20
    private static let patienceForProblem = Nanoseconds.seconds(30)

    package let past: PastCluster
    package let password = (0..<2).map { _ in String(UInt64.random(in: 1 << 60 ... .max), radix: 16) }.joined()
    /// HOST:PORT, by the name of the protocol.
    package private(set) var addresses: [String: String] = [:]
    /// As they were, although one node cannot keep all of their settings.
    package private(set) var definitions: [SpaceDefinition] = []
    package let directory: String
    private let scratch: Scratch
    private let progress: BackupProgress
    private let program: ChildProgram

    /// Returns when all spaces serve.
    ///
    /// - Parameter port: for Redis, which the other ports follow; 0 for any free ones.
    package init(
        _ plan: ReplayPlan, for purpose: PastCluster.Purpose, from repository: Repository, in scratch: Scratch,
        port: Int = 0, progress: @escaping BackupProgress
    ) throws {
        self.scratch = scratch
        self.directory = scratch.path + "/node"
        self.progress = { activity, bytes in
            try scratch.checkRoom()
            try progress(activity, bytes)
        }
        try plan.checkMemory(for: purpose)
        try scratch.checkRoom(for: plan.parts.reduce(Self.journalBytes) { $0 + $1.base.space.bytes })
        let plan = try EventSearch.aligningShards(of: plan, in: repository, scratch: scratch, progress: progress)
        self.past = try PastCluster(plan, for: purpose, at: self.directory, from: repository, progress: self.progress)

        let passwordFile = scratch.path + "/password"
        try Files.replace(passwordFile, with: Array(self.password.utf8), directory: scratch.path)
        var arguments = [
            "serve", "--dir", self.directory, "--node", "\(self.past.node)", "--password-file", passwordFile,
        ]
        // A log can be ahead of the present for hours after its cache's clock was set back. Keys must not expire by that.
        let present = Nanoseconds.seconds(UInt64(clamping: time(nil) + 1))
        let start = min(self.past.moment.nanoseconds, present)
        arguments += ["--as-of", "\(start)", "--redis-listen", "127.0.0.1:\(port)"]
        for listener in ["peer", "files", "postgres-peer", "console"] {
            arguments += ["--\(listener)-listen", "127.0.0.1:0"]
        }
        self.program = try ChildProgram(arguments + ["--log-level", "warning"], outputIn: scratch.path)
        try self.awaitPorts()
        try self.awaitSpaces()
    }

    deinit {
        self.program.stop()
        Scratch.remove(self.directory)
    }

    package func connect() throws -> ClusterClient {
        guard let redis = self.addresses["redis"].flatMap({ HostPort($0) }) else {
            throw self.failure("has no Redis port")
        }
        return try ClusterClient(ClusterView(addresses: [(0, redis)], access: Access(password: self.password)))
    }

    /// Why its spaces may not be exactly what was asked for, as phrases.
    package func caveats() -> [String] {
        let names = self.definitions.filter { $0.kind == .postgres }.map(\.name)
        guard !names.isEmpty, let cluster = try? self.connect() else { return self.past.caveats }
        return self.past.caveats + names.compactMap { cluster.caveatOfUnloggedTables(in: $0, named: $0) }
    }

    package func checkIsRunning() throws(BackupError) {
        guard self.program.isRunning else { throw self.failure("has ended") }
    }

    private func failure(_ what: String) -> BackupError {
        BackupError("the temporary node \(what): \(self.program.lines.last ?? "it has printed nothing")")
    }

    private func awaitPorts() throws {
        try self.wait(atMost: Self.startLimit, "does not start") {
            guard let line = self.program.lines.lazy.compactMap({ $0.removing(prefix: "ready ") }).first else {
                return false
            }
            for case let (name, address)? in line.fields(" ").map({ $0.cut(at: "=") }) {
                self.addresses[name] = address
            }
            return true
        }
    }

    private func awaitSpaces() throws {
        let cluster = try self.connect()
        let names = Set(self.past.ends.map(\.name))
        try self.wait(atMost: Self.startLimit, "does not load its spaces") {
            self.definitions = try cluster.ask(.backup(.allSpaces), for: [SpaceDefinition].self).filter {
                names.contains($0.name)
            }
            return self.definitions.allSatisfy { $0.settings.strategy != nil }
        }
        for space in self.definitions where space.settings.minCopies ?? 0 > 1 {
            _ = try cluster.ask(
                .space(.alter(name: space.name, settings: SpaceSettings(minCopies: 1))), for: SpaceList.self)
        }
        var untroubledAt = monotonicNow()
        try self.wait(atMost: Self.startLimit, "does not serve its spaces") {
            let spaces = try cluster.ask(.space(.list), for: SpaceList.self).spaces.filter { names.contains($0.name) }
            let troubled = spaces.lazy.compactMap { space in
                space.postgres?.copies.compactMap(\.problem).first.map { (space.name, $0) }
            }.first
            if troubled == nil { untroubledAt = monotonicNow() }
            if let (name, problem) = troubled, monotonicNow() - untroubledAt > Self.patienceForProblem {
                throw BackupError("PostgreSQL cannot serve '\(name)': \(problem)")
            }
            return spaces.allSatisfy(\.leaderless.isEmpty)
        }
    }

    private func wait(atMost limit: Nanoseconds, _ failure: String, until isDone: () throws -> Bool) throws {
        let deadline = monotonicNow() + limit
        while try !isDone() {
            try self.checkIsRunning()
            try self.progress("starting", 0)
            guard monotonicNow() < deadline else { throw self.failure(failure) }
            usleep(50_000)
        }
    }

    /// Reads all of its spaces into an ordinary backup in the scratch directory.
    package func backUp() throws -> (manifest: Manifest, repository: Repository) {
        let target = try BackupTarget(self.scratch.path + "/backup", key: nil, environment: [:])
        var job = try BackupJob(of: self.connect(), to: target, maxRate: 0)
        job.selection = SpaceSelection(only: self.definitions.map(\.name))
        job.pinsMoment = false
        var manifest = try job.run { [progress] activity, bytes in
            try progress(activity.replacing("saving", with: "reading"), bytes)
        }
        for at in manifest.spaces.indices {
            let name = manifest.spaces[at].definition.name
            manifest.spaces[at].definition.settings.minCopies =
                self.definitions.first { $0.name == name }?.settings.minCopies
        }
        return (manifest, try target.open())
    }
}
