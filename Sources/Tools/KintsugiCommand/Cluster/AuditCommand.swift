import AdminAPI
import ArgumentParser
import ByteText
import FoundationEssentials
import Terminal

struct AuditCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "audit",
        abstract: "Show changes of users, administrative commands and failed logins.",
        discussion: "The cluster keeps the latest 1,000 commands, and the latest 1,000 counted denials.")
    @OptionGroup var target: Target

    func run() throws {
        try self.target.show(.audit) { (list: AuditList) in
            guard !list.events.isEmpty else { return "Nothing is recorded." }
            let rows = list.events.map { event in
                let columns: [String] = [
                    Date(timeIntervalSince1970: Double(event.time_ms / 1000)).formatted(.iso8601),
                    "\(event.node)".padded(to: 4), (event.user.isEmpty ? "-" : event.user).padded(to: 14),
                    event.address.padded(to: 15), event.outcome.padded(to: 7),
                    event.action.escapedForTerminal() + (event.count > 1 ? " (\(event.count) times)" : ""),
                ]
                return columns.joined(separator: "  ")
            }
            return (["time                  node  user            client           outcome  action"] + rows).joined(
                separator: "\n")
        }
    }
}
