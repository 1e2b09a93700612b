import Locking
import PostgresAccess
import PostgresFailover
import PostgresMessages
import PostgresRelay

/// The primary's end of a consumer's replication connection. It passes only logical replication, and only changes that no
/// failover can take back.
final class ChangeStream {
    /// The server has 32 senders and as many slots, and the standbys need some.
    static let maxStreams = 8
    /// Queries that wait for their answers.
    private static let maxPending = 64
    /// A first copy of a table must fail rather than lack the rows that a policy hides. Acknowledgements wait while a reply is held.
    private static let options = "-c role=\(Role.owner) -c row_security=off -c wal_sender_timeout=60s "

    private let space: PostgresSpace
    private let gate: CommitGate
    private var requests = MessageEditor()
    private var replies = MessageScanner()
    private var pending: [StreamCommand] = []

    init(_ space: PostgresSpace, _ gate: CommitGate) {
        self.space = space
        self.gate = gate
    }

    func serve(_ session: Relay, parameters given: [String: String]) throws {
        let streams = self.space.shared.quietly { shared in
            shared.streams += 1
            return shared.streams
        }
        defer { self.space.shared.quietly { $0.streams -= 1 } }
        guard streams <= Self.maxStreams else {
            throw Failure("a space has at most \(Self.maxStreams) replication connections", code: "53300")
        }
        self.space.roles.catchUp(self.space)
        guard self.space.roles.isSetUp(in: self.gate.term) else { throw Failure("the primary is not set up yet") }

        let own = [
            "user": Role.decoder, "replication": "database", "options": Self.options + given["options", default: ""],
        ]
        try session.server.send(PostgresMessage.startup(given.merging(own) { $1 }))
        var relay = session
        relay.onRequest = { $0 = try self.consumerSent($0) }
        relay.onReply = { try self.serverSent($0) }
        // The greeting ends like the answer to a query.
        self.pending = [.harmless]
        self.gate.run(blocking: relay)
    }

    private func consumerSent(_ bytes: [UInt8]) throws -> [UInt8] {
        var failure: (any Error)?
        var editor = self.requests
        let edited = try editor.edit(bytes) { kind in
            kind == "Q"
        } replacement: { _, query in
            do { return try self.replacement(for: StreamCommand(query: query)) } catch {
                failure = error
                return nil
            }
        }
        self.requests = editor
        if let failure { throw failure }
        return edited
    }

    private func replacement(for command: StreamCommand) throws -> [UInt8]? {
        guard self.pending.count < Self.maxPending else { throw Failure("too many queries are under way") }
        self.pending.append(command)
        guard command != .harmless else { return nil }
        // The answer to its creation may have been lost.
        if case .use = command { try self.space.slots.note(command, at: self.space) }
        let sql = try self.space.slots.ledger(at: self.space).replacement(for: command)
        return sql.map { MessageEditor.message("Q", PostgresMessage.strings([$0])) }
    }

    private func serverSent(_ bytes: [UInt8]) throws {
        var answers = 0
        try self.replies.scan(bytes) { kind, _ in if kind == "Z" { answers += 1 } }
        for command in self.pending.prefix(answers) where command != .harmless {
            try self.space.slots.note(command, at: self.space)
        }
        self.pending = Array(self.pending.dropFirst(answers))
        try self.gate.hold(for: .irrevocable)
    }
}
