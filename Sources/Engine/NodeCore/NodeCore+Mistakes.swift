package import Catalog
package import Replication

/// For simulations, which aim faults at changes of primary and plant mistakes there: nothing that a node hears or reads leads here.
extension NodeCore {
    /// By this node's copy of the catalog.
    package func record(of id: GroupID) -> GroupRecord? { self.catalog.records[id] }

    /// The group's share of the limit that all logs have together.
    package func logShare(of id: GroupID) -> Int? { self.groups[id].map(self.maxLogBytes(of:)) }

    /// It hears all peers, and knows who leads the system group.
    package var trustsEverybody: Bool {
        self.peers.allSatisfy { $0.isConnected && !$0.isUnreachable } && self.wake(.system)?.replica.leader != nil
    }

    /// It leads, and all members have its seal: the other strategy is asked for now.
    package func hasSealedForAll(_ id: GroupID) -> Bool {
        self.wake(id).map { $0.replica.isSealed && $0.replica.isHadByAll } ?? false
    }

    /// Where this node leads the system group it decides these, one after the other, for no reason.
    package func misdecide(_ changes: [GroupRecord.Change], of id: GroupID) {
        guard let system = self.wake(.system), system.isLeader, !self.controller.hasUndecided(system),
            let version = self.record(of: id)?.version
        else { return }
        let changes = zip(changes, version...).map { GroupRecords.Change(id, madeOf: $1, $0) }
        self.decide(.changeGroups(changes), in: system)
    }

    /// A primary that has asked whether it still leads takes it for answered.
    package func misconfirm(_ id: GroupID) {
        guard let group = self.wake(id) else { return }
        let questions = self.confirmations.waiting + self.confirmations.rounds.flatMap(\.questions)
        for question in questions where question.group == id {
            group.replica.confirmed(question.number, now: self.now, into: &group.effects)
        }
    }

    /// Its replicas forget their promises to holders of leases.
    package func forgetPromises() { for group in self.groups { group.replica.forgetPromise() } }

    /// A replica takes a sealed log for any other.
    package func forgetSeal(_ id: GroupID) { self.wake(id)?.replica.forgetSeal() }
}
