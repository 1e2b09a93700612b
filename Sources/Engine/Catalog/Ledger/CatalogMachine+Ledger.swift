package import Replication

/// The facts that the catalog owns, and the ledger as it is read.
extension CatalogMachine {
    package var takesFacts: Bool { self.version >= Feature.ledgerFacts.version }

    func name(of group: GroupID) -> String { self.spaces[group]?.name ?? "\(group)" }

    /// Begins the ledger, and each new space's availability.
    func openLedger(at time: WallTime) {
        guard self.takesFacts else { return }
        if self.ledger.since == nil {
            (self.ledger.since, self.ledger.lastID) = (time, self.firstNumber &+ UInt64(self.legacy.count) &- 1)
        }
        self.ledger.availability.follow(self.spaces.spaces.map(\.group.id), now: self.ledger.date(time))
    }

    /// A node that reports a failover does not know its loss. There may be one if its primary was appointed before the ledger began.
    func take(_ reported: Ledger.Report, at time: WallTime) {
        var report = reported
        for (at, failover) in report.facts.failovers.all.enumerated() where !failover.isSupervised {
            let (group, term) = (failover.key.group, failover.key.term)
            let bound = self.awaitedLoss(in: group, before: term)
            // Earlier versions settled a loss before all nodes had counted it.
            let settled = self.tails.item(of: group, term).map {
                WriteLoss.atMost(max($0.writes, self.lag(in: group, before: term)))
            }
            report.facts.failovers.all[at].loss = bound.isNone ? settled ?? bound : bound
        }
        self.ledger.take(report, at: time, name: self.name)
    }

    /// The most writes by which the primary before this term may have been ahead.
    private func lag(in group: GroupID, before term: Term) -> UInt64 {
        let earlier = self.records[group]?.history.beginnings.last { $0.term < term }?.term ?? 0
        let former = self.ledger.formerLags.first { $0.group == group && $0.term >= earlier }
        return max(self.spaces[group]?.maxLag.writes ?? 0, former?.writes ?? 0)
    }

    /// To be called before the change. The catalog never learns when a primary has caught up with a lower limit.
    func noteLowerLag(in group: GroupID) {
        guard self.takesFacts, let record = self.records[group] else { return }
        let writes = self.lag(in: group, before: record.isSettled(record.term) ? record.term + 1 : record.term)
        self.ledger.formerLags.removeAll { [spaces] in $0.group == group || spaces[$0.group] == nil }
        self.ledger.formerLags.append(Ledger.FormerLag(group: group, term: record.term, writes: writes))
    }

    /// What the former primaries that have not reported yet may have lost.
    private func awaitedLoss(in group: GroupID, before term: Term) -> WriteLoss {
        let lag = WriteLoss.atMost(self.lag(in: group, before: term))
        return (self.records[group]?.silent ?? []).filter { $0.term == term }.reduce(.exactly(0)) { sum, _ in sum + lag
        }
    }

    /// The command that appoints a primary also records the failover, so no loss can go unrecorded.
    func noteSuccession(in group: GroupID, from before: GroupRecord, at time: WallTime, loss: WriteLoss? = nil) {
        guard self.takesFacts, let record = self.records[group], record.term != before.term,
            let primary = record.primary
        else { return }
        let former = before.primary?.member ?? before.former
        guard former != nil || record.term.era != before.term.era else { return }
        var failover = Failover(
            of: group, term: record.term, from: former?.node, to: primary.member.node, at: self.ledger.date(time))
        failover.loss = loss ?? self.awaitedLoss(in: group, before: record.term)
        self.ledger.take(failover, name: self.name(of: group))
        guard loss == nil else { return }
        // The new term answers for those that came to nothing, but a file that is already listed stays where it is.
        let void = before.silent.map(\.term).filter { term in !record.history.beginnings.contains { $0.term == term } }
        self.countLosses(in: group, completing: void.filter { self.tails.item(of: group, $0) == nil })
    }

    /// - Parameter terms: those for which a former primary is no longer awaited.
    func countLosses(in group: GroupID, completing terms: [Term] = []) {
        for term in terms + self.tails.items.filter({ $0.group == group }).map(\.term) {
            let heir =
                terms.contains(term)
                ? term : self.records[group]?.history.beginnings.first { $0.term >= term }?.term ?? term
            let (key, item) = (Failover.Key(group: group, term: term), self.tails.item(of: group, term))
            // Files also list writes that the primary never acknowledged, so only a node's own count can widen a loss.
            let bound = self.ledger.facts.failovers[key]?.loss.bound ?? 0
            self.ledger.count(
                item.map { max($0.answeredWrites, min($0.writes, bound)) } ?? 0, of: key,
                isComplete: terms.contains(heir) && self.records[group]?.isSettled(heir) == true)
        }
    }

    /// Whether a copy may yet return, and turn the bound of a loss into a count.
    /// - Parameter space: what this node knows of it, if another program keeps its data.
    package func awaitsCount(of failover: Failover, in space: SupervisedSpace?) -> Bool {
        let (group, term) = (failover.key.group, failover.key.term)
        guard case .atMost = failover.loss, self.spaces[group] != nil else { return false }
        guard failover.isSupervised else {
            // A former primary whose disk has ceased to be a copy will never tell.
            guard let record = self.records[group] else { return false }
            return record.silent.contains { $0.term >= term && record.copies.contains($0.member) }
        }
        guard let space, space.term >= term, space.isServing, space.recovering.isEmpty else { return true }
        // The count may be on its way to the ledger.
        return space.failovers.contains { $0.key == failover.key && !self.ledger.facts.failovers.has($0) }
    }

    /// An event that is reported as a record, because it may fall into an upgrade: a crash, a restore, an accepted loss.
    func takeAsFacts(_ record: LegacyRecord) {
        for condition in record.conditions { self.ledger.take(condition) }
        for change in record.changes where record.cause == .rolledBack && change.from != change.to {
            guard self.ledger.failovers(of: change.group).last?.key.term ?? 0 < change.term else { continue }
            var failover = Failover(
                of: change.group, term: change.term, from: change.from, to: change.to, at: record.authority.detected)
            (failover.loss, failover.isAwaited) = (.unknown, true)
            self.ledger.take(failover, name: self.name(of: change.group))
        }
    }

    /// All that are open and the latest others, by id. Those without one come last.
    /// - Parameter ledger: this catalog's, with what only one node knows so far.
    package func incidents(
        latest: Int = .max, in ledger: Ledger? = nil, present: Set<NodeID> = [], walLosses: [GroupID: [WALLoss]] = [:]
    ) -> [Incident] {
        var open = (ledger ?? self.ledger).assess(present: present).compactMap(\.incident)
        for at in open.indices where open[at].id > self.ledger.lastID { open[at].id = 0 }
        let closed = self.ledger.closed.suffix(max(0, latest - open.count))
        let earlier = self.legacyIncidents(latest: latest - open.count - closed.count, walLosses: walLosses)
        return (earlier + closed + open).sorted { $0.id &- 1 < $1.id &- 1 }
    }

    /// 0 if the ledger no longer has it.
    func incident(of crash: CrashLedger.Crash) -> UInt64 {
        guard
            let condition = self.ledger.facts.conditions.all.last(where: {
                $0.cause == .crashed && $0.subject == crash.node && $0.time == crash.time
            })
        else { return 0 }
        return self.ledger.assess(present: []).first { $0.conditions.contains(condition) }?.incident?.id
            ?? condition.filing.incident
    }
}
