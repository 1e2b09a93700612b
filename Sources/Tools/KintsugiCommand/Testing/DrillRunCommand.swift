import ArgumentParser
import Console
import Drill
import FoundationEssentials
import Glibc
import Terminal

extension DrillCommand {
    struct Run: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "run",
            abstract: "Inject faults into a temporary cluster, and check its guarantees and its incidents.",
            discussion: """
                Redis, PostgreSQL and S3 clients write to spaces of every strategy. Exits with 1 if a write was lost or \
                doubled, a read was stale, the cluster did not recover, or a fault was not recorded. Needs no root.
                  kintsugi drill run smoke --report drill.html
                  kintsugi drill run network --seconds 600 --seed 7
                """)

        @Argument(help: "smoke (every fault, in order), node, network, data, or mixed (every fault, shuffled).")
        var scenario: String
        @Option(help: "Inject faults for this long. Default: each fault of the scenario once.") var seconds: Int?
        @Option(help: "Seed for the choice of faults. Default: random, and printed.") var seed: UInt32?
        @Option(help: ArgumentHelp("Write the report to this HTML file.", valueName: "file")) var report: String?
        @Option(
            help: ArgumentHelp("Use the 700 ports above this one. Default: free ones from 7000.", valueName: "port"))
        var basePort: Int?
        @Flag(help: "Add spaces of kind postgres. PostgreSQL must be installed.") var postgres = false
        @Flag(help: "Print the result as one JSON object.") var json = false

        func run() throws {
            guard let scenario = Scenario(rawValue: self.scenario) else {
                throw CommandFailure.usage("The scenario must be smoke, node, network, data or mixed.")
            }
            guard (1...86400).contains(self.seconds ?? 1) else {
                throw CommandFailure.usage("--seconds must be 1 to 86400.")
            }
            guard (1...32000).contains(self.basePort ?? 1) else {
                throw CommandFailure.usage("--base-port must be 1 to 32000.")
            }
            // A wrong path fails now, not after the drill.
            try self.write(report: "")
            // The user's settings are meant for a real cluster.
            for setting in Setting.allCases { unsetenv(setting.environmentName) }
            let directory = try DrillDirectory.make()
            defer { DrillDirectory.remove(directory) }
            try Janitor.start(for: directory)
            let drill = DrillRun(scenario, seed: self.seed ?? .random(in: 0 ... .max)) {
                self.json ? note($0) : print($0)
            }
            drill.usesPostgres = self.postgres
            let result = try drill.run(in: directory, basePort: self.basePort, seconds: self.seconds)
            print(self.json ? encoded(result) : result.text)
            try self.write(report: Assets.reportPage(result))
            if !result.passed { throw ExitCode(1) }
        }

        private func write(report text: String) throws {
            guard let path = self.report else { return }
            do { try text.write(toFile: path, atomically: false, encoding: .utf8) } catch {
                throw CommandFailure(
                    code: 73, message: "Cannot write the report to \(path). Check the directory and its permissions.")
            }
        }
    }

    struct CleanUp: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "janitor", abstract: "Remove a drill's cluster when its driver has ended.",
            shouldDisplay: false)

        @Argument var directory: String

        func run() throws { try Janitor.run(in: self.directory) }
    }
}
