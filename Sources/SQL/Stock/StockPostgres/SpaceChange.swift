import AdminAPI
import ByteText
import Locking
import PostgresAccess
import PostgresFailover
import PostgresRelay
import Replication
import SQLText

/// One `space create` or `space alter`, on a thread of its own.
struct SpaceChange {
    let space: any ManagedSpace
    let settings: SpaceSettings
    let nodes: Int
    private let deadline: Instant

    init(space: any ManagedSpace, settings: SpaceSettings, nodes: Int) {
        self.space = space
        self.settings = settings
        self.nodes = nodes
        self.deadline = space.now + .seconds(120)
    }

    /// Returns nil on success.
    func run(isNew: Bool) -> AdminError? {
        do {
            // In a cluster's first moments the version is about to rise.
            if self.settings.needsPostgresRoles { try self.awaitVersion() }
            if isNew { try self.create() }
            if self.settings.origin == nil { try self.alter(isNew: isNew) }
            return nil
        } catch let error as AdminError {
            return error
        } catch {
            return (error as? Failure)?.code == nil
                ? .timedOut("the primary did not answer (\(error)): try again") : .refused("\(error)")
        }
    }

    /// Settings and extensions follow, once a server can check them. Archived files need theirs from the start, and may take
    /// hours to read, so the restore waits for those copies itself.
    private func create() throws {
        var specification = try Specification(self.settings, nodes: self.nodes)
        specification.origin = self.settings.origin
        specification.settingsVersion = 0
        if specification.origin == nil {
            specification.settings = [:]
            specification.extensions = []
        }
        try self.wait("for the nodes") { record, available in available.allSatisfy { record.nodes[$0] != nil } }
        let (record, surroundings) = self.space.shared.quietly { ($0.record, $0.view.surroundings) }
        let present = surroundings.eligible.filter(surroundings.available.contains)
        let versions = present.flatMap { record.nodes[$0]?.versions ?? [] }
        let wanted = min(specification.copies, present.count)
        let oldest = self.settings.postgresVersion ?? Installation.oldestVersion
        let usable = versions.filter { version in version >= oldest && versions.count { $0 == version } >= wanted }
        guard let version = self.settings.postgresVersion == nil ? usable.max() : usable.min() else {
            let found = present.sorted().map {
                "node \($0) has \(record.nodes[$0]?.versions.last.map { "\($0)" } ?? "none")"
            }
            throw AdminError.refused(
                "each copy needs the same major version of PostgreSQL, \(oldest) or later, but "
                    + "\(found.joined(separator: ", ")): \(Installation.advice)")
        }
        guard specification.origin == nil || version == self.settings.postgresVersion else {
            throw AdminError.refused("too few nodes have the major version of PostgreSQL that wrote its files")
        }
        specification.version = version
        if specification.locale == Specification.plainLocale, !self.space.shared.value.view.knowsPlainLocale {
            specification.locale = nil
        }
        let holders = record.placement(of: specification, in: surroundings)
        guard wanted >= specification.needed(of: specification.copies),
            let founder = present.first(where: holders.contains)
        else {
            throw AdminError.refused("too few nodes are up for \(specification.copies) copies")
        }
        try self.propose(.create(specification: specification, holders: holders, founder: founder))
        guard specification.origin == nil else { return }
        try self.awaitCopies()
        if let locale = specification.locale { try self.checkLocale(locale) }
    }

    private func alter(isNew: Bool) throws {
        guard let old = self.space.record.specification else {
            throw AdminError.refused(
                "the creation of '\(self.space.name)' was interrupted: drop it, and create it again")
        }
        let new = try old.changed(by: self.settings, nodes: self.nodes)
        let capable = self.space.record.placement(of: new, in: self.space.shared.value.view.surroundings).count
        guard new.copies <= max(old.copies, capable) else {
            throw AdminError.refused("only \(capable) nodes have PostgreSQL \(new.version): \(Installation.advice)")
        }
        for text in self.settings.parameters ?? [] { try self.check(PostgresSetting(text)) }
        // An extension may need a library that a setting loads, and is recorded only once it is installed.
        var configured = new
        configured.extensions = old.extensions
        try self.propose(.alter(from: old, to: configured))
        if self.settings.parameters != nil || self.settings.decodes != nil {
            try self.awaitCopies(with: configured, orRestore: old)
        }
        let statements = self.extensionStatements
        if isNew || self.settings.allowsRoles != nil || !statements.isEmpty { try self.awaitSetup() }
        guard !statements.isEmpty else { return }
        try self.space.commit(statements + "SET search_path = pg_catalog, pg_temp;" + ExtensionGrants.script) {
            self.space.now < self.deadline
        }
        try self.propose(.alter(from: configured, to: new))
    }

    /// A drop does not cascade, so it fails while anything uses the extension.
    private var extensionStatements: String {
        let created = (self.settings.extensions ?? []).map { "CREATE EXTENSION IF NOT EXISTS \(quoted($0)) CASCADE;" }
        let updated = (self.settings.updatedExtensions ?? []).map { "ALTER EXTENSION \(quoted($0)) UPDATE;" }
        let dropped = (self.settings.droppedExtensions ?? []).map(quoted).joined(separator: ", ")
        return (created + updated).joined() + (dropped.isEmpty ? "" : "DROP EXTENSION \(dropped);")
    }

