package import Replication

/// The facts of one incident that is not closed, and its line as they stand.
package struct Assessment {
    /// While requests go on waiting for so long, service is not restored, even if the fault has ended.
    private static let longWait = Nanoseconds.seconds(5)

    /// Nil for interruptions that are too slight for a line.
    package private(set) var incident: Incident?
    package let conditions: [NodeCondition]
    package let interruptions: [ServiceInterruption]
    /// The ledger's revision at the latest change of one of its facts.
    package let revision: UInt64
    /// No node that is present has more to add.
    package private(set) var isComplete: Bool
    private var outages: [Ledger.Closure.Outage] = []

    /// An interruption whose observer is away stays open, as that node may have more to tell.
    package var closure: Ledger.Closure { self.closure(of: self.interruptions.filter(\.isOver)) }

    fileprivate func closure(of interruptions: [ServiceInterruption]) -> Ledger.Closure {
        Ledger.Closure(
            incident: self.incident, conditions: self.conditions.map(\.key), interruptions: interruptions.map(\.key),
            outages: self.outages)
    }

    /// - Parameter fault: nil if no condition explains the facts.
    fileprivate init(
        _ fault: DiagnosedFault?, _ interruptions: [ServiceInterruption], _ failovers: [Failover],
        _ vacancies: [Vacancy], _ attribution: Attribution, present: Set<NodeID>
    ) {
        self.conditions = (fault?.clues.map(\.condition) ?? []) + vacancies.flatMap(\.conditions)
        self.interruptions = interruptions
        let filings = self.conditions.map(\.filing) + interruptions.map(\.filing) + failovers.map(\.filing)
        self.revision = filings.map(\.revision).max() ?? 0
        // Only a node that is present can still end its interruption. Waiting for an absent one would keep the incident
        // open.
        let awaited = interruptions.filter { !$0.isOver && present.contains($0.observer) }
        // An observer that was away itself says nothing about the space, which other nodes may have served.
        let outages = interruptions.filter { $0.outage != nil && !attribution.wasAway(during: $0) }
        let witness = Self.witness(of: outages, preferring: Set(failovers.map(\.to)))
        if let fault {
            self.incident = fault.incident(timedBy: witness.first?.observer, present: present)
        } else if let vacancy = vacancies.first {
            self.incident = vacancy.incident
        } else {
            self.incident = Self.unexplained(interruptions, failovers, isOver: awaited.isEmpty)
        }
        let isVacant = vacancies.contains { !$0.isOver }
        let hasFaultEnded = self.incident == nil || self.incident?.back != nil
        self.isComplete = awaited.isEmpty && !isVacant && hasFaultEnded
        self.countOutages(outages, failovers)
        guard var incident = self.incident else { return }

        incident.failovers = failovers
        let longestWaits = Dictionary(interruptions.map { ($0.observer, $0.longestWait) }, uniquingKeysWith: max)
        incident.delays = longestWaits.filter { $0.value > 0 }
        incident.refused = interruptions.map(\.refused).reduce(0, saturating)
        let isOut = outages.contains { !$0.isServed && !$0.isOver && present.contains($0.observer) }
        if !isOut, !witness.isEmpty || incident.blackout != nil {
            incident.outage = saturating(incident.blackout ?? 0, Self.length(of: witness))
        }
        for vacancy in vacancies { vacancy.add(to: &incident) }
        if isOut || isVacant { incident.outage = nil }
        let isWaiting = awaited.contains { $0.longestWait >= Self.longWait }
        if isOut || isVacant || isWaiting { incident.back = nil }
        // A lost disk stays open until its contents are back, although another node took over long before.
        if incident.repair != nil, incident.cause != .diskLost, !isWaiting { incident.state = .repaired }
        self.incident = incident
    }

    /// Chooses the outages that count towards availability. For each space they are one node's, so no second counts twice.
    private mutating func countOutages(_ outages: [ServiceInterruption], _ failovers: [Failover]) {
        let failoversByGroup = Dictionary(grouping: failovers, by: \.key.group)
        for (group, own) in Dictionary(grouping: outages, by: \.group).sorted(by: { $0.key < $1.key }) {
            let newLeaders = Set(failoversByGroup[group]?.map(\.to) ?? [])
            for (at, outage) in Self.witness(of: own, preferring: newLeaders).enumerated() {
                let unnoticed = at == 0 ? self.unnoticedTime(before: outage) : 0
                self.outages.append(.init(key: outage.key, unnoticed: unnoticed))
            }
        }
    }

    /// A leader that had died or hung served nobody before that was detected. That time is added to an outage that began with
    /// the detection.
    private func unnoticedTime(before outage: ServiceInterruption) -> Nanoseconds {
        guard let incident = self.incident, incident.blackout == nil, incident.cause.stopsService else { return 0 }
        guard outage.time.since(incident.detected) < .seconds(1) else { return 0 }
        let lastSignOfHealth = incident.detected.earlier(by: incident.window)
        return min(outage.time.since(lastSignOfHealth), incident.window)
    }

    /// The outages of the node that has seen the most. A new leader knows best when service resumed, so it is preferred if it
    /// has seen nearly as much.
    private static func witness(of outages: [ServiceInterruption], preferring leaders: Set<NodeID>)
        -> [ServiceInterruption]
    {
        let views = Dictionary(grouping: outages, by: \.observer).map {
            (node: $0.key, outages: $0.value, length: Self.length(of: $0.value))
        }
        .sorted { ($0.length, $0.node) > ($1.length, $1.node) }
        guard let longest = views.first else { return [] }
        let ofLeader = views.first { leaders.contains($0.node) && longest.length - $0.length < TimeSpan.skew }
        return (ofLeader ?? longest).outages
    }

    /// For how long at least one of a node's outages lasted. They have to be in the order of their starts.
    private static func length(of outages: [ServiceInterruption]) -> Nanoseconds {
        var sum: Nanoseconds = 0
        var countedUntil = WallTime(nanoseconds: 0)
        for interruption in outages {
            let start = max(countedUntil, interruption.time)
            let end = max(countedUntil, interruption.time.later(by: interruption.outage ?? 0))
            sum += end.since(start)
            countedUntil = end
        }
        return sum
    }

    /// The line for facts that no condition explains. Nil unless an interruption is notable, or a failover has lost writes.
    private static func unexplained(_ interruptions: [ServiceInterruption], _ failovers: [Failover], isOver: Bool)
        -> Incident?
    {
        if let first = interruptions.first(where: \.isNotable) {
            let node = first.blamed.first ?? first.observer
            let end = interruptions.filter { $0.observer == first.observer }.map(\.span.end).max()!
            return Incident(
                node: node, nodes: [node], observer: first.observer, detected: first.time,
                back: isOver ? end - first.span.start : nil)
        }
        return failovers.first { !$0.loss.isNone }.map {
            Incident(node: $0.from, nodes: [$0.from], observer: $0.to, detected: $0.time, back: 0)
        }
    }
}

