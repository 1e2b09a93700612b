import Locking
import PostgresFailover
import PostgresMessages
import PostgresRelay
import Replication

/// The node's own requests within a client's session.
extension ClientSession.Backend {
    func isReplaced(in space: PostgresSpace) -> Bool {
        space.shared.quietly { $0.record.term != self.record.term || $0.record.successor != nil }
    }

    /// It also sends what is left of a request, because the server may answer a long one before it has read all of it.
    func patience(of limit: Nanoseconds, in space: PostgresSpace) -> KeepWaiting {
        let isPatient = within(limit) { space.isIn(self.record.term) }
        return { (try? self.wire.flush()) != nil && isPatient() }
    }

    func send(_ request: [UInt8]) throws {
        var request = request
        try self.seat?.filter.clientSent(&request)
        try self.wire.send(request)
    }

    func run(_ inquiry: inout SessionInquiry, _ keepWaiting: KeepWaiting) throws -> SessionState {
        while true {
            if let state = inquiry.state { return state }
            if let request = inquiry.takeRequest() { try self.send(request) }
            try inquiry.take(self.wire.readMessage(keepWaiting))
        }
    }
}
