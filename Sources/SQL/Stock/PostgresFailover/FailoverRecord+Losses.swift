/// WAL that a copy has, and the primary lacks.
package struct Surplus: Codable, Equatable, Sendable {
    /// The node that keeps this WAL.
    package var node: Int
    /// How many commits of clients the WAL contains.
    package var commits: Int

    package init(node: Int, commits: Int) {
        self.node = node
        self.commits = commits
    }
}

/// A stretch of one timeline.
package struct WALRange: Equatable, Sendable {
    package var timeline: Int
    package var start: LSN
    package var end: LSN

    package var bytes: LSN { self.end - self.start }
}

/// What failovers have given up.
extension FailoverRecord {
    /// The WAL that a copy has beyond the primary's history. The node saves it before the copy is rewound, replaced or
    /// deleted, because it may hold commits that clients have heard of.
    ///
    /// - Parameter history: where each of the copy's timelines ends, oldest first.
    package func surplus(of history: [WALPosition]) -> [WALRange] {
        let oldest = self.ancestors.first?.timeline ?? 0
        var start: LSN = 0
        return history.compactMap { end in
            defer { start = end.lsn }
            // The record has forgotten the forks of older timelines, so their whole WAL would pass for a surplus.
            guard end.timeline >= oldest else { return nil }
            // All WAL of the present term came from the primary, which therefore has it.
            guard end.timeline != self.term else { return nil }
            // Without a fork, the timeline is no part of the primary's history, and all of it is surplus.
            let fork = max(start, self.fork(of: end.timeline) ?? start)
            guard end.lsn > fork else { return nil }
            return WALRange(timeline: end.timeline, start: fork, end: end.lsn)
        }
    }

    /// Whether a session that was at rest in that term may go on in this one.
    ///
    /// - Parameters:
    ///   - end: of the WAL, if the session has left its server as planned.
    ///   - isDurable: no commit of that term was acknowledged before its flush.
    package func continuesSession(of term: Int, endingAt end: LSN?, isDurable: Bool) -> Bool {
        guard term <= self.term, self.recoveredIn ?? 0 <= term else { return false }
        if term == self.term { return true }
        if let end, let fork = self.fork(of: term), end <= fork { return true }
        return isDurable && !self.losses.contains { $0.nextTerm > term }
    }

    /// Whether the node was the primary of that term under `primary-backup`, and has not said yet what was lost.
    package func awaitsMeasure(of term: Int, by node: Int) -> Bool {
        self.losses.contains { $0.ended == Service(primary: node, term: term) && $0.bytes == nil }
    }

    /// Whether clients may have heard of what the node has beyond the end of that term (rule 10).
    package func mayHaveAcknowledged(surplusOf term: Int, at node: Int) -> Bool {
        self.awaitsMeasure(of: term, by: node) || self.ending(of: term)?.isDoubtful == true
    }

    /// How much the node is known to have had beyond the end of that term, as its primary.
    package func knownSurplus(of term: Int, at node: Int) -> LSN {
        self.losses.last { $0.ended == Service(primary: node, term: term) }?.minBytes ?? 0
    }

    /// Whether a former primary has less WAL of its own term than it is known to have had. A primary sends and
    /// acknowledges only what it has flushed, so its WAL must be damaged. Its pages may then have changes that no WAL
    /// explains, so the copy has to be cloned.
    func hasLostOwnWAL(_ node: Int, endingAt end: WALPosition) -> Bool {
        (self.endings ?? []).contains { ending in
            guard ending.service.primary == node, end.timeline == ending.service.term else { return false }
            let fork = self.fork(of: end.timeline) ?? 0
            let knownEnd = fork + self.knownSurplus(of: end.timeline, at: node)
            return end.lsn < knownEnd
        }
    }

    /// Records how the last term that served has ended. If the successor lacks WAL that a quorum is known to have had,
    /// that is booked as a loss at once (rule 10).
    mutating func noteEnding(successor: Int) {
        // If no term has served, no client has heard of anything that could be lost.
        guard let service = self.lastService else { return }
        // Several appointments can follow one term that served. A later one cannot undo the doubt of an earlier one,
        // after which copies may already have been rewound.
        let isDoubtful = !self.isVouchedFor || self.ending(of: service.term)?.isDoubtful == true
        let earlier = (self.endings ?? []).filter { $0.service != service }.suffix(Self.maxAncestors - 1)
        self.endings = earlier + [Ending(service: service, nextTerm: self.term, isDoubtful: isDoubtful)]

        guard let acknowledged, let end = self.fenced[successor], end < acknowledged else { return }
        // Positions of different timelines can have any order of offsets. The loss is real all the same, so it must not
        // be booked as 0 bytes.
        let bytes = max(1, acknowledged.lsn - min(acknowledged.lsn, end.lsn))
        self.add(Loss(ended: service, nextTerm: self.term, maxBytes: bytes, bytes: bytes, isUntraceable: true))
        // The mark is given up with the loss. If it stayed, the next failover would wait for that WAL, and book it
        // again.
        self.acknowledged = nil
    }

