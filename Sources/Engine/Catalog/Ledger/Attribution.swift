import Replication

/// Finds the faults that explain an interruption or a failover. It answers with their positions.
struct Attribution {
    /// A clue, and the position of the fault that it leads to. It is a class, because a clue is costly to copy.
    private final class Lead {
        let fault: Int
        let clue: Clue

        init(_ clue: Clue, to fault: Int) {
            self.fault = fault
            self.clue = clue
        }
    }

    /// A fault counts as new for so long after its detection, which leaves a primary the time to drop a copy from its set.
    private static let aftermath = Nanoseconds.seconds(1)

    private let faults: [DiagnosedFault]
    private let leads: [Lead]
    /// For each lead, the time from its start until its subject was back. A lead explains nothing outside that time.
    private let reaches: [TimeSpan]

    init(_ faults: [DiagnosedFault]) {
        self.faults = faults
        self.leads = faults.indices.flatMap { at in faults[at].clues.map { Lead($0, to: at) } }
        self.reaches = self.leads.map {
            let condition = $0.clue.condition
            let length = max(condition.ceased ?? .max, condition.back ?? .max)
            return TimeSpan(WallTime(nanoseconds: $0.clue.span.start), condition.time.later(by: length))
        }
    }

    private func leads(near span: TimeSpan) -> [Lead] {
        var near: [Lead] = []
        for (at, reach) in self.reaches.enumerated() where reach.touches(span) { near.append(self.leads[at]) }
        return near
    }

    /// The faults that explain an interruption: several, if the space lacked several nodes. A fault that has long been open
    /// explains it only if no new one does.
    func faults(behind interruption: ServiceInterruption) -> [Int] {
        let span = interruption.span
        let near = self.leads(near: span)
        let current = near.filter { $0.clue.span.touches(span) }
        func isNew(_ lead: Lead) -> Bool { lead.clue.condition.time.later(by: Self.aftermath) >= interruption.time }
        func isAway(_ lead: Lead) -> Bool { lead.clue.cause.kind == .node || lead.clue.cause == .noAnswer }
        let blamed = current.filter { interruption.blamed.contains($0.clue.subject) }
        if interruption.filing.isClosed { return self.nearest(blamed, to: interruption.time) }

        // The best explanation is that the observer had just been cut off from the nodes that it waited for.
        let ownCut = blamed.filter {
            $0.clue.isOfNetwork && isAway($0) && $0.clue.observer == interruption.observer
                && $0.clue.span.gap(to: TimeSpan(at: interruption.time)) <= TimeSpan.spread
        }
        if !ownCut.isEmpty { return self.nearest(ownCut, to: interruption.time) }
        // The next best is that those nodes were away, had just failed, or had sick disks when too few copies were left.
        let isShortage = interruption.outage != nil && interruption.blamed.count > 1
        let failed = blamed.filter { isAway($0) || isNew($0) || (isShortage && $0.clue.cause.isOfDisk) }
        if !failed.isEmpty { return self.nearest(failed, to: interruption.time) }
        // A handover that merely falls into another node's fault is no part of it.
        guard interruption.outage == nil || interruption.isNotable else {
            return self.nearest(blamed, to: interruption.time)
        }
        let recovering = near.filter {
            let condition = $0.clue.condition
            return TimeSpan(
                condition.time.later(by: condition.ceased ?? .max), condition.time.later(by: condition.back ?? .max)
            ).touches(span)
        }
        let hindering = current.filter {
            $0.clue.cause.isOfDisk || $0.clue.isOfNetwork || $0.clue.subject == interruption.observer
        }
        // Otherwise it goes to the latest fault of the first of these kinds that there is.
        let leads = [current.filter(isNew), blamed, recovering, hindering].first { !$0.isEmpty } ?? []
        guard let latest = leads.max(by: { $0.clue.span.start < $1.clue.span.start }) else { return [] }
        return [latest.fault]
    }

    /// The fault that caused a failover, and any rollback for which an operator has accepted its loss.
    /// - Parameter felt: the faults of the interruptions that the failover ended.
    func faults(behind failover: Failover, felt: [Int]) -> [Int] {
        let near = self.leads(near: TimeSpan(at: failover.time))
        let current = near.filter { $0.clue.span.touches(TimeSpan(at: failover.time)) }
        let accepted = current.filter { failover.loss == .unknown && $0.clue.cause == .rolledBack }.map(\.fault)
        let ofLeader = self.nearest(
            current.filter { $0.clue.subject == failover.from && self.faults[$0.fault].nodes.contains(failover.from) },
            to: failover.time)
        let blackouts = near.filter {
            let condition = $0.clue.condition
            return self.faults[$0.fault].isBlackout && condition.observer == condition.subject
                && TimeSpan(condition.time, condition.time.later(by: condition.back ?? .max)).touches(
                    TimeSpan(at: failover.time))
        }
        // A fault of the old leader comes first, above all one that clients felt. Then any that they felt, and then a blackout.
        let feltOfLeader = felt.first { self.faults[$0].nodes.contains(failover.from) }
        let causes: [Int?] = [feltOfLeader, ofLeader.first, felt.last, blackouts.last?.fault]
        var found = Set(accepted)
        if let cause = causes.compactMap(\.self).first { found.insert(cause) }
        return found.sorted()
    }

    /// Whether the observer was itself away. Its outage does not count then, because other nodes may have served the space.
    func wasAway(during interruption: ServiceInterruption) -> Bool {
        let near = self.leads(near: interruption.span)
        let gone = near.lazy.map(\.clue).filter {
            $0.cause.kind == .node && !$0.isOfNetwork
                && $0.span.overlap(with: interruption.span) > interruption.length / 2
        }.map(\.subject)
        return near.contains { lead in
            guard self.faults[lead.fault].nodes.contains(interruption.observer) else { return false }
            let fault = self.faults[lead.fault]
            let clue = lead.clue
            // In a blackout no other node served either.
            guard !fault.isBlackout else { return false }
            let isBrokenLink = clue.isOfNetwork && clue.cause != .slowLink && clue.cause != .chunkPort
            let clusterSize = clue.condition.rates.nodes ?? .max
            let isCutOffFromOthers = isBrokenLink && Set(fault.nodes).union(gone).count < clusterSize
            let wasNotRunning = [.allDown, .stalled, .silent].contains(clue.cause) && fault.cause.kind == .node
            guard isCutOffFromOthers || wasNotRunning else { return false }
            let resumed = interruption.time.later(by: interruption.outage ?? 0)
            return clue.span.touches(TimeSpan(at: interruption.time))
                && clue.span.gap(to: TimeSpan(at: resumed)) < TimeSpan.spread
        }
    }

    /// For each node, the fault that was detected closest to the time. That a node was away counts before all else.
    private func nearest(_ leads: [Lead], to time: WallTime) -> [Int] {
        func rank(_ lead: Lead) -> (Int, Nanoseconds) {
            (lead.clue.cause.kind == .node ? 0 : 1, TimeSpan(at: lead.clue.condition.time).gap(to: TimeSpan(at: time)))
        }
        return Set(Dictionary(grouping: leads, by: \.clue.subject).values.map { $0.min { rank($0) < rank($1) }!.fault })
            .sorted()
    }
}
