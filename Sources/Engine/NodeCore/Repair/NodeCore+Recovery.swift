package import Catalog
import Formats
package import Replication

/// What this node has of a group whose copies the catalog counts.
package struct CopyStatus: Sendable {
    package var leads: Bool
    /// Of the log's last entry.
    package var term: Term
    package var index: LogIndex
    package var isWhole: Bool
}

/// A space whose copies that counted are all gone for good. Nobody leads it by itself any more: what is left is older, and only a
/// person may say that it is to do (`kintsugi space recover`).
extension NodeCore {
    package func copy(of id: GroupID) -> CopyStatus? {
        guard let group = self.wake(id) else {
            return self.guests[id].map { _ in CopyStatus(leads: false, term: 0, index: 0, isWhole: false) }
        }
        return CopyStatus(
            leads: group.isLeader && group.replica.hasCommittedInTerm && !self.lacksVoters(group),
            term: group.replica.lastTerm, index: group.replica.lastIndex,
            isWhole: group.canLead)
    }

    /// A primary that waits for copies which are away, and which it may not dismiss, takes no writes.
    private func lacksVoters(_ group: Group) -> Bool {
        self.lacksCopies(group)
            && self.catalog.records.ofAppointed(group.id)?.counting.contains(where: self.isAway) ?? false
    }

    /// For the ledger.
    package func change(by recovery: Recovery) -> Incident.GroupChange {
        let record = self.catalog.records[recovery.group] ?? .ofVotingGroup
        let node = recovery.primary.member.node
        let former = record.primary?.member ?? record.former ?? recovery.lost.first
        return record.changeByRecovery(of: recovery.group, from: former?.node ?? node, to: node)
    }

    /// This node's copy is to be the first of a new era.
    /// - Parameter compared: nodes whose copies are no better.
    package func recovery(of space: Space, compared: [NodeID]) throws(CatalogRefusal) -> Recovery {
        guard let group = self.wake(space.group.id) else { return try self.emptyRecovery(of: space) }
        let record = self.catalog.records[group.id] ?? .ofVotingGroup
        guard record.strategy.isAppointed || space.placement != nil else {
            throw CatalogRefusal(
                "'\(space.name)' uses consensus on all nodes: if its majority is lost, so is the cluster's, and `kintsugi recover` makes a new one"
            )
        }
        let voting = Set(group.replica.membership.all + (space.placement?.members.all ?? [])).sorted()
        let others = (record.strategy.isAppointed ? record.copies : voting).filter { copy in
            copy != self.configuration.me
                && !(compared.contains(copy.node) && self.peers.contains { $0.member == copy && $0.isConnected })
        }
        if let there = others.first(where: { self.isUp($0.node) && !self.isAway($0) }) {
            throw CatalogRefusal("node \(there) is running, and its copy may be newer: try again")
        }
        var recovery = Recovery(
            group: group.id, madeOf: record.version, primary: self.present,
            end: GroupRecord.LogEnd(index: group.replica.lastIndex, term: group.replica.lastTerm), lost: others)
        let waiting = self.spaces(needing: others, besides: group.id)
        guard waiting.isEmpty || space.placement != nil else {
            let names = waiting.map { "'\($0.name)'" }.joined(separator: ", ")
            throw CatalogRefusal(
                "the disks that would be given up hold most copies of \(names): recover or drop that first")
        }
        recovery.keepsDisks = !waiting.isEmpty
        return recovery
    }

    /// No node that can be reached has a copy of the cache, and this one is to begin an empty one.
    private func emptyRecovery(of space: Space) throws(CatalogRefusal) -> Recovery {
        let id = space.group.id
        guard space.rules.holdsKeys, let placement = space.placement else {
            throw CatalogRefusal("node \(self.configuration.me.node) keeps no copy of '\(space.name)'")
        }
        guard self.hasAgreed(on: .emptyRecovery) else {
            throw CatalogRefusal("starting a cache empty needs all nodes to be upgraded: see `kintsugi node list`")
        }
        if let holder = placement.holders.first(where: self.isUp) {
            throw CatalogRefusal(
                "node \(holder) is running, and keeps a copy of '\(space.name)': take --from \(holder)")
        }
        guard self.followed.isCurrent, self.recovered[id]?.isDropped != false, !self.journal.hasPendingMark(of: id),
            self.startsWithPlacement(of: self.guests[id])
        else { throw CatalogRefusal("node \(self.configuration.me.node) is not ready for a copy yet: try again") }
        guard self.candidates(in: self.register).contains(self.configuration.me.node) else {
            throw CatalogRefusal("node \(self.configuration.me.node) takes no copies: name another one with --from")
        }
        let record = self.catalog.records[id] ?? .ofVotingGroup
        // A member that is no holder any more has deleted its copy, and its disk is in use.
        let lost = placement.members.all.filter { placement.holders.contains($0.node) }
        var recovery = Recovery(
            group: id, madeOf: record.version, primary: self.present, end: GroupRecord.LogEnd(index: 0, term: 0),
            lost: lost)
        recovery.startsEmpty = true
        recovery.keepsDisks = !self.spaces(needing: lost, besides: id).isEmpty
        return recovery
    }

    /// A disk is put aside with all that is on it, and may have what another space cannot do without.
    private func spaces(needing disks: [MemberID], besides id: GroupID) -> [Space] {
        self.spaces.filter { other in
            guard other.group.id != id, let voters = other.placement?.members.voters else { return false }
            return voters.contains(where: disks.contains)
                && voters.count { disks.contains($0) || self.isAway($0) } * 2 >= voters.count
        }
    }
}
