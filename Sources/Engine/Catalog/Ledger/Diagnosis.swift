import Replication

/// A condition, with what the other conditions say about it.
struct Clue {
    let condition: NodeCondition
    let span: TimeSpan
    fileprivate(set) var isOfNetwork: Bool
    /// A node was down or frozen, and no other node saw that happen.
    fileprivate(set) var isUnwitnessed: Bool
    /// Its subject has said that it was down or frozen then.
    fileprivate var isAdmitted = false

    fileprivate init(_ condition: NodeCondition) {
        self.condition = condition
        self.span = condition.span
        self.isOfNetwork = condition.cause.kind == .network
        self.isUnwitnessed = [.allDown, .stalled, .absent].contains(condition.cause)
    }

    var cause: Incident.Cause { self.condition.cause }
    var subject: NodeID { self.condition.subject }
    var observer: NodeID { self.condition.observer }
    var link: [NodeID] { [min(self.observer, self.subject), max(self.observer, self.subject)] }
    /// The observer has seen a running peer go.
    var isSighting: Bool { self.cause == .killed || self.cause == .silent || self.cause == .restarted }
}

/// Groups conditions into faults.
///
/// No observer can tell a frozen peer from a cut cable, and one fault leaves several conditions:
///
/// 1. Node 3 is isolated. Nodes 1 and 2 record that it is silent.
/// 2. Node 3 returns, and records that 1 and 2 were silent at the same time. So it was running, and the network had failed.
struct Diagnosis {
    /// A condition is compared with at most so many later ones.
    private static let reach = 256

    private var clues: [Clue]
    /// A union-find forest, in which the root is a fault's first clue.
    private var parents: [Int]

    init(_ conditions: [NodeCondition]) {
        let clues = conditions.map(Clue.init).sorted { $0.span.start < $1.span.start }
        self.clues = clues
        self.parents = Array(clues.indices)
        let pairs = Self.nearbyPairs(of: clues)
        self.joinThoseFiledTogether()
        self.markCuts(among: pairs)
        self.weighAbsences(among: pairs)
        // This comes last, because what a clue explains depends on what the steps above have found out about it.
        for (a, b) in pairs where self.clues[a].explains(self.clues[b]) { self.join(a, b) }
    }

    /// The positions of clues that are close enough in time to be of one fault. Each pair is listed in both orders.
    private static func nearbyPairs(of clues: [Clue]) -> [(Int, Int)] {
        clues.indices.flatMap { a -> [(Int, Int)] in
            let near = (a + 1..<clues.count).prefix(Self.reach).prefix {
                clues[a].span.gap(to: clues[$0].span) <= TimeSpan.spread
            }
            return near.flatMap { [(a, $0), ($0, a)] }
        }
    }

    /// The ledger has filed plainly equal symptoms under one id already (`NodeCondition.isSameSymptom`).
    private mutating func joinThoseFiledTogether() {
        var latest: [UInt64: Int] = [:]
        for at in self.clues.indices {
            let incident = self.clues[at].condition.filing.incident
            if let earlier = latest.updateValue(at, forKey: incident) { self.join(earlier, at) }
        }
    }

    /// Two processes that missed each other at the same time were both running, so the network had failed.
    private mutating func markCuts(among pairs: [(Int, Int)]) {
        var mirrored: Set<Int> = []
        var deaths: Set<Int> = []
        for (a, b) in pairs {
            if self.clues[a].accuses(self.clues[b]), self.clues[b].accuses(self.clues[a]) {
                mirrored.insert(self.root(of: a))
            }
            // Whoever was cut off while a node died finds it dead afterwards, and seems to have missed it all along.
            if self.clues[a].cause.endsRun, self.clues[b].outlives(self.clues[a]) { deaths.insert(self.root(of: a)) }
        }
        let cuts = mirrored.subtracting(deaths)
        for at in self.clues.indices where self.clues[at].isSighting && cuts.contains(self.root(of: at)) {
            self.clues[at].isOfNetwork = true
        }
    }

    /// Matches what nodes say about their own absences with what their peers saw.
    private mutating func weighAbsences(among pairs: [(Int, Int)]) {
        for (a, b) in pairs {
            if self.clues[a].witnesses(self.clues[b]) {
                self.clues[a].isAdmitted = true
                self.clues[b].isUnwitnessed = false
            }
            if self.clues[a].isUnanswered(becauseOf: self.clues[b]) { self.clues[a].isOfNetwork = false }
        }
    }

    /// Oldest first, as are the clues of each.
    var faults: [[Clue]] {
        var groups = [[Clue]](repeating: [], count: self.clues.count)
        for (at, clue) in self.clues.enumerated() { groups[self.root(of: at)].append(clue) }
        return groups.filter { !$0.isEmpty }
    }

    private mutating func join(_ a: Int, _ b: Int) {
        let rootOfA = self.root(of: a)
        let rootOfB = self.root(of: b)
        self.parents[max(rootOfA, rootOfB)] = min(rootOfA, rootOfB)
    }

    private func root(of clue: Int) -> Int {
        var at = clue
        while self.parents[at] != at { at = self.parents[at] }
        return at
    }
}

