import ArgumentParser
import Dispatch
import Drill
import LocalCluster
import Replication
import Terminal

struct CompareCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compare",
        abstract: "The same load and the same faults on each strategy, side by side.",
        discussion: """
            Three nodes on this machine for each strategy, one after the other: first load, then faults under writers that know \
            what was acknowledged. The leader is killed three times (the median counts), frozen, restarted, and loses its \
            disk; another node's disk stands still. It takes a minute or two and leaves nothing behind. The figures are this \
            machine's, with clients and nodes on the same processors. Exits 1 if a strategy lost what it promises to keep.
              kintsugi compare
              kintsugi compare --svg compare.svg
            """)

    @Option(help: ArgumentHelp("Draw a picture into this file.", valueName: "file")) var svg: String?
    @Option(help: ArgumentHelp("How long to measure the throughput of each.", valueName: "seconds")) var duration = 3.0
    @Flag(help: "Print one JSON object.") var json = false

    func run() throws {
        guard (0.5...30).contains(self.duration) else { throw CommandFailure.usage("--duration is 0.5 to 30.") }
        let comparison = try Comparison.run(seconds: self.duration, faults: Comparison.FaultKind.allCases)
        if let svg, !LocalCluster.write(svg, Array(comparison.picture.utf8)) {
            throw CommandFailure(code: 73, message: "\(svg) cannot be written.")
        }
        print(self.json ? encoded(comparison) : comparison.table)
        if comparison.hasLost { throw ExitCode(1) }
    }
}
