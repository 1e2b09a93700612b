import Catalog
import Formats
import Replication

/// What the ledger has to learn from the first start of a disk that `kintsugi recover` has made.
struct Inheritance {
    /// The time of the latest entry. Nothing is known of the old cluster after it.
    let end: WallTime?
    /// The spaces that this node has yet to take over.
    private var awaited: Set<GroupID>

    /// Nil for any other start. A recovery ends the catalog's log by making the node its only voter, in a term without a vote.
    init?(_ groups: [GroupID: RecoveredGroup], of me: MemberID) {
        guard let system = groups[.system], system.hardState.votedFor == nil, let last = system.entries.last,
            last.kind == .membership, last.payload == Membership(voters: [me]).encoded()
        else { return nil }
        let times: [WallTime] = groups.values.compactMap { $0.entries.last?.time }
        // Entries from before a group's clock was set have the time 0, which dates nothing.
        self.end = times.filter { $0.nanoseconds > 0 }.max()
        self.awaited = Set(groups.keys).subtracting([.system])
    }

    /// A space's first failover to this node gives up the writes that only the lost nodes had.
    mutating func takeOver(by failover: inout Failover) {
        // Only the first failover of each space is the recovery's. Later ones are ordinary.
        guard self.awaited.remove(failover.key.group) != nil else { return }
        failover.loss = .unknown
        // Otherwise the catalog would count the loss itself, and find none.
        failover.isSupervised = true
    }
}
