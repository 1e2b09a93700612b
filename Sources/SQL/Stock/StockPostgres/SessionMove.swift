import Locking
import Logging
import PostgresFailover
import PostgresMessages
import PostgresRelay
import Replication

/// Takes one session that is at rest from a primary that hands over to the next. It runs on the client's thread, and the
/// client's requests wait in their socket meanwhile.
struct SessionMove {
    typealias Backend = ClientSession.Backend

    struct Arrival {
        var backend: Backend
        /// The new server's `ParameterStatus` messages.
        var reports: [UInt8]
        var state: SessionState
    }

    /// Sessions without a request connect again this long after the new primary has begun to serve, so that those with one
    /// come first.
    private static let idleDelay = Nanoseconds.seconds(1)...Nanoseconds.seconds(3)
    /// For one server's answers. Preparing a statement can wait for another session's lock.
    private static let timeout = Nanoseconds.seconds(30)

    private let session: ClientSession
    private let wire: Wire
    private let trail: SessionTrail
    private var space: PostgresSpace { self.session.space }

    init(of session: ClientSession, on wire: Wire, trail: SessionTrail) {
        self.session = session
        self.wire = wire
        self.trail = trail
    }

    /// Throws if the session has to be closed.
    func run(from old: Backend) throws -> Arrival {
        do {
            let state = try self.leave(old)
            self.awaitRequest(after: old.record.term)
            return try self.arrive(with: state, from: old.record.term)
        } catch {
            guard self.session.client.isWelcome() else { throw error }
            self.space.logger.info("closing a session that cannot move", metadata: ["reason": "\(error)"])
            throw error
        }
    }

    private func leave(_ backend: Backend) throws -> SessionState {
        defer { backend.seat?.leave() }
        let isWanted = self.space.shared.quietly { !$0.isStopping && $0.record.sessionPolicy.movesSessions }
        guard isWanted else { throw Failure("this node is stopping, or the space does not move sessions") }
        let stored = try self.space.handovers.storedCode(of: self.space, backend.record)
        var inquiry = try SessionInquiry(of: self.trail, stored: stored)
        let isInTerm = { self.space.isIn(backend.record.term) }
        let state = try self.space.handovers.inTurn(while: isInTerm) { try self.run(&inquiry, at: backend) }
        try self.wire.send(inquiry.clientsReplies)

        // An administrator may have ended the session since its answer, and the server then says so before it closes.
        let keepWaiting = within(Self.timeout, while: isInTerm)
        try backend.wire.write(PostgresMessage(kind: "X", body: []).bytes, keepWaiting)
        while let reply = try? backend.wire.readMessage(keepWaiting) {
            if reply.kind == "E" { throw reply.failure }
        }
        return state
    }

    /// Returns when the client has a request, or the `idleDelay` is over.
    private func awaitRequest(after term: Int) {
        let isWanted = within(Self.timeout, while: self.session.client.isWelcome)
        func awaitsPrimary() -> Bool {
            self.space.shared.quietly { shared in
                let isServed = shared.record.term != term && shared.record.phase == .serving
                return !isServed && !shared.isEnded && !shared.view.isCutOff
            }
        }
        self.wire.awaitInput { isWanted() && awaitsPrimary() }
        self.wire.awaitInput(within(.random(in: Self.idleDelay), while: isWanted))
    }

    private func arrive(with state: SessionState, from term: Int) throws -> Arrival {
        while true {
            guard let backend = self.session.awaitPrimary(), backend.key != nil else {
                throw Failure("no primary has taken the login")
            }
            // The handover may have ended as a crash.
            guard let end = LSN(postgres: state.position), let fork = backend.record.fork(of: term), end <= fork else {
                throw Failure("the new primary may lack what the session has seen")
            }
            var inquiry = SessionInquiry(restoring: state)
            let restored: SessionState
            do {
                restored = try self.run(&inquiry, at: backend)
            } catch is Failure where backend.isReplaced(in: self.space) { continue }
            let reports = backend.greeting.filter { $0.kind == "S" } + inquiry.reports
            return Arrival(backend: backend, reports: reports.latestReports.flatMap(\.bytes), state: restored)
        }
    }

    private func run(_ inquiry: inout SessionInquiry, at backend: Backend) throws -> SessionState {
        try backend.run(&inquiry, backend.patience(of: Self.timeout, in: self.space))
    }
}