    /// Until the primary's `RoleKeeper` has followed the record.
    private func awaitSetup() throws {
        while case let shared = self.space.shared.value, shared.view.knowsRoles {
            if (try? SetupMark.stored(in: self.ask(SetupMark.query))) == SetupMark(shared.record) { return }
            guard !shared.isEnded, self.space.now < self.deadline else {
                throw AdminError.timedOut("still waiting for the primary to set up its roles: see its node's log")
            }
            self.space.wait(atMost: .milliseconds(100)) { $0.isEnded }
        }
    }

    /// ICU takes any language, and sorts an unknown one like none.
    private func checkLocale(_ locale: String) throws {
        guard locale != Specification.plainLocale else { return }
        let collation = literal((locale.fields("-").first ?? "").lowercased() + "-x-icu")
        guard try self.ask("SELECT 1 FROM pg_collation WHERE collname = \(collation)").isEmpty else { return }
        throw AdminError.refused("PostgreSQL does not know the locale '\(locale)': give a tag such as en-US")
    }

    /// What would let a space start again needs no primary.
    private func check(_ setting: PostgresSetting) throws {
        guard !setting.mayOnlyRise || setting.value.flatMap({ UInt16($0) }).map({ "\($0)" }) ?? "" == setting.value
        else {
            throw AdminError.refused("\(setting.name) takes a number up to 65535, and cannot be lowered")
        }
        let record = self.space.record
        guard let value = setting.value, record.hasPrimary || !setting.mayOnlyRise else { return }
        let row = try self.ask(
            "SELECT setting, context FROM pg_settings WHERE lower(name) = \(literal(setting.name))")
        // A library that is not loaded yet checks its settings itself.
        if row.isEmpty, setting.name.contains(".") { return }
        if setting.mayOnlyRise, let current = row.first.flatMap({ Int($0) }), Int(value) ?? 0 < current {
            throw AdminError.refused(
                "\(setting.name) is \(current) and cannot be lowered: standbys need it to replay the WAL")
        }
        // PostgreSQL has no other way to check a value for any setting. It takes no effect without a reload.
        try self.ask("ALTER SYSTEM SET \(quoted(setting.name)) = \(literal(value))", "ALTER SYSTEM RESET ALL")
    }

    /// Settings with which one copy cannot start would stop the others at their next start.
    private func awaitCopies(with new: Specification, orRestore old: Specification) throws {
        do { try self.awaitCopies() } catch let error as AdminError where error.kind == .refused {
            let record = self.space.record
            // A value that a primary has used may be one that cannot be lowered.
            guard record.nodes[record.primary]?.settingsVersion != new.settingsVersion else { throw error }
            var restored = new
            restored.settings = old.settings
            restored.decodes = old.decodes
            restored.settingsVersion += 1
            try self.propose(.alter(from: new, to: restored))
            throw AdminError.refused("the previous settings were restored, because a copy failed: \(error.message)")
        }
    }

    /// Until all copies that are up serve with the current settings, or one has a new problem, or keeps an old one to the end.
    private func awaitCopies() throws {
        let before = self.space.record
        // The change may be what lets the space start again.
        let isRescue = before.phase != .serving
        var problem: String?
        do {
            try self.wait("for the copies") { record, available in
                let holders = record.holders.filter(available.contains)
                problem = nil
                for node in holders {
                    guard let current = record.nodes[node]?.problem else { continue }
                    let earlier: String? = before.nodes[node]?.port == 0 ? nil : before.nodes[node]?.problem
                    if isRescue, earlier != nil { continue }
                    problem = "node \(node): \(current)"
                    if current != earlier { return true }
                }
                let isDone = holders.allSatisfy {
                    record.isInService($0) && record.nodes[$0]?.settingsVersion == record.specification?.settingsVersion
                }
                guard isDone, record.phase == .serving else { return false }
                problem = nil
                return true
            }
        } catch {
            if problem == nil { throw error }
        }
        if let problem { throw AdminError.refused(problem) }
    }

    private func awaitVersion() throws {
        if self.space.wait(atMost: .seconds(10), until: { $0.view.knowsRoles }) { return }
        throw AdminError.refused("the nodes have not agreed on protocol version 8 yet: see `kintsugi node list`")
    }

    private func wait(_ what: String, until isDone: (FailoverRecord, _ available: [Int]) -> Bool) throws {
        let isOver = self.space.wait(atMost: self.deadline - min(self.deadline, self.space.now)) {
            $0.isEnded || isDone($0.record, $0.view.surroundings.available)
        }
        guard isOver, !self.space.shared.value.isEnded else {
            throw AdminError.timedOut("still waiting \(what): see `kintsugi space list`")
        }
    }

    @discardableResult
    private func ask(_ statements: String...) throws -> [String] {
        try self.space.ask(statements, self.space.record, self.space.within(2 * AdminSession.timeout))
    }

    private func propose(_ command: FailoverCommand) throws {
        guard self.space.propose(command) == true else {
            throw AdminError.timedOut("the change was not confirmed: check `kintsugi space list`, and try again")
        }
    }
}

extension Specification {
    /// Of a new space, whose version is not known yet.
    init(_ settings: SpaceSettings, nodes: Int) throws(AdminError) {
        self = try Specification(version: 0, copies: min(nodes, max(3, settings.minCopies ?? 0))).changed(
            by: settings, nodes: nodes)
    }
}
