package import Replication

/// Measures at one node when each space was out of service, and what its requests met with.
package struct ServiceMeter: Sendable {
    /// An interruption that has not ended. A space has at most one.
    private struct Open {
        var fact: ServiceInterruption
        let began: Instant
        /// For how long the space may have been out of service before.
        var unnoticed: Nanoseconds = 0
        var reportAfter = Instant(nanoseconds: 0)

        mutating func extend(to now: Instant) {
            self.fact.length = max(self.fact.length, now - self.began)
            if !self.fact.isServed { self.fact.outage = self.fact.length }
        }

        /// Whether the outage has lasted, and now waits for other nodes than those that it has blamed.
        func hasChangedCause(to nodes: [NodeID]) -> Bool {
            self.fact.length >= ServiceInterruption.threshold && !nodes.isEmpty && Set(nodes) != Set(self.fact.blamed)
        }
    }

    /// Shortly after a fault, a wait of this length is an interruption.
    package static let slightWait = Nanoseconds.milliseconds(50)
    /// Waits and refusals that go on for longer begin another interruption, which may have another cause.
    private static let maxLength = Nanoseconds.seconds(5)

    private let me: NodeID
    private var lastNumber: UInt64
    private var open: [GroupID: Open] = [:]
    private var ended: [ServiceInterruption] = []

    package init(me: NodeID, run: Run) {
        self.me = me
        self.lastNumber = run << 20
    }

    package var groups: [GroupID] { self.open.keys.sorted() }
    package var isAnyOut: Bool { self.open.values.contains { !$0.fact.isServed } }

    package func isMeasuring(_ group: GroupID) -> Bool { self.open[group] != nil }
    package func isOut(_ group: GroupID) -> Bool { self.open[group]?.fact.isServed == false }
    package func awaits(_ node: NodeID) -> Bool {
        self.open.values.contains { $0.fact.outage != nil && $0.fact.blamed.contains(node) }
    }

    /// Notes that the space is out of service now. A lasting outage continues as another interruption when it comes to wait
    /// for other nodes, so that each part can be attributed to its own fault.
    ///
    /// - Parameters:
    ///   - nodes: those that it waits for. Empty if it lacks only a leader.
    ///   - last: the leader that served before.
    package mutating func out(
        _ group: GroupID, for nodes: [NodeID], after last: (leader: NodeID, term: Term)?, isPlanned: Bool = false,
        unnoticed: Nanoseconds = 0, now: Reading
    ) {
        if self.isOut(group) { self.open[group]!.extend(to: now.instant) }
        let before = self.isOut(group) ? self.open[group] : nil
        let beginsInterruption = before?.hasChangedCause(to: nodes) ?? true
        if beginsInterruption {
            var open = self.begin(group, at: now.instant, now: now)
            open.fact.termBefore = last?.term ?? 0
            open.fact.isPlanned = isPlanned
            open.fact.outage = 0
            open.unnoticed = before.map { $0.unnoticed + $0.fact.length } ?? unnoticed
            if nodes.isEmpty, let last { open.fact.blamed = [last.leader] }
            self.open[group] = open
        }
        for node in nodes where !self.open[group]!.fact.blamed.contains(node) {
            self.open[group]!.fact.blamed.append(node)
            self.open[group]!.reportAfter = now.instant
        }
    }

    package mutating func served(_ group: GroupID, term: Term, now: Instant) {
        guard var open = self.open[group], !open.fact.isServed else { return }
        open.extend(to: now)
        open.fact.isServed = true
        open.fact.termAfter = term
        open.reportAfter = now
        self.open[group] = open
    }

    /// A request has been waiting, and not for work of its own.
    /// - Parameter threshold: below it, the wait counts only if it has met an outage.
    package mutating func waited(
        in group: GroupID, since: Instant, threshold: Nanoseconds, for nodes: [NodeID], now: Reading
    ) {
        let wait = now.instant - since
        guard wait >= threshold || self.outage(of: group, meeting: since) != nil else { return }
        self.disturb(group, since: since, for: nodes, now: now) { $0.longestWait = max($0.longestWait, wait) }
    }

    package mutating func refused(in group: GroupID, count: UInt64 = 1, for nodes: [NodeID], now: Reading) {
        self.disturb(group, since: now.instant, for: nodes, now: now) { $0.refused &+= count }
    }

    /// A request to another program has ended. It may have been slow by itself, so it counts only as far as it met an outage.
    package mutating func relayed(in group: GroupID, since: Instant, until: Instant, hasFailed: Bool, now: Reading) {
        guard let open = self.outage(of: group, meeting: since) else { return }
        let end = open.fact.isServed ? min(until, open.began + (open.fact.outage ?? 0) + ConditionSet.calm) : until
        let wait = min(end - since, (end + open.unnoticed) - open.began)
        self.disturb(group, since: since, for: [], now: now) {
            $0.longestWait = max($0.longestWait, wait)
            if hasFailed { $0.refused += 1 }
        }
    }

    /// The space is gone.
    package mutating func end(_ group: GroupID) {
        guard var fact = self.open.removeValue(forKey: group)?.fact else { return }
        fact.isOver = true
        self.ended.append(fact)
    }

    /// The interruptions that are to be reported now. One that lasts is reported ever more rarely, but at least every minute.
    package mutating func takeNews(now: Instant) -> [ServiceInterruption] {
        var news: [ServiceInterruption] = []
        for group in self.groups {
            let open = self.open[group]!
            let isCalm = now - (open.began + open.fact.length) >= ConditionSet.calm
            // An interruption outlasts its outage, so that it also takes the requests that complete just after it.
            if open.fact.isServed, isCalm || Self.hasGoneOnTooLong(open.fact) {
                self.end(group)
            } else if now >= open.reportAfter {
                self.open[group]!.reportAfter = now + min(max(.seconds(1), open.fact.length / 4), .seconds(60))
                news.append(open.fact)
            }
        }
        defer { self.ended = [] }
        return self.ended + news
    }

    private static func hasGoneOnTooLong(_ fact: ServiceInterruption) -> Bool {
        let timeInService = fact.length - (fact.outage ?? 0)
        return timeInService >= Self.maxLength + fact.longestWait
    }

    /// The space's open interruption, if a request that has waited since then has met its outage.
    private func outage(of group: GroupID, meeting since: Instant) -> Open? {
        guard let open = self.open[group], let outage = open.fact.outage else { return nil }
        let hasMetOutage = !open.fact.isServed || since <= open.began + outage
        return hasMetOutage ? open : nil
    }

    private mutating func disturb(
        _ group: GroupID, since: Instant, for nodes: [NodeID], now: Reading,
        _ change: (inout ServiceInterruption) -> Void
    ) {
        if self.open[group] == nil {
            var open = self.begin(group, at: since, now: now)
            open.fact.isServed = true
            open.fact.blamed = nodes
            self.open[group] = open
        }
        let wasNotable = self.open[group]!.fact.isNotable
        self.open[group]!.extend(to: now.instant)
        change(&self.open[group]!.fact)
        // The incident that explains it may be about to close, and does not wait for a slight interruption.
        if !wasNotable, self.open[group]!.fact.isNotable { self.open[group]!.reportAfter = now.instant }
    }

    private mutating func begin(_ group: GroupID, at start: Instant, now: Reading) -> Open {
        self.end(group)
        self.lastNumber += 1
        let key = FactKey(time: now.wall(at: start), observer: self.me, number: self.lastNumber)
        return Open(fact: ServiceInterruption(key: key, group: group), began: start)
    }
}
