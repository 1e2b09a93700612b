import Glibc
import Simulation

/// The seeds of a broad search. With `SIMULATION_SEEDS=all` a test runs them all, and otherwise every seventh.
struct Sweep: Sequence {
    static let isWhole = getenv("SIMULATION_SEEDS").map { String(cString: $0) } == "all"
    /// Prime to the numbers by which tests and workloads divide a seed to choose their options.
    private static let step = 7

    private let seeds: [UInt64]
    private let wholeCount: Int

    /// The last seed is always among them: some tests give it a larger cluster.
    init(_ whole: some RangeExpression<Int>) {
        let range = whole.relative(to: 0..<Int.max)
        self.seeds = range.filter { Self.isWhole || (range.last! - $0) % Self.step == 0 }.map(UInt64.init)
        self.wholeCount = range.count
    }

    init(chunk: Int, of count: Int) { self.init(chunk * count..<(chunk + 1) * count) }

    func makeIterator() -> IndexingIterator<[UInt64]> { self.seeds.makeIterator() }

    /// What is expected of the seeds that run, where `amount` is expected of them all. Few seeds vary more.
    func share(of amount: Int) -> Int { Self.isWhole ? amount : amount * self.seeds.count / self.wholeCount / 2 }
}

/// Runs a kept seed, and then the following ones until one reaches what it was kept for. Any change of timing takes a
/// seed away from a rare branch.
func reaches(from token: String, within runs: Int = 100, _ isReached: (SimulationReport) -> Bool) throws -> Bool {
    var options = try SimulationOptions(token: token)
    for _ in 0..<runs {
        if isReached(try World.run(options)) { return true }
        options.seed += 1
    }
    return false
}
