package import Replication

/// A node's present: its monotonic clock gives durations, and the wall clock places them beside other nodes' facts.
package struct Reading: Sendable {
    package var instant: Instant
    package var wall: WallTime

    package init(_ instant: Instant, wall: WallTime) {
        self.instant = instant
        self.wall = wall
    }

    func wall(at earlier: Instant) -> WallTime { self.wall.earlier(by: self.instant - earlier) }
}

/// Names what one node has observed.
package struct FactKey: Hashable, Comparable, Sendable {
    package var time = WallTime(nanoseconds: 0)
    package var observer = NodeID(0)
    package var number: UInt64 = 0

    package static func < (a: FactKey, b: FactKey) -> Bool {
        (a.time, a.observer, a.number) < (b.time, b.observer, b.number)
    }
}

/// Something that was wrong with a node, or with the observer's link to it. Durations count from its detection.
package struct NodeCondition: Fact {
    static let maxActions = 16
    static let maxActionBytes = 200

    package var key = FactKey()
    package var filing = Filing()
    var observerRun: Run = 0
    package var subject = NodeID(0)
    package var run: Run = 0
    package var cause = Incident.Cause.unexplained
    /// T_r: from the last sign of health until the detection.
    var window: Nanoseconds = 0
    /// Until the symptom was gone, and until the subject was in full service.
    var ceased: Nanoseconds?
    var back: Nanoseconds?
    /// How often the symptom came in quick succession.
    var count: UInt64 = 1
    /// Its observer restarted meanwhile, and may have seen the end late.
    var isResumed = false
    var rates = Incident.Rates()
    var bytesRepaired: UInt64 = 0
    var actions: [String] = []

    package var time: WallTime { self.key.time }
    package var isOver: Bool { self.back != nil }
    var observer: NodeID { self.key.observer }

    /// The time in which the symptom lasted. Damage is dated by its discovery, because its window can reach back for days.
    var span: TimeSpan {
        let isDamage = self.cause == .rot || self.cause == .diverged
        let start = isDamage ? self.time : self.time.earlier(by: self.window)
        return TimeSpan(start, self.time.later(by: self.ceased ?? .max))
    }

    package mutating func merge(_ other: NodeCondition) {
        // The first end that is reported is final, so a late report cannot open the condition again.
        guard !self.isOver else { return }
        self.ceased = self.ceased ?? other.ceased
        self.back = other.back
        self.count = max(self.count, other.count)
        self.isResumed = self.isResumed || other.isResumed
        self.rates.fill(from: other.rates)
        self.bytesRepaired = max(self.bytesRepaired, other.bytesRepaired)
        if other.actions.count > self.actions.count { self.actions = other.actions }
    }

    /// Whether two observers have plainly seen the same thing, which then gets one number.
    func isSameSymptom(as other: NodeCondition) -> Bool {
        guard self.subject == other.subject else { return false }
        let areBothLostDisks = self.cause == .diskLost && other.cause == .diskLost
        guard self.run == other.run else {
            // A leader that has restarted may not know the lost disk's last run.
            let isOpenInLedger = self.filing.revision > 0 && !self.filing.isClosed
            return areBothLostDisks && other.run == 0 && isOpenInLedger
        }
        // Each new leader finds a lost disk again, until its node is back.
        if areBothLostDisks, !self.filing.isClosed || other.time <= self.time.later(by: self.back ?? .max) {
            return true
        }
        guard self.span.touches(other.span) else { return false }
        // A run ends only once.
        if self.cause.endsRun, other.cause.endsRun { return true }
        // Two conditions of one observer are two occurrences.
        guard self.cause == other.cause, self.observer != other.observer else { return false }
        let tolerance = self.cause == .silent ? TimeSpan.skew : TimeSpan.spread
        return self.span.starts(with: other.span, within: tolerance)
    }
}

