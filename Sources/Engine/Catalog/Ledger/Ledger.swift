package import Replication

/// The replicated facts, and the incidents that are closed (docs/decisions/0008-ledger-of-facts.md).
package struct Ledger: Equatable, Sendable {
    /// All that a node knows and the ledger lacks.
    package struct Report: Equatable, Sendable {
        var node = NodeID(0)
        /// The node has seen this revision, and holds nothing back.
        var revision: UInt64 = 0
        var facts = FactSet()
        var time: WallTime?
    }

    /// Fixes an incident's line. The system group's leader decides it, so the rules of grouping need no version.
    package struct Closure: Equatable, Sendable {
        /// It stands for the outage of its space, which had gone unnoticed for so long.
        struct Outage: Equatable, Sendable {
            var key = FactKey()
            var unnoticed: Nanoseconds = 0
        }

        /// Nil for interruptions that are too slight for a line, such as a planned handover.
        var incident: Incident?
        var conditions: [FactKey] = []
        var interruptions: [FactKey] = []
        var outages: [Outage] = []
    }

    /// A `max-lag` that was lowered. Primaries up to this term may have acknowledged writes under it.
    struct FormerLag: Equatable, Sendable {
        var group = GroupID.default
        var term: Term = 0
        var writes: UInt64 = 0
    }

    /// Beyond this many closed incidents, the oldest are dropped.
    static let maxIncidents = 10_000
    /// In all closed incidents together.
    static let maxListedFailovers = 32_000

    package internal(set) var facts = FactSet()
    /// By id.
    package internal(set) var closed: [Incident] = []
    package internal(set) var availability = AvailabilityTable()
    /// When it began to take facts.
    package internal(set) var since: WallTime?
    package internal(set) var revision: UInt64 = 0
    package internal(set) var lastID: UInt64 = 0
    /// Each node's latest, without its facts.
    var reports: [Report] = []
    /// The log's time at the latest report, and that node's if it was far earlier.
    var reportedAt = WallTime(nanoseconds: 0)
    var trueTime: WallTime?
    /// At most one for each space.
    var formerLags: [FormerLag] = []

    package init() {}

    package func revision(seenBy node: NodeID) -> UInt64 { self.reports.first { $0.node == node }?.revision ?? 0 }

    /// After all clocks were set back, the log's time stands still until they reach it again. The facts go on.
    func date(_ logTime: WallTime) -> WallTime {
        logTime.since(self.reportedAt) < .milliseconds(1) ? self.trueTime ?? logTime : logTime
    }

    /// Oldest first.
    package func failovers(of group: GroupID) -> ArraySlice<Failover> {
        let first = self.facts.failovers.position(of: Failover.Key(group: group, term: 0))
        return self.facts.failovers.all[first...].prefix { $0.key.group == group }
    }

    // MARK: Taking facts

    package mutating func take(_ report: Report, at now: WallTime, name: (GroupID) -> String) {
        (self.reportedAt, self.trueTime) = (now, report.time.flatMap { now.since($0) > .seconds(60) ? $0 : nil })
        for condition in report.facts.conditions.all { self.take(condition) }
        for var interruption in report.facts.interruptions.all {
            interruption.filing = Filing()
            guard let at = self.facts.interruptions.take(interruption) else { continue }
            self.facts.interruptions.all[at].filing.revision = self.nextRevision()
        }
        let gone = self.facts.interruptions.trim(to: FactSet.maxInterruptions, worth: \.worth)
        self.availability.add(unassessed: gone.filter { !$0.filing.isClosed }, now: self.date(now))
        for failover in report.facts.failovers.all { self.take(failover, name: name(failover.key.group)) }
        let others = self.reports.filter { $0.node != report.node }.suffix(2 * NodeRegister.maxNodes)
        self.reports =
            others + [Report(node: report.node, revision: max(report.revision, self.revision(seenBy: report.node)))]
    }

    mutating func take(_ reported: NodeCondition) {
        guard !self.facts.conditions.has(reported) else { return }
        var condition = reported
        if self.facts.conditions[condition.key] == nil {
            condition.filing =
                self.facts.conditions.all.last { $0.isSameSymptom(as: reported) }?.filing
                ?? Filing(incident: self.nextID())
            if condition.filing.isClosed {
                (condition.ceased, condition.back) = (condition.ceased ?? 0, condition.back ?? 0)
            }
        }
        if let at = self.facts.conditions.take(condition) {
            self.facts.conditions.all[at].filing.revision = self.nextRevision()
        }
        self.facts.conditions.trim(to: FactSet.maxConditions) { !$0.filing.isClosed }
    }

    mutating func take(_ reported: Failover, name: String) {
        var failover = reported
        (failover.filing, failover.name) = (Filing(), name)
        failover.time = max(failover.time, self.since ?? failover.time)
        let known = self.facts.failovers[failover.key]
        if known == nil, let last = self.failovers(of: failover.key.group).last(where: { $0.key < reported.key }) {
            if failover.from == Failover.nobody { failover.from = last.to }
            // The recovery has taken more than one term.
            if last.isAwaited { failover.loss = .unknown }
        }
        guard let at = self.facts.failovers.take(failover) else { return }
        self.noteChange(ofFailoverAt: at)
        guard self.facts.failovers.all.count > FactSet.maxFailovers else { return }
        let latest = Dictionary(self.facts.failovers.all.map { ($0.key.group, $0.key.term) }, uniquingKeysWith: max)
        self.facts.failovers.trim(to: FactSet.maxFailovers) { [availability] in
            availability.has($0.key.group) && (!$0.loss.isNone || latest[$0.key.group] == $0.key.term)
        }
    }

    /// The catalog has counted what a failover lost.
    mutating func count(_ writes: UInt64, of key: Failover.Key, isComplete: Bool) {
        guard let at = self.facts.failovers.index(of: key) else { return }
        let before = self.facts.failovers.all[at].loss
        if isComplete || before.count != nil { self.facts.failovers.all[at].loss.learn(.exactly(writes)) }
        if self.facts.failovers.all[at].loss != before { self.noteChange(ofFailoverAt: at) }
    }

    private mutating func noteChange(ofFailoverAt at: Int) {
        self.facts.failovers.all[at].filing.revision = self.nextRevision()
        let failover = self.facts.failovers.all[at]
        guard failover.filing.isClosed else { return }
        guard let line = self.closed.lastIndex(where: { $0.id == failover.filing.incident }),
            let place = self.closed[line].failovers.firstIndex(where: { $0.key == failover.key })
        else { return }
        let listed = self.closed[line].failovers[place]
        self.closed[line].failovers[place] = failover
        (self.closed[line].failovers[place].from, self.closed[line].failovers[place].to) = (listed.from, listed.to)
    }

    private mutating func nextRevision() -> UInt64 {
        self.revision &+= 1
        return self.revision
    }

    private mutating func nextID() -> UInt64 {
        self.lastID &+= 1
        return self.lastID
    }

    // MARK: Closing

    /// Does nothing if another closure has come first.
    package mutating func close(_ closure: Closure, at now: WallTime) {
        let conditions = closure.conditions.compactMap(self.facts.conditions.index)
        let interruptions = closure.interruptions.compactMap(self.facts.interruptions.index)
        let failovers = (closure.incident?.failovers ?? []).compactMap { self.facts.failovers.index(of: $0.key) }
        let filings: [Filing] =
            !conditions.isEmpty
            ? conditions.map { self.facts.conditions.all[$0].filing }
            : interruptions.map { self.facts.interruptions.all[$0].filing }
                + failovers.map { self.facts.failovers.all[$0].filing }
        guard filings.contains(where: { !$0.isClosed }) else { return }

        var filing = Filing(revision: self.nextRevision(), isClosed: true)
        if var incident = closure.incident {
            if incident.id == 0 { incident.id = self.nextID() }
            filing.incident = incident.id
            for at in failovers where !self.facts.failovers.all[at].filing.isClosed {
                self.facts.failovers.all[at].filing = filing
            }
            (incident.state, incident.failovers) = (.closed, failovers.map { self.facts.failovers.all[$0] })
            self.keep(
                incident, conditions: Set(conditions.map { self.facts.conditions.all[$0].filing.incident }), filing)
        }
        self.availability.add(closure, of: self.facts, now: now)
        let counted = Set(closure.outages.map(\.key))
        for at in interruptions where !self.facts.interruptions.all[at].filing.isClosed {
            self.facts.interruptions.all[at].filing = filing
            self.facts.interruptions.all[at].isCounted = counted.contains(self.facts.interruptions.all[at].key)
        }
    }

    /// - Parameter numbers: of its conditions. One that has overtaken the closure under such a number is closed too.
    private mutating func keep(_ incident: Incident, conditions numbers: Set<UInt64>, _ filing: Filing) {
        for (at, var condition) in self.facts.conditions.all.enumerated()
        where numbers.contains(condition.filing.incident) {
            let length = incident.detected.later(by: incident.back ?? 0).since(condition.time)
            (condition.ceased, condition.back) = (condition.ceased ?? length, condition.back ?? length)
            (condition.filing, condition.actions) = (filing, [])
            self.facts.conditions.all[at] = condition
        }
        self.closed.insert(incident, at: self.closed.lastIndex { $0.id < incident.id }.map { $0 + 1 } ?? 0)
        var listed = self.closed.indices.reduce(0) { $0 + self.closed[$1].failovers.count }
        while self.closed.count > Self.maxIncidents || listed > Self.maxListedFailovers {
            listed -= self.closed.removeFirst().failovers.count
        }
    }
}

extension Ledger.Report {
    package init(of node: NodeID, seen revision: UInt64, _ facts: FactSet, at time: WallTime? = nil) {
        self.init(node: node, revision: revision, facts: facts, time: time)
    }
}
