import Archiving
import Locking
import Platform
import PostgresAccess
import PostgresFailover
import PostgresMessages
import PostgresRelay
import Replication

/// The primary's end of a backup or restore. It runs `pg_dump` or `pg_restore`, so the client needs neither.
///
/// The client sends the query `DUMP`, `RESTORE` or `IMPORT`, and the archive travels as the data of a `COPY`, after a
/// `DumpHeader`. A backup sends `PIN` before its `DUMP`, to choose the dump's moment. Such a dump, and that of
/// `DUMP YIELDING`, is a `YieldingDump`.
struct Archive {
    /// In the startup message of such a session.
    static let parameter = "kintsugi.archive"
    /// A send waits 11 minutes for the client. Then the dump fails, and the backup is incomplete. A client that was
    /// suspended must not keep `pg_dump`'s locks. One that waits for its target gives up sooner.
    private static let sendLimit = Nanoseconds.seconds(660)
    private static let patienceForMoment = Nanoseconds.seconds(60)
    private static let pieceBytes = 32 << 10
    /// A dump waits so long for a table's lock. Then it fails, and the backup is incomplete. While it waits for one lock
    /// it holds others, and would not notice that the backup has ended.
    static let secondsForLock = 20
    /// A pin waits less, because the backup can do without it.
    private static let secondsForLockOfPin = 2
    /// The dump is uncompressed, so that backups share what has not changed.
    private static let dumpOptions = ["--format=custom", "--compress=0", "--lock-wait-timeout=\(Self.secondsForLock)s"]
    private static let ready = PostgresMessage(kind: "Z", body: [UInt8(ascii: "I")])

    let space: PostgresSpace
    let gate: CommitGate
    let client: Wire
    let keepWaiting: KeepWaiting

    private var tools: ClientTools { ClientTools(space: self.space, keepWaiting: self.keepWaiting) }

    func serve() throws {
        try self.send(PostgresMessage(kind: "R", body: [0, 0, 0, 0]), Self.ready)
        do {
            switch try self.client.readMessage(self.keepWaiting).body {
            case PostgresMessage.strings(["DUMP"]): try self.dump(yielding: nil)
            case PostgresMessage.strings(["DUMP YIELDING"]): try self.yielding(self.dump)
            case PostgresMessage.strings(["PIN"]): try self.yielding(self.dumpMoment)
            case PostgresMessage.strings(["RESTORE"]): try self.restore(isImport: false)
            case PostgresMessage.strings(["IMPORT"]): try self.restore(isImport: true)
            case PostgresMessage.strings(["BASE"]): try self.copyFiles()
            default: throw Failure("this session takes only DUMP, PIN, RESTORE, IMPORT or BASE")
            }
            try self.gate.hold()
            try self.send(PostgresMessage(kind: "C", body: PostgresMessage.strings(["COPY 0"])), Self.ready)
        } catch let errors as ClientTools.IgnoredErrors {
            // The client keeps the space, so this is an acknowledgement. It fails if the errors came of a failover.
            try self.gate.hold()
            try self.send(.fatal(DumpHeader.partialCode, "\(errors)", hint: "See the primary's pg_restore.log."))
        } catch let reason as YieldingDump.GaveWay {
            try self.send(.fatal(DumpHeader.yieldCode, "\(reason)", hint: "Take the dump again."))
        } catch {
            let code = error is DumpRestore.Refused ? DumpHeader.refusalCode : "58000"
            try self.send(.fatal(code, "\(error)", hint: "See the primary's postgres.log."))
        }
    }

    private func yielding(_ dump: (YieldingDump) throws -> Void) throws {
        let yielding = YieldingDump()
        try yielding.run(in: self.space) { try dump(yielding) }
    }

    private func dump(yielding: YieldingDump?) throws {
        try self.send(PostgresMessage(kind: "H", body: [0, 0, 0]))
        try self.send(self.header(in: AdminSession(self.space.directory.connect(), in: self.space)))
        if let quiet = self.space.shared.value.quietTables {
            try self.dumpBusyTablesFirst(quiet: quiet, yielding: yielding)
        } else {
            try self.tools.run("pg_dump", Self.dumpOptions, as: Role.superuser, applicationName: yielding?.name) {
                try self.sendOutput(of: $0, yielding: yielding)
            }
        }
        try self.endDump()
    }

    private func dumpBusyTablesFirst(quiet: Set<DumpTable>, yielding: YieldingDump?) throws {
        let listener = try DumpListener(in: self.space.directory)
        var order: BusyTablesFirst?
        try self.tools.run(
            "pg_dump", Self.dumpOptions, as: Role.superuser, port: listener.port, applicationName: yielding?.name
        ) { tool in
            let keepWaiting = within(Self.patienceForMoment, while: self.keepWaiting)
            let session = try DumpSession(listener, of: self.space, keepWaiting)
            let isWanted: @Sendable () -> Bool = { [gate] in gate.isOpen }
            // The node knows the names of tables only in UTF-8, and a database can give its clients another encoding.
            if try session.run("SHOW client_encoding", keepWaiting) == [["UTF8"]] {
                order = try BusyTablesFirst(in: session, of: self.space, quiet: quiet, keepWaiting) {
                    yielding?.noteProgress()
                }
                try order?.resume(while: isWanted)
            } else {
                try session.resume(while: isWanted)
            }
            try self.sendOutput(of: tool, yielding: yielding)
        }
        try order?.checkSpoolWasUsed()
    }

