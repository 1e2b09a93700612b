import Replication

/// Where a change is in its stream.
struct ChangeMark: Equatable, Sendable {
    var time = WallTime(nanoseconds: 0)
    /// Of its entry; in WAL, the end of its commit.
    var index: UInt64 = 0

    /// 0 if the clock has gone back.
    func time(since earlier: ChangeMark) -> Nanoseconds {
        self.time.nanoseconds - min(self.time, earlier.time).nanoseconds
    }
}

/// Finds the falls of a count. A run of deletions is one fall, from its first deletion on. A surge within it is another, so that a
/// cleanup job hides no mistake.
struct FallWatch {
    struct Fall {
        let began: ChangeMark
        fileprivate(set) var last: ChangeMark
        fileprivate(set) var amount = 0
        /// It looks like a mistake.
        fileprivate(set) var isSharp = false
        fileprivate(set) var leavesNothing = false
        fileprivate let before: Int
        fileprivate var isSurge = false
        fileprivate var steps = 0
        /// What insertions have not made up for.
        fileprivate var depth = 0

        fileprivate init(at mark: ChangeMark, from before: Int) {
            self.began = mark
            self.last = mark
            self.before = before
        }

        /// Nothing tells which of several deletions was the first mistaken one.
        var isGuess: Bool { self.isSurge || self.began.index != self.last.index }
    }

    /// The deletions of a run, second by second.
    private struct Rate {
        private(set) var previous: (began: ChangeMark, amount: Int)?
        private(set) var current: (began: ChangeMark, amount: Int)?
        private var earlier = (seconds: 0, amount: 0)

        /// The previous second does not count, as a surge may have begun in it.
        var usual: Int? { self.earlier.seconds > 0 ? self.earlier.amount / self.earlier.seconds : nil }

        mutating func add(_ amount: Int, at mark: ChangeMark) {
            if self.current.map({ mark.time(since: $0.began) >= .seconds(1) }) ?? true {
                if let previous { self.earlier = (self.earlier.seconds + 1, self.earlier.amount + previous.amount) }
                self.previous = self.current
                self.current = (mark, 0)
            }
            self.current?.amount += amount
        }
    }

    /// A run ends when nothing is deleted for so long.
    static let pause = Nanoseconds.seconds(2)
    /// A surge has steps, or seconds, of so many times the usual size.
    private static let surgeFactor = (step: 10, second: 3)

    private let threshold: Int
    private let isWanted: (Fall) -> Bool
    private var run: Fall?
    private var surge: Fall?
    private var rate = Rate()
    private var lastDeletion = ChangeMark()
    private var falls: [Fall] = []

    /// - Parameter threshold: a fall of a tenth of it is sharp too, if it takes half of all.
    init(threshold: Int, keeping isWanted: @escaping (Fall) -> Bool = { $0.isSharp }) {
        self.threshold = threshold
        self.isWanted = isWanted
    }

    private func isSharp(_ amount: Int, from before: Int) -> Bool {
        amount >= self.threshold || amount >= max(2, self.threshold / 10) && 2 * amount >= before
    }

    mutating func note(from before: Int, to after: Int, at mark: ChangeMark) {
        let amount = before - after
        guard amount > 0 else {
            if let depth = self.run?.depth { self.run?.depth = max(0, depth + amount) }
            return
        }
        if mark.time(since: self.lastDeletion) > Self.pause { self.endRun() }
        if let surge, mark.time(since: surge.last) > Self.pause { self.keep(self.surge.take()) }
        self.lastDeletion = mark
        let start = self.startOfSurge(by: amount, from: before, at: mark)
        var fall = (start == nil ? self.run : self.surge) ?? Fall(at: start?.mark ?? mark, from: before)
        fall.last = mark
        fall.steps += 1
        fall.amount += start?.amount ?? amount
        fall.depth += amount
        fall.isSurge = start != nil
        fall.isSharp = fall.isSharp || fall.isSurge || self.isSharp(fall.depth, from: fall.before)
        fall.leavesNothing = fall.leavesNothing || after == 0
        if fall.isSurge { self.surge = fall } else { self.run = fall }
    }

    /// Nil if the deletion is a usual one of its run. Otherwise where a new surge would begin, and what it adds to a surge.
    private mutating func startOfSurge(by amount: Int, from before: Int, at mark: ChangeMark) -> (
        mark: ChangeMark, amount: Int
    )? {
        if let run, self.isSharp(amount, from: before), amount >= Self.surgeFactor.step * run.amount / run.steps {
            return (mark, amount)
        }
        self.rate.add(amount, at: mark)
        guard let usual = self.rate.usual, let previous = self.rate.previous, let total = self.rate.current?.amount,
            case let limit = self.threshold + Self.surgeFactor.second * usual, total >= limit
        else { return nil }
        return (previous.began, total - amount < limit ? total : amount)
    }

    private mutating func keep(_ ended: Fall?) {
        guard var fall = ended else { return }
        // Insertions may hide it. Only a queue deletes more than there was.
        if fall.amount >= self.threshold, fall.amount <= fall.before { fall.isSharp = true }
        if self.isWanted(fall) { self.falls.append(fall) }
    }

    mutating func endRun() {
        self.keep(self.run.take())
        self.keep(self.surge.take())
        self.rate = Rate()
    }

    /// Oldest first.
    func finish() -> [Fall] {
        var ended = self
        ended.endRun()
        return ended.falls.sorted { $0.began.index < $1.began.index }
    }
}
