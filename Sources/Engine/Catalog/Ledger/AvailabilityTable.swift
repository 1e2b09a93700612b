package import Replication

/// What a space's clients have met with in some period.
package struct ServiceTotals: Equatable, Sendable {
    package var withoutService: Nanoseconds = 0
    /// No node counted requests: the space or the ledger did not exist yet, or all nodes were down.
    package var unmeasured: Nanoseconds = 0
    package var refused: UInt64 = 0
    package var longestWait: Nanoseconds = 0

    fileprivate mutating func add(_ other: ServiceTotals) {
        self.withoutService = saturating(self.withoutService, other.withoutService)
        self.unmeasured = saturating(self.unmeasured, other.unmeasured)
        self.refused = saturating(self.refused, other.refused)
        self.longestWait = max(self.longestWait, other.longestWait)
    }
}

/// Each space's interruptions, folded into one total for each hour of the last day and for each day of the last 30.
package struct AvailabilityTable: Equatable, Sendable {
    struct Period: Equatable, Sendable {
        /// The period's first hour, counted from 1970.
        var hour: UInt64 = 0
        var totals = ServiceTotals()
    }

    struct Row: Equatable, Sendable {
        var group = GroupID.system
        var since = WallTime(nanoseconds: 0)
        var periods: [Period] = []
    }

    private static let hour = Nanoseconds.seconds(3600)
    private static let keptDays: UInt64 = 30

    /// By group.
    var rows: [Row] = []

    func has(_ group: GroupID) -> Bool { self.index(of: group) != nil }

    /// The period is rounded up to whole hours for one day, and otherwise to whole days.
    package func totals(of group: GroupID, days: UInt64, now: WallTime) -> ServiceTotals {
        let length = days * 24 * Self.hour
        guard let at = self.index(of: group) else { return ServiceTotals(unmeasured: length) }
        let first = Self.period(of: now.earlier(by: length).nanoseconds / Self.hour, now: now)
        var sum = ServiceTotals(unmeasured: excess(length, over: now.since(self.rows[at].since)))
        for period in self.rows[at].periods where period.hour >= first { sum.add(period.totals) }
        // The periods are rounded up, so their sum can be longer than the time that was asked for.
        sum.withoutService = min(sum.withoutService, length)
        sum.unmeasured = min(sum.unmeasured, length)
        return sum
    }

    package mutating func follow(_ groups: [GroupID], now: WallTime) {
        self.rows = groups.sorted().map { group in
            self.index(of: group).map { self.rows[$0] } ?? Row(group: group, since: now)
        }
    }

    /// Adds a closure's interruptions to the totals. To be called before they are marked as closed, since it skips those that
    /// are.
    mutating func add(_ closure: Ledger.Closure, of facts: FactSet, now: WallTime) {
        let outages = Dictionary(closure.outages.map { ($0.key, $0.unnoticed) }, uniquingKeysWith: max)
        // Two incidents can share an outage, each with another witness. So the time that is counted already is left out.
        var counted: [GroupID: [TimeSpan]] = [:]
        for fact in outages.isEmpty ? [] : facts.interruptions.all where fact.isCounted {
            counted[fact.group, default: []].append(fact.outageSpan())
        }
        for fact in closure.interruptions.compactMap({ facts.interruptions[$0] }) where !fact.filing.isClosed {
            // The refusals and waits of every interruption count, but only the outages that the closure names.
            var parts: [TimeSpan] = []
            if let unnoticed = outages[fact.key] {
                parts = fact.outageSpan(unnoticed: unnoticed).subtracting(counted[fact.group] ?? [])
            }
            self.add(fact, parts, as: { ServiceTotals(withoutService: $0) }, now: now)
        }
        // In a blackout no space was served, whether or not a node ran to measure that.
        guard let incident = closure.incident, let blackout = incident.blackout else { return }
        let span = TimeSpan(incident.detected.earlier(by: incident.window), incident.detected.later(by: blackout))
        for at in self.rows.indices where self.rows[at].since <= incident.detected {
            self.add(span, as: { ServiceTotals(withoutService: $0, unmeasured: $0) }, to: at, now: now)
        }
    }

    /// Adds interruptions that are dropped before their incidents have closed. Their outages count as unmeasured, because
    /// nobody can tell any more whether other nodes served meanwhile.
    mutating func add(unassessed facts: [ServiceInterruption], now: WallTime) {
        var counted: [GroupID: [TimeSpan]] = [:]
        for fact in facts {
            let parts = fact.outageSpan().subtracting(counted[fact.group] ?? [])
            counted[fact.group, default: []] += parts
            self.add(fact, parts, as: { ServiceTotals(unmeasured: $0) }, now: now)
        }
    }

    private mutating func add(
        _ interruption: ServiceInterruption, _ spans: [TimeSpan], as totals: (Nanoseconds) -> ServiceTotals,
        now: WallTime
    ) {
        guard let at = self.index(of: interruption.group) else { return }
        let felt = ServiceTotals(refused: interruption.refused, longestWait: interruption.longestWait)
        self.add([Period(hour: interruption.span.end / Self.hour, totals: felt)], to: at, now: now)
        for span in spans { self.add(span, as: totals, to: at, now: now) }
    }

    private mutating func add(_ outage: TimeSpan, as totals: (Nanoseconds) -> ServiceTotals, to at: Int, now: WallTime)
    {
        // Older hours are not kept anyway, and a clock that has jumped by years must not make a period for each hour.
        let hours = (outage.start / Self.hour...outage.end / Self.hour).suffix(Int(Self.keptDays + 1) * 24)
        let periods = hours.map { hour in
            let start = WallTime(nanoseconds: hour * Self.hour)
            let part = outage.overlap(with: TimeSpan(start, start.later(by: Self.hour)))
            return Period(hour: hour, totals: totals(part))
        }
        self.add(periods, to: at, now: now)
    }

    private mutating func add(_ periods: [Period], to at: Int, now: WallTime) {
        let first = Self.period(of: excess(now.nanoseconds / Self.hour, over: Self.keptDays * 24), now: now)
        var sums: [UInt64: ServiceTotals] = [:]
        for period in self.rows[at].periods + periods where period.hour >= first && period.totals != ServiceTotals() {
            sums[Self.period(of: period.hour, now: now), default: ServiceTotals()].add(period.totals)
        }
        self.rows[at].periods = sums.map { Period(hour: $0.key, totals: $0.value) }.sorted { $0.hour < $1.hour }
    }

    /// The period that an hour belongs to: that hour itself during the last day, and otherwise its day.
    private static func period(of hour: UInt64, now: WallTime) -> UInt64 {
        let present = now.nanoseconds / Self.hour
        return excess(present, over: hour) > 24 ? hour - hour % 24 : min(hour, present)
    }

    private func index(of group: GroupID) -> Int? {
        let at = self.rows.place(of: group) { $0.group }
        return at < self.rows.count && self.rows[at].group == group ? at : nil
    }
}
