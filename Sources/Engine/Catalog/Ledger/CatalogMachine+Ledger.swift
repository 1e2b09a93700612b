package import Replication

/// The facts that the catalog records itself, and the incidents as they are read.
///
/// A failover under primary-backup may lose writes. Its loss begins as a bound: `max-lag` for each former primary that has
/// not said how far its log goes (`GroupRecord.silent`). When the last of those has reported, the quarantine (`TailLedger`)
/// has all that was cut off, and the bound becomes a count.
extension CatalogMachine {
    package var takesFacts: Bool { self.version >= Feature.ledgerFacts.version }

    func name(of group: GroupID) -> String { self.spaces[group]?.name ?? "\(group)" }

    /// Begins the ledger, and each new space's availability.
    func openLedger(at time: WallTime) {
        guard self.takesFacts else { return }
        if self.ledger.since == nil {
            self.ledger.since = time
            // The ledger's incidents are numbered on from the records of earlier releases.
            self.ledger.lastID = self.firstNumber &+ UInt64(self.legacy.count) &- 1
        }
        self.ledger.availability.follow(self.spaces.spaces.map(\.group.id), now: self.ledger.date(time))
    }

    /// Takes a node's report. A node does not know what a failover has lost, unless PostgreSQL's record tells it. So the
    /// catalog fills that in.
    func take(_ reported: Ledger.Report, at time: WallTime) {
        var report = reported
        for (at, failover) in report.facts.failovers.all.enumerated() where !failover.isSupervised {
            report.facts.failovers.all[at].loss = self.loss(ofReported: failover.key)
        }
        self.ledger.take(report, at: time, name: self.name)
    }

    /// A failover that only a node reports can have lost writes if its primary was appointed before the ledger began.
    private func loss(ofReported key: Failover.Key) -> WriteLoss {
        let awaited = self.awaitedLoss(in: key.group, before: key.term)
        guard awaited.isNone, let quarantined = self.tails.item(of: key.group, key.term) else { return awaited }
        // Earlier versions settled a loss before all nodes had counted it, so the quarantine's number may be too low.
        return .atMost(max(quarantined.writes, self.lag(in: key.group, before: key.term)))
    }

    /// The most writes by which the primary before this term may have been ahead.
    private func lag(in group: GroupID, before term: Term) -> UInt64 {
        let previousTerm = self.records[group]?.history.beginnings.last { $0.term < term }?.term ?? 0
        let presentLimit = self.spaces[group]?.maxLag.writes ?? 0
        // If the limit was lowered in that primary's term or later, the higher one may still have applied to it.
        let formerLimit = self.ledger.formerLags.first { $0.group == group && $0.term >= previousTerm }?.writes ?? 0
        return max(presentLimit, formerLimit)
    }

    /// Remembers a `max-lag` that is being lowered, because the catalog never learns when a primary has caught up with the
    /// lower limit. To be called before the change.
    func noteLowerLag(in group: GroupID) {
        guard self.takesFacts, let record = self.records[group] else { return }
        // A space keeps only one former limit. While this term's loss is not counted, that must cover the last primary too.
        let firstOpenTerm = record.isSettled(record.term) ? record.term + 1 : record.term
        let writes = self.lag(in: group, before: firstOpenTerm)
        self.ledger.formerLags.removeAll { [spaces] in $0.group == group || spaces[$0.group] == nil }
        self.ledger.formerLags.append(Ledger.FormerLag(group: group, term: record.term, writes: writes))
    }

    /// What the former primaries that have not reported yet may have lost. Each may have been ahead by the full limit.
    private func awaitedLoss(in group: GroupID, before term: Term) -> WriteLoss {
        let lag = WriteLoss.atMost(self.lag(in: group, before: term))
        var loss = WriteLoss.exactly(0)
        for silent in self.records[group]?.silent ?? [] where silent.term == term {
            loss = loss + lag
        }
        return loss
    }

    /// The command that appoints a primary also records the failover, so no loss can go unrecorded.
    /// - Parameter loss: given by a recovery. Otherwise it follows from the former primaries that have not reported.
    func noteSuccession(in group: GroupID, from before: GroupRecord, at time: WallTime, loss: WriteLoss? = nil) {
        guard self.takesFacts, let record = self.records[group], record.term != before.term,
            let primary = record.primary
        else { return }
        let former = before.primary?.member ?? before.former
        // A new space's first primary succeeds nobody. A new era may follow a leader that was elected, whom no record names.
        guard former != nil || record.term.era != before.term.era else { return }
        var failover = Failover(
            of: group, term: record.term, from: former?.node, to: primary.member.node, at: self.ledger.date(time))
        failover.loss = loss ?? self.awaitedLoss(in: group, before: record.term)
        self.ledger.take(failover, name: self.name(of: group))
        guard loss == nil else { return }
        // A term has come to nothing if the new primary has none of its entries. The record then awaits that term's silent
        // primaries under the new term, so the new bound covers them, and the old failover is counted as no loss. But if the
        // quarantine lists writes under the old term, they stay there, and are counted once the new term is settled.
        let voidTerms = before.silent.map(\.term).filter { term in
            !record.history.beginnings.contains { $0.term == term }
        }
        let withoutQuarantine = voidTerms.filter { self.tails.item(of: group, $0) == nil }
        self.countLosses(in: group, completing: withoutQuarantine)
    }