/// A time in which one node could not serve a space, or its clients waited or were refused.
package struct ServiceInterruption: Fact {
    /// A wait or an outage of this length is an incident, whether or not a condition explains it.
    package static let threshold = Nanoseconds.seconds(1)

    package var key = FactKey()
    package var filing = Filing()
    package var group = GroupID.system
    /// The nodes that the observer was waiting for.
    var blamed: [NodeID] = []
    /// Of the last leader before it, and of the first one after it.
    var termBefore: Term = 0
    var termAfter: Term = 0
    /// An operator has asked for it.
    var isPlanned = false
    package var length: Nanoseconds = 0
    /// For how long from its start the space was out of service. Nil if it was not.
    package var outage: Nanoseconds?
    var isServed = false
    package var longestWait: Nanoseconds = 0
    package var refused: UInt64 = 0
    package var isOver = false
    /// Its outage stands for the whole space's, in a closed incident.
    var isCounted = false

    package var time: WallTime { self.key.time }
    var observer: NodeID { self.key.observer }
    var span: TimeSpan { TimeSpan(self.time, self.time.later(by: self.length)) }

    /// - Parameter unnoticed: for how long the space had been out of service before.
    func outageSpan(unnoticed: Nanoseconds = 0) -> TimeSpan {
        TimeSpan(self.time.earlier(by: unnoticed), self.time.later(by: self.outage ?? 0))
    }

    /// Whether it is an incident even if no condition explains it.
    package var isNotable: Bool {
        let isAsPlanned = self.isPlanned && excess(self.length, over: self.outage ?? 0) < 2 * Self.threshold
        return !isAsPlanned && (self.refused > 0 || max(self.longestWait, self.outage ?? 0) >= Self.threshold)
    }

    /// When there are too many interruptions, those of the least worth are dropped first.
    var worth: Int {
        if self.filing.isClosed { return 0 }
        if !self.isOver { return 4 }
        if !self.isNotable { return 1 }
        return self.outage == nil ? 2 : 3
    }

    package mutating func merge(_ other: ServiceInterruption) {
        // An interruption that is over is final. A late report from its middle would open it again.
        guard !self.isOver else { return }
        if other.blamed.count > self.blamed.count { self.blamed = other.blamed }
        self.termAfter = max(self.termAfter, other.termAfter)
        self.length = max(self.length, other.length)
        self.outage = self.outage.map { max($0, other.outage ?? 0) }
        self.isServed = self.isServed || other.isServed
        self.longestWait = max(self.longestWait, other.longestWait)
        self.refused = max(self.refused, other.refused)
        self.isOver = other.isOver
    }
}

/// A change of a group's leader, planned or not.
package struct Failover: Fact {
    package struct Key: Hashable, Comparable, Sendable {
        package var group: GroupID
        package var term: Term

        package init(group: GroupID, term: Term) {
            self.group = group
            self.term = term
        }

        package static func < (a: Key, b: Key) -> Bool { (a.group, a.term) < (b.group, b.term) }
    }

    /// Stands for a leader whom no running node remembers.
    package static let nobody = NodeID(0)

    package var key = Key(group: .system, term: 0)
    package var filing = Filing()
    package var time = WallTime(nanoseconds: 0)
    package var from = Failover.nobody
    package var to = Failover.nobody
    /// The space's, at that time.
    package var name = ""
    package var loss = WriteLoss.exactly(0)
    /// It comes from the record of another program, with its loss.
    package var isSupervised = false
    /// For PostgreSQL, if WAL may have been lost.
    var maxWALBytes: UInt64?
    var walBytes: UInt64?
    /// An operator has accepted its loss, and it has yet to happen.
    var isAwaited = false

    package var isOver: Bool { true }

    /// Only PostgreSQL's losses come from the nodes. The catalog counts all others itself.
    package mutating func merge(_ other: Failover) {
        if self.from == Self.nobody { self.from = other.from }
        if self.to == Self.nobody { self.to = other.to }
        self.isAwaited = self.isAwaited && other.isAwaited
        guard other.isSupervised else { return }
        // A report that has found less lost WAL than is known must not narrow the loss.
        let knownBytes = self.walBytes ?? 0
        let reportedBytes = other.walBytes ?? 0
        guard reportedBytes >= knownBytes else { return }
        self.loss.learn(other.loss)
        self.maxWALBytes = self.maxWALBytes ?? other.maxWALBytes
        self.walBytes = other.walBytes ?? self.walBytes
    }
}

extension Failover {
    package init(of group: GroupID, term: Term, from: NodeID?, to: NodeID?, at time: WallTime) {
        self.init(key: Key(group: group, term: term), time: time, from: from ?? Self.nobody, to: to ?? Self.nobody)
    }
}
