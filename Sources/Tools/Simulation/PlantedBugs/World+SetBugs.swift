import Formats
import NodeCore
import Replication

/// Planted bugs in counting acknowledgements: what a core hears is not what was said.
extension World {
    /// A copy that counts is taken to have what another one has.
    func saidForOthers(_ message: PeerMessage, at node: SimulatedNode) -> [(PeerMessage, MemberID)] {
        let groups: [GroupID]
        switch self.options.bug {
        case .shrinksInSilence, .forgetsAdmissions: groups = [.default]
        case .countsPlacedCopies: groups = PlacedLoad.groups
        default: return []
        }
        guard case .replica(let said) = message, groups.contains(said.group), case .appendReply(let reply) = said.body,
            case .matched = reply.outcome, let view = node.core!.inspect(said.group), view.role == .leader
        else { return [] }
        let recorded = node.core!.counting(in: said.group)
        let others = view.voters.filter { member in
            member != said.from && member != node.member
                && (self.options.bug != .forgetsAdmissions || !recorded.contains(member))
        }
        return others.map { member in
            var copy = said
            copy.from = member
            return (.replica(copy), member)
        }
    }
}
