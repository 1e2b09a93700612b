import AdminAPI
import ArgumentParser
import Client
import FoundationEssentials
import Glibc
import Terminal

struct StatusCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the cluster's health, nodes and leaders.",
        discussion: """
            kintsugi status --dir /tmp/k
              kintsugi status --connect 10.0.0.1:7001 --watch
            """)

    @Flag(help: "Refresh every second, until interrupted.") var watch = false
    @Flag(help: "Exit with 1 if a space cannot be served: by any node, or by the node that --connect names.")
    var check = false
    @OptionGroup var target: Target

    private struct Output: Encodable {
        struct Node: Encodable {
            var id: Int
            var state: String
            var groups: [NodeStatus.Group]
            var chunks: NodeStatus.Chunks?
        }
        var nodes: [Node]
        var without_leader: [String]
        var unserved: [String]
        var waiting: [String]
    }

    func run() throws {
        var view = try self.target.view()
        let named = self.target.connect.flatMap { HostPort($0) }
        repeat {
            let statuses = view.statuses()
            let isSilent = statuses.allSatisfy { $0.state == "down" || view.distrust != nil && $0.state == "refused" }
            guard self.watch || !isSilent else {
                throw self.check ? CommandFailure(code: 1, message: view.silence.message) : view.silence
            }
            if self.target.json {
                print(
                    encoded(
                        Output(
                            nodes: statuses.map {
                                .init(id: $0.id, state: $0.state, groups: $0.groups, chunks: $0.chunks)
                            },
                            without_leader: Self.withoutLeader(statuses), unserved: Self.unserved(by: statuses),
                            waiting: Self.rollbacks(statuses))))
            } else {
                if self.watch, isatty(1) != 0 { print("\u{1b}[H\u{1b}[2J", terminator: "") }
                print(Self.table(statuses, spaces: Self.spaces(in: view, statuses)))
            }
            if self.watch { sleep(1) } else if self.check { try Self.check(statuses, at: named, view.access) }
        } while self.watch
    }

    private static func check(_ statuses: [NodeStatus], at address: HostPort?, _ access: Access) throws {
        let own = address.flatMap { ClusterView.ask($0, .status, as: access)?.decoded(NodeStatus.self) }
        let (everywhere, here) = (Self.unserved(by: statuses), own?.unserved ?? [])
        guard !everywhere.isEmpty || !here.isEmpty else { return }
        throw CommandFailure(
            code: 1,
            message: everywhere.isEmpty
                ? "Node \(own!.id) cannot serve \(here.joined(separator: ", "))."
                : "No node can serve \(everywhere.joined(separator: ", ")).")
    }

    /// The spaces that none of the nodes can serve.
    private static func unserved(by statuses: [NodeStatus]) -> [String] {
        let answering = statuses.filter { $0.spaces != nil }
        let leaderless = Self.withoutLeader(statuses)
        return Set(answering.flatMap { $0.spaces! }).sorted().filter { space in
            answering.allSatisfy { !$0.spaces!.contains(space) || ($0.unserved ?? leaderless).contains(space) }
        }
    }

    private static func rollbacks(_ statuses: [NodeStatus]) -> [String] {
        statuses.compactMap { status in
            status.rolled_back.map { "The disk of node \(status.id) is an older copy, and keeps its files: \($0)." }
        }
    }

    /// From a report, which needs no majority. Earlier releases have neither reports nor quotas.
    private static func spaces(in view: ClusterView, _ statuses: [NodeStatus]) -> [SpaceInfo] {
        let up = statuses.first { $0.state == "up" }?.id
        guard let address = view.addresses.first(where: { $0.id == up })?.address else { return [] }
        return ClusterView.ask(address, .report, as: view.access)?.decoded(NodeReport.self)?.spaces ?? []
    }

    static func table(_ statuses: [NodeStatus], spaces: [SpaceInfo] = []) -> String {
        let width = (statuses.flatMap(\.groups).map(\.group.count).max() ?? 0) + 2
        var lines = [
            Self.headline(statuses, spaces: spaces),
            "node  state       " + "group".padded(to: width) + "role       term        commit       applied",
        ]
        for status in statuses {
            let head = "\(status.id)".padded(to: 6) + status.state.padded(to: 12)
            if status.groups.isEmpty { lines.append(head + "-") }
            for (at, group) in status.groups.enumerated() {
                lines.append(
                    (at == 0 ? head : String(repeating: " ", count: 18)) + group.group.padded(to: width)
                        + group.role.padded(to: 9) + "\(group.term)".leftPadded(to: 6)
                        + "\(group.commit)".leftPadded(to: 14)
                        + "\(group.applied)".leftPadded(to: 14))
            }
        }
        if let tolerance = spaces.zoneTolerance { lines.append(tolerance) }
        return (lines + Self.warnings(statuses, spaces)).joined(separator: "\n")
    }

    static func headline(_ statuses: [NodeStatus], spaces: [SpaceInfo] = []) -> String {
        let unwell = statuses.filter { $0.state != "up" }.map { "node \($0.id) is \($0.state)" }.joined(separator: ", ")
        guard statuses.contains(where: { !$0.groups.isEmpty }) else { return "Unavailable: \(unwell)." }
        let unserved = Set(Self.unserved(by: statuses) + Self.withoutLeader(statuses)).sorted()
        guard unserved.isEmpty else { return "Unavailable: no node can serve \(unserved.joined(separator: ", "))." }
        guard unwell.isEmpty else { return "Degraded: \(unwell)." }
        for status in statuses {
            guard let spaces = status.unserved, !spaces.isEmpty else { continue }
            return "Degraded: node \(status.id) cannot serve \(spaces.joined(separator: ", "))."
        }
        guard Self.warnings(statuses, spaces).isEmpty else { return "Degraded: see the warnings below." }
        return "Healthy: every node is up, and every space is served."
    }

    private static func warnings(_ statuses: [NodeStatus], _ spaces: [SpaceInfo]) -> [String] {
        var lines: [String] = []
        for status in statuses {
            guard let certificate = status.certificate, certificate.is_due else { continue }
            lines.append("The certificate of node \(status.id) expires at \(certificate.expires): renew it.")
        }
        for status in statuses {
            guard let ahead = status.clock_ahead_ms else { continue }
            lines.append(
                "The clock of node \(status.id) is \(abs(ahead) / 1000) s \(ahead > 0 ? "ahead of" : "behind") the others': synchronize it with NTP."
            )
        }
        for status in statuses where status.full == true {
            lines.append(
                "Node \(status.id) has reached max-memory: its largest space cannot grow. Delete data, or raise the limit."
            )
        }
        for space in spaces {
            guard let (used, quota, shard) = space.exhaustedQuota else { continue }
            let name = shard.map { "The shard \($0)" } ?? space.name
            lines.append("\(name) uses \(size(used)) of its quota of \(size(quota)). Delete data, or raise it.")
        }
        for space in spaces {
            for copy in space.postgres?.copies ?? [] where copy.state != "down" {
                guard let problem = copy.problem else { continue }
                lines.append("The copy of \(space.name) on node \(copy.node): \(problem).")
            }
        }
        lines += statuses.flatMap(Self.missingChunks)
        let refusing = statuses.filter { $0.state == "refused" }.map { "\($0.id)" }
        if !refusing.isEmpty {
            lines.append(
                "Refused, as it has another password or certificate: node \(refusing.joined(separator: ", ")).")
        }
        let rollbacks = Self.rollbacks(statuses)
        return lines + (refusing.isEmpty && rollbacks.isEmpty ? Self.outages(statuses) : rollbacks)
    }

    private static func missingChunks(_ status: NodeStatus) -> [String] {
        guard let chunks = status.chunks else { return [] }
        var lines: [String] = []
        if chunks.disk_full {
            lines.append(
                "The disk of node \(status.id) is full, and lacks \(chunks.missing) chunks of files. Delete files or enlarge it."
            )
        } else if chunks.missing > 0 {
            lines.append(
                "Node \(status.id) has fetched \(chunks.total - chunks.missing) of \(chunks.total) missing chunks of files."
            )
        }
        if chunks.lost > 0 {
            lines.append(
                "Node \(status.id) found \(chunks.lost) chunks on no node. `kintsugi files check` lists the damaged files."
            )
        }
        return lines
    }

    /// Sentences about groups that nobody leads.
    static func outages(_ statuses: [NodeStatus]) -> [String] {
        let waiting = Self.withoutLeader(statuses)
        guard !waiting.isEmpty else { return [] }
        let command = waiting.contains("system") ? "recover" : "space recover"
        return waiting.map {
            "\($0) has no reachable leader: it serves again when enough up-to-date replicas return."
        }
            + ["If those disks are permanently lost, see `kintsugi \(command) --help`."]
    }

    /// By name.
    private static func withoutLeader(_ statuses: [NodeStatus]) -> [String] {
        let groups = statuses.flatMap(\.groups)
        return Set(groups.map(\.group) + statuses.flatMap { $0.spaces ?? [] }).subtracting(
            groups.filter(\.leads).map(\.group)
        ).sorted()
    }
}

