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
extension NodeCore {
    /// With the time that detection takes, this makes about three seconds.
    private static let patienceForMajority = Nanoseconds.milliseconds(2500)

    package var outage: Outage { self.isolation.outage }

    /// At each tick. O(peers) while all of them are reachable.
    func superviseOutage() {
        var isAnyUnreachable = false
        for at in self.peers.indices {
            let isUnreachable = self.peers[at].isUnreachable
            self.peers[at].unreachableSince = isUnreachable ? self.peers[at].unreachableSince ?? self.now : nil
            isAnyUnreachable = isAnyUnreachable || isUnreachable
        }
        let hasMajority = !isAnyUnreachable || self.canDecide(self.system)
        if hasMajority, self.identity.isProven { self.isolation.hasHadMajority = true }
        self.isolation.since = hasMajority ? nil : self.isolation.since ?? self.now
        let mayBeOut = self.isolation.hasHadMajority && isAnyUnreachable || self.archive.isFenced
        guard mayBeOut || self.outage != Outage() else { return }

        var outage = Outage()
        let lacksMajority = self.hasLasted(self.isolation.since, Self.patienceForMajority)
        outage.isFenced = self.archive.isFenced
        outage.isCutOff = lacksMajority || outage.isFenced
        let bypassed = self.peers.filter(self.isReachedOnlyByOthers).map(\.member.node)
        guard outage.isCutOff || !bypassed.isEmpty || self.outage != outage else { return }
        for entrance in self.groups as [Entrance] + self.guests {
            // A copy beside a guest is never marked. `outage` would not show that mark, so nothing would clear it,
            // and the copy would refuse the guest's clients once it took them over.
            let hasClients = self.guests[entrance.id].map { $0 === entrance } ?? true
            let isUnreachable = lacksMajority ? !self.canDecide(entrance) : self.needs(bypassed, entrance)
            // The catalog stays in service, for the operator and the uploader.
            let isFenced = outage.isFenced && entrance.id != .system
            entrance.isOutOfReach = hasClients && (isUnreachable || isFenced)
            if entrance.isOutOfReach { outage.spaces.insert(entrance.id) }
        }
        guard outage != self.outage else { return }
        self.isolation.outage = outage
        for group in self.wakeAll() { group.wasQuiet = false }
        self.effects.events.append(.outageChanged)
    }

    /// Whether the peer has been unreachable for so long, while this process was running.
    func isUnreachable(_ peer: Peer, for length: Nanoseconds) -> Bool { self.hasLasted(peer.unreachableSince, length) }

    private func hasLasted(_ since: Instant?, _ length: Nanoseconds) -> Bool {
        since.map { self.now - max($0, self.presence.awakeSince) >= length } ?? false
    }

    private func reaches(_ member: MemberID) -> Bool {
        member == self.configuration.me || self.peers.contains { $0.member == member && !$0.isUnreachable }
    }

    /// Whether a group that votes has its leader or a majority within reach. The others depend on the system group.
    func canDecide(_ entrance: Entrance) -> Bool {
        guard self.catalog.records.ofAppointed(entrance.id) == nil else { return false }
        return self.peers.contains { $0.member.node == entrance.servedBy?.leader && !$0.isUnreachable }
            || Quorum.decides(self.members(of: entrance.id), self.reaches)
    }

    private func isReachedOnlyByOthers(_ peer: Peer) -> Bool {
        self.isUnreachable(peer, for: Self.patienceForMajority + 8 * self.roundTrip) && peer.run != 0
            && self.peers.contains {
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
        self.spaces.filter { space in
            if space.rules.isSupervised, self.supervised[space.group.id]?.isServing != true { return true }
            guard let entrance = self.guests[space.group.id] ?? self.groups[space.group.id] as Entrance? else {
                return true
            }
            let hasLeader = self.peers.first { $0.member.node == entrance.servedBy?.leader }.map { !$0.isUnreachable }
            return entrance.isOutOfReach || !self.identity.isProven
                || self.isolation.since != nil && !self.canDecide(entrance)
                || !(hasLeader ?? (entrance.servedBy != nil)) || self.lacksCopies(entrance) || self.lacksDisks(entrance)
                || !(entrance.copy?.hasState ?? true) || entrance.copy.map(self.awaitsCopy) == true
        }
    }
}
