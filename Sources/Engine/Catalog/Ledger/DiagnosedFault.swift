import Replication

/// Names the cause of a group of conditions, and the nodes at fault.
struct DiagnosedFault {
    let clues: [Clue]
    private(set) var cause: Incident.Cause
    private(set) var nodes: [NodeID]
    private var links: [[NodeID]] = []
    /// Those that may time it. Not empty.
    private(set) var timed: [Clue]
    /// No majority ran, and no node saw that.
    private(set) var isBlackout = false
    /// The absence of the first node to serve again, if that was none of the last to die.
    private var firstBack: NodeCondition?

    /// - Parameter restarts: all `allDown` conditions, including those of closed incidents.
    init(_ clues: [Clue], among restarts: [NodeCondition] = []) {
        func all(_ cause: Incident.Cause) -> [Clue] { clues.filter { $0.cause == cause } }
        let sightings = clues.filter(\.isSighting).sorted { $0.condition.time < $1.condition.time }
        let unwitnessed = clues.filter { $0.isUnwitnessed && $0.cause != .absent }
        self.clues = clues
        self.timed = [all(.stopped), sightings, all(.stalled), clues].first { !$0.isEmpty }!
        (self.cause, self.nodes) = (self.timed[0].cause, [self.timed[0].subject])
        if clues.contains(where: \.isOfNetwork) {
            self.locate(clues.filter(\.isOfNetwork))
        } else if let disk = all(.diskLost).first {
            (self.cause, self.nodes) = (.diskLost, [disk.subject])
        } else if let disk = clues.filter(\.cause.isOfDisk).max(by: { $0.span.length < $1.span.length }) {
            (self.cause, self.nodes, self.timed) = (disk.cause, [disk.subject], all(disk.cause))
        } else if let shortest = [unwitnessed.filter { $0.cause == .allDown }, sightings.isEmpty ? unwitnessed : []]
            .lazy.compactMap({ $0.min { $0.span.length < $1.span.length } }).first
        {
            (self.nodes, self.timed) = (Set(clues.map(\.subject)).sorted(), [shortest])
            self.cause = all(.stopped).count == self.nodes.count ? .stopped : shortest.cause
            self.isBlackout =
                shortest.cause == .allDown || shortest.condition.rates.atClose?.all ?? .max < 2 * self.nodes.count
            let inside = TimeSpan(
                WallTime(nanoseconds: shortest.span.start).later(by: .seconds(1)), shortest.condition.time)
            self.firstBack = restarts.filter {
                $0.time.nanoseconds > inside.start && $0.span.end < inside.end
            }.min { $0.span.end < $1.span.end }
        } else if self.cause == .allDown {
            self.cause = .restarted
        }
        if self.cause == .absent { self.cause = .silent }
        if self.cause.kind == .node, !all(.crashed).isEmpty { self.cause = .crashed }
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
        self.cause =
            !isCut ? longest.cause : self.links.count == 1 ? .linkDown : self.nodes.count == 1 ? .isolated : .partition
        // What the isolated node saw says nothing about the service of the others.
        let accusing = lasting.filter { [nodes] in nodes.contains($0.subject) }
        self.timed = accusing.isEmpty ? lasting : accusing
    }

    /// Its line, without what clients felt.
    ///
    /// - Parameters:
    ///   - observer: whose clock is to time it, if that node has seen it.
    ///   - present: nodes whose conditions must end. For another node's, anybody's word counts.
    func incident(timedBy observer: NodeID?, present: Set<NodeID>) -> Incident {
        let clock = (self.timed.first { $0.observer == observer } ?? self.timed[0]).condition
        let conditions = (self.cause.kind == .network ? self.timed : self.clues).map(\.condition)
        var incident = Incident(
            id: self.clues.map(\.condition.filing.incident).min()!, cause: self.cause, node: clock.subject,
            run: clock.run,
            nodes: self.nodes, links: self.links, count: clock.count, observer: clock.observer, detected: clock.time,
            window: clock.window, rates: clock.rates)
        if !self.nodes.contains(clock.subject) { (incident.node, incident.run) = (self.nodes[0], clock.observerRun) }
        // P_r counts from each condition's own detection, and a node detects its absence only when it is back.
        for condition in conditions.sorted(by: { $0.key < $1.key }) {
            incident.rates.fill(from: condition.rates)
            incident.bytesRepaired = saturating(incident.bytesRepaired, condition.bytesRepaired)
        }
        incident.actions = Array(conditions.flatMap(\.actions).prefix(2 * NodeCondition.maxActions))
        if self.isBlackout, let firstBack {
            (incident.detected, incident.blackout) = (firstBack.time, firstBack.ceased)
            incident.window = excess(firstBack.time.nanoseconds, over: clock.span.start)
        } else if self.isBlackout {
            incident.blackout = clock.ceased
        }

        func end(_ condition: NodeCondition) -> WallTime { condition.time.later(by: condition.back ?? 0) }
        let ended = conditions.filter(\.isOver)
        // The cause of a cut follows from the lengths of its symptoms.
        let isCut = self.clues.contains {
            $0.isOfNetwork && $0.cause != .slowLink && !$0.span.hasEnded && present.contains($0.observer)
                && present.contains($0.subject)
        }
        let isOver =
            !isCut
            && conditions.allSatisfy { open in
                open.isOver
                    || !present.contains(open.observer)
                        && ended.contains {
                            $0.subject == open.subject && end($0) >= open.time
                                && (open.cause.kind != .data || $0.cause == open.cause)
                        }
            }
        incident.rates.atClose =
            isOver ? ended.filter { $0.rates.atClose != nil }.max { end($0) < end($1) }?.rates.atClose : nil
        guard isOver else { return incident }
        let watched = ended.filter { !$0.isResumed && ($0.cause != .allDown || self.isBlackout) && $0.cause != .absent }
        incident.back = Dictionary(grouping: watched.isEmpty ? ended : watched, by: \.observer).values.map { own in
            own.map(end).max()!.since(self.firstBack?.time ?? own.map(\.time).min()!)
        }.max()
        return incident
    }
}
