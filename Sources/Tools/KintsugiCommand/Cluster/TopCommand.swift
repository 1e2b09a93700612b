import AdminAPI
import ArgumentParser
import ByteText
import Client
import Console
import Glibc
import Terminal

struct TopCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "top",
        abstract: "Show the console's overview in the terminal.",
        discussion: """
            Refreshes every second until interrupted. Prints once if the output is not a terminal, or with --json.
              kintsugi top --dir /tmp/k
            """)

    @Flag(help: "Print once, and exit.") var once = false
    @OptionGroup var target: Target

    func run() throws {
        var view = try self.target.view()
        guard !self.once, !self.target.json, isatty(1) != 0 else {
            let overview = try Self.overview(&view)
            return print(self.target.json ? encoded(overview) : overview.text.escapedForTerminal(keepingLines: true))
        }
        while true {
            let text: String
            do { text = try Self.overview(&view).text } catch { text = error.message }
            print("\u{1b}[H\u{1b}[2J" + text.escapedForTerminal(keepingLines: true))
            sleep(1)
        }
    }

    private static func overview(_ view: inout ClusterView) throws(CommandFailure) -> Overview {
        let statuses = view.statuses()
        guard !view.answering.isEmpty else { throw view.silence }
        guard let ledger = view.ledger(by: statuses), let overview = view.overview(of: statuses, ledger: ledger) else {
            throw CommandFailure(
                code: 69, message: "No node sent a report. For nodes of an earlier release, use `kintsugi status`.")
        }
        return overview
    }
}
