import ArgumentParser
import Glibc
import Simulation
import Terminal

struct SimulateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "simulate",
        abstract: "Simulate clusters under random faults, deterministically, and check their guarantees.",
        discussion: """
            Runs the real replication code on simulated disks, networks and clocks. A failing run prints its shortest \
            fault schedule, and a seed that reproduces it with all its options.
              kintsugi simulate                 # 100 runs: all kinds, strategies, faults
              kintsugi simulate --runs 5000 --nodes 5
              kintsugi simulate --draw --strategy in-sync
              kintsugi simulate --seed 104                          # one repeatable run
              kintsugi simulate --seed 104+ticks=40+keep=3,6        # a shortened run
              kintsugi simulate --ticks 180000                      # an hour per run
              kintsugi simulate --faults power-cut,pause,every=100  # ten per second
              kintsugi simulate --faults default,no-slow-disk
              kintsugi simulate --planted reads-locally --runs 200  # an injected bug
              kintsugi simulate --faults list

            Exit codes: 0 passed; 10 safety violation; 11 no progress after the faults ended; 12 a run crashed; 13 a \
            checker ran out of steps; 64 usage.
            """)

    @Option(
        help: ArgumentHelp(
            "The first run's seed: a number, or the token that a failing run printed. Default: random.",
            valueName: "seed"
        ))
    var seed: String?
    @Option(help: ArgumentHelp("How many runs, each with the next seed. Default: 100; 1 with --seed.", valueName: "n"))
    var runs: Int?
    @Option(
        help: ArgumentHelp("How long faults are injected, in simulated ticks of 20 ms. Default: 150.", valueName: "n"))
    var ticks: String?
    @Option(help: ArgumentHelp("Nodes of the cluster: 3 or 5, and any from 1 to 7. Default: 3.", valueName: "n"))
    var nodes: String?
    @Option(help: ArgumentHelp("consensus, in-sync or primary-backup. Default: consensus.", valueName: "name"))
    var strategy: String?
    @Option(help: ArgumentHelp("quorum or lease. Default: quorum.", valueName: "mode")) var reads: String?
    @Option(
        help: ArgumentHelp(
            "Which faults: default, elections or none, then KIND, KIND=WEIGHT, no-KIND, every=MS. 'list' shows them.",
            valueName: "words"))
    var faults: String?
    @Option(help: ArgumentHelp("The clients' workload. 'list' shows the choices. Default: mixed.", valueName: "name"))
    var workload: String?
    @Option(
        help: ArgumentHelp(
            "Inject this bug into the simulated nodes. 'list' shows the choices.", valueName: "name"))
    var planted: String?
    @Option(help: ArgumentHelp("Processes that run at once. Default: one per processor.", valueName: "n")) var jobs:
        Int?
    @Flag(
        help: """
            Draw each run's nodes, strategy, reads, workload, faults and archive from its seed, except those that are \
            given. This is the default unless --seed, --strategy, --workload, --faults or --planted is given.
            """)
    var draw = false
    @Flag(
        help: "Simulate spaces of kind postgres, on a model of PostgreSQL. Takes --seed, --runs, --strategy, --planted."
    )
    var postgres = false
    @Flag(help: "Continue after a failure.") var keepGoing = false
    @Flag(help: "Do not look for a shorter schedule.") var noShrink = false
    @Flag(help: "Print one JSON object, on one line.") var json = false
    /// Runs what standard input asks for, one word a line; answers each with one line. For the campaign's own processes.
    @Flag(help: .private) var worker = false

    func run() throws {
        if self.worker { return SimulationWorker.serve() }
        if self.postgres { return try self.simulatePostgres() }
        if self.showLists() { return }
        let options = try self.options()
        let runs = self.runs ?? (self.seed == nil ? 100 : 1)
        guard runs > 0 else { throw CommandFailure.usage("--runs \(runs): at least one.") }
        let jobs = self.jobs ?? max(1, Int(sysconf(Int32(_SC_NPROCESSORS_ONLN))))
        guard (1...256).contains(jobs) else { throw CommandFailure.usage("--jobs \(jobs): 1 to 256.") }
        let campaign = try Campaign(
            options, drawing: try self.drawn(for: options), runs: runs, jobs: min(jobs, runs), goesOn: self.keepGoing,
            shrinks: !self.noShrink)
        let result = try campaign.run()
        if self.json {
            note(result.text)
            print(encoded(result.json))
        } else {
            print(result.text)
        }
        if result.verdict != .held { throw ExitCode(result.verdict.exitCode) }
    }

    private func options() throws -> SimulationOptions {
        do {
            var options = SimulationOptions(seed: UInt64.random(in: 0..<1 << 40))
            if let seed { options = try SimulationOptions(token: seed) }
            if let planted { try options.setBug(planted) }
            if let nodes { try options.setNodes(nodes) }
            if let strategy { try options.setStrategy(strategy) }
            if let reads { try options.setReads(reads) }
            if let ticks { try options.setTicks(ticks) }
            if let workload { try options.setWorkload(workload) }
            if let faults { options.faults = try FaultModel(parsing: faults) }
            return options
        } catch {
            throw CommandFailure.usage("\(error)")
        }
    }

    private func drawn(for options: SimulationOptions) throws -> [SimulationOptions.Drawn] {
        let choices = [self.seed, self.strategy, self.workload, self.faults, self.planted]
        guard self.draw || choices.allSatisfy({ $0 == nil }) else { return [] }
        guard options.bug == nil else {
            throw CommandFailure.usage("--draw takes no planted bug, because each bug has its own faults and workload.")
        }
        return SimulationOptions.Drawn.left(by: self.seed ?? "").filter { self.flag(for: $0) == nil }
    }

    /// The value of the flag that sets the option, if that flag is given.
    private func flag(for option: SimulationOptions.Drawn) -> String? {
        switch option {
        case .nodes: self.nodes
        case .strategy: self.strategy
        case .workload: self.workload
        case .faults: self.faults
        case .ticks: self.ticks
        case .reads: self.reads
        case .archive: nil
        }
    }

    // MARK: Lists

    private func showLists() -> Bool {
        if self.planted == "list" {
            self.show(PlantedBug.allCases.map { ($0.rawValue, $0.explanation) })
        } else if self.workload == "list" {
            self.show(Workload.allCases.map { ($0.rawValue, $0.explanation) })
        } else if self.faults == "list" {
            self.show(FaultKind.allCases.map { ($0.rawValue, $0.explanation) })
        } else {
            return false
        }
        return true
    }

    func show(_ rows: [(name: String, explanation: String)]) {
        if self.json { return print(encoded(Dictionary(uniqueKeysWithValues: rows.map { ($0.name, $0.explanation) }))) }
        let width = rows.map(\.name.count).max() ?? 0
        for row in rows {
            print(row.name + String(repeating: " ", count: width + 2 - row.name.count) + row.explanation)
        }
    }
}
