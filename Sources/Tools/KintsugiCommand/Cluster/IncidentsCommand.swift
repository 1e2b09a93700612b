import AdminAPI
import ArgumentParser
import ByteText
import Client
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
                guard let list = AdminJSON.decode(IncidentList.self, from: text) else {
                    throw CommandFailure(code: 1, message: "Cannot parse the node's reply: \(text.prefix(200))")
                }
                if self.watch, isatty(1) != 0 { print("\u{1b}[H\u{1b}[2J", terminator: "") }
                print(list.incidents.isEmpty ? "No incidents." : Self.table(list.incidents))
            }
            if self.watch { sleep(1) }
        } while self.watch
    }

    static let heading =
        "id    detected                  node  cause              T_r ms    T_c ms      R ms  D ms (worst)  P_r 1s / close  state"

    static func table(_ incidents: [IncidentInfo]) -> String {
        ([Self.heading] + incidents.flatMap { [Self.row($0)] + Self.notes(on: $0) }).joined(separator: "\n")
    }

    /// What the node has said of a fault of PostgreSQL that lasts, such as how much room a copy needs. And what a gap or a
    /// restore has cost, or what a node crashed on.
    private static func notes(on incident: IncidentInfo) -> [String] {
        let hasStory = ["archive gap", "restored", "crashed", "halted"].contains(incident.cause)
        guard hasStory || incident.cause == "postgres failed" && incident.state != "closed" else { return [] }
        return (incident.actions ?? []).filter { !$0.hasSuffix(" is in full service") && !$0.contains(" leads ") }.map {
            "      " + $0.escapedForTerminal()
        }
    }

    static func row(_ incident: IncidentInfo) -> String {
        func text(_ value: Double?, _ digits: Int = 1) -> String { value.map { fixed($0, digits) } ?? "-" }
        let rates =
            "\(text(incident.recovery_rate["1s"] ?? nil, 2)) / \(text(incident.recovery_rate["close"] ?? nil, 2))"
        // The node that was asked alone says so: no majority has taken it into the ledger.
        let isToldByOne = incident.id == 0
        return (isToldByOne ? "-" : "\(incident.id)").padded(to: 6) + incident.detected.padded(to: 26)
            + ((incident.nodes ?? [incident.node]).map(String.init).joined(separator: ",") + " ").padded(to: 6)
            + "\(incident.cause)\(incident.planned ? " (planned)" : "")".padded(to: 17)
            + text(incident.detection_ms.last).leftPadded(to: 8) + text(incident.repair_ms).leftPadded(to: 10)
            + text(incident.recovery_ms?.last).leftPadded(to: 10)
            + text(incident.delay_ms.values.max()).leftPadded(to: 14)
            + rates.leftPadded(to: 16) + "  " + incident.state + (isToldByOne ? ", seen by this node alone" : "")
            + Self.summary(of: incident)
    }

    private static let maxFailoversShown = 3

    private static func summary(of incident: IncidentInfo) -> String {
        let failovers = (incident.groups ?? []).filter { $0.group != "system" }
        let isUnknown = incident.cause == "rolled back" || failovers.contains { $0.loss_unknown == true }
        guard !failovers.isEmpty else { return isUnknown ? "  writes lost: unknown" : "" }
        var moves = failovers.prefix(Self.maxFailoversShown).map { "\($0.group): \($0.from) -> \($0.to)" }
        if failovers.count > moves.count { moves.append("\(failovers.count - moves.count) more") }
        guard !isUnknown else { return "  \(moves.joined(separator: ", ")); writes lost: unknown" }
        guard !failovers.contains(where: { $0.space_dropped == true }) else {
            return "  \(moves.joined(separator: ", ")); writes lost: not recorded, as a space was dropped"
        }
        let most = failovers.reduce(0) { $0 &+ ($1.writes_lost ?? $1.writes_lost_max ?? 0) }
        let bound = failovers.contains { $0.writes_lost == nil } ? "up to " : ""
        return "  \(moves.joined(separator: ", ")); \(most == 0 ? "nothing lost" : "writes lost: \(bound)\(most)")"
    }
}
