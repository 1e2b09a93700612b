import Formats
import NodeCore
import Replication

/// Planted bugs of groups whose terms the catalog gives out: what a core hears is not what was said.
extension World {
    /// A copy that counts is taken to have what another one has.
    func saidForOthers(_ message: PeerMessage, at node: SimulatedNode) -> [(PeerMessage, MemberID)] {
        guard self.options.bug == .shrinksInSilence || self.options.bug == .forgetsAdmissions,
            case .replica(let said) = message, said.group == .default, case .appendReply(let reply) = said.body,
            case .matched = reply.outcome, let view = node.core!.inspect(.default), view.role == .leader
        else { return [] }
        let recorded = node.core!.counting(in: .default)
        let others = view.voters.filter { member in
            member != said.from && member != node.member
                && (self.options.bug == .shrinksInSilence || !recorded.contains(member))
        }
        return others.map { member in
            var copy = said
            copy.from = member
            return (.replica(copy), member)
        }
    }
}
