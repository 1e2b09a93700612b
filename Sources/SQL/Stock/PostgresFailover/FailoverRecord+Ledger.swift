package import Catalog
package import Replication

/// The record as the ledger needs it.
extension FailoverRecord {
    package var isStalled: Bool { self.nodes[self.primary]?.isStalled == true }

    /// Whether clients can commit: the primary is present and works, and enough members are present to acknowledge.
    package func isServing(with available: [Int]) -> Bool {
        self.phase == .serving && available.contains(self.primary) && !self.isStalled && !self.isStoppedForUpgrade
            && !self.condition(of: self.primary).isHung
            && self.quorum.members.count(where: available.contains) >= self.quorum.size
    }

    /// - Parameter quarantine: where a node keeps the WAL that was lost with a term.
    package func supervised(as group: GroupID, available: [Int], quarantine: (Int) -> String) -> SupervisedSpace {
        func node(_ number: Int) -> NodeID { NodeID(UInt32(clamping: number)) }
        func describe(_ loss: Loss) -> WALLoss {
            WALLoss(
                term: Self.ledgerTerm(loss.nextTerm), maxBytes: loss.maxBytes, bytes: loss.lostBytes,
                commits: loss.surplus.map { UInt64(clamping: $0.commits) },
                node: node(loss.surplus?.node ?? loss.ended.primary),
                path: loss.isUntraceable == true ? nil : quarantine(loss.ended.term))
        }
        var space = SupervisedSpace()
        // The copies are stopped on purpose during an upgrade, so none counts as recovering from a fault.
        space.recovering = self.isStoppedForUpgrade ? [] : self.holders.filter { !self.isInService($0) }.map(node)
        space.losses = self.losses.map(describe)
        // A space that has never served has no primary to name, and no outage or failover to report.
        guard let last = self.lastService else { return space }
        space.primary = node(last.primary)
        space.term = Self.ledgerTerm(last.term)
        space.isServing = self.isServing(with: available)
        space.isPlanned = self.successor != nil || self.isStoppedForUpgrade
        if self.condition(of: last.primary).isHung { space.stuckFor = Triage.hangTimeout }
        if self.quorum.members.count(where: available.contains) < self.quorum.size {
            space.awaited = self.quorum.members.filter { !available.contains($0) }.map(node)
        }
        let isChecked = self.phase == .serving && self.holders.allSatisfy(self.isInService)
        // A failover is listed only once a later term has served, because only then is it known who took over.
        let endings = (self.endings ?? []).filter { $0.service.term < last.term }
        space.failovers = zip(endings, endings.dropFirst().map(\.service) + [last]).map { ending, next in
            let ended = ending.service
            // `next` can be of a later term, because a major upgrade begins one without a failover.
            var failover = Failover(
                of: group, term: Self.ledgerTerm(ending.nextTerm), from: node(ended.primary), to: node(next.primary),
                at: WallTime(nanoseconds: 0))
            if var loss = self.losses.last(where: { $0.ended == ended }) {
                // A lower bound says nothing about the most that is lost.
                if loss.minBytes != nil, loss.surplus == nil { loss.bytes = nil }
                failover.note(describe(loss))
            }
            // Too few witnesses had run throughout to rule out damage, so any copy may yet show more.
            if !isChecked, ending.isDoubtful { failover.loss = .uncounted }
            failover.isSupervised = true
            return failover
        }
        return space
    }

    /// The ledger's term for a term of PostgreSQL. Number 1 is the first term of era 1.
    package static func ledgerTerm(_ number: Int) -> Term { Term.first(ofEra: 1) - 1 + Term(UInt32(clamping: number)) }
}
