import Replication

/// Between the records of earlier releases and facts. Nodes write records until all of them know facts.
extension LegacyRecord {
    /// One for each observer.
    package var conditions: [NodeCondition] {
        self.accounts.map { account in
            let end = account.closed.map { account.back ?? $0 }
            return NodeCondition(
                key: FactKey(time: account.detected, observer: account.observer, number: account.episode),
                observerRun: account.episode >> 20, subject: self.node, run: self.run, cause: self.cause,
                window: account.window, ceased: account.back ?? end, back: end, count: UInt64(self.count),
                rates: Incident.Rates(samples: account.samples), bytesRepaired: account.bytesRepaired,
                actions: account.actions)
        }
    }

    /// Nil if programs of that version do not know the cause.
    /// - Parameter incident: as its observer's own facts have it.
    package init?(_ condition: NodeCondition, of incident: Incident, version: UInt16) {
        guard condition.cause.feature?.version ?? 0 <= min(version, Feature.ledgerFacts.version - 1) else { return nil }
        var account = Account(
            observer: condition.observer, episode: condition.key.number, detected: condition.time,
            window: condition.window)
        account.changes = incident.failovers.map {
            GroupChange(group: $0.key.group, from: $0.from, to: $0.to, term: $0.key.term)
        }
        account.affected = account.changes.map(\.group)
        (account.repair, account.closed) = (incident.outage ?? condition.back, condition.back)
        account.delay = incident.delays[condition.observer]
        account.isDetailed = version >= Feature.recovery.version
        if account.isDetailed { (account.back, account.outage) = (condition.back, incident.outage) }
        (account.samples, account.bytesRepaired) = (condition.rates.samples, condition.bytesRepaired)
        for action in condition.actions { account.note(action: action) }
        self.init(
            kind: condition.cause == .diskLost ? .node : condition.cause.kind, cause: condition.cause,
            node: condition.subject,
            run: condition.run, isPlanned: condition.cause == .stopped, accounts: [account])
    }

    /// Nil if no space was out, or one still is.
    fileprivate func outage(of fault: DiagnosedFault) -> Nanoseconds? {
        // In a network fault, a space that one observer could serve was not out. Otherwise an observer that saw no outage
        // was down itself.
        let seen = self.accounts.map { $0.outage ?? 0 }
        let shortage = fault.cause.kind == .network ? seen.min()! : seen.max()!
        guard fault.isBlackout || self.accounts.contains(where: { !$0.affected.isEmpty || !$0.changes.isEmpty })
        else { return shortage > 0 ? shortage : nil }
        return self.repair.map { max($0, shortage) }
    }
}

extension CatalogMachine {
    /// The incidents that begin among the latest records. A record has no losses, so they come from the present state.
    func legacyIncidents(latest: Int, walLosses: [GroupID: [WALLoss]]) -> [Incident] {
        guard latest > 0 else { return [] }
        let first = max(0, self.legacy.count - latest)
        // Some earlier ones too, to which these may belong.
        let conditions: [NodeCondition] = (max(0, first - 64)..<self.legacy.count).flatMap { at in
            self.legacy[at].conditions.map {
                var condition = $0
                condition.filing.incident = UInt64(at)
                return condition
            }
        }
        let accepted = self.legacy.dropFirst(first).compactMap(AcceptedLoss.init)
        return Diagnosis(conditions).faults.map { DiagnosedFault($0) }.compactMap { fault in
            func accounts(_ clues: [Clue]) -> [LegacyRecord.Account] {
                Set(clues.map(\.condition.filing.incident)).sorted().flatMap { self.legacy[Int($0)].accounts }
            }
            let timing = LegacyRecord(
                kind: fault.cause.kind, cause: fault.cause, node: fault.nodes[0], run: 0, isPlanned: false,
                accounts: accounts(fault.timed))
            var incident = fault.incident(timedBy: timing.authority.observer, present: [])
            guard incident.id >= first else { return nil }
            incident.id &+= self.firstNumber
            incident.outage = timing.outage(of: fault)
            incident.state =
                incident.back != nil ? .closed : timing.repair != nil && fault.cause != .diskLost ? .repaired : .open
            let delays = accounts(fault.clues).compactMap { account in account.delay.map { (account.observer, $0) } }
            incident.delays = Dictionary(delays, uniquingKeysWith: max)
            incident.failovers = timing.changes.map { [detected = incident.detected] change in
                var failover = Failover(
                    of: change.group, term: change.term, from: change.from, to: change.to, at: detected)
                (failover.name, failover.loss) = (self.name(of: change.group), self.presentLoss(of: change))
                if let wal = walLosses[change.group]?.first(where: { $0.term == change.term }) { failover.note(wal) }
                if accepted.contains(where: { $0.includes(change, detected: detected) }) { failover.loss = .unknown }
                return failover
            }
            return incident
        }
    }

    private func presentLoss(of change: LegacyRecord.GroupChange) -> WriteLoss {
        let counted = self.tails.item(of: change.group, change.term)?.writes
        if self.records[change.group]?.isSettled(change.term) == false {
            return .atMost(max(counted ?? 0, self.spaces[change.group]?.maxLag.writes ?? 0))
        }
        // A change of strategy waits until all is accounted for, and a drop does not.
        return counted == nil && self.spaces.hasDropped(change.group)
            ? .uncounted : .exactly(counted ?? 0)
    }

    /// Only PostgreSQL's can have one and still be reported, and only a loss would then count twice.
    package func hasLegacyRecord(of failover: Failover) -> Bool {
        let isEarlier = self.ledger.since.map { failover.time < $0 } ?? true
        let mayHaveLost =
            self.tails.item(of: failover.key.group, failover.key.term) != nil
            || self.records[failover.key.group]?.isSettled(failover.key.term) == false
        return (!failover.loss.isNone || isEarlier && mayHaveLost) && self.ledger.facts.failovers[failover.key] == nil
            && self.legacy.contains {
                $0.changes.contains { $0.group == failover.key.group && $0.term == failover.key.term }
            }
    }

    /// Whether the condition began as a record, or belongs to one. It then ends as one.
    package func hasLegacyRecord(of condition: NodeCondition) -> Bool {
        // A node's absence is over when it reports it, so the answer does not change while it recovers.
        let absence = TimeSpan(condition.time.earlier(by: condition.window), condition.time)
        return self.legacy.contains { record in
            guard record.node == condition.subject else { return false }
            if record.accounts.contains(where: { $0.observer == condition.observer && $0.detected == condition.time }) {
                return true
            }
            return record.kind == .node && condition.cause.kind == .node
                && record.conditions.contains {
                    $0.isSameSymptom(as: condition)
                        || condition.cause == .allDown && absence.start <= self.ledger.since?.nanoseconds ?? .max
                            && $0.span.coincides(with: absence)
                }
        }
    }
}
