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

    private let book: IncidentBook
    private let proof: DiskProof
    private let disks: DiskWatch
    private(set) var isolation = Isolation()

    init(_ table: GroupTable, book: IncidentBook, proof: DiskProof, disks: DiskWatch) {
        (self.book, self.proof, self.disks) = (book, proof, disks)
        super.init(table)
    }

    package var outage: Outage { self.isolation.outage }

    /// At each tick. O(peers) while all of them are reachable.
    func superviseOutage() {
        var isAnyUnreachable = false
        for at in self.roster.peers.indices {
            let isUnreachable = self.roster.peers[at].isUnreachable
            self.roster.peers[at].unreachableSince =
                isUnreachable ? self.roster.peers[at].unreachableSince ?? self.now : nil
            isAnyUnreachable = isAnyUnreachable || isUnreachable
        }
        let hasMajority = !isAnyUnreachable || self.table.canDecide(self.system)
        if hasMajority, self.proof.identity.isProven { self.isolation.hasHadMajority = true }
        self.isolation.since = hasMajority ? nil : self.isolation.since ?? self.now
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
            let hasLeader = self.roster.peers.first { $0.member.node == entrance.servedBy?.leader }.map {
                !$0.isUnreachable
            }
            return entrance.isOutOfReach || !self.proof.identity.isProven
                || self.isolation.since != nil && !self.table.canDecide(entrance)
                || !(hasLeader ?? (entrance.servedBy != nil)) || self.disks.lacksCopies(entrance)
                || self.disks.lacksDisks(entrance)
                || !(entrance.copy?.hasState ?? true) || entrance.copy.map(self.disks.awaitsCopy) == true
        }
    }

    func checkInvariants() throws(BrokenInvariant) {
        try require(self.outage.isFenced == self.table.archiveDemand.isFenced, "the fence is not followed")
        for group in self.table.groups {
            try require(
                !group.isOutOfReach || self.outage.spaces.contains(group.id), "clients are refused without an outage")
        }
    }
}
