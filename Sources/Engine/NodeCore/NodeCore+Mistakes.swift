package import Catalog
package import Replication

/// For simulations, which aim faults at changes of primary and plant mistakes there: nothing that a node hears or reads leads here.
extension NodeCore {
    /// By this node's copy of the catalog.
    package func record(of id: GroupID) -> GroupRecord? { self.catalog.records[id] }

    /// The group's share of the limit that all logs have together.
    package func logShare(of id: GroupID) -> Int? { self.table.groups[id].map(self.memory.maxLogBytes(of:)) }

    /// Whether this node reaches all peers, and knows who leads the system group.
    package var trustsEverybody: Bool {
        self.roster.peers.allSatisfy { $0.isConnected && !$0.isUnreachable }
            && self.table.wake(.system)?.replica.leader != nil
    }

    /// Whether this node leads and all members have its seal, which is when it asks for the new strategy.
    package func hasSealedForAll(_ id: GroupID) -> Bool {
        self.table.wake(id).map { $0.replica.isSealed && $0.replica.isHadByAll } ?? false
    }

    /// Makes these decisions one after the other without cause, if this node leads the system group.
    package func misdecide(_ changes: [GroupRecord.Change], of id: GroupID) {
        guard let system = self.table.wake(.system), system.isLeader, !self.decisions.hasUndecided(system),
            let version = self.record(of: id)?.version
        else { return }
        let changes = zip(changes, version...).map { GroupRecords.Change(id, madeOf: $1, $0) }
        self.decisions.decide(.changeGroups(changes), in: system)
    }

    /// Falsifies this node's facts before each report.
    package func misreport(_ change: @escaping (inout FactSet) -> Void) { self.reporter.mistake = change }

    /// Its replicas forget their promises to holders of leases.
    package func forgetPromises() { for group in self.table.groups { group.replica.forgetPromise() } }

    /// A replica takes a sealed log for any other.
    package func forgetSeal(_ id: GroupID) { self.table.wake(id)?.replica.forgetSeal() }
}
