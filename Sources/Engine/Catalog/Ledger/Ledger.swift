package import Replication

/// The cluster's record of its faults (docs/decisions/0008-ledger-of-facts.md), and the place to begin reading this folder.
///
/// ## Model
///
/// The ledger is a part of the catalog's replicated state. It keeps *facts*, which nodes report: a `NodeCondition`, a
/// `ServiceInterruption` or a `Failover`. An open incident is not stored. It is a view of the facts that are not closed, which
/// `assess` works out whenever somebody asks:
///
/// 1. `Diagnosis` groups the conditions into faults, and `DiagnosedFault` names the cause of each.
/// 2. `Attribution` gives each interruption and failover to the faults that explain it.
/// 3. `Assessment` makes the incident's *line*, which is its row in `kintsugi incidents`.
///
/// When no node has more to add, the system group's leader commits the line in a `Closure`. Replicas only store that line, so
/// the three steps can change without a protocol version. What `take`, `count` and `close` do cannot.
///
/// ## Invariants
///
/// - A later report completes a fact and takes nothing back, so reports may come late, twice or in any order.
/// - A loss covers the true loss. It only narrows, unless a greater one is proved (`WriteLoss.learn`).
/// - Nothing but the count of a loss changes a closed line.
/// - Grouping loses no fact: in the end each condition, notable interruption and loss is in some line.
/// - Every list has a limit, and the oldest or least needed items make room.
///
/// `Ledger+Invariants` has the checks that the simulators run.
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
        /// An interruption whose outage counts for its whole space, and for how long that had gone unnoticed before.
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
    /// Each node's latest report, without its facts.
    var reports: [Report] = []
    /// The log's time at the latest report. `trueTime` is the reporting node's time, if that was over a minute earlier.
    var reportedAt = WallTime(nanoseconds: 0)
    var trueTime: WallTime?
    /// At most one for each space.
    var formerLags: [FormerLag] = []

    package init() {}

    package func revision(seenBy node: NodeID) -> UInt64 { self.reports.first { $0.node == node }?.revision ?? 0 }

    /// The date for a fact that the catalog records itself. After all clocks were set back, the log's time stands still until
    /// they reach it again. The nodes' facts have the corrected time, so the latest report's time is used meanwhile.
    func date(_ logTime: WallTime) -> WallTime {
        let hasStoodStill = logTime.since(self.reportedAt) < .milliseconds(1)
        guard hasStoodStill, let trueTime = self.trueTime else { return logTime }
        return trueTime
    }

    /// Oldest first.
    package func failovers(of group: GroupID) -> ArraySlice<Failover> {
        let first = self.facts.failovers.position(of: Failover.Key(group: group, term: 0))
        return self.facts.failovers.all[first...].prefix { $0.key.group == group }
    }

    // MARK: Taking facts

    package mutating func take(_ report: Report, at now: WallTime, name: (GroupID) -> String) {
        self.reportedAt = now
        self.trueTime = nil
        if let nodeTime = report.time, now.since(nodeTime) > .seconds(60) { self.trueTime = nodeTime }
        for condition in report.facts.conditions.all { self.take(condition) }
        for var interruption in report.facts.interruptions.all {
            // The filing is the ledger's own note, so whatever the report has there is ignored.
            interruption.filing = Filing()
            guard let at = self.facts.interruptions.take(interruption) else { continue }
            self.facts.interruptions.all[at].filing.revision = self.nextRevision()
        }
        let gone = self.facts.interruptions.trim(to: FactSet.maxInterruptions, worth: \.worth)
        // Closing has added the closed ones to the totals already. The others would be missing from them.
        self.availability.add(unassessed: gone.filter { !$0.filing.isClosed }, now: self.date(now))
        for failover in report.facts.failovers.all { self.take(failover, name: name(failover.key.group)) }
        let others = self.reports.filter { $0.node != report.node }.suffix(2 * NodeRegister.maxNodes)
        // An older report may arrive after a newer one.
        let seen = max(report.revision, self.revision(seenBy: report.node))
        self.reports = others + [Report(node: report.node, revision: seen)]
    }

    mutating func take(_ reported: NodeCondition) {
        guard !self.facts.conditions.has(reported) else { return }
        var condition = reported
        if self.facts.conditions[condition.key] == nil {
            // A second observer of one symptom joins the first one's incident.
            let sameSymptom = self.facts.conditions.all.last { $0.isSameSymptom(as: reported) }
            condition.filing = sameSymptom?.filing ?? Filing(incident: self.nextID())
            if condition.filing.isClosed {
                // A closed line does not change, so nobody needs to follow this condition to its end.
                condition.ceased = condition.ceased ?? 0
                condition.back = condition.back ?? 0
            }
        }
        if let at = self.facts.conditions.take(condition) {
            self.facts.conditions.all[at].filing.revision = self.nextRevision()
        }
        self.facts.conditions.trim(to: FactSet.maxConditions) { !$0.filing.isClosed }
    }

    mutating func take(_ reported: Failover, name: String) {
        var failover = reported
        failover.filing = Filing()
        failover.name = name
        // No failover is dated before the ledger began to take facts.
        failover.time = max(failover.time, self.since ?? failover.time)
        let known = self.facts.failovers[failover.key]
        if known == nil, let last = self.failovers(of: failover.key.group).last(where: { $0.key < reported.key }) {
            if failover.from == Failover.nobody { failover.from = last.to }
            // An operator has accepted a loss, and the recovery has taken more than one term. This one may have the loss.
            if last.isAwaited { failover.loss = .unknown }
        }
        guard let at = self.facts.failovers.take(failover) else { return }
        self.noteChange(ofFailoverAt: at)
        guard self.facts.failovers.all.count > FactSet.maxFailovers else { return }
        let latest = Dictionary(self.facts.failovers.all.map { ($0.key.group, $0.key.term) }, uniquingKeysWith: max)
        // For a space that still exists, the failovers with a loss and the latest one are the last to go.
        self.facts.failovers.trim(to: FactSet.maxFailovers) { [availability] failover in
            guard availability.has(failover.key.group) else { return false }
            return !failover.loss.isNone || latest[failover.key.group] == failover.key.term
        }
    }

    /// Takes the catalog's count of what a failover has lost. A count that is not complete replaces no bound, because more
    /// may turn up. It can still raise an earlier count.
    mutating func count(_ writes: UInt64, of key: Failover.Key, isComplete: Bool) {
        guard let at = self.facts.failovers.index(of: key) else { return }
        let before = self.facts.failovers.all[at].loss
        let isCounted = before.count != nil
        if isComplete || isCounted { self.facts.failovers.all[at].loss.learn(.exactly(writes)) }
        if self.facts.failovers.all[at].loss != before { self.noteChange(ofFailoverAt: at) }
    }

    /// Gives the failover a new revision. If its incident is closed, the copy in that line is updated too.
    private mutating func noteChange(ofFailoverAt at: Int) {
        self.facts.failovers.all[at].filing.revision = self.nextRevision()
        let failover = self.facts.failovers.all[at]
        guard failover.filing.isClosed else { return }
        guard let line = self.closed.lastIndex(where: { $0.id == failover.filing.incident }),
            let place = self.closed[line].failovers.firstIndex(where: { $0.key == failover.key })
        else { return }
        // The line keeps the nodes that it was closed with.
        var updated = failover
        updated.from = self.closed[line].failovers[place].from
        updated.to = self.closed[line].failovers[place].to
        self.closed[line].failovers[place] = updated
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

    /// Stores the closure's line, marks its facts as closed, and adds them to the totals. It does nothing if another closure
    /// has come first.
    package mutating func close(_ closure: Closure, at now: WallTime) {
        let conditions = closure.conditions.compactMap(self.facts.conditions.index)
        let interruptions = closure.interruptions.compactMap(self.facts.interruptions.index)
        let failovers = (closure.incident?.failovers ?? []).compactMap { self.facts.failovers.index(of: $0.key) }
        // The conditions say whether an incident is still open. Only one without any goes by its other facts.
        var filings: [Filing] = conditions.map { self.facts.conditions.all[$0].filing }
        if filings.isEmpty {
            filings += interruptions.map { self.facts.interruptions.all[$0].filing }
            filings += failovers.map { self.facts.failovers.all[$0].filing }
        }
        guard filings.contains(where: { !$0.isClosed }) else { return }

        var filing = Filing(revision: self.nextRevision(), isClosed: true)
        if var incident = closure.incident {
            if incident.id == 0 { incident.id = self.nextID() }
            filing.incident = incident.id
            for at in failovers where !self.facts.failovers.all[at].filing.isClosed {
                self.facts.failovers.all[at].filing = filing
            }
            incident.state = .closed
            // A loss may have been counted since the closure was proposed, so the ledger's own failovers are listed.
            incident.failovers = failovers.map { self.facts.failovers.all[$0] }
            let numbers = Set(conditions.map { self.facts.conditions.all[$0].filing.incident })
            self.keep(incident, conditions: numbers, filing)
        }
        self.availability.add(closure, of: self.facts, now: now)
        let counted = Set(closure.outages.map(\.key))
        for at in interruptions where !self.facts.interruptions.all[at].filing.isClosed {
            self.facts.interruptions.all[at].filing = filing
            self.facts.interruptions.all[at].isCounted = counted.contains(self.facts.interruptions.all[at].key)
        }
    }

    /// Stores a closed line, and ends its conditions.
    /// - Parameter numbers: the ids under which those are filed. A condition that was filed under one of them while the closure
    ///   was under way is closed too, or it would open a second incident with the same id.
    private mutating func keep(_ incident: Incident, conditions numbers: Set<UInt64>, _ filing: Filing) {
        for (at, var condition) in self.facts.conditions.all.enumerated()
        where numbers.contains(condition.filing.incident) {
            let length = incident.detected.later(by: incident.back ?? 0).since(condition.time)
            condition.ceased = condition.ceased ?? length
            condition.back = condition.back ?? length
            condition.filing = filing
            condition.actions = []
            self.facts.conditions.all[at] = condition
        }
        let place = self.closed.lastIndex { $0.id < incident.id }.map { $0 + 1 } ?? 0
        self.closed.insert(incident, at: place)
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