extension Ledger {
    /// Groups the facts that are not closed. Only a failover without a loss or a fault is in no assessment.
    /// - Parameter present: the nodes that can still report.
    package func assess(present: Set<NodeID>) -> [Assessment] {
        let restarts = self.facts.conditions.all.filter { $0.cause == .allDown }
        let open = self.facts.conditions.all.filter { !$0.filing.isClosed }
        let faults = Diagnosis(open.filter { $0.cause != .noHolder }).faults.map {
            DiagnosedFault($0, among: restarts)
        }
        let attribution = Attribution(faults)
        // The faults come first, and then what none of them explains.
        var cases: [(interruptions: [ServiceInterruption], failovers: [Failover])] = faults.map { _ in ([], []) }
        var handovers: [GroupID: [(terms: ClosedRange<Term>, cases: [Int])]] = [:]
        var unexplainedUntil: WallTime?
        for interruption in self.facts.interruptions.all {
            // An outage for lack of several nodes also belongs to the faults of those that are still away after its closure.
            let isShared = interruption.isCounted && interruption.blamed.count > 1
            guard !interruption.filing.isClosed || isShared else { continue }
            var found = attribution.faults(behind: interruption)
            if found.isEmpty, !interruption.filing.isClosed {
                // It is assessed when its observer is back.
                guard interruption.isOver || present.contains(interruption.observer) else { continue }
                // Unexplained interruptions that follow each other closely are one case.
                let beginsCase = unexplainedUntil.map { $0 < interruption.time } ?? true
                if beginsCase { cases.append(([], [])) }
                found = [cases.count - 1]
                let end = interruption.time.later(by: interruption.length).later(by: ConditionSet.calm)
                unexplainedUntil = max(end, unexplainedUntil ?? end)
            }
            for at in found { cases[at].interruptions.append(interruption) }
            if interruption.termBefore > 0, interruption.termBefore < interruption.termAfter,
                !attribution.wasAway(during: interruption)
            {
                handovers[interruption.group, default: []].append(
                    (interruption.termBefore + 1...interruption.termAfter, found))
            }
        }
        for failover in self.facts.failovers.all where !failover.filing.isClosed || failover.loss == .unknown {
            // A change of strategy begins a new era under the same leader.
            let isConversion = failover.from == failover.to && failover.key.term.numberInEra == 1
            let mayBelongToCase = !cases.isEmpty && failover.from != Failover.nobody && !isConversion
            guard !failover.loss.isNone || mayBelongToCase else { continue }
            // The cases of the interruptions during which this term began.
            let felt =
                handovers[failover.key.group]?.filter { $0.terms.contains(failover.key.term) }.flatMap(\.cases) ?? []
            let found = attribution.faults(behind: failover, felt: felt.filter { $0 < faults.count })
            for at in found.isEmpty ? Array(felt.prefix(1)) : found { cases[at].failovers.append(failover) }
            // A loss gets a line even if nothing explains it, and nobody felt it.
            if found.isEmpty, felt.isEmpty, !failover.loss.isNone, !failover.filing.isClosed {
                cases.append(([], [failover]))
            }
        }
        var vacancies: [Int: [Vacancy]] = [:]
        for vacancy in Vacancy.all(among: open.filter { $0.cause == .noHolder }, present: present) {
            let fault = faults.lastIndex(where: vacancy.follows)
            if fault == nil { cases.append(([], [])) }
            vacancies[fault ?? cases.count - 1, default: []].append(vacancy)
        }
        return cases.enumerated().map { at, facts in
            Assessment(
                at < faults.count ? faults[at] : nil, facts.interruptions, facts.failovers, vacancies[at] ?? [],
                attribution, present: present)
        }
    }

    /// For totals that include what the open incidents have cost so far.
    package func closingAll(present: Set<NodeID>, now: WallTime) -> Ledger {
        var ledger = self
        for assessment in self.assess(present: present) {
            ledger.close(assessment.closure(of: assessment.interruptions), at: now)
        }
        return ledger
    }

    /// The ledger as it will be once a node's own conditions and interruptions have arrived. Its failovers are left out,
    /// because the catalog has yet to fill in their losses.
    package func adding(_ own: FactSet, now: WallTime) -> Ledger {
        var ledger = self
        var facts = own
        facts.failovers = FactList()
        ledger.take(Report(facts: facts), at: now) { _ in "" }
        return ledger
    }
}