    /// Books a possible loss after a promotion under `primary-backup`, where replies run ahead of the quorum. Its size
    /// is usually unknown until the old primary returns.
    mutating func expectLoss() {
        guard self.quorum.lag > 0, let ended = self.lastService else { return }
        // If this service already has a loss, no term has served since, and the new entry replaces that one. WAL that
        // was already measured has been rewound, so it stays lost.
        let earlier = self.losses.lastIndex { $0.ended == ended }.map { self.losses.remove(at: $0) }
        var loss = Loss(ended: ended, nextTerm: self.term, maxBytes: self.quorum.lag)
        // Replies are known to have left for WAL beyond the fork, so at least that much is lost.
        if let exposed, exposed.timeline == ended.term, let fork = self.fork(of: ended.term), exposed.lsn > fork {
            loss.minBytes = exposed.lsn - fork
        }
        let measuredBytes = earlier?.bytes ?? 0
        if let earlier, measuredBytes > 0 {
            loss.bytes = earlier.bytes
            loss.surplus = earlier.surplus
            loss.isUntraceable = earlier.isUntraceable
        } else if ended.primary == self.primary {
            // The old primary leads again, so it will never return with a surplus to measure. Only what its own disk
            // has lost is gone, and no copy has that.
            loss.bytes = loss.minBytes ?? 0
            if loss.minBytes != nil { loss.isUntraceable = true }
        }
        self.add(loss)
    }

    /// Records a copy's measure of the WAL that was lost with a term, and returns whether the record has changed. If
    /// several copies report, the one with the most WAL counts.
    mutating func measureLoss(in term: Int, bytes: LSN, _ surplus: Surplus?) -> Bool {
        if let at = self.losses.lastIndex(where: { $0.ended.term == term }) {
            return self.measureBookedLoss(at: at, bytes: bytes, surplus)
        }
        // No loss is booked for this term. WAL without a client's commit is none.
        guard let surplus, surplus.commits > 0 else { return false }
        // Unless the ending is doubtful, the successor had every acknowledged commit. No client has heard of those
        // beyond the fork then, so booking them would report a loss that never happened.
        guard let ending = self.ending(of: term), ending.isDoubtful else { return false }
        self.add(
            Loss(ended: ending.service, nextTerm: ending.nextTerm, maxBytes: bytes, bytes: bytes, surplus: surplus))
        return true
    }

    /// Applies a copy's measure to the loss at this index of `losses`, and returns whether the loss has changed.
    private mutating func measureBookedLoss(at: Int, bytes: LSN, _ surplus: Surplus?) -> Bool {
        let loss = self.losses[at]
        // The old primary had all WAL of its term, so only its measure can settle an open loss as small or empty. A
        // report that names no node is the primary's.
        let isOfPrimary = surplus == nil || surplus?.node == loss.ended.primary
        let isPrimarysMeasure = loss.bytes == nil && isOfPrimary

        // Clients are known to have heard of more than this copy has, so its measure would understate the loss. If even
        // the old primary has less, the known minimum is all that can be said.
        if let least = loss.minBytes, bytes < least {
            if isPrimarysMeasure { self.losses[at].bytes = least }
            return isPrimarysMeasure
        }

        // Any other measure can only widen the loss, and only with clients' commits.
        let hasCommits = (surplus?.commits ?? 0) > 0
        let widensLoss = hasCommits && bytes > (loss.bytes ?? 0)
        guard isPrimarysMeasure || widensLoss else { return false }
        self.losses[at].bytes = bytes
        self.losses[at].surplus = surplus
        self.losses[at].isUntraceable = nil
        return true
    }

    private func ending(of term: Int) -> Ending? { self.endings?.first { $0.service.term == term } }

    private mutating func add(_ loss: Loss) { self.losses = (self.losses + [loss]).suffix(Self.maxLosses) }
}
