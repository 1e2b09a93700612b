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
        (self.condition, self.span) = (condition, condition.span)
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
        (self.clues, self.parents) = (clues, Array(clues.indices))
        let pairs: [(Int, Int)] = clues.indices.flatMap { a in
            let near = (a + 1..<clues.count).prefix(Self.reach).prefix {
                clues[a].span.gap(to: clues[$0].span) <= TimeSpan.spread
            }
            return near.flatMap { [(a, $0), ($0, a)] }
        }
        var firsts: [UInt64: Int] = [:]
        for at in clues.indices {
            if let first = firsts.updateValue(at, forKey: clues[at].condition.filing.incident) { self.join(first, at) }
        }
        let mirrored = Set(
            pairs.filter { clues[$0].accuses(clues[$1]) && clues[$1].accuses(clues[$0]) }.map { self.root(of: $0.0) })
        // Whoever was cut off while a node died finds it dead afterwards, and seems to have missed it all along.
        let deaths = Set(
            pairs.filter { clues[$0].cause.endsRun && clues[$1].outlives(clues[$0]) }.map { self.root(of: $0.0) })
        let cuts = mirrored.subtracting(deaths)
        for at in clues.indices where clues[at].isSighting && cuts.contains(self.root(of: at)) {
            self.clues[at].isOfNetwork = true
        }
        for (a, b) in pairs {
            if clues[a].witnesses(clues[b]) { (self.clues[a].isAdmitted, self.clues[b].isUnwitnessed) = (true, false) }
            if clues[a].cause == .noAnswer, clues[b].cause == .stalled, clues[a].subject == clues[b].subject,
                clues[a].span.overlap(with: clues[b].span) > clues[a].span.length / 2
            {
                self.clues[a].isOfNetwork = false
            }
        }
        for (a, b) in pairs where self.clues[a].explains(self.clues[b]) { self.join(a, b) }
    }

    /// Oldest first, as are the clues of each.
    var faults: [[Clue]] {
        var groups = [[Clue]](repeating: [], count: self.clues.count)
        for (at, clue) in self.clues.enumerated() { groups[self.root(of: at)].append(clue) }
        return groups.filter { !$0.isEmpty }
    }

    private mutating func join(_ a: Int, _ b: Int) {
        let roots = (self.root(of: a), self.root(of: b))
        self.parents[max(roots.0, roots.1)] = min(roots.0, roots.1)
    }

    private func root(of clue: Int) -> Int {
        var at = clue
        while self.parents[at] != at { at = self.parents[at] }
        return at
    }
}

extension Clue {
    /// It missed the process that has observed the other. A firewall that rejects looks like a kill.
    fileprivate func accuses(_ other: Clue) -> Bool {
        self.subject == other.observer && self.condition.run == other.condition.observerRun
            && [.silent, .killed, .noAnswer].contains(self.cause) && self.span.coincides(with: other.span)
    }

    /// Whether it shows that the process which the other has missed did end.
    fileprivate func outlives(_ other: Clue) -> Bool {
        self.subject == other.subject && self.condition.run == other.condition.run && self.span.touches(other.span)
            && [.allDown, .diskLost, .stopped].contains(self.cause)
    }

    /// Whether it saw the beginning of an absence that the other knows of only in hindsight.
    fileprivate func witnesses(_ other: Clue) -> Bool {
        guard self.subject == other.subject, self.observer != self.subject else { return false }
        let wasAwayThen = self.span.gap(to: TimeSpan(at: other.condition.time)) <= 2 * TimeSpan.skew
        switch other.cause {
        case .allDown where self.cause == .absent: return wasAwayThen && self.span.start < other.span.start
        case .allDown where self.condition.run == other.condition.run:
            return self.isSighting && (wasAwayThen || self.cause.endsRun)
        // It has started in vain, unseen.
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
        let (isSameRun, touches) = (self.condition.run == other.condition.run, self.span.touches(other.span))
        if self.witnesses(other) { return true }
        // All that is read from a dead disk looks corrupt.
        if self.cause == .diskError, other.cause == .rot {
            return self.span.gap(to: TimeSpan(at: other.condition.time)) <= TimeSpan.skew
        }
        switch self.cause {
        case .diskLost: return touches && (other.cause.kind == .node || other.cause == .rot || other.cause == .diskLost)
        case .diskFull, .diskReadOnly, .diskError, .diskStuck, .diskSlow:
            let isNextRun = other.cause == self.cause && other.condition.run == self.condition.run &+ 1
            let isEffect = other.cause.isOfDisk || other.cause == .postgresFailed
            return isNextRun || isEffect && touches && self.span.starts(with: other.span)
                || touches
                    && (other.cause == self.cause || self.cause == .diskStuck && isSameRun && other.cause == .silent)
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
            // A jump in delay leaves one gap between heartbeats. And one observer may hear silence where another gets no answers.
            let isBrief =
                other.span.length < .seconds(1) && self.span.starts(with: other.span)
                && (self.cause == .slowLink || self.span.touches(other.span))
            return other.cause == .silent && !other.isAdmitted
                && (isBrief && self.link == other.link
                    || self.subject == other.subject && self.span.coincides(with: other.span))
        }
        guard self.link.contains(where: other.link.contains) else { return false }
        let isWithin = self.span.hasEnded && self.span.overlap(with: other.span) > other.span.length / 2
        // A long delay first looks like a cut, until the timeouts have adapted.
        let isOnset = self.cause == .slowLink && self.span.starts(with: other.span)
        return isOnset || isWithin && self.cause != .slowLink || self.span.coincides(with: other.span)
    }
}
