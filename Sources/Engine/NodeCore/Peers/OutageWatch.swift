package import Catalog
import Formats
package import Replication

/// For how long this node has been without a majority.
struct Isolation {
    /// A node that is starting waits for its peers, and turns nobody away.
    var hasHadMajority = false
    var since: Instant?
    var outage = Outage()
}

/// A node that is cut off turns clients away, so that those with several addresses move on to a node that can serve them.
///
/// This concerns only what another node might do better. A space that has lost its copies is out of service everywhere, and its
/// clients get errors without being disconnected.
package final class OutageWatch: CorePart {
    /// With the time that detection takes, this makes about three seconds.
    private static let patienceForMajority = Nanoseconds.milliseconds(2500)
    /// How long a log must be closed to count as an outage. A burst of writes closes it only until the next snapshot,
    /// and those writes simply wait.
    private static let patienceForLog = Nanoseconds.seconds(3)

    private let book: IncidentBook
    private let proof: DiskProof
    private let disks: DiskWatch
    private(set) var isolation = Isolation()

    init(_ table: GroupTable, book: IncidentBook, proof: DiskProof, disks: DiskWatch) {
        self.book = book
        self.proof = proof
        self.disks = disks
        super.init(table)
    }

    package var outage: Outage { self.isolation.outage }

    /// Whether requests are held back. The fence also covers a space that has opened since the last tick.
    func bars(_ entrance: Entrance) -> Bool {
        entrance.isOutOfReach || self.isolation.outage.isFenced && entrance.id != .system
    }

    /// At each tick. O(peers) while all of them are reachable.
    func superviseOutage() {
        var isAnyUnreachable = false
        for at in self.roster.peers.indices {
            let isUnreachable = self.roster.peers[at].isUnreachable
            if !isUnreachable {
                self.roster.peers[at].unreachableSince = nil
            } else if self.roster.peers[at].unreachableSince == nil {
                self.roster.peers[at].unreachableSince = self.now
            }
            isAnyUnreachable = isAnyUnreachable || isUnreachable
        }
        let hasMajority = !isAnyUnreachable || self.table.canDecide(self.system)
        if hasMajority, self.proof.identity.isProven { self.isolation.hasHadMajority = true }
        if hasMajority {
            self.isolation.since = nil
        } else if self.isolation.since == nil {
            self.isolation.since = self.now
        }
        // An outage that is in force is always reviewed, or it would never end.
        let mayBeOut = self.isolation.hasHadMajority && isAnyUnreachable || self.table.archiveDemand.isFenced
        guard mayBeOut || self.outage != Outage() else { return }

        var outage = Outage()
        let lacksMajority = self.roster.hasLasted(self.isolation.since, Self.patienceForMajority)
        outage.isFenced = self.table.archiveDemand.isFenced
        outage.isCutOff = lacksMajority || outage.isFenced
        let bypassed = self.roster.peers.filter(self.isReachedOnlyByOthers).map(\.member.node)
        guard outage.isCutOff || !bypassed.isEmpty || self.outage != outage else { return }
        for entrance in self.table.groups as [Entrance] + self.table.guests {
            // A copy beside a guest is never marked. `outage` would not show that mark, so nothing would clear it,
            // and the copy would refuse the guest's clients once it took them over.
            let hasClients = self.table.guests[entrance.id].map { $0 === entrance } ?? true
            let isUnreachable = lacksMajority ? !self.table.canDecide(entrance) : self.needs(bypassed, entrance)
            // The catalog stays in service, for the operator and the uploader.
            let isFenced = outage.isFenced && entrance.id != .system
            entrance.isOutOfReach = hasClients && (isUnreachable || isFenced)
            if entrance.isOutOfReach { outage.spaces.insert(entrance.id) }
        }
        guard outage != self.outage else { return }
        self.isolation.outage = outage
        for group in self.table.wakeAll() { group.wasQuiet = false }
        self.effects.events.append(.outageChanged)
    }

    /// Whether only this node's link to the peer is broken, so that clients would do better at another node. Older
    /// programs do not report whom they cannot reach, so their silence is no evidence.
    private func isReachedOnlyByOthers(_ peer: Peer) -> Bool {
        self.roster.isUnreachable(peer, for: Self.patienceForMajority + 8 * self.roster.roundTrip) && peer.run != 0
            && self.roster.peers.contains {
                !$0.isUnreachable && $0.version >= Feature.recovery.version && !$0.cannotReach(peer)
            }
    }

    /// Whether one of the nodes leads the group, or has to confirm this node as its primary.
    private func needs(_ nodes: [NodeID], _ entrance: Entrance) -> Bool {
        let isPrimary = entrance.copy.map { $0.isLeader && $0.replica.strategy.isAppointed } ?? false
        return (isPrimary ? self.system : entrance).servedBy.map { nodes.contains($0.leader) } ?? false
    }

    /// The spaces that this node cannot serve just now, for whatever reason.
    package var unservedSpaces: [Space] {
        self.table.spaces.filter { space in
            if space.rules.isSupervised, self.book.supervised[space.group.id]?.isServing != true { return true }
            guard let entrance = self.table.guests[space.group.id] ?? self.table.groups[space.group.id] as Entrance?
            else {
                return true
            }
            return !self.proof.identity.isProven || entrance.copy?.hasState == false
                || self.nodesLacking(at: entrance) != nil
                || self.roster.hasLasted(entrance.bound.refusingSince, Self.patienceForLog)
        }
    }

    /// The nodes for lack of which the space is out of service. Nil if it is in service as far as this node can tell,
    /// and empty if it lacks only a leader. The health verdict and the ledger both go by this.
    func nodesLacking(at entrance: Entrance) -> [NodeID]? {
        let leader = entrance.servedBy?.leader
        let copy = entrance.copy
        func voters(of id: GroupID) -> [MemberID] { self.table.members(of: id).voters }
        func absent(from id: GroupID) -> [NodeID] { voters(of: id).filter { !self.roster.reaches($0) }.map(\.node) }
        let isAnyAway = self.roster.peers.indices.contains { self.roster.peers[$0].isUnreachable }

        // The causes are tried from the widest to the narrowest, so that an outage is blamed on the nodes that must
        // return first. The first is that this node is cut off from the cluster.
        let lacksClusterMajority = self.isolation.since != nil
        if entrance.isOutOfReach || lacksClusterMajority && !self.table.canDecide(entrance) {
            return absent(from: .system)
        }
        // A space that elects its leader can lack its own majority while the cluster has one.
        if isAnyAway, self.catalog.records.ofAppointed(entrance.id) == nil, !self.table.canDecide(entrance) {
            return absent(from: entrance.id)
        }
        // The leader has announced that too few disks take writes.
        if self.disks.lacksDisks(entrance) { return voters(of: entrance.id).map(\.node) }
        // Writes are refused below `min-copies`, or wait for a copy that has to make up for a missing one.
        let mayAwaitCopy = isAnyAway || leader == nil
        if self.disks.lacksCopies(entrance) || mayAwaitCopy && copy.map(self.disks.awaitsCopy) == true {
            return absent(from: entrance.id)
                + voters(of: entrance.id).map(\.node).filter { self.disks.diskLevel(of: $0).isFailing }
        }
        if let unable = self.writersLacking(in: entrance.id) { return unable }
        guard let leader else { return [] }

        // There is a leader, which serves nobody if it has halted before a command, or its log stays closed.
        if let command = copy?.halt?.command, let subject = self.catalog.crashes[command],
            subject.testimony(of: leader) != nil
        {
            return subject.halted.map(\.node)
        }
        if self.lacksLog(entrance) { return voters(of: entrance.id).map(\.node) }
        // A new leader serves only once it has committed in its term.
        if let copy, copy.isLeader { return copy.replica.hasCommittedInTerm ? nil : [] }
        return self.isLost(leader, at: entrance) ? [leader] : nil
    }

    /// Whether the known leader is out of reach, or suspected in its present term. A leader that has restarted is
    /// reachable again, but leads nothing.
    private func isLost(_ leader: NodeID, at entrance: Entrance) -> Bool {
        if let at = self.roster.place(ofPeer: leader), self.roster.peers[at].isUnreachable { return true }
        guard let copy = entrance.copy else { return false }
        return copy.suspected.contains { $0.node == leader && $0.term == entrance.servedBy?.term }
    }

    /// The copies that cannot write, if failed disks leave too few that can. Every node must see this for itself, because
    /// the verdict takes one node's word that a space is served.
    private func writersLacking(in id: GroupID) -> [NodeID]? {
        guard
            !self.disks.disk.isWell
                || self.roster.peers.indices.contains(where: { self.roster.peers[$0].disk?.hasFailed == true })
        else { return nil }
        func hasFailed(_ member: MemberID) -> Bool { self.disks.diskLevel(of: member.node).hasFailed }
        func writes(_ member: MemberID) -> Bool { self.roster.reaches(member) && !hasFailed(member) }
        let record = self.catalog.records.ofAppointed(id)
        let copies = record?.counting ?? self.table.members(of: id).voters
        let unable = copies.filter { !writes($0) }
        // An in-sync set waits for each of its copies, until the catalog has taken that one out.
        let deciders = self.table.members(of: record == nil ? id : .system)
        guard !unable.isEmpty, (copies + deciders.voters).contains(where: hasFailed) else { return nil }
        let hasEnough = copies.count - unable.count >= (record?.minCopies ?? 0)
        return hasEnough && Quorum.decides(deciders, writes) ? nil : unable.map(\.node)
    }

    /// A follower's closed log is no outage while the leader's takes writes.
    private func lacksLog(_ entrance: Entrance) -> Bool {
        self.roster.hasLasted(entrance.bound.closedAt, Self.patienceForLog)
            && (entrance.copy?.isLeader == true || entrance.bound.isRefusedByLeader(now: self.now))
    }

    func checkInvariants() throws(BrokenInvariant) {
        try require(self.outage.isFenced == self.table.archiveDemand.isFenced, "the fence is not followed")
        for group in self.table.groups {
            try require(
                !group.isOutOfReach || self.outage.spaces.contains(group.id), "clients are refused without an outage")
        }
    }
}
