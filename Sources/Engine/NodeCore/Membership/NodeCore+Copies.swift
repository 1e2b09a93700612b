import Catalog
package import Replication

/// Nodes that come and go, in groups whose copies the catalog counts: the leader of the system group brings each record in line
/// with the register, one change at a time, and the primary admits who has the log (`NodeCore+Counting`).
///
/// | the register | then |
/// |---|---|
/// | has a node without a copy | it is to keep one |
/// | has a spare, or one that is drained | its copy does not count |
/// | has a node that is leaving | its copy counts no more, once its successor's does; when it has stopped, it has none |
/// | wants the primary away | it hands over |
extension NodeCore {
    func copiesChange(by record: GroupRecord, of id: GroupID) -> GroupRecord.Change? {
        let placement = self.catalog.spaces[id]?.placement
        guard placement != nil || self.register.version > 0, self.register.version == self.catalog.register.version,
            let change = self.copiesWish(by: record, of: id, placement)
        else { return nil }
        // What would come to nothing is not proposed.
        var next = record
        return next.apply(change, madeOf: record.version) ? change : nil
    }

    private func copiesWish(by record: GroupRecord, of id: GroupID, _ placement: SpacePlacement?) -> GroupRecord.Change?
    {
        let roster: any Roster = placement ?? self.register
        for node in self.register.nodes
        where roster.admits(node.node) && !record.copies.contains(where: { $0.node == node.node }) {
            if node.node == self.configuration.me.node { return .include(self.configuration.me) }
            if let peer = self.peers.first(where: { $0.member.node == node.node }), self.mayJoin(peer) {
                return .include(peer.member)
            }
        }
        // First those that do not count: how many have to depends on how many there are.
        for copy in record.copies.filter({ !record.counting.contains($0) }) + record.counting
        where !roster.wants(copy.node) && copy != record.primary?.member {
            let isLeaving = roster.isLeaving(copy.node)
            guard record.counting.contains(copy) else {
                let isFree = placement.map { !self.mayHaveTail(copy, by: record) && self.hasDrained(copy, of: id, $0) }
                if isLeaving, isFree ?? self.mayBeLetGo(copy) {
                    return .exclude(copy)
                }
                continue
            }
            if let successor = roster.successor(of: copy.node, among: record.counting), roster.wants(successor),
                !record.counting.contains(where: { $0.node == successor })
            {
                continue
            }
            return isLeaving ? .release(copy) : .dismiss([copy])
        }
        return nil
    }

    /// A former primary puts aside what it alone has before its copy is deleted, unless its disk or its node is given up.
    private func mayHaveTail(_ member: MemberID, by record: GroupRecord) -> Bool {
        record.silent.contains { $0.member == member } && !(self.register.isLeaving(member.node) && self.isGone(member))
    }

    /// How many nodes may be lost while writes go on everywhere, where so many vote.
    package func survives(_ voters: Int) -> Int {
        self.spaces.reduce((voters - 1) / 2) { least, space in
            let copies = space.placement == nil ? voters : min(voters, Int(space.copies))
            // One that has asked for fewer copies than there are nodes says nothing of the cluster.
            guard copies == voters, let record = self.catalog.records.ofAppointed(space.group.id) else { return least }
            return min(least, max(0, copies - record.minCopies))
        }
    }

    /// Of a space whose copies the catalog counts: how many there are to be, and below how many writes stop.
    package func copies(of group: GroupID) -> (wanted: Int, needed: Int)? {
        self.catalog.records.ofAppointed(group).map { record in
            (record.copies.count { !self.isKeptOut($0, of: group) }, record.minCopies)
        }
    }

    /// Whether its copy is not to count.
    func isKeptOut(_ member: MemberID, of id: GroupID) -> Bool {
        let roster: any Roster = self.groups[id]?.placement ?? self.guests[id]?.placement ?? self.register
        return roster.version > 0 && !roster.wants(member.node)
    }

    func considerPrimacy(in group: Group) {
        guard group.isLeader, self.isKeptOut(self.configuration.me, of: group.id), !group.replica.isTransferring,
            !self.isStopping
        else { return }
        self.standDown(in: group)
    }
}
