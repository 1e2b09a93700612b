import Archiving
import Glibc
import Platform
import PostgresFailover
import PostgresRelay
import Replication
import SQLText

/// The primary's end of a backup or restore. It runs `pg_dump` or `pg_restore`, so the client needs neither.
///
/// The client sends the query `DUMP` or `RESTORE`, and the archive travels as the data of a `COPY`. It begins with a line of
/// JSON for what `ALTER DATABASE` and `ALTER ROLE` have set, which `pg_restore` would leave out.
struct Archive {
    /// In the startup message of such a session.
    static let parameter = "kintsugi.archive"
    /// A client that was suspended must not keep `pg_dump`'s locks. One that waits for its target gives up sooner.
    private static let sendLimit = Nanoseconds.seconds(660)
    private static let ready = PostgresMessage(kind: "Z", body: [UInt8(ascii: "I")])

    let space: PostgresSpace
    let gate: CommitGate
    let client: Wire
    let keepWaiting: KeepWaiting

    func serve() throws {
        try self.send(PostgresMessage(kind: "R", body: [0, 0, 0, 0]), Self.ready)
        do {
            switch try self.client.readMessage(self.keepWaiting).body {
            case PostgresMessage.strings(["DUMP"]): try self.dump()
            case PostgresMessage.strings(["RESTORE"]): try self.restore()
            case PostgresMessage.strings(["BASE"]): try self.copyFiles()
            default: throw Failure("this session takes only DUMP, RESTORE or BASE")
            }
            try self.gate.hold()
            try self.send(PostgresMessage(kind: "C", body: PostgresMessage.strings(["COPY 0"])), Self.ready)
        } catch {
            try self.send(.fatal("58000", "\(error)", hint: "See the primary's postgres.log."))
        }
    }

    /// Uncompressed, so that backups share what has not changed.
    private func dump() throws {
        try self.send(PostgresMessage(kind: "H", body: [0, 0, 0]))
        let settings = try AdminSession(self.space.directory.connect()).run(
            """
            SELECT coalesce(jsonb_agg(s), '[]') FROM (SELECT setdatabase <> 0 AS is_local, setrole::regrole AS role,
              setconfig AS settings FROM pg_db_role_setting) s
            """)
        try self.send(PostgresMessage(kind: "d", body: Array((settings.joined() + "\n").utf8)))
        // While it waits for one lock it holds others, and would not notice that the backup has ended.
        let options = ["--format=custom", "--compress=0", "--lock-wait-timeout=20s"]
        try self.run("pg_dump", options, as: Role.superuser, self.sendOutput)
        try self.send(PostgresMessage(kind: "c", body: []))
    }

    /// For the query `BASE`. The last message is a `Base` without its chain, and those before it are a tar file without WAL.
    private func copyFiles() throws {
        try self.send(PostgresMessage(kind: "H", body: [0, 0, 0]))
        let start = try WALFeed.end(in: AdminSession(self.space.directory.connect()), term: self.gate.term)
        let tables = try WALFeed.tables(of: self.space)
        let options = ["--pgdata=-", "--format=tar", "--wal-method=none", "--checkpoint=fast", "--no-manifest"]
        try self.run("pg_basebackup", options, as: Role.superuser, self.sendOutput)

        // The files have changes up to here. If a failover took those back, the copy would be of no history.
        let end = try WALFeed.position("flush", in: AdminSession(self.space.directory.connect()))
        let time = WallTime(nanoseconds: realTime())
        guard self.gate.mayArchive(end, within: CommitGate.timeout) else { throw Failure("too few standbys answer") }
        var base = Base(of: StreamID(self.space.group, isWAL: true), chain: time, time: time, position: start)
        base.tables = tables
        try self.send(PostgresMessage(kind: "d", body: base.encoded), PostgresMessage(kind: "c", body: []))
    }

    private func sendOutput(of tool: Wire) throws {
        while let first = try? tool.read(1, self.keepWaiting) {
            try self.send(PostgresMessage(kind: "d", body: first + (tool.hasUnread ? tool.receive() : [])))
        }
        guard self.keepWaiting() else { throw Failure("the primary has changed") }
    }