extension Clue {
    /// Whether its observer missed the very process that has observed the other clue, at the same time. A kill counts too,
    /// because a firewall that rejects connections looks like one.
    fileprivate func accuses(_ other: Clue) -> Bool {
        self.subject == other.observer && self.condition.run == other.condition.observerRun
            && [.silent, .killed, .noAnswer].contains(self.cause) && self.span.coincides(with: other.span)
    }

    /// Whether it shows that the process which the other has missed did end.
    fileprivate func outlives(_ other: Clue) -> Bool {
        self.subject == other.subject && self.condition.run == other.condition.run && self.span.touches(other.span)
            && [.allDown, .diskLost, .stopped].contains(self.cause)
    }

    /// Whether a node gave no answers because it was frozen for most of that time, so that the link is not to blame.
    fileprivate func isUnanswered(becauseOf other: Clue) -> Bool {
        self.cause == .noAnswer && other.cause == .stalled && self.subject == other.subject
            && self.span.overlap(with: other.span) > self.span.length / 2
    }

    /// Whether it saw the beginning of an absence that the other knows of only in hindsight.
    fileprivate func witnesses(_ other: Clue) -> Bool {
        guard self.subject == other.subject, self.observer != self.subject else { return false }
        let wasAwayThen = self.span.gap(to: TimeSpan(at: other.condition.time)) <= 2 * TimeSpan.skew
        switch other.cause {
        case .allDown where self.cause == .absent: return wasAwayThen && self.span.start < other.span.start
        case .allDown where self.condition.run == other.condition.run:
            return self.isSighting && (wasAwayThen || self.cause.endsRun)
        // The node has started again in between, in a run that the observer never saw.
        case .allDown:
            return self.isSighting && self.condition.run < other.condition.run && wasAwayThen
                && self.span.coincides(with: other.span)
        case .absent: return self.isSighting && wasAwayThen && self.span.start < other.span.start
        case .stalled:
            return (self.cause == .silent || self.cause == .noAnswer) && self.span.overlap(with: other.span) > 0
        default: return false
        }
    }

    /// Whether the other is a symptom of the same fault.
    fileprivate func explains(_ other: Clue) -> Bool {
        if self.isOfNetwork { return self.explainsByNetwork(other) }
        guard !other.isOfNetwork else { return false }
        guard self.subject == other.subject else { return self.isUnwitnessed && self.befell(other) }
        let isSameRun = self.condition.run == other.condition.run
        let touches = self.span.touches(other.span)
        if self.witnesses(other) { return true }
        // All that is read from a dead disk looks corrupt.
        if self.cause == .diskError, other.cause == .rot {
            return self.span.gap(to: TimeSpan(at: other.condition.time)) <= TimeSpan.skew
        }
        switch self.cause {
        case .diskLost: return touches && (other.cause.kind == .node || other.cause == .rot || other.cause == .diskLost)
        case .diskFull, .diskReadOnly, .diskError, .diskStuck, .diskSlow:
            let recursInNextRun = other.cause == self.cause && other.condition.run == self.condition.run &+ 1
            if recursInNextRun { return true }
            guard touches else { return false }
            let mayBeEffect = other.cause.isOfDisk || other.cause == .postgresFailed
            if mayBeEffect, self.span.starts(with: other.span) { return true }
            let isSilencedByDisk = self.cause == .diskStuck && isSameRun && other.cause == .silent
            return other.cause == self.cause || isSilencedByDisk
        case .absent:
            return (other.cause == .absent || other.cause == .allDown) && self.span.overlap(with: other.span) > 0
        // A power cut or a core dump keeps a node silent before its end is seen.
        default: return self.cause.kind == .node && other.cause.kind == .node && isSameRun && touches
        }
    }

    /// Whether the same event took another node too.
    private func befell(_ other: Clue) -> Bool {
        switch (self.cause, other.cause) {
        case (.allDown, .absent):
            other.isUnwitnessed && other.observer == self.subject
                && other.condition.observerRun == self.condition.observerRun
        case (.allDown, .allDown), (.allDown, .killed), (.allDown, .silent), (.stalled, .stalled):
            self.span.coincides(with: other.span)
        default: false
        }
    }

    private func explainsByNetwork(_ other: Clue) -> Bool {
        guard other.isOfNetwork else {
            // A silence is not the network's if its node has admitted that it was away.
            guard other.cause == .silent, !other.isAdmitted else { return false }
            // A jump in delay leaves one gap between heartbeats.
            let isBrief =
                other.span.length < .seconds(1) && self.span.starts(with: other.span)
                && (self.cause == .slowLink || self.span.touches(other.span))
            if isBrief, self.link == other.link { return true }
            // One observer may hear silence where another gets no answers.
            return self.subject == other.subject && self.span.coincides(with: other.span)
        }
        guard self.link.contains(where: other.link.contains) else { return false }
        let isWithin = self.span.hasEnded && self.span.overlap(with: other.span) > other.span.length / 2
        // A long delay first looks like a cut, until the timeouts have adapted.
        let isOnset = self.cause == .slowLink && self.span.starts(with: other.span)
        return isOnset || (isWithin && self.cause != .slowLink) || self.span.coincides(with: other.span)
    }
}