    /// Brings the losses of a group's failovers up to date with the quarantine.
    /// - Parameter terms: those whose bound becomes a count, unless a former primary is still awaited for them.
    func countLosses(in group: GroupID, completing terms: [Term] = []) {
        let quarantinedTerms = self.tails.items.filter { $0.group == group }.map(\.term)
        for term in terms + quarantinedTerms {
            let key = Failover.Key(group: group, term: term)
            let awaitedUnder = terms.contains(term) ? term : self.heir(of: term, in: group)
            let isComplete = terms.contains(awaitedUnder) && self.records[group]?.isSettled(awaitedUnder) == true
            let writes = self.lostWrites(of: key)
            self.ledger.count(writes, of: key, isComplete: isComplete)
        }
    }

    /// The term itself, or the one that has taken its place if it came to nothing.
    private func heir(of term: Term, in group: GroupID) -> Term {
        self.records[group]?.history.beginnings.first { $0.term >= term }?.term ?? term
    }

    /// The acknowledged writes that the quarantine shows for a failover.
    private func lostWrites(of key: Failover.Key) -> UInt64 {
        guard let item = self.tails.item(of: key.group, key.term) else { return 0 }
        // Files also list writes that the primary never acknowledged, so they count only up to the bound. Only the writes
        // that nodes remember to have answered can exceed it.
        let bound = self.ledger.facts.failovers[key]?.loss.bound ?? 0
        return max(item.answeredWrites, min(item.writes, bound))
    }

    /// Whether a copy may yet return, and turn the bound of a loss into a count.
    /// - Parameter space: what this node knows of it, if another program keeps its data.
    package func awaitsCount(of failover: Failover, in space: SupervisedSpace?) -> Bool {
        let group = failover.key.group
        let term = failover.key.term
        guard case .atMost = failover.loss, self.spaces[group] != nil else { return false }
        guard failover.isSupervised else {
            // A former primary whose disk has ceased to be a copy will never tell.
            guard let record = self.records[group] else { return false }
            return record.silent.contains { $0.term >= term && record.copies.contains($0.member) }
        }
        // Until the space serves again with all its copies recovered, one of them may still find what was lost.
        guard let space, space.term >= term, space.isServing, space.recovering.isEmpty else { return true }
        // The count may be on its way to the ledger.
        return space.failovers.contains { $0.key == failover.key && !self.ledger.facts.failovers.has($0) }
    }

    /// Takes a crash, a restore or an accepted loss. Those are reported as the records of earlier releases, because they may
    /// happen during an upgrade.
    func takeAsFacts(_ record: LegacyRecord) {
        for condition in record.conditions { self.ledger.take(condition) }
        for change in record.changes where record.cause == .rolledBack && change.from != change.to {
            let latestTerm = self.ledger.failovers(of: change.group).last?.key.term ?? 0
            guard latestTerm < change.term else { continue }
            var failover = Failover(
                of: change.group, term: change.term, from: change.from, to: change.to, at: record.authority.detected)
            failover.loss = .unknown
            failover.isAwaited = true
            self.ledger.take(failover, name: self.name(of: change.group))
        }
    }

    /// All open incidents and the latest closed ones, by id. Those that have no id yet come last.
    /// - Parameter ledger: this catalog's, with the facts that only one node knows so far.
    package func incidents(
        latest: Int = .max, in ledger: Ledger? = nil, present: Set<NodeID> = [], walLosses: [GroupID: [WALLoss]] = [:]
    ) -> [Incident] {
        var open = (ledger ?? self.ledger).assess(present: present).compactMap(\.incident)
        // An id that only the given ledger has assigned may go to another incident in the replicated one.
        for at in open.indices where open[at].id > self.ledger.lastID { open[at].id = 0 }
        let closed = self.ledger.closed.suffix(max(0, latest - open.count))
        let earlier = self.legacyIncidents(latest: latest - open.count - closed.count, walLosses: walLosses)
        // The subtraction wraps the id 0 around to the greatest number.
        return (earlier + closed + open).sorted { $0.id &- 1 < $1.id &- 1 }
    }

    /// The id of the crash's incident, or 0 if the ledger no longer has it.
    func incident(of crash: CrashLedger.Crash) -> UInt64 {
        guard
            let condition = self.ledger.facts.conditions.all.last(where: {
                $0.cause == .crashed && $0.subject == crash.node && $0.time == crash.time
            })
        else { return 0 }
        // While it is open, the condition may be grouped with earlier ones, under their id.
        let assessment = self.ledger.assess(present: []).first { $0.conditions.contains(condition) }
        return assessment?.incident?.id ?? condition.filing.incident
    }
}
