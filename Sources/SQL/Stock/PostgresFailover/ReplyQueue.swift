/// Which of the primary's held replies may leave (rules 5 and 6).
///
/// A reply needs the answers to two questions, both asked after it was complete: how far has the primary flushed, and does the
/// term still hold? One question of each kind is under way at a time, for all replies that came before it. Neither kind waits
/// for the other, nor for the standbys.
package struct ReplyQueue: Sendable {
    /// A reply's place in the queue. Replies between which no question was asked share a ticket. Tickets are released
    /// in ascending order.
    package typealias Ticket = Int

    private struct Question {
        /// The last ticket that the latest question covers.
        var covers: Ticket = 0
        var isUnderWay = false

        mutating func ask(for last: Ticket) -> Bool {
            // With two questions under way, an answer to the first would be taken for the tickets of the second.
            guard !self.isUnderWay, self.covers < last else { return false }
            self.covers = last
            self.isUnderWay = true
            return true
        }
    }

    /// The tickets after `after`, up to `through`, wait for the quorum to have `lsn`.
    private struct Batch {
        var after: Ticket
        var through: Ticket
        var lsn: LSN
    }

    /// With this many batches, further replies join the last one. That is safe: its replies only wait for more WAL than
    /// they need.
    private static let maxBatches = 256

    package private(set) var released: Ticket = 0
    /// How far the primary had flushed for the last released ticket.
    package private(set) var releasedAt: LSN = 0
    private var last: Ticket = 0
    private var confirmed: Ticket = 0
    private var position = Question()
    private var term = Question()
    private var batches: [Batch] = []

    package init() {}

    /// Returns the ticket for a reply that is complete now. No question that was already asked covers that ticket,
    /// because its answer could be older than the reply.
    package mutating func hold() -> Ticket {
        self.last = max(self.position.covers, self.term.covers) + 1
        return self.last
    }

    /// Whether to ask the primary for its flush position now. If so, the caller must answer with `primaryFlushed`.
    package mutating func asksForPosition() -> Bool { self.position.ask(for: self.last) }

    /// Whether to begin a read through the group now. If so, the caller must answer with `termConfirmed` or
    /// `termUnconfirmed`.
    package mutating func asksForTerm() -> Bool { self.term.ask(for: self.last) }

    package mutating func primaryFlushed(_ lsn: LSN) {
        // An answer to no question says nothing about the replies that are held.
        guard self.position.isUnderWay else { return }
        self.position.isUnderWay = false
        var batch = Batch(after: self.batches.last?.through ?? self.released, through: self.position.covers, lsn: lsn)
        if self.batches.last?.lsn == lsn || self.batches.count == Self.maxBatches {
            batch.after = self.batches.removeLast().after
        }
        self.batches.append(batch)
    }

    package mutating func termConfirmed() {
        guard self.term.isUnderWay else { return }
        self.term.isUnderWay = false
        self.confirmed = self.term.covers
    }

    /// Returns the tickets whose replies are to be given up.
    package mutating func termUnconfirmed() -> Range<Ticket> {
        self.term.isUnderWay = false
        return self.confirmed + 1..<self.term.covers + 1
    }

    /// The position for which the oldest reply waits, if only the standbys hold it up.
    package var awaited: LSN? { self.released < self.confirmed ? self.batches.first?.lsn : nil }

    /// The range from `awaited` to the position of the newest reply.
    package var allAwaited: ClosedRange<LSN>? { self.awaited.map { $0...max($0, self.batches.last?.lsn ?? 0) } }

    /// Advances `released`.
    ///
    /// - Parameter mayPass: `Primacy.release`. It is called for every position that a confirmed reply waits for, even
    ///   behind a blocked one, because `Primacy` judges from those positions which standbys keep up.
    package mutating func release(where mayPass: (LSN) -> Bool) {
        var isBlocked = false
        // A reply whose term is not confirmed must wait, because a deposed primary could return an old value (rule 6).
        for batch in self.batches where max(batch.after, self.released) < self.confirmed {
            if !mayPass(batch.lsn) { isBlocked = true }
            // Tickets leave in order, so a batch behind a blocked one stays, even if the quorum has its WAL.
            guard !isBlocked else { continue }
            self.released = min(batch.through, self.confirmed)
            self.releasedAt = batch.lsn
        }
        self.batches.removeAll { [released] in $0.through <= released }
    }
}
