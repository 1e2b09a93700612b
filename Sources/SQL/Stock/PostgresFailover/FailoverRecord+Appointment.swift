/// Who becomes the primary, and when.
extension FailoverRecord {
    mutating func hear(
        _ node: Int, endingAt end: WALPosition, _ testimony: Testimony, awaited: [Int], ranksEquals: Bool
    ) {
        self.fenced[node] = end
        if self.knowsSickness == true {
            let others = (self.continuous ?? []).filter { $0 != node }
            self.continuous = (others + (testimony.isContinuous ? [node] : [])).sorted()
        }
        // After all disks were restored from copies, the data may be ahead of the record.
        if end.timeline >= self.term { self.open(end.timeline + 1) }
        let missed = awaited + (self.isVouchedFor ? [] : testimony.recovering)
        guard missed.allSatisfy({ self.fenced[$0] != nil }), self.hasEnoughWitnesses, self.awaitedForCommits.isEmpty,
            let best = self.bestWitness(ranksEquals: ranksEquals)
        else { return }
        if self.knowsSickness == true { self.noteEnding(successor: best) }
        self.appoint(best)
    }

    mutating func appoint(_ node: Int) {
        self.primary = node
        self.phase = .promoting
        self.successor = nil
    }

    /// If so, a standby that has acknowledged no more need not replay before it testifies: the witness that is preferred has every
    /// commit that the standby vouches for. Should the standby be appointed all the same, it gives up the term.
    func prefersAnother(to node: Int, endingAt position: WALPosition) -> Bool {
        guard self.phase == .fencing, self.successor != node else { return false }
        if let successor, let end = self.fenced[successor], end >= position { return true }
        var heard = self
        heard.fenced[node] = position
        heard.continuous = (self.continuous ?? []) + [node]
        guard let best = heard.bestWitness(ranksEquals: true), best != node, let end = self.fenced[best] else {
            return false
        }
        return end >= position
    }

    /// No witness has all that is known to be acknowledged, and these members may (rule 10).
    package var awaitedForCommits: [Int] {
        guard self.phase == .fencing, let acknowledged, self.fenced.values.allSatisfy({ $0 < acknowledged }) else {
            return []
        }
        return self.quorum.members.filter { node in
            let hasNoCopy = self.nodes[node]?.abstainsIn == self.term && self.nodes[node]?.bytes == 0
            return self.fenced[node] == nil && !hasNoCopy
        }
    }

    /// Whether a running node has reported more WAL than that witness, or is still replaying to find out.
    package func mayHaveMore(_ node: Int, than witness: Int) -> Bool {
        guard self.phase == .fencing, self.keeps(node), let own = self.fenced[witness] else { return false }
        if let end = self.fenced[node] { return end > own }
        return self.knowsSickness == true && self.nodes[node]?.abstainsIn != self.term
            && !self.condition(of: node).isHung
    }

    /// One of the witnesses that have run throughout has each commit, whatever the others' disks did (rule 9).
    var isVouchedFor: Bool {
        self.quorum.members.count { self.continuous?.contains($0) == true } >= self.quorum.witnesses
    }

    /// Enough members are fenced (rule 1), or the last primary is (rule 8).
    private var hasEnoughWitnesses: Bool {
        self.quorum.members.count { self.fenced[$0] != nil } >= self.quorum.witnesses
            || self.candidates.contains(self.primary)
    }

    /// A copy outside the quorum may have what a damaged member has lost.
    private var candidates: [Int] {
        let outsiders = self.knowsSickness == true ? self.holders.filter { !self.quorum.members.contains($0) } : []
        return (self.quorum.members + outsiders).filter { self.fenced[$0] != nil }
    }

    /// The greatest position (rule 2). A sick copy is passed over if the others are known to have every commit.
    private func bestWitness(ranksEquals: Bool) -> Int? {
        let mayPassOver = self.isVouchedFor && self.quorum.lag == 0
        let candidates = self.candidates.filter {
            !mayPassOver || self.continuous?.contains($0) == true || !self.condition(of: $0).isSick
        }
        let end = candidates.compactMap { self.fenced[$0] }.max()
        var best = candidates.filter { self.fenced[$0] == end }
        if ranksEquals { best.sort { self.rank(ofWitness: $0) < self.rank(ofWitness: $1) } }
        let sound = best.filter { self.holders.contains($0) && self.nodes[$0]?.isDamaged != true }
        return best.first { $0 == self.successor } ?? sound.first { !self.condition(of: $0).isSick } ?? sound.first
            ?? best.first
    }

    /// Members of the quorum first, then by their slots, and then by their replay as the last primary saw it. That one drops
    /// its own slots when it has restarted.
    private func rank(ofWitness node: Int) -> (Int, Int, LSN, Int) {
        let slots = node == self.primary ? 0 : self.nodes[node]?.slots?.count ?? 0
        let lag = self.nodes[self.primary]?.lags?[node]?.replay ?? .max
        return (self.quorum.members.contains(node) ? 0 : 1, -slots, lag, node)
    }
}
