import AdminAPI
import ArgumentParser
import Console
import Terminal

extension SpaceCommand {
    struct Show: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "show",
            abstract: "Show a space's shards, replicas, zones and availability, and the failures that it survives.",
            discussion: "  kintsugi space show sessions --dir /tmp/k")

        @Argument(help: "The space's name.") var name: String
        @OptionGroup var target: Target

        private struct Output: Encodable {
            var space: SpaceInfo
            var nodes: [NodeInfo]
        }

        func run() throws {
            guard
                var space = try SpaceCommand.space(named: self.name, self.target)
                    ?? SpaceCommand.group(named: self.name, self.target)
            else {
                throw CommandFailure(code: 1, message: "There is no space '\(self.name)': see `kintsugi space list`.")
            }
            // Earlier releases do not know the request.
            space.availability = try? decoded(SpaceList.self, self.target.ask(.space(.find(name: self.name))).text)
                .spaces.first?.availability
            let nodes = try decoded(NodeList.self, self.target.ask(.node(.list)).text).nodes
                .filter { space.nodes.contains($0.id) }
            guard !self.target.json else { return print(encoded(Output(space: space, nodes: nodes))) }
            let keys = space.keys.map { "\($0) keys, " } ?? ""
            print("\(space.name): \(space.kind), \(space.strategy), \(keys)\(size(space.bytes))\(space.marks)")
            if let bytes = space.disk_bytes {
                print("on disk: \(size(bytes))" + (space.max_disk.map { ", of at most \(size($0))" } ?? ""))
            }
            if let shards = space.shards { print(Self.table(shards)) }
            print("node  state       role      zone")
            for node in nodes {
                let isLeaving = space.wanted?.contains(node.id) == false
                let role = space.parts.map(\.leader).contains(node.id) ? "leader" : isLeaving ? "leaving" : "replica"
                print(
                    "\(node.id)".padded(to: 6) + node.state.text.padded(to: 12) + role.padded(to: 10)
                        + (node.zone ?? "-"))
            }
            if let copies = space.postgres?.copies { print(Self.table(copies)) }
            if let upgrade = space.postgres?.upgrade, !upgrade.dry_run {
                let title = "upgrade from PostgreSQL \(upgrade.from) to \(upgrade.to): \(upgrade.stage.rawValue)"
                print(([title] + upgrade.obstacles).joined(separator: "\n  "))
            }
            if let lost = space.postgres?.lost_slots { print("lost slots: " + lost.joined(separator: ", ")) }
            if let behind = space.shards_behind {
                print("behind with functions and settings: \(behind.joined(separator: ", "))")
            }
            if let availability = space.availability { print(availability.text) }
            let leaderless = space.leaderless.joined(separator: ", ")
            print(leaderless.isEmpty ? space.survival : "unavailable: no leader for \(leaderless)")
        }

        private static func table(_ copies: [PostgresInfo.Copy]) -> String {
            func line(_ node: String, _ state: String, _ flush: String, _ replay: String) -> String {
                node.padded(to: 6) + state.padded(to: 12) + flush.leftPadded(to: 10) + replay.leftPadded(to: 12)
            }
            func text(_ lag: UInt64?) -> String { lag.map { size(Int(clamping: $0)) } ?? "-" }
            let rows = copies.map {
                line("\($0.node)", $0.state.text, text($0.flush_lag_bytes), text($0.replay_lag_bytes))
                    + ($0.slots.map { "  slots: " + $0.joined(separator: ", ") } ?? "")
                    + ($0.problem.map { "  \($0)" } ?? "")
            }
            return (["", line("node", "PostgreSQL", "flush lag", "replay lag")] + rows + [""]).joined(separator: "\n")
        }

        private static func table(_ shards: [SpaceInfo]) -> String {
            let width = max(5, shards.map(\.name.utf8.count).max() ?? 0) + 2
            func line(_ name: String, _ slots: String, _ leader: String, _ keys: String, _ place: String) -> String {
                "\(name.padded(to: width))\(slots.padded(to: 13))\(leader.padded(to: 6))\(keys.leftPadded(to: 12))  \(place)\n"
            }
            func text(_ number: Int?) -> String { number.map { "\($0)" } ?? "-" }
            let rows = shards.map {
                line(
                    $0.name, "\(text($0.slots?.first))-\(text($0.slots?.last))", text($0.leader), text($0.keys),
                    $0.place)
            }
            return line("shard", "slots", "leader", "keys", "on") + rows.joined()
        }
    }
}

extension SpaceInfo {
    var survival: String {
        guard self.survives > 0 else { return "survives: no failure of its nodes" }
        let nodes = "survives: any \(self.survives == 1 ? "one node" : "\(self.survives) nodes")"
        guard let zones = self.critical_zones else { return nodes }
        return nodes
            + (zones.isEmpty ? ", any one zone" : ", but not the loss of zone \(zones.joined(separator: " or "))")
    }
}
