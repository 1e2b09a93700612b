import Replication

/// Names the cause of a group of conditions, and the nodes at fault.
struct DiagnosedFault {
    let clues: [Clue]
    private(set) var cause: Incident.Cause
    private(set) var nodes: [NodeID]
    private var links: [[NodeID]] = []
    /// The clues from which the fault's start and length are taken. Never empty.
    private(set) var timed: [Clue]
    /// No majority ran, and no node saw that.
    private(set) var isBlackout = false
    /// The absence of the first node to serve again, if that was none of the last to die.
    private var firstBack: NodeCondition?

    /// - Parameter restarts: all `allDown` conditions, including those of closed incidents.
    init(_ clues: [Clue], among restarts: [NodeCondition] = []) {
        func all(_ cause: Incident.Cause) -> [Clue] { clues.filter { $0.cause == cause } }
        let sightings = clues.filter(\.isSighting).sorted { $0.condition.time < $1.condition.time }
        // Unless a case below applies, the fault is what the first of these shows: a node's own word that it was stopped,
        // what its peers saw, its own word that it was frozen, or any other clue.
        let timed = [all(.stopped), sightings, all(.stalled), clues].first { !$0.isEmpty }!
        self.clues = clues
        self.timed = timed
        self.cause = timed[0].cause
        self.nodes = [timed[0].subject]
        if clues.contains(where: \.isOfNetwork) {
            self.locate(clues.filter(\.isOfNetwork))
        } else if let disk = all(.diskLost).first {
            self.cause = .diskLost
            self.nodes = [disk.subject]
        } else if let disk = clues.filter(\.cause.isOfDisk).max(by: { $0.span.length < $1.span.length }) {
            self.cause = disk.cause
            self.nodes = [disk.subject]
            self.timed = all(disk.cause)
        } else if let absence = Self.shortestUnwitnessed(of: clues, hasSightings: !sightings.isEmpty) {
            self.blameAllNodes(timedBy: absence, among: restarts)
        } else if self.cause == .allDown {
            // Another node has witnessed the absence, so not all were down.
            self.cause = .restarted
        }
        if self.cause == .absent { self.cause = .silent }
        if self.cause.kind == .node, !all(.crashed).isEmpty { self.cause = .crashed }
    }

    /// Of the absences that no peer saw begin, the shortest, which is closest to the time in which all those nodes were away.
    /// A restart that nobody saw always counts. A stall counts only if no peer saw any node go.
    private static func shortestUnwitnessed(of clues: [Clue], hasSightings: Bool) -> Clue? {
        func shortest(_ clues: [Clue]) -> Clue? { clues.min { $0.span.length < $1.span.length } }
        let unwitnessed = clues.filter { $0.isUnwitnessed && $0.cause != .absent }
        if let restart = shortest(unwitnessed.filter { $0.cause == .allDown }) { return restart }
        return hasSightings ? nil : shortest(unwitnessed)
    }

    /// For a fault that no peer saw begin: each node that the clues name was at fault.
    private mutating func blameAllNodes(timedBy absence: Clue, among restarts: [NodeCondition]) {
        self.nodes = Set(self.clues.map(\.subject)).sorted()
        self.timed = [absence]
        let stops = self.clues.count { $0.cause == .stopped }
        self.cause = stops == self.nodes.count ? .stopped : absence.cause
        let clusterSize = absence.condition.rates.atClose.map { Int($0.all) } ?? .max
        let hasTakenMajority = clusterSize < 2 * self.nodes.count
        self.isBlackout = absence.cause == .allDown || hasTakenMajority
        // A node that had died earlier may have started, and served, while the last ones to die were still away.
        let start = WallTime(nanoseconds: absence.span.start).later(by: .seconds(1))
        let inside = TimeSpan(start, absence.condition.time)
        let backMeanwhile = restarts.filter { $0.time.nanoseconds > inside.start && $0.span.end < inside.end }
        self.firstBack = backMeanwhile.min { $0.span.end < $1.span.end }
    }