    /// Not as the superuser, because constraints and indexes run the owner's functions.
    private func restore() throws {
        try self.send(PostgresMessage(kind: "G", body: [0, 0, 0]))
        let beginning = try self.restoreSettings()
        // It goes on after an error, so that one object does not cost the others.
        try self.run("pg_restore", ["--no-owner"], as: Role.owner) { tool in
            try tool.write(beginning, self.keepWaiting)
            var isReading = true
            while case let message = try self.client.readMessage(self.keepWaiting), message.kind == "d" {
                // The client reads an error only after its last byte.
                isReading = isReading && (try? tool.write(message.body, self.keepWaiting)) != nil
                // Otherwise the standbys could fall behind by more WAL than the primary keeps.
                try self.gate.hold()
            }
            shutdown(tool.socket, Int32(SHUT_WR))
        }
    }

    /// Returns what it has read of `pg_dump`'s archive, with the statement that empties `search_path` overwritten. That statement
    /// protects a superuser, and would break every function that names a table without its schema.
    private func restoreSettings() throws -> [UInt8] {
        let emptying = Array("SELECT pg_catalog.set_config('search_path', '', false);".utf8)
        var bytes: [UInt8] = []
        while bytes.count < 128 << 10, case let message = try self.client.readMessage(self.keepWaiting),
            message.kind == "d"
        {
            bytes += message.body
            guard let end = bytes.firstIndex(of: UInt8(ascii: "\n")),
                let statement = bytes[end...].firstRange(of: emptying)
            else { continue }
            try AdminSession(self.space.directory.connect()).run(
                """
                INSERT INTO pg_db_role_setting SELECT CASE WHEN is_local THEN d.oid ELSE 0 END, s.role, s.settings
                  FROM pg_database d, jsonb_to_recordset(\(literal(String(decoding: bytes[..<end], as: UTF8.self))))
                    AS s (is_local bool, role regrole, settings text[])
                  WHERE d.datname = \(literal(self.space.name))
                """)
            let keeping = "RESET search_path;" + String(repeating: " ", count: emptying.count)
            bytes.replaceSubrange(statement, with: keeping.utf8.prefix(emptying.count))
            return Array(bytes[(end + 1)...])
        }
        throw Failure("the archive has an unknown format")
    }

    /// `body` gets the tool's standard input and output.
    private func run(_ tool: String, _ options: [String], as role: String, _ body: (Wire) throws -> Void) throws {
        let version = self.space.record.specification?.version
        guard let programs = Installation.all(in: self.space.node.programs).first(where: { $0.version == version })
        else {
            throw Failure("\(tool) is missing: \(Installation.advice)")
        }
        let database =
            "--dbname=host=\(ChildProcess.home)/run port=\(CopyDirectory.serverPort) dbname=\(self.space.name) user=\(role) "
            + "options='-c default_transaction_read_only=off -c idle_session_timeout=0'"
        let home = try Files.open(self.space.directory.path, O_RDONLY | O_DIRECTORY)
        defer { close(home) }
        let logPath = "\(self.space.directory.path)/\(tool).log"
        let log = try Files.create(logPath)
        defer { close(log) }
        var ends: [Int32] = [0, 0]
        guard socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0 else {
            throw Failure(call: "socketpair")
        }
        let wire = Wire(socket: ends[0])
        let child = try withExtendedLifetime(Wire(socket: ends[1])) {
            try ChildProcess(
                ["\(programs.path)/\(tool)", database] + options, input: $0.socket, output: $0.socket, errors: log,
                home: home)
        }
        defer { child.signal(SIGKILL) }
        try body(wire)
        guard child.wait(self.keepWaiting), child.exitCode == 0 else {
            throw Failure("\(tool) failed: \(String(decoding: try Files.read(logPath, limit: 1000), as: UTF8.self))")
        }
    }

    private func send(_ messages: PostgresMessage...) throws {
        for message in messages {
            try self.client.write(message.bytes, within(Self.sendLimit, while: self.keepWaiting))
        }
    }
}
