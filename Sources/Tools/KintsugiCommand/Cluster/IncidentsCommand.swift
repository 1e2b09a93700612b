import AdminAPI
import ArgumentParser
import ByteText
import Catalog
import Client
import Console
import Glibc
import Terminal

struct IncidentsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "incidents",
        abstract: "Show past and open faults: detection T_r, repair T_c, recovery R = T_r + T_c, delay D, rate P_r.",
        discussion: """
            kintsugi incidents --dir /tmp/k
              kintsugi incidents --connect 10.0.0.1:7001 --watch
            """)

    @Flag(help: "Refresh every second, until interrupted.") var watch = false
    @OptionGroup var target: Target

    func run() throws {
        var view = try self.target.view()
        repeat {
            guard let text = view.incidentsJSON() else { throw view.silence }
            if self.target.json {
                print(text)
            } else {
                guard let list = LedgerEntry.list(text.utf8, withActions: true) else {
                    throw CommandFailure(code: 1, message: "Cannot parse the node's reply: \(text.prefix(200))")
                }
                if self.watch, isatty(1) != 0 { print("\u{1b}[H\u{1b}[2J", terminator: "") }
                print(list.isEmpty ? "No incidents." : Self.table(list))
            }
            if self.watch { sleep(1) }
        } while self.watch
    }

    static let heading =
        "id    detected                  node  cause              T_r ms    T_c ms      R ms  D ms (worst)  P_r 1s / close  state"

    static func table(_ incidents: [LedgerEntry]) -> String {
        ([Self.heading] + incidents.flatMap { [Self.row($0)] + Self.notes(on: $0) }).joined(separator: "\n")
    }

    /// What the node has said of a fault of PostgreSQL that lasts, such as how much room a copy needs. And what a gap or a
    /// restore has cost, what a node crashed on, or where another history was set aside.
    private static func notes(on incident: LedgerEntry) -> [String] {
        let hasStory = incident.isCaused(by: .archiveGap, .restored, .crashed, .halted, .rolledBack)
        guard hasStory || incident.isCaused(by: .postgresFailed) && !incident.isClosed else { return [] }
        // The last ones repeat the failovers and the end.
        return (incident.actions ?? []).dropLast(incident.groups.count + (incident.isClosed ? 1 : 0)).map {
            "      " + $0.escapedForTerminal()
        }
    }

    static func row(_ incident: LedgerEntry) -> String {
        func text(_ value: Double?, _ digits: Int = 1) -> String { value.map { fixed($0, digits) } ?? "-" }
        let rates =
            "\(text(incident.recovery_rate["1s"] ?? nil, 2)) / \(text(incident.recovery_rate["close"] ?? nil, 2))"
        // The node that was asked alone says so: no majority has taken it into the ledger.
        let isToldByOne = incident.id == 0 && !incident.isCaused(by: .unexplained)
        return (incident.id == 0 ? "-" : "\(incident.id)").padded(to: 6) + incident.detected.padded(to: 26)
            + ((incident.nodes ?? [incident.node]).map(String.init).joined(separator: ",") + " ").padded(to: 6)
            + "\(incident.cause)\(incident.planned ? " (planned)" : "")".padded(to: 17)
            + text(incident.detection_ms.last).leftPadded(to: 8) + text(incident.repair_ms).leftPadded(to: 10)
            + text(incident.recovery_ms?.last).leftPadded(to: 10)
            + text(incident.delay_ms.values.max()).leftPadded(to: 14)
            + rates.leftPadded(to: 16) + "  " + incident.state + (isToldByOne ? ", seen by this node alone" : "")
            + Self.summary(of: incident)
    }

    private static let maxFailoversShown = 3

    private static func summary(of incident: LedgerEntry) -> String {
        let failovers = incident.groups.filter { $0.group != "system" }
        var moves = failovers.prefix(Self.maxFailoversShown).map { "\($0.group): \($0.from) -> \($0.to)" }
        if failovers.count > moves.count { moves.append("\(failovers.count - moves.count) more") }
        var parts = moves.isEmpty ? [] : [moves.joined(separator: ", ")]
        if let refused = incident.refused_requests, refused > 0 { parts.append("requests refused: \(refused)") }
        if !moves.isEmpty || !incident.loss.isNone { parts.append(incident.loss.text) }
        return parts.isEmpty ? "" : "  " + parts.joined(separator: "; ")
    }
}