    /// Blames the nodes that have the most broken links.
    private mutating func locate(_ symptoms: [Clue]) {
        // Nodes that catch up after a cut are slow to answer, which says nothing about where the cut was.
        let slowest = symptoms.filter { $0.cause == .slowLink }.map(\.span.length).max() ?? 0
        let breaks = symptoms.filter { $0.cause != .slowLink }
        let clues = breaks.contains { $0.span.length >= slowest } ? breaks : symptoms
        let longest = clues.max { $0.span.length < $1.span.length }!
        // A moment's silence between two healthy nodes would otherwise turn one isolated node into a partition of all.
        let lasting = clues.filter { $0.span.length >= min(longest.span.length / 4, .seconds(1)) }
        self.links = Set(lasting.map(\.link)).sorted { $0.lexicographicallyPrecedes($1) }
        let counts = Dictionary(self.links.joined().map { ($0, 1) }, uniquingKeysWith: +)
        self.nodes = counts.filter { $0.value == counts.values.max() }.keys.sorted()
        let isCut =
            longest.cause != .slowLink && clues.contains { $0.isSighting && $0.span.length >= longest.span.length / 2 }
        if !isCut {
            self.cause = longest.cause
        } else if self.links.count == 1 {
            self.cause = .linkDown
        } else if self.nodes.count == 1 {
            self.cause = .isolated
        } else {
            self.cause = .partition
        }
        // What the isolated node saw says nothing about the service of the others.
        let accusing = lasting.filter { [nodes] in nodes.contains($0.subject) }
        self.timed = accusing.isEmpty ? lasting : accusing
    }

    /// The fault's line, without what clients felt.
    ///
    /// - Parameters:
    ///   - observer: the node by whose clock the fault is timed, if that node has seen it.
    ///   - present: the nodes that can still report.
    func incident(timedBy observer: NodeID?, present: Set<NodeID>) -> Incident {
        let clock = (self.timed.first { $0.observer == observer } ?? self.timed[0]).condition
        let conditions = (self.cause.kind == .network ? self.timed : self.clues).map(\.condition)
        var incident = Incident(
            id: self.clues.map(\.condition.filing.incident).min()!, cause: self.cause, node: clock.subject,
            run: clock.run,
            nodes: self.nodes, links: self.links, count: clock.count, observer: clock.observer, detected: clock.time,
            window: clock.window, rates: clock.rates)
        if !self.nodes.contains(clock.subject) {
            // The clue is the faulty node's own view of a healthy peer.
            incident.node = self.nodes[0]
            incident.run = clock.observerRun
        }
        // P_r counts from each condition's own detection, and a node detects its absence only when it is back.
        for condition in conditions.sorted(by: { $0.key < $1.key }) {
            incident.rates.fill(from: condition.rates)
            incident.bytesRepaired = saturating(incident.bytesRepaired, condition.bytesRepaired)
        }
        incident.actions = Array(conditions.flatMap(\.actions).prefix(2 * NodeCondition.maxActions))
        if self.isBlackout, let firstBack {
            incident.detected = firstBack.time
            incident.blackout = firstBack.ceased
            incident.window = excess(firstBack.time.nanoseconds, over: clock.span.start)
        } else if self.isBlackout {
            incident.blackout = clock.ceased
        }

        guard self.isOver(conditions, present: present) else {
            incident.rates.atClose = nil
            return incident
        }
        let ended = conditions.filter(\.isOver)
        let lastSampled = ended.filter { $0.rates.atClose != nil }.max { $0.end < $1.end }
        incident.rates.atClose = lastSampled?.rates.atClose
        incident.back = self.timeUntilBack(ended)
        return incident
    }

    /// Whether each condition has ended. If its observer is away, another node's word about the same subject counts.
    private func isOver(_ conditions: [NodeCondition], present: Set<NodeID>) -> Bool {
        // The cause of a cut follows from the lengths of its symptoms, so it is not known while one of them lasts.
        let isStillCut = self.clues.contains {
            $0.isOfNetwork && $0.cause != .slowLink && !$0.span.hasEnded && present.contains($0.observer)
                && present.contains($0.subject)
        }
        guard !isStillCut else { return false }
        let ended = conditions.filter(\.isOver)
        return conditions.allSatisfy { condition in
            if condition.isOver { return true }
            guard !present.contains(condition.observer) else { return false }
            return ended.contains { other in
                // That a node is back does not show that its data is repaired.
                let isComparable = condition.cause.kind != .data || other.cause == condition.cause
                return isComparable && other.subject == condition.subject && other.end >= condition.time
            }
        }
    }

    /// The longest time that any one observer has measured, so that no two nodes' clocks are compared. Observers that have
    /// watched all of it are preferred.
    private func timeUntilBack(_ ended: [NodeCondition]) -> Nanoseconds? {
        let watched = ended.filter { !$0.isResumed && ($0.cause != .allDown || self.isBlackout) && $0.cause != .absent }
        let byObserver = Dictionary(grouping: watched.isEmpty ? ended : watched, by: \.observer)
        let lengths = byObserver.values.map { own -> Nanoseconds in
            let start = self.firstBack?.time ?? own.map(\.time).min()!
            return own.map(\.end).max()!.since(start)
        }
        return lengths.max()
    }
}

extension NodeCondition {
    /// When its subject was in full service again. Only for a condition that is over.
    fileprivate var end: WallTime { self.time.later(by: self.back ?? 0) }
}
