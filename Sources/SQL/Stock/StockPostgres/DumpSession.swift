import Glibc
import NIOCore
import Platform
import PostgresMessages
import PostgresRelay
import Replication

/// The session of a `pg_dump` that is to read a backup's moment, or `BusyTablesFirst`. The node stands between it and the
/// server, and stops it at the beginning of its transaction to take its locks, and later its snapshot.
///
/// By itself `pg_dump` locks after its snapshot, and a table that is truncated in between seems empty. Another session cannot
/// take the locks for it:
///
/// 1. That session locks a table. A client's `TRUNCATE` waits for it.
/// 2. `pg_dump` queues behind the `TRUNCATE`, and that session waits for `pg_dump`. PostgreSQL sees no deadlock.
final class DumpSession: @unchecked Sendable {
    // @unchecked: after `resume`, only the thread that it starts uses the two wires.

    private static let lastSetup = Array("SET TRANSACTION ISOLATION LEVEL".utf8)

    /// Sees the snapshot between `importSnapshot` and `checkTables`.
    let observer: AdminSession
    let tool: Wire
    let server: Wire
    /// The replies that `pg_dump` waits for.
    private var withheld: [UInt8] = []
    private var snapshot = ""

    /// Returns when the transaction has begun.
    init(_ listener: DumpListener, of space: PostgresSpace, _ keepWaiting: KeepWaiting) throws {
        self.observer = try AdminSession(space.directory.connect(), in: space)
        self.server = try space.directory.connect()
        self.tool = try listener.accept(keepWaiting)
        try self.observer.run("SET idle_in_transaction_session_timeout = 0")
        try self.passSetup(keepWaiting)
    }

    /// Neither `SET` nor `LOCK` takes a snapshot.
    func lock(_ tables: [DumpTable], waitingSeconds: Int, _ keepWaiting: KeepWaiting) throws {
        guard !tables.isEmpty else { return }
        let lock = "LOCK TABLE \(tables.map { "ONLY \($0.name)" }.joined(separator: ", ")) IN ACCESS SHARE MODE"
        try self.run("SET LOCAL lock_timeout = '\(waitingSeconds)s'; \(lock); SET LOCAL lock_timeout = 0", keepWaiting)
    }

    /// The first query of a transaction does that.
    func takeSnapshot(_ keepWaiting: KeepWaiting) throws {
        guard let name = try self.run("SELECT pg_catalog.pg_export_snapshot()", keepWaiting).first?.first else {
            throw Failure("PostgreSQL exported no snapshot")
        }
        self.snapshot = name
    }

    func importSnapshot() throws {
        try self.observer.run(
            "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT '\(self.snapshot)'")
    }

    /// Lets `pg_dump` go on, until it or the server closes the connection.
    ///
    /// - Parameter answer: sees each request while the server is idle, and returns true if it has answered that itself.
    func resume(
        while isWanted: @escaping @Sendable () -> Bool, answer: (@Sendable (PostgresMessage) throws -> Bool)? = nil
    ) throws {
        try self.tool.send(self.withheld)
        let thread = JoinableThread()
        thread.start(name: "pg-dump") {
            var relay = Relay(client: self.tool, server: self.server, isWanted: isWanted)
            if let answer {
                relay.onRequest = { bytes in
                    self.tool.putBack(bytes[...])
                    let request = try self.tool.readMessage(isWanted)
                    bytes = try answer(request) ? [] : request.bytes
                }
            }
            relay.run()
            // Others still hold this session, and `pg_dump` would go on waiting for a backend that has ended.
            shutdown(self.tool.socket, Int32(SHUT_RDWR))
        }
        thread.detach()
    }

    /// Once `pg_dump` has taken its own locks. Only those protect a table that was created just before the snapshot.
    func checkTables() throws {
        let saved = try DumpTable.all(in: self.observer)
        try self.observer.run("COMMIT")
        try self.checkAreUnchanged(saved)
    }

    /// - Parameter saved: the tables as the snapshot has them.
    func checkAreUnchanged(_ saved: [DumpTable]) throws {
        guard Set(try DumpTable.all(in: self.observer)).isSuperset(of: saved) else {
            throw Failure("a table was truncated, rewritten or renamed before the dump had locked it")
        }
    }

    private func passSetup(_ keepWaiting: KeepWaiting) throws {
        var request = PostgresMessage.packet(try self.tool.readPacket(keepWaiting))
        var isLast = false
        while true {
            self.withheld = try self.exchange(request, keepWaiting).flatMap(\.bytes)
            guard !isLast else { return }
            try self.tool.write(self.withheld, keepWaiting)
            let query = try self.tool.readMessage(keepWaiting)
            request = query.bytes
            isLast = query.body.starts(with: Self.lastSetup)
        }
    }

    /// Returns the rows.
    @discardableResult
    func run(_ sql: String, _ keepWaiting: KeepWaiting) throws -> [[String]] {
        let query = PostgresMessage(kind: "Q", body: PostgresMessage.strings([sql]))
        return try self.exchange(query.bytes, keepWaiting).filter { $0.kind == "D" }.map { $0.body[...].columns }
    }

    /// Returns the replies up to `ReadyForQuery`.
    private func exchange(_ request: [UInt8], _ keepWaiting: KeepWaiting) throws -> [PostgresMessage] {
        try self.server.write(request, keepWaiting)
        var replies: [PostgresMessage] = []
        while replies.last?.kind != "Z" {
            let reply = try self.server.readMessage(keepWaiting)
            guard reply.kind != "E" else { throw reply.failure }
            replies.append(reply)
        }
        return replies
    }
}

/// A socket beside the server's own, and as private, to which one `pg_dump` connects.
final class DumpListener {
    let port = Int.random(in: 10_000...60_000)
    private let socket = Glibc.socket(AF_UNIX, Wire.streamType, 0)
    private var path: String?

    init(in directory: CopyDirectory) throws {
        let folder = directory.path + "/run"
        let isBound = try Wire.withAddress(in: folder, port: self.port) { address in
            address.withSockAddr { bind(self.socket, $0, socklen_t($1)) } == 0
        }
        let path = "\(folder)/.s.PGSQL.\(self.port)"
        if isBound { self.path = path }
        guard isBound, lchown(path, ChildProcess.user.id, ChildProcess.user.group) == 0, listen(self.socket, 1) == 0
        else { throw Failure(call: "listen on \(path)") }
    }

    deinit {
        if let path { unlink(path) }
        close(self.socket)
    }

    func accept(_ keepWaiting: KeepWaiting) throws -> Wire {
        var request = pollfd(fd: self.socket, events: Int16(POLLIN), revents: 0)
        while poll(&request, 1, 20) <= 0 {
            guard keepWaiting() else { throw Failure("pg_dump has not connected") }
        }
        let connection = Glibc.accept(self.socket, nil, nil)
        guard connection >= 0 else { throw Failure(call: "accept") }
        // A `pg_dump` whose `COPY` has failed connects again to cancel it, and would wait forever for an answer.
        shutdown(self.socket, Int32(SHUT_RDWR))
        return Wire(socket: connection)
    }
}
