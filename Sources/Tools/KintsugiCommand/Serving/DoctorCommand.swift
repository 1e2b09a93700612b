import ArgumentParser
import Journal

struct DoctorCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract:
            "Diagnose a stopped node's data directory, and explain what its next start will do.",
        discussion: """
            Changes nothing. Exits 0 if the directory is healthy or the next start repairs it, 1 if you need to act, \
            and 73 if a start would refuse it or a node is using it.
              kintsugi doctor /var/lib/kintsugi
              kintsugi doctor /tmp/k/2 --json
            """)

    @Argument(help: "A stopped node's data directory.") var dir: String
    @Flag(help: "Print one JSON object.") var json = false

    func run() throws {
        let report = DirectoryReport(directory: self.dir)
        print(self.json ? report.json : report.text)
        if report.exitCode != 0 { throw ExitCode(report.exitCode) }
    }
}
