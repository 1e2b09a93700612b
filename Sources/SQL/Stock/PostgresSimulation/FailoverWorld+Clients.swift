import PostgresFailover
import Replication

/// Clients ask whoever takes itself for the primary, and its `ReplyQueue` decides when they hear the reply.
extension FailoverWorld {
    /// Seeds below it are on record, and keep their schedules.
    package static let firstSeedWithSlowQuestions: UInt64 = 20_000
    package static let firstSeedWithOpenTransactions: UInt64 = 30_000
    private static let maxHeldReplies = 6

    mutating func serve(at node: Int) throws(Violation) {
        guard let term = self.copies[node].primacy?.term else { return }
        if self.copies[node].replies.count < Self.maxHeldReplies { self.runStatement(at: node, term: term) }
        self.askForPosition(at: node)
        // The first may only end a read that a partition has held up.
        for _ in 0..<2 { self.askForTerm(term, at: node) }
        if self.hasOpenTransactions { self.readBacklog(at: node) }
        var queue = self.copies[node].queue
        queue.release { lsn in
            let skipsQuorum = self.bug == .repliesAtOnce || lsn <= self.copies[node].resumedAt ?? 0
            let needed = self.copies[node].invisible.needed(for: lsn)
            guard skipsQuorum || self.copies[node].primacy?.release(needed) == true else { return false }
            if needed < lsn, self.copies[node].primacy?.quorumHas(lsn) == false { self.earlyReleases += 1 }
            return true
        }
        self.copies[node].queue = queue
        while let reply = self.copies[node].replies.first, reply.ticket <= queue.released {
            self.ledger.heard(reply.seen, in: term)
            try self.deliver(self.copies[node].replies.removeFirst())
        }
        try self.archive(from: node)
    }

    private mutating func runStatement(at node: Int, term: Int) {
        let kind: ModelRecord.Kind =
            self.hasOpenTransactions
            ? self.pick([.commit, .commit, .prepare, .sequence, .page, .page, .page]) : .commit
        for _ in 0..<(node == self.quiet ? 0 : self.pick([0, 1, 1, 1, 2, 30])) {
            self.append(at: node, timeline: term, kind: kind)
        }
        let joined = self.bug == .joinsEarlierQuestions ? self.copies[node].replies.last?.ticket : nil
        let ticket = joined ?? self.copies[node].queue.hold()
        var seen = self.copies[node].wal ?? []
        while seen.last?.kind == .page { seen.removeLast() }
        let reply = ModelCopy.Reply(seen: seen, acknowledgedBefore: self.acknowledged.count, ticket: ticket)
        self.copies[node].replies.append(reply)
    }

    private mutating func readBacklog(at node: Int) {
        let copy = self.copies[node]
        if case .answered(let stretch) = copy.backlogQuestion {
            guard self.goesOn() else { return }
            self.copies[node].invisible = stretch
            self.copies[node].backlogQuestion = .unasked
            return
        }
        guard let awaited = copy.queue.allAwaited, !copy.invisible.reaches(awaited.lowerBound), let wal = copy.wal,
            var stretch = copy.primacy?.resuming(copy.invisible)
        else { return }
        var end = stretch.next
        stretch.advance(to: awaited) {
            guard end < awaited.upperBound else { return .exhausted }
            if self.random.chance(1, in: 100) { return self.bug == .skipsUnreadableWAL ? .exhausted : .unreadable }
            let kind = wal[Int(end)].kind
            let header = (kind == .prepare && self.bug == .overlooksPrepare ? .page : kind).header
            end += 1
            return .record(end: end, isVisible: InvisibleWAL.isVisible(manager: header.manager, info: header.info))
        }
        self.copies[node].backlogQuestion = .answered(stretch)
    }

    private mutating func askForPosition(at node: Int) {
        if self.copies[node].queue.asksForPosition() { self.copies[node].positionQuestion = .asked }
        if case .asked = self.copies[node].positionQuestion, self.goesOn() {
            self.copies[node].positionQuestion = .answered(self.copies[node].end.lsn)
        }
        if case .answered(let lsn) = self.copies[node].positionQuestion, self.goesOn() {
            self.copies[node].positionQuestion = .unasked
            self.copies[node].queue.primaryFlushed(lsn)
        }
    }

    private mutating func askForTerm(_ term: Int, at node: Int) {
        let holds = self.bug == .readsUnconfirmed || self.record.term == term && !self.cutOff.contains(node)
        if self.copies[node].queue.asksForTerm() { self.copies[node].termQuestion = .asked }
        if case .asked = self.copies[node].termQuestion, self.goesOn() {
            if holds { self.copies[node].termQuestion = .answered(()) } else { self.mayFailRead(at: node) }
        }
        if case .answered = self.copies[node].termQuestion, self.goesOn() {
            self.copies[node].termQuestion = .unasked
            self.copies[node].queue.termConfirmed()
        }
    }

    private mutating func mayFailRead(at node: Int) {
        guard self.hasSlowQuestions, self.random.chance(1, in: 4) else { return }
        let tickets = self.copies[node].queue.termUnconfirmed()
        self.copies[node].termQuestion = .unasked
        self.copies[node].replies.removeAll { tickets.contains($0.ticket) }
    }

    private mutating func goesOn() -> Bool { !self.hasSlowQuestions || self.random.chance(1, in: 2) }

    /// Under `primary-backup`, the last `max-lag` of what a client hears may be lost, and no more.
    private mutating func deliver(_ reply: ModelCopy.Reply) throws(Violation) {
        self.replies += 1
        guard reply.seen.count >= reply.acknowledgedBefore else { throw Violation(description: "a read was stale") }
        let promised = reply.seen.dropLast(Int(self.record.quorum.lag))
        let common = min(promised.count, self.acknowledged.count)
        guard common == 0 || promised[common - 1] == self.acknowledged[common - 1] else {
            throw Violation(description: "an acknowledged commit was lost")
        }
        if promised.count > common { self.acknowledged = Array(promised) }
    }
}