    private func endDump() throws {
        self.space.shared.quietly { $0.quietTables = nil }
        try self.send(PostgresMessage(kind: "c", body: []))
    }

    /// Says when the tables are locked. The `DUMP` that follows is of the instant at which it arrives, and an empty message says
    /// that this has passed. The locks stay until the client has read all.
    private func dumpMoment(yielding: YieldingDump) throws {
        let listener = try DumpListener(in: self.space.directory)
        try self.tools.run(
            "pg_dump", Self.dumpOptions, as: Role.superuser, port: listener.port, applicationName: yielding.name
        ) { tool in
            let keepWaiting = within(Self.patienceForMoment, while: self.keepWaiting)
            let session = try DumpSession(listener, of: self.space, keepWaiting)
            let tables = try DumpTable.all(in: session.observer)
            try session.lock(tables, waitingSeconds: Self.secondsForLockOfPin, keepWaiting)
            try self.send(Self.ready)
            guard try self.client.readMessage(keepWaiting).body == PostgresMessage.strings(["DUMP"]) else {
                throw Failure("PIN is followed by DUMP")
            }
            try session.takeSnapshot(keepWaiting)
            try self.send(PostgresMessage(kind: "H", body: [0, 0, 0]), PostgresMessage(kind: "d", body: []))
            try session.importSnapshot()
            let header = try self.header(in: session.observer)
            try session.resume { [gate] in gate.isOpen }
            // It writes nothing before it has all its locks. If it has failed, its log says why.
            guard let first = try? tool.read(1, self.keepWaiting) else { return }
            try session.checkTables()
            try self.send(header + first)
            try self.sendOutput(of: tool, yielding: yielding)
        }
        try self.endDump()
    }

    private func header(in session: AdminSession) throws -> [UInt8] {
        let query = DumpHeader.query(withRoles: self.space.shared.value.view.knowsRoles)
        return Array((try session.rows(of: query).joined().joined() + "\n").utf8)
    }

    /// For the query `BASE`. The last message is a `Base` without its chain, and those before it are a tar file without WAL.
    private func copyFiles() throws {
        try self.send(PostgresMessage(kind: "H", body: [0, 0, 0]))
        let start = try WALFeed.end(in: AdminSession(self.space.directory.connect()), term: self.gate.term)
        let tables = try WALFeed.tables(of: self.space) + ((try? TableNote.rowCounts(of: self.space)) ?? [])
        let options = ["--pgdata=-", "--format=tar", "--wal-method=none", "--checkpoint=fast", "--no-manifest"]
        try self.tools.run("pg_basebackup", options, as: Role.superuser) { try self.sendOutput(of: $0) }

        // The files have changes up to here. If a failover took those back, the copy would be of no history.
        let end = try WALFeed.position("flush", in: AdminSession(self.space.directory.connect()))
        let time = WallTime(nanoseconds: realTime())
        guard self.gate.mayArchive(end, within: CommitGate.timeout) else { throw CommitGate.stalled }
        var base = Base(of: StreamID(self.space.group, isWAL: true), chain: time, time: time, position: start)
        base.tables = tables
        try self.send(PostgresMessage(kind: "d", body: base.encoded), PostgresMessage(kind: "c", body: []))
    }

    private func sendOutput(of tool: Wire, yielding: YieldingDump? = nil) throws {
        while let first = try? tool.read(1, self.keepWaiting) {
            var rest: [UInt8] = []
            if tool.hasUnread { try tool.receive(into: &rest) }
            try self.send(PostgresMessage(kind: "d", body: first + rest))
            yielding?.noteProgress()
        }
        guard self.keepWaiting() else { throw Failure("the primary has changed") }
    }

    private func restore(isImport: Bool) throws {
        try self.send(PostgresMessage(kind: "G", body: [0, 0, 0]))
        var hasEnded = false
        func next() throws -> ArraySlice<UInt8>? {
            guard !hasEnded else { return nil }
            // Otherwise the standbys could fall behind by more WAL than the primary keeps.
            try self.gate.hold()
            let message = try self.client.readMessage(self.keepWaiting)
            hasEnded = message.kind != "d"
            return hasEnded ? nil : message.body[...]
        }
        do { try DumpRestore(self.tools, isImport: isImport).run(reading: next) } catch {
            // The client reads an error only after its last byte.
            while try next() != nil {}
            throw error
        }
    }

    private func send(_ data: [UInt8]) throws {
        for start in stride(from: 0, to: data.count, by: Self.pieceBytes) {
            try self.send(PostgresMessage(kind: "d", body: Array(data[start...].prefix(Self.pieceBytes))))
        }
    }

    private func send(_ messages: PostgresMessage...) throws {
        for message in messages {
            try self.client.write(message.bytes, within(Self.sendLimit, while: self.keepWaiting))
        }
    }
}
