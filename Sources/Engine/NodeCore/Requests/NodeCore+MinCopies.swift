import Catalog
import Replication

/// A space in which too few copies are there takes no writes, and says so at once; reads go on. Known at each node for itself, from
/// whom it reaches. One that reaches no majority is cut off: that is another matter, and no reason to refuse.
extension NodeCore {
    /// A node that was killed is often back in no time.
    private static let patienceForCopies = Nanoseconds.seconds(1)

    func superviseCopies(of group: Entrance) {
        guard group.id != .system, self.isShort(group), self.reachesSystemMajority else {
            group.shortSince = nil
            return
        }
        if group.shortSince == nil { group.shortSince = self.now }
    }

    func lacksCopies(_ group: Entrance) -> Bool {
        group.shortSince.map { self.now - $0 >= Self.patienceForCopies } ?? false
    }

    /// A copy is away, and the one that would make up for it is behind or cannot write. Writes wait meanwhile.
    func awaitsCopy(_ group: Group) -> Bool {
        let members = group.replica.membership
        guard members.voters.contains(where: self.isAway) else { return false }
        func isAble(_ member: MemberID) -> Bool {
            guard member != self.configuration.me else { return self.disk.isWell && group.incoming == nil }
            return !self.isAway(member) && !group.replica.isBehind(member) && !group.replica.cannotWrite(member)
        }
        guard let record = self.catalog.records.ofAppointed(group.id) else { return !Quorum.decides(members, isAble) }
        return record.counting.count(where: isAble) < record.minCopies
    }

    private func isShort(_ group: Entrance) -> Bool {
        guard let record = self.catalog.records.ofAppointed(group.id) else {
            let needed = Int(self.catalog.spaces[group.id]?.minCopies ?? 0)
            return needed > 0 && self.members(of: group.id).voters.count { !self.isAway($0) } < needed
        }
        return record.copies.count { !self.isAway($0) } < record.minCopies
    }

    private var reachesSystemMajority: Bool {
        Quorum.decides(self.system.replica.membership) { !self.isAway($0) }
    }
}
