import Pages

/// Keeps the state's `Reservation`. Only the session that has the turn changes it.
extension Database {
    /// This process has reserved numbers, and its pages have all that it has drawn. Under the lock.
    var ownsReservation: Bool {
        !self.published.reservation.limits.isEmpty && self.published.reservation.owner == self.reservationOwner
    }

    private var reservationOwner: Reservation.Owner { .init(tenure: self.tenure ?? 0, epoch: self.reservationEpoch) }

    var reserved: [SequenceCounter: Int64] { self.monitor.locked { self.published.reservation.limits } }

    /// A transaction's numbers will not reach the pages. The next writer skips all reserved ones.
    func forfeitReservation() { self.monitor.locked { self.reservationEpoch += 1 } }

    /// For a turn that has drawn nothing, once all transactions before it are committed.
    func endReservation(in turn: Turn) throws(DatabaseError) {
        if let last = turn.last { try self.wait(for: last) }
        try self.reserve([:], in: turn)
    }

    /// Returns once the log has these limits in place of the former ones.
    func reserve(_ limits: [SequenceCounter: Int64], in turn: Turn) throws(DatabaseError) {
        let owner = self.monitor.locked {
            self.turn === turn && self.generation == turn.sight.generation ? self.reservationOwner : nil
        }
        guard let owner, let tenure = turn.tenure else { throw .undone }
        var reservation = Reservation()
        if !limits.isEmpty { (reservation.owner, reservation.limits) = (owner, limits) }
        let bytes = reservation.bytes
        guard bytes.count <= Reservation.maxBytes else { throw .tooLarge }
        switch self.ask(.reserve, tenure: tenure, changes: bytes) {
        case .refused(let reason): throw reason
        case .notDone: throw .undone
        // A rolling upgrade has not ended, and nothing can be reserved yet.
        case .reply(let reply) where reply.status == .refused: return
        case .reply(let reply) where reply.status == .done && self.latest.state.reservation == reservation: return
        case .reply, .unknown:
            // It may still take effect, so nothing in this tenure can rely on what is published.
            self.monitor.locked {
                if self.tenure == tenure { self.givenUpTenure = tenure }
                self.followLane()
                self.work.signal()
            }
            throw .undone
        }
    }
}
