import AdminAPI
import ArgumentParser
import Client
import Glibc
import LocalCluster
import Platform
import Replication
import Terminal

extension SpaceCommand {
    struct Recover: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "recover",
            abstract: "Continue a space from an older replica, after its up-to-date replicas are permanently lost.",
            discussion: """
                A space has no leader if all its in-sync replicas are lost, or under consensus a majority of its replicas. \
                If the cluster still has a majority, this command promotes another replica. Acknowledged writes that it lacks are lost.
                  kintsugi space recover carts --from 2 --accept-loss --dir /tmp/k
                Under consensus, a majority that is only partitioned keeps serving, and those writes would be lost too. If \
                the nodes are unreachable, stop them and pass --stopped.
                If no reachable node has a replica of a cache or shard, it starts empty. That always needs --stopped.
                When an absent node returns, its data is moved to lost-.... If another space needs its disk, only its \
                replica of this space is deleted; or, if the space has started empty, moved to quarantine/lost-....
                """)

        @Argument(help: "The name of a space, or of a shard as `space show` has it.") var name: String
        @Option(help: "The node whose replica is promoted, or that begins an empty one.") var from: Int
        @Flag(help: "Accept the loss of writes that only the lost replicas had.") var acceptLoss = false
        @Flag(help: "Confirm that the unreachable nodes are stopped.") var stopped = false
        @OptionGroup var target: Target

        func run() throws {
            guard self.acceptLoss else {
                throw CommandFailure.usage(
                    "Writes that only the lost copies had would be lost permanently: pass --accept-loss.")
            }
            var view = try self.target.view()
            _ = view.statuses()
            guard let address = view.addresses.first(where: { $0.id == self.from })?.address else {
                throw CommandFailure.usage("--from names a node: there is no node \(self.from).")
            }
            let (compared, startsEmpty) = try self.compare(view)
            if !self.stopped { try self.refuseBesideMajority(compared, view) }
            let outcome: SpaceRecovery = try self.ask(
                address, .recover(name: self.name, compared: compared), view, patience: 15_000)
            let deadline = monotonicNow() + 15_000_000_000
            while try !self.copy(at: address, view).leads {
                guard monotonicNow() < deadline else {
                    throw CommandFailure(
                        code: 75,
                        message: "\(self.name) is recovering, and has no leader yet: see `kintsugi space list`.")
                }
                usleep(20_000)
            }
            if try !self.awaitDefinitions(at: address, view, until: deadline) {
                note("Warning: \(self.name) still lacks its cache's functions and settings: see `kintsugi status`.")
            }
            guard !self.target.json else { return print(encoded(outcome)) }
            print("\(self.name) \(startsEmpty ? "starts empty" : "continues from the replica") on node \(self.from)")
            for node in outcome.aside { print("node \(node)'s disk is set aside when it returns") }
            for node in outcome.deleted ?? [] {
                print("node \(node) deletes its copy of \(self.name) when it comes back; other spaces need its disk")
            }
            for node in outcome.copy_aside ?? [] {
                print("node \(node) sets its copy of \(self.name) aside when it returns; other spaces need its disk")
            }
            let others = self.leaderlessShards.filter { $0 != self.name }
            if !others.isEmpty { print("still without a leader: \(others.joined(separator: ", "))") }
        }

        /// A shard that starts empty gets them from the others. Returns whether it has them.
        private func awaitDefinitions(at address: HostPort, _ view: ClusterView, until deadline: UInt64) throws -> Bool
        {
            while true {
                let list: SpaceList = try self.ask(address, .list, view, patience: 15_000)
                guard list.spaces.contains(where: { $0.shards_behind?.contains(self.name) == true }) else {
                    return true
                }
                guard monotonicNow() < deadline else { return false }
                usleep(100_000)
            }
        }

        /// Of the cache that is named, or whose shard is.
        private var leaderlessShards: [String] {
            let cache = String(self.name.prefix { $0 != "/" })
            guard let space = try? SpaceCommand.space(named: cache, self.target), space.shards != nil else { return [] }
            return space.leaderless
        }

        /// Refuses where somebody leads, or has more.
        /// - Returns: the nodes that were asked, and whether none of them has a copy.
        private func compare(_ view: ClusterView) throws -> (nodes: [Int], startsEmpty: Bool) {
            var copies: [(id: Int, copy: SpaceCopy)] = []
            for (id, address) in view.addresses {
                guard ClusterView.answers(address, as: view.access) else { continue }
                copies.append((id, try self.copy(at: address, view)))
            }
            guard let own = copies.first(where: { $0.id == self.from })?.copy else {
                throw CommandFailure(code: 69, message: "Node \(self.from) does not answer.")
            }
            if let leader = copies.first(where: \.copy.leads)?.id {
                let others = self.leaderlessShards.filter { $0 != self.name }
                let advice =
                    others.isEmpty
                    ? "nothing is lost, and nothing to recover"
                    : "name a shard without a leader: \(others.joined(separator: ", "))"
                throw CommandFailure(code: 1, message: "Node \(leader) leads \(self.name): \(advice).")
            }
            let best = copies.max { ($0.copy.term, $0.copy.index) < ($1.copy.term, $1.copy.index) }!
            guard (own.term, own.index) >= (best.copy.term, best.copy.index) else {
                throw CommandFailure(
                    code: 1, message: "Node \(best.id) has a better copy of \(self.name): take --from \(best.id).")
            }
            if !own.whole, try self.isCacheWithoutCopy(on: copies.map(\.id)) {
                guard self.stopped else { throw self.refusalToStartEmpty }
                return (copies.map(\.id), true)
            }
            guard own.whole else {
                let advice =
                    self.leaderlessShards.isEmpty
                    ? "" : " If no copy is left, `kintsugi space export --partial` saves the other shards."
                throw CommandFailure(
                    code: 1,
                    message:
                        "Node \(self.from) has no copy, or one that is damaged or being read: see `kintsugi status`.\(advice)"
                )
            }
            if own.index == 0, !self.target.json {
                note(
                    "Warning: the replica on node \(self.from) is empty. A lost-... folder in that node's data directory may have the space's data."
                )
            }
            return (copies.map(\.id), false)
        }

        private func isCacheWithoutCopy(on nodes: [Int]) throws -> Bool {
            guard let space = try SpaceCommand.group(named: self.name, self.target) else { return false }
            return space.kind == .cache && !space.nodes.contains(where: nodes.contains)
        }

        private var refusalToStartEmpty: CommandFailure {
            let advice =
                self.leaderlessShards.isEmpty
                ? "" : " Meanwhile, `kintsugi space export --partial` saves the other shards."
            return CommandFailure(
                code: 1,
                message: """
                    No reachable node has a copy of \(self.name). To start it empty, make sure that the nodes with its copies \
                    are stopped, and pass --stopped.\(advice)
                    """)
        }

        /// A primary needs the cluster's majority for each write. A space that votes needs nobody but its own:
        ///
        /// 1. Nodes 1 and 2 of five are cut off, with two of the three copies. They go on.
        /// 2. On the other side the space goes on with node 3's copy: there are two histories, and one is given up.
        private func refuseBesideMajority(_ compared: [Int], _ view: ClusterView) throws {
            guard let space = try SpaceCommand.group(named: self.name, self.target),
                space.strategy == .consensus
            else { return }
            let silent = space.nodes.filter { !compared.contains($0) && !view.hasEnded($0) }
            guard silent.count * 2 > space.copies else { return }
            throw CommandFailure(
                code: 1,
                message: """
                    Most copies of \(self.name) may only be partitioned, and serve it still: what they acknowledge would be lost. \
                    Stop these nodes, then pass --stopped: \(silent.map { "\($0)" }.joined(separator: ", ")).
                    """)
        }

        private func copy(at address: HostPort, _ view: ClusterView) throws -> SpaceCopy {
            try self.ask(address, .copy(name: self.name), view, patience: 2000)
        }

        private func ask<Answer: Decodable>(
            _ address: HostPort, _ request: SpaceRequest, _ view: ClusterView, patience: Int
        ) throws -> Answer {
            let reply = ClusterView.ask(address, .space(request), as: view.access, patience: patience)
            if let error = reply?.adminError { throw CommandFailure(error) }
            guard let answer = reply?.decoded(Answer.self) else {
                throw CommandFailure(code: 75, message: "Node \(address.host):\(address.port) did not answer in time.")
            }
            return answer
        }
    }
}
