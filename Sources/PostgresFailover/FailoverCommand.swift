/// A change of the record. Each names the state that it was made for, so a late or repeated one does nothing.
package enum FailoverCommand: Codable, Equatable, Sendable {
    case report(node: Int, report: CopyReport)
    case create(specification: Specification, holders: [Int], founder: Int)
    case alter(from: Specification, to: Specification)
    case place(epoch: Int, holders: [Int])
    /// The new quorum has everything that was acknowledged, and a record of this term.
    case count(epoch: Int, quorum: CommitQuorum)
    case handOver(term: Int, successor: Int)
    case depose(term: Int)
    /// The node accepts no more WAL of earlier terms. The appointment also waits for those in `awaited`.
    case fenced(term: Int, node: Int, end: WALPosition, awaited: [Int])
    case promoted(term: Int, ancestors: [WALPosition])
    case lost(term: Int, bytes: LSN)
    /// The operator accepts the loss of what only other copies had.
    case recover(term: Int, node: Int)
}

extension FailoverRecord {
    /// Returns whether the command took effect.
    @discardableResult
    package mutating func apply(_ command: FailoverCommand) -> Bool {
        switch command {
        case .report(let node, let report): self.nodes[node] = report
        case .create(let specification, let holders, let founder):
            guard self.specification == nil else { return false }
            (self.specification, self.holders, self.primary) = (specification, holders, founder)
            self.quorum = CommitQuorum(members: [founder], size: 1)
        case .alter(let old, let new):
            guard self.specification == old else { return false }
            self.specification = new
        case .place(let epoch, let holders):
            guard epoch == self.epoch else { return false }
            (self.holders, self.epoch) = (holders, epoch + 1)
        case .count(let epoch, let quorum):
            guard epoch == self.epoch, self.hasPrimary, quorum.isValid else { return false }
            (self.quorum, self.epoch, self.phase) = (quorum, epoch + 1, .serving)
            self.lastService = Service(primary: self.primary, term: self.term)
        case .handOver(let term, let successor):
            guard term == self.term, self.phase == .serving else { return false }
            self.successor = successor
        case .depose(let term):
            guard term == self.term, self.phase != .fencing else { return false }
            self.open(term + 1)
        case .fenced(let term, let node, let end, let awaited):
            guard term == self.term, self.phase == .fencing, end.timeline < Int32.max else { return false }
            self.fenced[node] = end
            // After all disks were restored from copies, the data may be ahead of the record.
            if end.timeline >= term { self.open(end.timeline + 1) }
            if awaited.allSatisfy({ self.fenced[$0] != nil }), let best = self.bestWitness { self.appoint(best) }
        case .promoted(let term, let ancestors):
            guard term == self.term, self.phase == .promoting else { return false }
            (self.ancestors, self.phase) = (ancestors.suffix(Self.maxAncestors), .gathering)
            self.expectLoss()
        case .lost(let term, let bytes):
            guard let at = self.losses.firstIndex(where: { $0.ended.term == term && $0.bytes == nil }) else {
                return false
            }
            self.losses[at].bytes = bytes
        case .recover(let term, let node):
            guard term == self.term, self.phase == .fencing, self.fenced[node] != nil else { return false }
            (self.quorum, self.holders) = (CommitQuorum(members: [node], size: 1), [node])
            self.appoint(node)
        }
        self.revision += 1
        return true
    }

    private mutating func open(_ term: Int) {
        (self.term, self.phase, self.fenced) = (term, .fencing, [:])
        self.epoch += 1
    }

    private mutating func appoint(_ node: Int) { (self.primary, self.phase, self.successor) = (node, .promoting, nil) }

    /// The greatest position (rule 2), once enough members are fenced (rule 1) or the last primary is (rule 8).
    private var bestWitness: Int? {
        let witnesses = self.quorum.members.filter { self.fenced[$0] != nil }
        guard witnesses.count >= self.quorum.witnesses || witnesses.contains(self.primary) else { return nil }
        let end = witnesses.compactMap { self.fenced[$0] }.max()
        let best = witnesses.filter { self.fenced[$0] == end }
        return best.first { $0 == self.successor }
            ?? best.first { self.holders.contains($0) && self.nodes[$0]?.isDamaged != true } ?? best.first
    }

    private mutating func expectLoss() {
        guard self.quorum.lag > 0, let ended = self.lastService else { return }
        // The terms since then have not served. A loss that was already measured is rewound, and stays lost.
        let measured = self.losses.last?.ended == ended ? self.losses.removeLast().bytes : nil
        let bytes = measured ?? 0 > 0 ? measured : ended.primary == self.primary ? 0 : nil
        self.losses.append(Loss(ended: ended, nextTerm: self.term, maxBytes: self.quorum.lag, bytes: bytes))
        self.losses = self.losses.suffix(Self.maxLosses)
    }
}
