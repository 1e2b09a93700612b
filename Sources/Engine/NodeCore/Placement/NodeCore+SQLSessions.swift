import Catalog
import DequeModule
import Formats
package import Replication

/// SQL reads a database's state directly, so its sessions run only where a copy is. Other nodes relay them
/// (docs/decisions/0052-databases-on-some-nodes.md). A copy that is to go ends in three steps:
///
/// 1. It takes no new sessions, and is still sent the log.
/// 2. When its last session has ended, its node becomes a guest and says so.
/// 3. Only then is it removed from the group, and deleted.
extension NodeCore {
    private static let patienceWithSQLSessions = Nanoseconds.seconds(30)

    /// The node at which a new session is to run. Nil while none is known.
    package func sqlHost(of id: GroupID) -> NodeID? {
        if let guest = self.guests[id] { return guest.host }
        guard let group = self.groups[id] else { return nil }
        return group.isDraining ? group.servedBy?.leader : self.configuration.me.node
    }

    package func beginSQLSession(in id: GroupID) { self.sqlSessions[id, default: 0] += 1 }

    package func endSQLSession(in id: GroupID) {
        self.sqlSessions[id] = self.sqlSessions[id].flatMap { $0 > 1 ? $0 - 1 : nil }
    }

    func awaitsSQLSessions(of group: Group) -> Bool {
        self.sqlSessions[group.id] != nil && self.now - (group.drainingSince ?? self.now) < Self.patienceWithSQLSessions
    }

    /// Tells all peers, because the system group's leader changes the members of some groups. Returns whether it did.
    func offerToLeave(_ guest: Guest) -> Bool {
        guard guest.paged != nil, self.groups[guest.id]?.isLeaving == true else { return false }
        for node in self.peerNodes { self.send(.ready(version: guest.placement.version), of: guest.id, to: node) }
        return true
    }

    /// Whether a member of a placed space may be removed without ending a session.
    func hasDrained(_ member: MemberID, of id: GroupID, _ placement: SpacePlacement) -> Bool {
        guard let entrance = self.guests[id] ?? self.groups[id] as Entrance?, entrance.paged != nil else { return true }
        if member == self.configuration.me { return entrance.copy == nil }
        return self.isGone(member) || entrance.drained[member.node] == placement.version
    }

    /// An answer would tell the reader that the pages which it has are current.
    func refuseReads(ofPagesAt guest: Guest) {
        while let batch = guest.reads.batches.first {
            guest.reads.answered(batch.items.count - batch.next)
            guest.reads.removeFirst()
            for item in batch.items[batch.next...] { self.deliver(.notRead, to: item.client, of: .read) }
        }
    }
}
