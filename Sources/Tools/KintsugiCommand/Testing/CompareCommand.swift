import ArgumentParser
import Dispatch
import Drill
import LocalCluster
import Replication
import Terminal

struct CompareCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compare",
        abstract: "Compare the strategies under the same load and faults.",
        discussion: """
            Starts three local nodes for each strategy, measures throughput, and injects faults. The leader is killed \
            three times (the median is shown), paused, restarted and wiped; another node's disk stalls. Takes a \
            minute or two and leaves no files. Clients and nodes share this machine's processors. Exits 1 if a \
            strategy breaks its guarantee.
              kintsugi compare
              kintsugi compare --svg compare.svg
            """)

    @Option(help: ArgumentHelp("Write a chart to this file.", valueName: "file")) var svg: String?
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
