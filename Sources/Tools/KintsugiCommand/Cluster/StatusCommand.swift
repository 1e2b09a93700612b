import AdminAPI
import ArgumentParser
import ByteText
import Catalog
import Client
import Console
import Glibc
import Journal
import Replication
import Terminal

struct StatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the cluster's health, nodes and leaders.",
        discussion: """
            kintsugi status
              kintsugi status --dir /tmp/k
              kintsugi status --connect 10.0.0.1:7001 --watch
            """)

    @Flag(help: "Refresh every second, until interrupted.") var watch = false
    @Flag(
        help:
            "Exit with 1 if a space cannot be served: by any node, or by the node that --connect names. Also if this host's node does not answer."
    )
    var check = false
    @OptionGroup var target: Target

    private struct Output: Encodable {
        struct Node: Encodable {
            var id: Int
            var state: NodeState
            var groups: [NodeStatus.Group]
            var chunks: NodeStatus.Chunks?
            var catch_up: NodeStatus.CatchUp?
            var halted: [HaltedCommand]?
            var bans: [BanInfo]?
        }
        var health: Verdict.Level?
        var reason: String?
        var nodes: [Node]
        var without_leader: [String]
        var unserved: [String]
        var waiting: [String]

        init(_ statuses: [NodeStatus], verdict: Verdict?) {
            self.health = verdict?.level
            self.reason = verdict?.reason
            self.nodes = statuses.map {
                Node(
                    id: $0.id, state: $0.state, groups: $0.groups, chunks: $0.chunks,
                    catch_up: .init(of: $0.id, by: statuses), halted: $0.halted, bans: $0.bans)
            }
            self.without_leader = statuses.withoutLeader
            self.unserved = statuses.unserved
            self.waiting = statuses.compactMap { status in
                status.rolled_back.map { "The disk of node \(status.id) is an older copy, and keeps its files: \($0)." }
            }
        }
    }

    func run() throws {
        var view: ClusterView
        do { view = try self.target.view() } catch let failure as CommandFailure
            where self.check && failure.code == 69 && !self.target.hasCluster
        {
            // This host's node has lost its data.
            throw CommandFailure(code: 1, message: failure.message)
        }
        let named = self.target.connect.flatMap { HostPort($0) }
        repeat {
            let statuses = view.statuses()
            let isSilent = statuses.allSatisfy { $0.state == .down || view.distrust != nil && $0.state == .refused }
            guard self.watch || !isSilent else {
                throw self.check ? CommandFailure(code: 1, message: view.silence.message) : view.silence
            }
            let overview = view.overview(of: statuses, ledger: view.ledger(by: statuses))
            if self.target.json {
                print(encoded(Output(statuses, verdict: overview?.verdict)))
            } else {
                if self.watch, isatty(1) != 0 { print("\u{1b}[H\u{1b}[2J", terminator: "") }
                let lines = [Self.headline(overview?.verdict, view)] + Self.table(statuses)
                let notes = Self.notesOnAccess(statuses, view) + (overview?.advice ?? [])
                print((lines + notes).map { $0.escapedForTerminal() }.joined(separator: "\n"))
            }
            if self.watch { sleep(1) } else if self.check { try self.requireService(statuses, at: named, view) }
        } while self.watch
    }

    private func requireService(_ statuses: [NodeStatus], at address: HostPort?, _ view: ClusterView) throws {
        let unserved = statuses.unserved
        guard unserved.isEmpty else {
            throw CommandFailure(code: 1, message: "No node can serve \(unserved.joined(separator: ", ")).")
        }
        if let own = self.target.nodeDirectory.flatMap(DataDirectory.node),
            !view.answering.contains(where: { $0.id == own.rawValue })
        {
            throw CommandFailure(code: 1, message: "Node \(own), of this host, does not answer.")
        }
        let node = view.addresses.first { $0.address == address }?.id
        guard let own = statuses.first(where: { $0.id == node }), let spaces = own.unserved, !spaces.isEmpty else {
            return
        }
        throw CommandFailure(code: 1, message: "Node \(own.id) cannot serve \(spaces.joined(separator: ", ")).")
    }

    private static func headline(_ verdict: Verdict?, _ view: ClusterView) -> String {
        guard let verdict else { return "Unknown. \(view.silence.message)" }
        let level =
            switch verdict.level {
            case .healthy: "Healthy"
            case .degraded: "Degraded"
            case .unavailable: "Unavailable"
            }
        return "\(level): \(verdict.reason)."
    }

    private static func table(_ statuses: [NodeStatus]) -> [String] {
        let width = (statuses.flatMap(\.groups).map(\.group.count).max() ?? 0) + 2
        var lines = ["node  state       " + "group".padded(to: width) + "role       term        commit       applied"]
        for status in statuses {
            let head = "\(status.id)".padded(to: 6) + status.state.text.padded(to: 12)
            if status.groups.isEmpty { lines.append(head + "-") }
            for (at, group) in status.groups.enumerated() {
                lines.append(
                    (at == 0 ? head : String(repeating: " ", count: 18)) + group.group.padded(to: width)
                        + group.role.text.padded(to: 9) + "\(group.term)".leftPadded(to: 6)
                        + "\(group.commit)".leftPadded(to: 14)
                        + "\(group.applied)".leftPadded(to: 14))
            }
        }
        return lines
    }

    private static func notesOnAccess(_ statuses: [NodeStatus], _ view: ClusterView) -> [String] {
        statuses.filter { view.silent.contains($0.id) && $0.state != .down }.map { status in
            switch status.state {
            case .refused: "Node \(status.id) refuses this command's password or certificate."
            case .unknown: "Node \(status.id) does not answer this command, but the other nodes hear it."
            default: "This command cannot ask node \(status.id) itself, and got its state through another node."
            }
        }
    }
}
