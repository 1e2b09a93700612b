import ArgumentParser
import Journal
import Terminal

struct JournalCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "journal",
        abstract: "Inspect and verify the journal of a stopped node.",
        discussion: """
            kintsugi journal inspect /var/lib/kintsugi
              kintsugi journal verify /var/lib/kintsugi
            """,
        subcommands: [Inspect.self, Verify.self])

    struct Inspect: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "inspect",
            abstract: "Print segments, batches, entries and snapshots.",
            discussion: "  kintsugi journal inspect /var/lib/kintsugi")
        @Argument(help: "A stopped node's data directory.") var dir: String
        @Flag(help: "Print one JSON object.") var json = false

        func run() throws { try JournalCommand.show(self.dir, .inspect, asJSON: self.json) }
    }

    struct Verify: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "verify",
            abstract: "Verify every block, and explain what the next start does about corruption.",
            discussion: """
                Exits 0 if nothing is corrupt, 1 if something is, and 73 if the directory is not a node's or is in \
                use. A torn tail was never acknowledged, and is not corruption.
                  kintsugi journal verify /var/lib/kintsugi
                """)
        @Argument(help: "A stopped node's data directory.") var dir: String
        @Flag(help: "Print one JSON object.") var json = false

        func run() throws { try JournalCommand.show(self.dir, .verify, asJSON: self.json) }
    }

    private static func show(_ directory: String, _ view: JournalReport.View, asJSON: Bool) throws {
        let report: JournalReport
        do {
            report = try JournalReport.inspect(directory: directory)
        } catch {
            throw CommandFailure(code: error.code, message: error.description)
        }
        print(asJSON ? report.json(view) : report.text(view))
        if report.exitCode != 0 { throw ExitCode(report.exitCode) }
    }
}
