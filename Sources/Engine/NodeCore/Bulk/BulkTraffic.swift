package import Catalog
import Formats
import PageStore
package import Replication

/// A node's accounts of bulk traffic, one for each peer and direction (docs/decisions/0073-slow-is-a-fault.md). Snapshots and
/// the log take turns where they are sent; chunks and clones where they are fetched.
package final class BulkTraffic: CorePart {
    private final class Link {
        let node: NodeID
        var outgoing: BulkAccount
        var incoming: BulkAccount
        var gauge: CatchUpGauge = CatchUpGauge()

        init(to node: NodeID, maxRate: Int?) {
            self.node = node
            self.outgoing = BulkAccount(maxRate: maxRate)
            self.incoming = BulkAccount(maxRate: maxRate)
        }
    }

    /// Tells markers from the questions of `AwaitedAnswer`.
    private static let markerBit: UInt64 = 1 << 63
    /// For so long after a copy had to begin again, it is called outrun while its writers are slowed as far as they may be.
    private static let outrunMemory = Nanoseconds.seconds(60)

    private let disks: DiskWatch
    private var links: [Link] = []
    private var isIdle: Bool = true
    private var fillsUntil: [NodeID: Instant] = [:]
    private var lastTicket: UInt64 = 0
    private var sampledAt: Instant = Instant(nanoseconds: 0)

    init(_ table: GroupTable, disks: DiskWatch) {
        self.disks = disks
        super.init(table)
    }

    private func link(to node: NodeID) -> Link {
        self.isIdle = false
        if let link = self.links.first(where: { $0.node == node }) { return link }
        self.links.append(Link(to: node, maxRate: self.configuration.maxRebuildRate))
        return self.links[self.links.count - 1]
    }

    /// The priority of a transfer, lowest first: the number of copies that the group has without that node's. The
    /// catalog is always urgent, because all groups depend on it.
    private func protection(of id: GroupID, without node: NodeID) -> Int {
        // Clients' writes wait for this copy, so the limit on the rate must not slow it.
        if self.configuration.maxRebuildRate != nil, self.table.groups[id].map(self.disks.awaitsCopy) == true {
            return BulkAccount.urgent
        }
        return id == .system
            ? BulkAccount.urgent
            : self.table.members(of: id).voters.count { $0.node != node && self.roster.isUp($0.node) }
    }

    /// Whether this node or that peer is in a large transfer with anybody. Their link may share its line.
    func isFilling(linkTo node: NodeID) -> Bool {
        [node, self.configuration.me.node].contains { self.now < self.fillsUntil[$0] ?? self.now }
    }

    func noteQuestion(_ number: UInt64, from node: NodeID) {
        guard number & Self.markerBit != 0 else { return }
        self.fillsUntil[node] = self.now + .seconds(4)
        // The marker 0 is itself an announcement, and is not passed on. Otherwise one transfer would mark all nodes as
        // filling.
        if number != Self.markerBit { self.announceFilling() }
    }

    /// Tells all peers that this node is in a large transfer. It sends the marker 0, which releases no bytes.
    private func announceFilling() {
        let me = self.configuration.me.node
        let now = self.now
        // An announcement holds for four seconds, and is renewed at most once a second.
        let announcedUntil = self.fillsUntil[me] ?? now
        guard announcedUntil < now + .seconds(3) else { return }
        self.fillsUntil[me] = now + .seconds(4)
        for node in self.roster.peerNodes { self.effects.messages.append((node, .question(Self.markerBit))) }
    }

    // MARK: Sending

    func want(_ work: BulkAccount.Work, bytes: Int = 0, of id: GroupID, to node: NodeID) {
        let protection = self.protection(of: id, without: node)
        self.link(to: node).outgoing.want(work, bytes: bytes, protection: protection, now: self.now)
    }

    func sent(_ work: BulkAccount.Work, bytes: Int, to node: NodeID) {
        let link = self.link(to: node)
        link.outgoing.sent(work, bytes: bytes, now: self.now)
        link.gauge.sent(bytes)
    }

    func end(_ work: BulkAccount.Work, to node: NodeID) { self.link(to: node).outgoing.end(work) }

    func reconnected(_ node: NodeID) { self.link(to: node).outgoing.reconnected() }

    /// Whether the answer was to a marker.
    func takeAnswer(_ number: UInt64, from peer: Peer) -> Bool {
        guard number & Self.markerBit != 0 else { return false }
        self.link(to: peer.member.node).outgoing.answered(
            marker: number ^ Self.markerBit, roundTrip: peer.link.fastest, now: self.now)
        return true
    }

    /// Gives out turns, behind the other messages of this turn.
    /// - Parameter send: sends at most so many bytes. False if the work is not there any more.
    func endTurn(send: (BulkAccount.Work, Int, MemberID) -> Bool) {
        guard !self.isIdle else { return }
        for link in self.links {
            while link.incoming.next(now: self.now) != nil {}
            // A turn for a peer without a connection would fill the window with bytes that never arrive.
            guard let at = self.roster.place(ofPeer: link.node), self.roster.peers[at].isConnected else { continue }
            while let (work, bytes) = link.outgoing.next(now: self.now) {
                // Work that is gone gives up its turn, or its bytes would count as in flight for ever.
                if !send(work, bytes, self.roster.peers[at].member) { link.outgoing.end(work) }
            }
            if let marker = link.outgoing.takeMarker(now: self.now) {
                self.effects.messages.append((link.node, .question(marker | Self.markerBit)))
                self.announceFilling()
            }
        }
        self.isIdle = self.links.allSatisfy { $0.outgoing.isIdle && $0.incoming.isIdle }
    }

    // MARK: Fetching

    /// Returns the ticket, which the caller gives back by `endFetch`.
    package func wantFetch(of bytes: Int, from node: NodeID, for id: GroupID) -> UInt64 {
        self.lastTicket += 1
        self.announceFilling()
        let protection = self.protection(of: id, without: self.configuration.me.node)
        self.link(to: node).incoming.want(
            .fetch(self.lastTicket), bytes: bytes, protection: protection, now: self.now)
        return self.lastTicket
    }

    package func mayFetch(_ ticket: UInt64, from node: NodeID) -> Bool {
        self.link(to: node).incoming.isGranted(.fetch(ticket))
    }

    /// - Parameter isTimed: the transfer took from its turn until now, and so measures the link.
    package func endFetch(_ ticket: UInt64, from node: NodeID, isTimed: Bool) {
        let link = self.link(to: node)
        if isTimed, let at = self.roster.place(ofPeer: node) {
            let roundTrip = self.roster.peers[at].link.fastest
            link.incoming.fetched(.fetch(ticket), roundTrip: roundTrip, now: self.now)
        }
        link.incoming.end(.fetch(ticket))
    }

    func received(_ bytes: Int, from node: NodeID) { self.link(to: node).incoming.received(bytes, now: self.now) }

    // MARK: Progress

    package func catchUp(of node: NodeID) -> CatchUp? { self.links.first { $0.node == node }?.gauge.catchUp }

    /// The voters or in-sync copies that are neither away nor catching up. Only a leader knows how far its voters are.
    package func currentCopies(of space: Space) -> [NodeID] {
        let group = self.table.groups[space.group.id]
        let voters = (space.placement?.members ?? group?.replica.committedMembership)?.voters ?? space.group.members
        return (self.catalog.records.ofAppointed(space.group.id)?.counting ?? voters).filter { member in
            let isCatchingUp = self.catchUp(of: member.node) != nil && group?.replica.isBehind(member) == true
            return !self.roster.isAway(member) && !isCatchingUp
        }.map(\.node)
    }

    func tick() {
        guard self.now - self.sampledAt >= .seconds(1) else { return }
        self.sampledAt = self.now
        if self.links.contains(where: { !$0.incoming.isIdle }) { self.announceFilling() }
        for link in self.links {
            guard let peer = self.roster.peers.first(where: { $0.member.node == link.node }), !peer.isSuspected,
                link.outgoing.isBusy(now: self.now)
                    || self.table.groups.contains(where: { $0.lent[peer.member] != nil })
            else {
                link.gauge = CatchUpGauge()
                continue
            }
            var groups = 0
            var bytes = 0
            var hasLostLog = false
            for group in self.table.groups where group.replica.isBehind(peer.member) {
                groups += 1
                bytes += self.bytesLeft(of: group, for: peer.member)
                if self.hasLostLog(of: group, for: peer.member) { hasLostLog = true }
            }
            link.gauge.sample(groups: groups, bytesLeft: bytes, hasLostLog: hasLostLog, now: self.now)
        }
    }

    private func bytesLeft(of group: Group, for member: MemberID) -> Int {
        if let copy = group.lent[member] {
            return Int(copy.progress.bytesLeft) + group.replica.estimatedBytes(after: copy.progress.lastIndex)
        }
        guard let transfer = group.outgoing.first(where: { $0.to == member }) else {
            return group.replica.estimatedBytes(after: group.replica.matchIndex(of: member))
        }
        // The log will not go at the snapshot's limited rate.
        guard self.configuration.maxRebuildRate == nil else { return transfer.bytesLeft }
        return transfer.bytesLeft + group.replica.estimatedBytes(after: transfer.mark.index)
    }

    /// Whether the log has let go of entries before the member had them, so that its copy has to begin again.
    private func hasLostLog(of group: Group, for member: MemberID) -> Bool {
        guard group.lent[member] == nil else {
            guard let outrun = group.lent.outrun, outrun.member == member else { return false }
            return self.now - outrun.at < Self.outrunMemory && group.lent.pressure == 1
        }
        guard let transfer = group.outgoing.first(where: { $0.to == member }) else { return false }
        return transfer.offset > 0 && transfer.mark.index < group.replica.log.baseIndex
    }

    func checkInvariants() throws(BrokenInvariant) {
        try require(
            !self.isIdle || self.links.allSatisfy { $0.outgoing.isIdle && $0.incoming.isIdle },
            "a transfer gets no turn")
    }
}