struct TransferCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "transfer",
        abstract: "Transfer a space's leadership to another node.",
        discussion: """
            Balancing leaves it there until that node loses it, or `kintsugi cluster balance` sets a mode.
              kintsugi transfer --group default --to 2 --dir /tmp/k
            """)

    @Option(help: "A space's name, or system.") var group = "default"
    @Option(help: "The new leader. Default: the most up-to-date node.") var to: Int?
    @OptionGroup var target: Target

    func run() throws {
        var view = try self.target.view()
        let statuses = view.statuses()
        guard let up = statuses.first(where: { $0.state == "up" }) else { throw view.silence }
        guard let before = ClusterView.leader(of: self.group, in: statuses) else {
            throw CommandFailure(
                code: 1, message: "The group '\(self.group)' has no leader, or does not exist.")
        }
        let address = view.addresses.first { $0.id == before || $0.id == up.id }!.address
        switch ClusterView.ask(address, .transfer(group: self.group, to: self.to), as: view.access) {
        case .error(let text): throw CommandFailure(code: 1, message: "The node refuses: \(text)")
        case nil: throw nobodyAnswers
        default: break
        }
        if let to, to == before { return self.show(from: before, to: to) }
        for _ in 0..<100 {
            if let now = ClusterView.leader(of: self.group, in: view.statuses()), now != before, self.to ?? now == now {
                return self.show(from: before, to: now)
            }
            usleep(20_000)
        }
        throw CommandFailure(
            code: 75,
            message:
                "The group '\(self.group)' was not transferred in time: node \(before) led it, see `kintsugi status`.")
    }

    private struct Output: Encodable {
        var group: String
        var from: Int
        var to: Int
    }

    private func show(from: Int, to: Int) {
        let output = Output(group: self.group, from: from, to: to)
        let text = from == to ? "node \(to) leads already" : "node \(from) hands over, node \(to) leads"
        print(self.target.json ? encoded(output) : "\(self.group): \(text)")
    }
}
