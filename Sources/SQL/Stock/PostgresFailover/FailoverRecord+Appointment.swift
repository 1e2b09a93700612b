/// Who becomes the primary, and when.
extension FailoverRecord {
    /// Records a witness's report, and appoints a primary if no further report is needed.
    mutating func hear(
        _ node: Int, endingAt end: WALPosition, _ testimony: Testimony, awaited: [Int], ranksEquals: Bool
    ) {
        self.fenced[node] = end
        // Nodes of version 7 do not store this field, and all replicas of the record must stay equal.
        if self.knowsSickness == true {
            let others = (self.continuous ?? []).filter { $0 != node }
            self.continuous = (others + (testimony.isContinuous ? [node] : [])).sorted()
        }
        // After all disks were restored from copies, the data may be ahead of the record. The term then skips past the
        // copy's timeline, because no timeline may be used twice (rule 3).
        if end.timeline >= self.term { self.open(end.timeline + 1) }
        // A restarted copy may have lost the tail of its WAL without knowing it. So unless enough witnesses have run
        // throughout, the choice also waits for the copies that are still replaying (rule 9).
        let missed = awaited + (self.isVouchedFor ? [] : testimony.recovering)
        guard missed.allSatisfy({ self.fenced[$0] != nil }) else { return }
        // With fewer witnesses, the other members could still acknowledge commits for the old primary (rule 1).
        guard self.hasEnoughWitnesses else { return }
        // A member that has not reported may have acknowledged commits that all witnesses lack (rule 10).
        guard self.awaitedForCommits.isEmpty else { return }
        guard let best = self.bestWitness(ranksEquals: ranksEquals) else { return }
        if self.knowsSickness == true { self.noteEnding(successor: best) }
        self.appoint(best)
    }

    mutating func appoint(_ node: Int) {
        self.primary = node
        self.phase = .promoting
        self.successor = nil
    }

    /// Whether a witness that has already reported is preferred to `node`, and has the WAL up to `position`.
    ///
    /// If so, a standby that has acknowledged nothing beyond `position` need not finish its replay before it testifies:
    /// the preferred witness has every commit that the standby vouches for. If the standby is appointed all the same,
    /// it gives up the term.
    func prefersAnother(to node: Int, endingAt position: WALPosition) -> Bool {
        // The planned successor is meant to be promoted, for which it has to replay all its WAL anyway.
        guard self.phase == .fencing, self.successor != node else { return false }
        if let successor, let end = self.fenced[successor], end >= position { return true }
        // The choice is tried out on a copy of the record, as if `node` had testified.
        var heard = self
        heard.fenced[node] = position
        heard.continuous = (self.continuous ?? []) + [node]
        guard let best = heard.bestWitness(ranksEquals: true), best != node, let end = self.fenced[best] else {
            return false
        }
        return end >= position
    }

    /// The members for which the appointment must wait, because no witness so far has all WAL that is known to be
    /// acknowledged, and they may have it (rule 10). Choosing without them would lose those commits.
    package var awaitedForCommits: [Int] {
        guard self.phase == .fencing, let acknowledged, self.fenced.values.allSatisfy({ $0 < acknowledged }) else {
            return []
        }
        return self.quorum.members.filter { node in
            // A member that has declared that it has no copy will never report, so waiting for it would stop the space
            // for good.
            let hasNoCopy = self.nodes[node]?.abstainsIn == self.term && self.nodes[node]?.bytes == 0
            return self.fenced[node] == nil && !hasNoCopy
        }
    }

    /// Whether `node` has reported more WAL than `witness`, or may yet do so when it has replayed.
    package func mayHaveMore(_ node: Int, than witness: Int) -> Bool {
        guard self.phase == .fencing, self.keeps(node), let own = self.fenced[witness] else { return false }
        if let end = self.fenced[node] { return end > own }
        // A copy that abstains or hangs is not about to report. Before version 8, the record shows neither.
        guard self.knowsSickness == true else { return false }
        let abstains = self.nodes[node]?.abstainsIn == self.term
        return !abstains && !self.condition(of: node).isHung
    }

    /// Whether enough members have run throughout that one of them has each commit, whatever the disks of the restarted
    /// members have lost (rule 9).
    var isVouchedFor: Bool {
        self.quorum.members.count { self.continuous?.contains($0) == true } >= self.quorum.witnesses
    }

    /// Whether enough members are fenced that the rest cannot acknowledge a commit (rule 1). The last primary suffices
    /// by itself (rule 8): it has stopped, and all WAL of its term came from it.
    private var hasEnoughWitnesses: Bool {
        self.quorum.members.count { self.fenced[$0] != nil } >= self.quorum.witnesses
            || self.candidates.contains(self.primary)
    }

    /// The fenced copies that may be appointed. They include copies outside the quorum, because such a copy may have
    /// what a damaged member has lost.
    private var candidates: [Int] {
        let outsiders = self.knowsSickness == true ? self.holders.filter { !self.quorum.members.contains($0) } : []
        return (self.quorum.members + outsiders).filter { self.fenced[$0] != nil }
    }

    /// The witness with the greatest position (rule 2). A sick copy that has restarted is passed over if the others are
    /// known to have every commit. Among equals, the planned successor wins, then a holder that is neither damaged nor
    /// sick, and then a holder that is not damaged.
    private func bestWitness(ranksEquals: Bool) -> Int? {
        // Passing a copy over is safe only if a continuous witness has each commit. Under `primary-backup` replies run
        // ahead of the quorum, so any copy may be the only one with a commit.
        let mayPassOver = self.isVouchedFor && self.quorum.lag == 0
        let candidates = self.candidates.filter { node in
            let hasRestarted = self.continuous?.contains(node) != true
            let isPassedOver = mayPassOver && hasRestarted && self.condition(of: node).isSick
            return !isPassedOver
        }

        // Only the copies with the greatest position have every commit. All that follows merely chooses among them.
        let greatestEnd = candidates.compactMap { self.fenced[$0] }.max()
        var equals = candidates.filter { self.fenced[$0] == greatestEnd }
        // Older programs do not rank, so their entries must not be ranked either, or the replicas would appoint
        // different primaries.
        if ranksEquals { equals.sort { self.rank(ofWitness: $0) < self.rank(ofWitness: $1) } }

        if let successor, equals.contains(successor) { return successor }
        let undamagedHolders = equals.filter { self.holders.contains($0) && self.nodes[$0]?.isDamaged != true }
        if let healthy = undamagedHolders.first(where: { !self.condition(of: $0).isSick }) { return healthy }
        if let sick = undamagedHolders.first { return sick }
        // Even a damaged copy is appointed, because a sound one with less WAL would lose commits.
        return equals.first
    }

    /// Orders witnesses with equal WAL, the best first: members of the quorum, then those with more logical slots, then
    /// those with less to replay as the last primary saw it. The last primary's slots do not count, because it drops
    /// them when it has restarted.
    private func rank(ofWitness node: Int) -> (Int, Int, LSN, Int) {
        let slots = node == self.primary ? 0 : self.nodes[node]?.slots?.count ?? 0
        let lag = self.nodes[self.primary]?.lags?[node]?.replay ?? .max
        return (self.quorum.members.contains(node) ? 0 : 1, -slots, lag, node)
    }
}
