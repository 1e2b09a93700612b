import ArgumentParser
import ByteText
import Journal
import Platform
import Replication
import Terminal

struct DoctorCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Check that a cluster is fit for production, or diagnose a stopped node's data directory.",
        discussion: """
            Changes nothing. It checks a running cluster: health, nodes, TLS, users, backups and \
            their verification, zones, clocks, room on disk, memory and ports. Each finding names the command that fixes it. \
            Exits 1 if there is a problem; advice alone does not fail it.
              kintsugi doctor

            With a directory as its argument it explains what that stopped node's next start will do. Exits 0 if the \
            directory is healthy or the next start repairs it, 1 if you need to act, and 73 if a start would refuse it or \
            a node is using it.
              kintsugi doctor /var/lib/kintsugi
              kintsugi doctor /tmp/k/2 --json
            """)

    @Argument(help: "A stopped node's data directory.") var directory: String?
    @OptionGroup var target: Target

    private struct Output: Encodable {
        var ok: Bool
        var findings: [Checklist.Finding]
    }

    func validate() throws {
        guard self.directory == nil || self.target.dir == nil && self.target.connect == nil else {
            throw ValidationError(
                "Give --dir DIR or --connect HOST:PORT for a running cluster, or else a stopped node's directory alone."
            )
        }
    }

    func run() throws {
        if let directory { return try self.inspect(directory) }
        let findings = try Checklist.findings(of: self.target)
        let problems = findings.count { $0.level == .problem }
        if self.target.json {
            print(encoded(Output(ok: problems == 0, findings: findings)))
        } else {
            for line in findings.flatMap(\.lines) { print(line.escapedForTerminal()) }
            print(problems == 0 ? "No problems." : "\(problems) \(problems == 1 ? "problem" : "problems").")
        }
        if problems > 0 { throw ExitCode(1) }
    }

    private func inspect(_ directory: String) throws {
        let report = DirectoryReport(directory: directory)
        print(self.target.json ? report.json : report.text)
        if let crash = CrashNotes(in: directory).read().last, !self.target.json {
            let summary = crash.summary.joined(separator: ", and ").escapedForTerminal()
            let advice = crash.cause == .bug ? CrashNotes.advice : "check that the node has enough memory"
            print("Run \(crash.run.run) has crashed: it \(summary). Please \(advice).")
        }
        if Files.isLocked(directory + "/LOCK"), !self.target.json {
            note("To check the running cluster instead: kintsugi doctor --dir \(directory.shellQuoted)")
        }
        if report.exitCode != 0 { throw ExitCode(report.exitCode) }
    }
}
