import Glibc
import Locking
import PostgresAccess
import PostgresFailover
import PostgresRelay
import Replication

/// One restore or import of a dump, at the primary. See `RestoreScript`.
struct DumpRestore {
    /// An import has stored nothing but roles.
    struct Refused: Error, CustomStringConvertible {
        var description: String
    }

    private let tools: ClientTools
    private let isImport: Bool
    private var space: PostgresSpace { self.tools.space }

    init(_ tools: ClientTools, isImport: Bool) {
        self.tools = tools
        self.isImport = isImport
    }

    /// - Parameter next: some bytes of the stream, or nil at its end.
    func run(reading next: @escaping () throws -> ArraySlice<UInt8>?) throws {
        let wasRestoring = self.space.shared.quietly { shared in
            defer { shared.isRestoring = true }
            return shared.isRestoring
        }
        guard !wasRestoring else { throw Refused(description: "another restore of the space is under way") }
        defer { self.space.shared.quietly { $0.isRestoring = false } }

        var dump = try DumpReader(reading: next)
        let script = RestoreScript(
            dump.header, isImport: self.isImport, allowsRoles: self.space.record.specification?.rolesRule == true)
        var editor: DumpEditor
        do { editor = try self.prepare(script) } catch let failure as Failure where failure.code != nil {
            throw Refused(description: failure.description)
        }
        let outcome = Result { try self.load(&dump, &editor) }
        let bystanders = RoleKeeper.administrators(of: self.space).filter { !editor.owners.contains($0) }
        let after = script.after(bystanders: bystanders)
        if case .failure(let error) = outcome, !(error is ClientTools.IgnoredErrors) {
            // What a restore has brought back is worth its roles' memberships.
            try self.runAsSuperuser(self.isImport ? RestoreScript.cleanUp : after)
            throw self.isImport && self.tools.keepWaiting() ? Refused(description: "\(error)") : error
        }
        try self.runAsSuperuser(after)
        if !self.isImport { try self.inheritSlots() }
        try outcome.get()
    }

    /// The live space that this one will replace may have slots that are newer than the backup.
    private func inheritSlots() throws {
        let names = Locked<[String]?>(nil)
        self.space.node.onCoreLoop { [name = self.space.name] service in
            let namesakes = service.spaces.values.filter { $0.name == name }.map(\.record)
            let reports = namesakes.flatMap(\.nodes.values)
            names.change { $0 = reports.flatMap { ($0.slots ?? []) + ($0.lostSlots ?? []) } }
        }
        guard let slots = names.wait(atMost: AdminSession.timeout, for: { $0 }) else {
            throw Failure("the node is stopping")
        }
        if !slots.isEmpty { try self.space.slots.promise(slots, at: self.space) }
    }

    private func prepare(_ script: RestoreScript) throws -> DumpEditor {
        self.space.roles.catchUp(self.space)
        let sql = try AdminSession(self.space.directory.connect(), in: self.space)
        if self.isImport {
            guard self.space.roles.isSetUp(in: self.space.record.term) else {
                throw Refused(description: "an import needs protocol version 8: upgrade and start all nodes")
            }
            guard try sql.run("SELECT \(DumpHeader.tables)") == ["0"] else {
                throw Refused(description: "the space has tables: import into a new one")
            }
        }
        let schemas = try sql.rows(of: "SELECT nspname FROM pg_namespace WHERE nspowner = '\(Role.superuser)'::regrole")
        let functions = try sql.rows(of: "SELECT proname FROM pg_proc WHERE oid IN (\(DumpHeader.monitoringFunctions))")
        try self.runAsSuperuser(script.before)
        return DumpEditor(
            presentSchemas: schemas.compactMap(\.first), monitoringFunctions: functions.compactMap(\.first))
    }

    /// A restore goes on after an error, so that one object does not cost the others. An import has its original, and stops.
    private func load(_ dump: inout DumpReader, _ editor: inout DumpEditor) throws {
        // The restorer bypasses policies. A materialized view is refreshed as its owner, for whom they must hold as usual.
        var options = ["--enable-row-security"]
        if !dump.header.hasRoles { options.append("--no-owner") }
        if self.isImport { options.append("--single-transaction") }
        try self.tools.run("pg_restore", options, as: Role.restorer) { tool in
            // If it has ended, its own error says why.
            func write(_ bytes: [UInt8]) -> Bool { (try? tool.write(bytes, self.tools.keepWaiting)) != nil }
            var isReading = write(dump.extendedPreamble)
            while isReading, var entry = try dump.nextEntry() {
                editor.edit(&entry)
                isReading = write(dump.encoded(entry))
            }
            isReading = isReading && write(dump.closingEntry(running: editor.conclusion))
            while let bytes = try dump.input.some() { isReading = isReading && write(bytes) }
            shutdown(tool.socket, Int32(SHUT_WR))
        }
    }

    private func runAsSuperuser(_ script: String) throws {
        try self.space.roles.exclusively(at: self.space) {
            try AdminSession(self.space.directory.connect(), in: self.space).run(script, self.tools.keepWaiting)
        }
    }
}
