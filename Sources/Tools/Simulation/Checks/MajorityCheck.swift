import Catalog
import Formats
import NodeCore
import Replication

/// How much of each leader's log a node had synced when it acknowledged it.
struct Acknowledgements {
    private struct Leadership: Hashable {
        var group: GroupID
        var term: Term
    }

    /// By the running process, for the replicas that it still has.
    private var current: [Leadership: LogIndex] = [:]
    /// Before a restart, or before the replica was deleted.
    private var earlier: [Leadership: LogIndex] = [:]

    mutating func note(through index: LogIndex, of group: GroupID, in term: Term) {
        let leadership = Leadership(group: group, term: term)
        self.current[leadership] = max(self.current[leadership] ?? 0, index)
    }

    mutating func processEnded() {
        self.earlier.merge(self.current, uniquingKeysWith: max)
        self.current = [:]
    }

    mutating func replicaDeleted(of group: GroupID) {
        self.earlier.merge(self.current.filter { $0.key.group == group }, uniquingKeysWith: max)
    }

    func coveredEarlier(_ index: LogIndex, of group: GroupID, in term: Term) -> Bool {
        index <= self.earlier[Leadership(group: group, term: term)] ?? 0
    }
}

/// Who counted for a leader at the end of a turn, and by which version of the catalog's record.
struct LedMembers {
    var voters: [MemberID] = []
    var recordVersion: UInt64?
    var setRequest: UInt64?

    /// Whether a replica may have left the in-sync set since: by a dismissal, or because its admission came to nothing.
    func mayHaveShrunk(since last: LedMembers) -> Bool {
        self.recordVersion != last.recordVersion || last.setRequest != nil && self.setRequest != last.setRequest
    }
}

/// A majority has what is committed, or all of an in-sync set. This is checked at the commit: a mistake in the counting shows at once, whereas its
/// consequences need the right nodes to die in the right order.
final class MajorityCheck: WorldPart {
    func check(of core: NodeCore, _ node: SimulatedNode) throws {
        for (at, group) in ClusterInvariants.groups.enumerated() where node.wasLeader[at] {
            guard let view = core.inspect(group) else { continue }
            let last = node.lastMembers[at]
            let members = LedMembers(
                voters: view.voters, recordVersion: core.record(of: group)?.version,
                setRequest: core.pendingSetRequest(in: group))
            node.lastMembers[at] = members
            // A turn may dismiss a replica from the in-sync set, commit without it, and ask it in again.
            let lastVoters = members.mayHaveShrunk(since: last) ? [] : last.voters
            guard view.hasCommittedInTerm, view.commit > node.checkedMajority[at] else { continue }
            node.checkedMajority[at] = view.commit
            guard view.isElected || !self.mayLoseTails, let hash = core.entryHash(group, at: view.commit) else {
                continue
            }
            let lacking = view.voters.filter { !self.mayCount($0, for: view.commit, hash, of: group, in: view.term) }
            // A replica that was asked into the in-sync set in this very turn may have come after the commit.
            let isTooFew =
                view.isElected ? lacking.count * 2 >= view.voters.count : lacking.contains(where: lastVoters.contains)
            if isTooFew, !lacking.isEmpty {
                throw Violation(
                    .majorityHasIt,
                    "node \(node.number) has committed entry \(view.commit) of group \(group), and "
                        + lacking.map { "node \($0.node)" }.joined(separator: ", ") + " lack it or what is before it")
            }
        }
    }

    /// Whether the leader of a term may count a member for an entry. A leader with a slow disk may commit by an
    /// acknowledgement whose sender has since died, found the entry rotten, or deleted its replica.
    func mayCount(_ member: MemberID, for index: LogIndex, _ hash: Hash128, of group: GroupID, in term: Term) -> Bool {
        // Nobody can tell what a lost disk had.
        guard let node = self.nodes.first(where: { $0.member == member && !$0.isOutside }), !node.isDamaged else {
            return true
        }
        return self.hasSynced(index, hash, of: group, at: node)
            || node.acknowledgements.coveredEarlier(index, of: group, in: term)
    }

    /// Whether the node runs, and has the entry on its disk with no hole up to there.
    private func hasSynced(_ index: LogIndex, _ hash: Hash128, of group: GroupID, at node: SimulatedNode) -> Bool {
        guard let core = node.core, node.journal!.durable.has(index, hash, of: group) else { return false }
        return index < core.inspect(group)?.firstHole ?? .max
    }

    /// Before a turn's effects are carried out. An acknowledgement counts as far as it is true, and for entries of the
    /// leader's own term, as only those are committed by counting.
    func noteAcknowledgements(of core: NodeCore, _ node: SimulatedNode) {
        for case (_, .replica(let said)) in core.effects.messages {
            guard case .appendReply(let reply) = said.body, case .matched(var index) = reply.outcome else { continue }
            while let hash = self.world.invariants.hash(at: index, of: said.group, in: said.term) {
                if self.hasSynced(index, hash, of: said.group, at: node) {
                    node.acknowledgements.note(through: index, of: said.group, in: said.term)
                    break
                }
                index -= 1
            }
        }
        for case .drop(let group) in core.effects.records { node.acknowledgements.replicaDeleted(of: group) }
    }
}
