import Formats
import PageStore
package import Replication

/// A node's accounts of bulk traffic, one for each peer and direction (docs/decisions/0073-slow-is-a-fault.md). Snapshots and
/// the log take turns where they are sent; chunks and clones where they are fetched.
package final class BulkTraffic {
    private final class Link {
        let node: NodeID
        var outgoing: BulkAccount
        var incoming: BulkAccount
        var gauge: CatchUpGauge = CatchUpGauge()

        init(to node: NodeID, maxRate: Int?) {
            self.node = node
            (self.outgoing, self.incoming) = (BulkAccount(maxRate: maxRate), BulkAccount(maxRate: maxRate))
        }
    }

    /// Tells markers from the questions of `AwaitedAnswer`.
    private static let markerBit: UInt64 = 1 << 63

    private unowned let core: NodeCore
    private var links: [Link] = []
    private var isIdle: Bool = true
    private var fillsUntil: [NodeID: Instant] = [:]
    private var lastTicket: UInt64 = 0
    private var sampledAt: Instant = Instant(nanoseconds: 0)

    init(in core: NodeCore) { self.core = core }

    private func link(to node: NodeID) -> Link {
        self.isIdle = false
        if let link = self.links.first(where: { $0.node == node }) { return link }
        self.links.append(Link(to: node, maxRate: self.core.configuration.maxRebuildRate))
        return self.links[self.links.count - 1]
    }

    /// The copies that a group has without that node's. All groups depend on the catalog.
    private func protection(of id: GroupID, without node: NodeID) -> Int {
        if self.core.configuration.maxRebuildRate != nil, self.core.groups[id].map(self.core.awaitsCopy) == true {
            return BulkAccount.urgent
        }
        return id == .system
            ? BulkAccount.urgent : self.core.members(of: id).voters.count { $0.node != node && self.core.isUp($0.node) }
    }

    /// Whether this node or that peer is in a large transfer with anybody. Their link may share its line.
    func isFilling(linkTo node: NodeID) -> Bool {
        [node, self.core.configuration.me.node].contains { self.core.now < self.fillsUntil[$0] ?? self.core.now }
    }

    func noteQuestion(_ number: UInt64, from node: NodeID) {
        guard number & Self.markerBit != 0 else { return }
        self.fillsUntil[node] = self.core.now + .seconds(4)
        if number != Self.markerBit { self.announceFilling() }
    }

    /// By the marker 0, which releases nothing.
    private func announceFilling() {
        let (me, now) = (self.core.configuration.me.node, self.core.now)
        guard self.fillsUntil[me] ?? now < now + .seconds(3) else { return }
        self.fillsUntil[me] = now + .seconds(4)
        for node in self.core.peerNodes { self.core.effects.messages.append((node, .question(Self.markerBit))) }
    }

    // MARK: Sending

    func want(_ work: BulkAccount.Work, bytes: Int = 0, of id: GroupID, to node: NodeID) {
        let protection = self.protection(of: id, without: node)
        self.link(to: node).outgoing.want(work, bytes: bytes, protection: protection, now: self.core.now)
    }

    func sent(_ work: BulkAccount.Work, bytes: Int, to node: NodeID) {
        let link = self.link(to: node)
        link.outgoing.sent(work, bytes: bytes, now: self.core.now)
        link.gauge.sent(bytes)
    }

    func end(_ work: BulkAccount.Work, to node: NodeID) { self.link(to: node).outgoing.end(work) }

    func reconnected(_ node: NodeID) { self.link(to: node).outgoing.reconnected() }

    /// Whether the answer was to a marker.
    func takeAnswer(_ number: UInt64, from peer: Peer) -> Bool {
        guard number & Self.markerBit != 0 else { return false }
        self.link(to: peer.member.node).outgoing.answered(
            marker: number ^ Self.markerBit, roundTrip: peer.link.fastest, now: self.core.now)
        return true
    }

    /// Gives out turns, behind the other messages of this turn.
    func endTurn() {
        guard !self.isIdle else { return }
        for link in self.links {
            while link.incoming.next(now: self.core.now) != nil {}
            guard let at = self.core.place(ofPeer: link.node), self.core.peers[at].isConnected else { continue }
            while let (work, bytes) = link.outgoing.next(now: self.core.now) {
                if !self.send(work, atMost: bytes, to: self.core.peers[at].member) { link.outgoing.end(work) }
            }
            if let marker = link.outgoing.takeMarker(now: self.core.now) {
                self.core.effects.messages.append((link.node, .question(marker | Self.markerBit)))
                self.announceFilling()
            }
        }
        self.isIdle = self.links.allSatisfy { $0.outgoing.isIdle && $0.incoming.isIdle }
    }

    /// False if the work is not there any more.
    private func send(_ work: BulkAccount.Work, atMost limit: Int, to member: MemberID) -> Bool {
        switch work {
        case .snapshot(let id):
            return self.core.groups[id].map { self.core.readPiece(of: $0, atMost: limit, for: member) } ?? false
        case .log(let id):
            guard let group = self.core.groups[id] else { return false }
            let bytes = group.replica.sendBacklog(to: member, atMost: limit, now: self.core.now, into: &group.effects)
            self.sent(work, bytes: bytes, to: member.node)
            self.core.drain(group)
            group.deadline = group.replica.deadline
            return true
        case .fetch: return false
        }
    }

    // MARK: Fetching

    /// Returns the ticket, which the caller gives back by `endFetch`.
    package func wantFetch(of bytes: Int, from node: NodeID, for id: GroupID) -> UInt64 {
        self.lastTicket += 1
        self.announceFilling()
        let protection = self.protection(of: id, without: self.core.configuration.me.node)
        self.link(to: node).incoming.want(
            .fetch(self.lastTicket), bytes: bytes, protection: protection, now: self.core.now)
        return self.lastTicket
    }

    package func mayFetch(_ ticket: UInt64, from node: NodeID) -> Bool {
        self.link(to: node).incoming.isGranted(.fetch(ticket))
    }

    /// - Parameter isTimed: its bytes have taken from its turn until now.
    package func endFetch(_ ticket: UInt64, from node: NodeID, isTimed: Bool) {
        let link = self.link(to: node)
        if isTimed, let at = self.core.place(ofPeer: node) {
            let roundTrip = self.core.peers[at].link.fastest
            link.incoming.fetched(.fetch(ticket), roundTrip: roundTrip, now: self.core.now)
        }
        link.incoming.end(.fetch(ticket))
    }

    func received(_ bytes: Int, from node: NodeID) { self.link(to: node).incoming.received(bytes, now: self.core.now) }

    // MARK: Progress

    package func catchUp(of node: NodeID) -> CatchUp? { self.links.first { $0.node == node }?.gauge.catchUp }

    func tick() {
        guard self.core.now - self.sampledAt >= .seconds(1) else { return }
        self.sampledAt = self.core.now
        if self.links.contains(where: { !$0.incoming.isIdle }) { self.announceFilling() }
        for link in self.links {
            guard let peer = self.core.peers.first(where: { $0.member.node == link.node }), !peer.isSuspected,
                link.outgoing.isBusy(now: self.core.now)
            else {
                link.gauge = CatchUpGauge()
                continue
            }
            var (groups, bytes, hasLostLog) = (0, 0, false)
            for group in self.core.groups where group.replica.isBehind(peer.member) {
                let transfer = group.outgoing.first { $0.to == peer.member }
                let index = transfer?.mark.index ?? group.replica.matchIndex(of: peer.member)
                groups += 1
                bytes += transfer?.bytesLeft ?? 0
                // The log will not go at the snapshot's limited rate.
                if transfer == nil || self.core.configuration.maxRebuildRate == nil {
                    bytes += group.replica.estimatedBytes(after: index)
                }
                if transfer?.offset ?? 0 > 0, index < group.replica.log.baseIndex { hasLostLog = true }
            }
            link.gauge.sample(groups: groups, bytesLeft: bytes, hasLostLog: hasLostLog, now: self.core.now)
        }
    }
}
