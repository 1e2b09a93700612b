import PostgresFailover
import PostgresMessages
import PostgresRelay
import Replication

/// Asks the primary how far it has flushed its WAL, without waiting for the answer, and without the parser and the planner.
final class FlushQuery {
    /// No arguments, and a binary result.
    private static let callFormat: [UInt8] = [0, 0, 0, 0, 0, 1]
    /// A length, and the position.
    private static let resultBytes = 12

    private let session: AdminSession
    private let request: [UInt8]
    private var scanner = MessageScanner()
    private var input: [UInt8] = []
    private var isAsked = false
    /// When the question under way was first seen to be unanswered.
    private var unansweredSince: Instant?
    /// The server lacked the locks or the memory to answer, so it has to be asked again.
    private(set) var wasRefused = false

    init(_ session: AdminSession) throws {
        let row = try session.run("SELECT 'pg_current_wal_flush_lsn'::regproc::oid")
        let function = row.first.flatMap { Int32($0) } ?? 0
        self.session = session
        self.request = PostgresMessage(kind: "F", body: PostgresMessage.bytes(function) + Self.callFormat).bytes
    }

    var socket: Int32 { self.session.wire.socket }

    /// To be called several times a second.
    func isOverdue(now: Instant) -> Bool {
        guard self.isAsked else { return false }
        let since = self.unansweredSince ?? now
        self.unansweredSince = since
        return now - since >= AdminSession.timeout
    }

    func ask() throws {
        self.isAsked = true
        self.unansweredSince = nil
        self.wasRefused = false
        try self.session.wire.send(self.request)
    }

    /// When the socket is readable. Nil if the answer is not complete yet.
    func answer() throws -> LSN? {
        var position: LSN?
        var failure: Failure?
        try self.session.wire.receive(into: &self.input)
        try self.scanner.scan(self.input) { kind, body in
            if kind == "V", body.count == Self.resultBytes { position = body.dropFirst(4).bigEndian }
            if kind == "E" { failure = PostgresMessage(kind: kind, body: Array(body)).failure }
        }
        if let failure {
            guard failure.isShortage else { throw failure }
            self.wasRefused = true
        }
        if position != nil { self.isAsked = false }
        return position
    }
}
