/// A change of the `FailoverRecord`. A command names the term, epoch or other state that it was made for, so a late or
/// repeated one does nothing.
package enum FailoverCommand: Codable, Equatable, Sendable {
    case report(node: Int, report: CopyReport)
    case create(specification: Specification, holders: [Int], founder: Int)
    case alter(from: Specification, to: Specification)
    case place(epoch: Int, holders: [Int])
    /// Records a quorum, and lets the term serve. The primary proposes this only when that quorum has everything that
    /// was acknowledged, and a record of this term (rules 4 and 7).
    case count(epoch: Int, quorum: CommitQuorum)
    case handOver(term: Int, successor: Int)
    case depose(term: Int)
    /// The node accepts no more WAL of earlier terms. The appointment also waits for those in `awaited`.
    case fenced(term: Int, node: Int, end: WALPosition, awaited: [Int], testimony: Testimony? = nil)
    case promoted(term: Int, ancestors: [WALPosition])
    /// A copy has this much WAL of that term which the primary lacks.
    case lost(term: Int, bytes: LSN, surplus: Surplus? = nil)
    /// The operator accepts the loss of what only other copies had.
    case recover(term: Int, node: Int)
    case diagnose(node: Int, condition: Condition)
    case rebuild(node: Int)
    /// The node has made a clone since it saw the operator's `rebuild`.
    case rebuilt(node: Int)
    case upgrade(number: Int, command: UpgradeCommand)

    /// The command as a node of version 7 reads it, or nil if that version lacks it. Newer nodes apply this form until
    /// `knowsSickness` is set, so that all replicas of the record stay equal during a rolling upgrade.
    var forVersion7: FailoverCommand? {
        switch self {
        case .report(let node, let report): .report(node: node, report: report.forVersion7)
        case .fenced(let term, let node, let end, let awaited, _):
            .fenced(term: term, node: node, end: end, awaited: awaited)
        case .lost(let term, let bytes, _): .lost(term: term, bytes: bytes)
        case .diagnose, .rebuild, .rebuilt, .upgrade: nil
        case .create, .alter, .place, .count, .handOver, .depose, .promoted, .recover: self
        }
    }
}

extension FailoverRecord {
    /// Returns whether the command took effect.
    ///
    /// - Parameter ranksEquals: the command's log entry has a version that knows `Feature.rankedWitnesses`.
    @discardableResult
    package mutating func apply(_ command: FailoverCommand, ranksEquals: Bool = true) -> Bool {
        guard let command = self.knowsSickness == true ? command : command.forVersion7 else { return false }
        guard !self.isHeldUpByUpgrade(command) else { return false }
        switch command {
        case .report(let node, let report): self.take(report, of: node)
        case .create(let specification, let holders, let founder):
            // A repeated `create` would reset the quorum of a space that already has data.
            guard self.specification == nil else { return false }
            self.specification = specification
            self.holders = holders
            self.primary = founder
            self.quorum = CommitQuorum(members: [founder], size: 1)
        case .alter(let old, let new):
            // Of two concurrent changes the second is refused, or it would silently undo the first.
            guard self.specification == old else { return false }
            self.specification = new
        case .place(let epoch, let holders):
            guard epoch == self.epoch else { return false }
            self.holders = holders
            self.epoch += 1
        case .count(let epoch, let quorum):
            // The epoch rejects a quorum that was planned in an earlier term, or for other holders.
            guard epoch == self.epoch, self.hasPrimary, quorum.isValid else { return false }
            self.quorum = quorum
            self.epoch += 1
            self.phase = .serving
            self.lastService = Service(primary: self.primary, term: self.term)
        case .handOver(let term, let successor):
            guard term == self.term, self.phase == .serving else { return false }
            self.successor = successor
        case .depose(let term):
            // Several nodes may depose the same primary. Only the first command opens a term.
            guard term == self.term, self.phase != .fencing else { return false }
            self.open(term + 1)
        case .fenced(let term, let node, let end, let awaited, let testimony):
            // A report of an earlier term may be outdated, since the copy can have received WAL after it.
            guard term == self.term, self.phase == .fencing else { return false }
            // The next term may be this timeline plus one, which must still be a number that a timeline can have.
            guard end.timeline < Int32.max else { return false }
            self.hear(node, endingAt: end, testimony ?? Testimony(), awaited: awaited, ranksEquals: ranksEquals)
        case .promoted(let term, let ancestors):
            guard term == self.term, self.phase == .promoting else { return false }
            self.ancestors = ancestors.suffix(Self.maxAncestors)
            self.phase = .gathering
            self.expectLoss()
        case .lost(let term, let bytes, let surplus):
            guard self.measureLoss(in: term, bytes: bytes, surplus) else { return false }
        case .recover(let term, let node):
            // The copy must have testified in this term, because a primary is promoted only from the position that it
            // has reported.
            guard term == self.term, self.phase == .fencing, self.fenced[node] != nil else { return false }
            // The operator has given up what the others had, and no witness vouches for this copy.
            self.acknowledged = nil
            self.continuous = nil
            if self.knowsSickness == true {
                self.noteEnding(successor: node)
                self.recoveredIn = term
            }
            self.quorum = CommitQuorum(members: [node], size: 1)
            self.holders = [node]
            self.appoint(node)
        case .diagnose(let node, let condition):
            var conditions = self.conditions ?? [:]
            conditions[node] = condition
            self.conditions = conditions
        case .rebuild(let node):
            guard self.objection(toRebuilding: node, available: self.holders) == nil else { return false }
            self.rebuilding = node
        case .rebuilt(let node):
            guard self.rebuilding == node else { return false }
            self.rebuilding = nil
        case .upgrade(let number, let command):
            guard self.apply(command, toUpgrade: number) else { return false }
        }
        self.reviewUpgrade(after: command)
        self.revision += 1
        return true
    }

    private mutating func take(_ report: CopyReport, of node: Int) {
        // The new epoch voids any change of the quorum that was planned before the withdrawal. Such a change could
        // still count this node, which is about to delete its copy (rule 11).
        if report.isWithdrawn == true, self.nodes[node]?.isWithdrawn != true { self.epoch += 1 }
        // Both marks only rise, because reports can arrive out of order. A mark of another term may name WAL that a
        // failover has since given up.
        if let mark = report.acknowledged, mark.timeline == self.term {
            self.acknowledged = max(mark, self.acknowledged ?? mark)
        }
        if let mark = report.exposed, mark.timeline == self.lastService?.term {
            self.exposed = max(mark, self.exposed ?? mark)
        }
        self.nodes[node] = report
    }

    /// Begins the fencing of a new term. Earlier testimony is dropped, because the copies may have received WAL since.
    mutating func open(_ term: Int) {
        self.term = term
        self.phase = .fencing
        self.fenced = [:]
        self.continuous = nil
        self.epoch += 1
    }
}
