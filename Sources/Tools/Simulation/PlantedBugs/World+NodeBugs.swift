import Formats
import NodeCore
import Replication

/// Planted bugs in which what a core hears is not what was said.
extension World {
    /// What a follower without a vote says of its log, as the leader hears it.
    func overstated(_ message: PeerMessage, at node: SimulatedNode) -> PeerMessage? {
        guard self.options.bug == .newcomerOverstates || self.options.bug == .promotesHoles,
            case .replica(var said) = message, case .appendReply(var reply) = said.body,
            let view = node.core!.inspect(said.group), view.role == .leader, !view.voters.contains(said.from)
        else { return nil }
        switch reply.outcome {
        case .readiness: return nil
        case .received(let index) where self.options.bug == .promotesHoles: reply.outcome = .matched(index)
        case _ where self.options.bug == .newcomerOverstates: reply.outcome = .matched(view.last)
        default: return nil
        }
        said.body = .appendReply(reply)
        return .replica(said)
    }

    /// A grant, as if it had been requested at the moment of its arrival.
    func postdated(_ message: PeerMessage, at node: SimulatedNode) -> PeerMessage? {
        guard self.options.bug == .countsLeaseFromGrant, case .replica(var said) = message,
            case .lease(.grant, _) = said.body
        else { return nil }
        self.begin(node)
        said.body = .lease(.grant, stamp: node.begunAt.nanoseconds)
        return .replica(said)
    }

    /// Where those of the cluster's birth alone are counted, the others are taken to say what one of them says.
    func saidByBirth(_ message: PeerMessage, at node: SimulatedNode) -> [(PeerMessage, MemberID)] {
        guard self.options.bug == .countsByBirth, case .replica(let said) = message, self.founders.contains(said.from)
        else { return [] }
        switch said.body {
        case .preVoteReply(granted: true), .voteReply(granted: true): break
        case .appendReply(let reply):
            guard case .matched = reply.outcome else { return [] }
        default: return []
        }
        return self.present.filter { $0 !== node && !self.founders.contains($0.member) }.map { other in
            var copy = said
            copy.from = other.member
            return (.replica(copy), other.member)
        }
    }
}
