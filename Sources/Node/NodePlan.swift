import Catalog
import NodeCore
import Replication

/// What a change of the nodes comes to.
struct NodePlan {
    /// Nodes that may be lost while writes go on.
    var before: Int
    var after: Int
    /// Those that vote in the end.
    var nodes: Int
    /// Copied before anybody's vote is taken.
    var copyBytes = 0
    var isUnderWay = false
    /// A node that leaves and does not answer: what it alone has is lost.
    var givenUp: NodeID?
    /// Half a sentence about a node that would get more than it has memory for.
    var overfilling: String?

    /// About 50 MB a second beside what clients do, and a moment to begin.
    var seconds: Int { 1 + self.copyBytes / 50_000_000 }

    var json: [UInt8] {
        Array(
            """
            {"survives":{"before":\(self.before),"after":\(self.after)},"nodes":\(self.nodes),\
            "copy_bytes":\(self.copyBytes),"seconds":\(self.seconds),\
            "warning":\(self.overfilling.map { "\"\($0)\"" } ?? "null")}
            """.utf8)
    }
}

extension Runtime {
    /// Refuses what cannot be carried out, or would end the service.
    func plan(_ change: NodeRegister.Change) throws(SpaceRefusal) -> NodePlan {
        func refusal(_ reason: String) -> SpaceRefusal { SpaceRefusal(.refused, reason) }
        let register = self.core.register
        let isUp = self.core.isUp
        func known(_ node: NodeID) throws(SpaceRefusal) -> NodeRegister.Node {
            if let known = register[node] { return known }
            let numbers = register.nodes.map { "\($0.node)" }.joined(separator: ", ")
            throw refusal("there is no node \(node): the nodes are \(numbers)")
        }
        let node: NodeRegister.Node
        var successor: NodeRegister.Node?
        var (leaves, isUnderWay) = (true, false)
        switch change {
        case .remove(let number):
            node = try known(number)
            isUnderWay = node.part == .leaving(to: nil)
        case .replace(let number, let other):
            node = try known(number)
            successor = try known(other)
            isUnderWay = node.part == .leaving(to: other)
            guard isUp(other) else { throw refusal("node \(other) does not answer: start it first") }
        case .drain(let number, let isDrained):
            node = try known(number)
            leaves = false
            if isDrained { isUnderWay = node.part == .drained } else { successor = node }
        case .add, .move, .forget: fatalError("no change that takes a vote")
        }
        guard !leaves || node.node.rawValue != self.configuration.node else {
            throw refusal("node \(node.node) cannot remove itself: ask another one")
        }
        let voters = self.core.nodes.map(\.node).filter { register.version == 0 || register.wants($0) }
        var rest = voters.filter { $0 != node.node }
        if let successor, !rest.contains(successor.node) { rest.append(successor.node) }
        let down = rest.filter { !isUp($0) }
        guard (rest.count - down.count) * 2 > rest.count else {
            let names = down.map { "\($0)" }.joined(separator: ", ")
            throw refusal(
                "without node \(node.node) no majority would be left, as node \(names) does not answer: start it first")
        }
        var plan = NodePlan(
            before: self.core.survives(voters.count), after: self.core.survives(rest.count), nodes: rest.count)
        plan.isUnderWay = isUnderWay
        if leaves, !isUp(node.node) { plan.givenUp = node.node }
        for space in self.core.spaces {
            let status = self.core.status(of: space)
            guard let placement = space.placement else {
                if let successor, !status.members.names(successor.node) { plan.copyBytes += status.size?.bytes ?? 0 }
                continue
            }
            guard placement.wants(node.node), successor != node else { continue }
            let up = status.members.voters.count { isUp($0.node) }
            guard up * 2 > status.members.voters.count || status.strategy.isAppointed && up > 0 else {
                throw refusal(
                    "'\(space.name)' cannot move, as too few of its copies are there: start their nodes, or see `kintsugi space recover` and `drop`"
                )
            }
            if !rest.allSatisfy(placement.holders.contains) { plan.copyBytes += status.size?.bytes ?? 0 }
        }
        var next = register
        if (try? next.apply(change, madeOf: next.version)) != nil {
            plan.overfilling = self.overfilling(by: self.core.moves(of: self.core.spaces, by: next))
        }
        return plan
    }

    func overfilling(by moves: NodeCore.Moves) -> String? {
        moves.overfilled.map { node, bytes in
            "node \(node) would hold \(bytes / 1_000_000) MB, past its max-memory, and writes would stop in all its spaces"
        }
    }
}
