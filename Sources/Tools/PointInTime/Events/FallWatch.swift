import Replication

/// Finds sharp falls of a count. A run of deletions is one fall, and insertions between them make up for them.
struct FallWatch {
    struct Fall: Equatable {
        var began: WallTime
        var amount: Int
    }

    private struct Run {
        var began: WallTime
        var last: WallTime
        var before: Int
        var net = 0
        var deepest = 0
    }

    /// A run ends when nothing is deleted for so long.
    private static let pause = Nanoseconds.seconds(2)

    private let threshold: Int
    private var run: Run?
    private var falls: [Fall] = []

    /// - Parameter threshold: a fall of a tenth of it counts too, if it takes half of all.
    init(threshold: Int) { self.threshold = threshold }

    private func isSharp(_ amount: Int, from before: Int) -> Bool {
        amount >= self.threshold || amount >= max(2, self.threshold / 10) && 2 * amount >= before
    }

    private var isInSharpFall: Bool { self.run.map { self.isSharp($0.deepest, from: $0.before) } ?? false }

    mutating func note(from before: Int, to after: Int, at time: WallTime) {
        guard after != before else { return }
        let hasPaused = self.run.map { time.nanoseconds - min(time, $0.last).nanoseconds > Self.pause } ?? false
        // The ordinary deletions just before a mistake are no part of it.
        if hasPaused || !self.isInSharpFall && self.isSharp(before - after, from: before) { self.endRun() }
        guard var run = self.run ?? (after < before ? Run(began: time, last: time, before: before) : nil) else {
            return
        }
        run.net += before - after
        if run.net > run.deepest { run.last = time }
        run.deepest = max(run.deepest, run.net)
        self.run = run
        if run.net <= 0 { self.endRun() }
    }

    mutating func endRun() {
        if let run = self.run, self.isInSharpFall { self.falls.append(Fall(began: run.began, amount: run.deepest)) }
        self.run = nil
    }

    mutating func finish() -> [Fall] {
        self.endRun()
        return self.falls
    }
}
