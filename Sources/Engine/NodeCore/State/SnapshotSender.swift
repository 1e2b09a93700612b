import Formats
import PageStore
package import Replication

/// A snapshot on its way to a peer.
struct OutgoingSnapshot {
    var to: MemberID
    var mark: SnapshotMark
    var standing: SnapshotStanding
    /// The snapshot's size in bytes. It is an estimate until a piece has been read.
    var size: UInt64
    /// Since when an answer is due.
    var since: Instant
    /// The peer has asked for the snapshot, for a copy or to cover holes in its log. Any replica that has it may send
    /// it, and does not do so as a leader.
    var isLent: Bool
    /// The peer's log ends before the leader's begins.
    var isBehind: Bool
    /// The offset of the piece that is on its way, or that is sent next.
    var offset: UInt64 = 0
    var hasBegun: Bool = false
    var awaitsTurn: Bool = true
    /// Seconds of silence since the last answer.
    var silences: Int = 0
    /// The group's applied index when the last piece was read.
    var appliedIndex: LogIndex = 0
    /// A paced transfer reads its next piece no earlier.
    var pacedUntil = Instant(nanoseconds: 0)
    /// The peer found what it had received damaged.
    var wasDamaged: Bool = false

    var bytesLeft: Int { Int(clamping: self.size - min(self.size, self.offset)) }
}

/// The leader sends its newest snapshot to a replica whose log ends before the leader's begins: a piece at a time, each in
/// its turn (`BulkTraffic`). The replica's replies say where to go on, and it may turn to another sender (`CopyFetcher`).
package final class SnapshotSender: CorePart {
    private static let maxSilences: Int = 5
    /// While clients write, a snapshot above this size goes no faster than this many bytes a second. That fills a link of
    /// 1 Gbit/s. On a faster one, full speed would take two thirds of their rate.
    private static let pacedSize: UInt64 = 256 << 20
    private static let pace: UInt64 = 128 << 20

    private let bulk: BulkTraffic
    private let checkpoints: CheckpointWriter
    private let healer: SnapshotHealer
    private let judge: StateJudge

    init(
        _ table: GroupTable, bulk: BulkTraffic, checkpoints: CheckpointWriter, healer: SnapshotHealer, judge: StateJudge
    ) {
        self.bulk = bulk
        self.checkpoints = checkpoints
        self.healer = healer
        self.judge = judge
        super.init(table)
    }

    /// - Parameter isBehind: the member cannot follow without a snapshot, so one that lacks a lost page is better than none.
    func beginSending(_ group: Group, to member: MemberID, isBehind: Bool = false, isLent: Bool = false) {
        // A peer that is making a copy says when it has ended.
        guard group.lent[member] == nil else { return }
        guard let newest = group.newestSnapshot, self.judge.mayLend(newest.mark.index, of: group) else {
            // Our own file is bad, or in doubt. A new one comes sooner by a checkpoint than by waiting.
            if group.healing != nil, group.hasState { group.checkpoint.isWanted = true }
            return self.withhold(group, from: member)
        }
        group.outgoing.removeAll { $0.to == member }
        group.outgoing.append(
            OutgoingSnapshot(
                to: member, mark: newest.mark, standing: newest.standing, size: newest.size, since: self.now,
                isLent: isLent, isBehind: isBehind))
        self.awaitTurn(group, group.outgoing.count - 1)
    }

    /// Continues a peer's copy from `offset`, unless a transfer to that peer is already under way.
    func lend(_ snapshot: LendableSnapshot, of group: Group, from offset: UInt64, to member: MemberID) {
        guard !group.outgoing.contains(where: { $0.to == member }) else { return }
        group.outgoing.append(
            OutgoingSnapshot(
                to: member, mark: snapshot.mark, standing: snapshot.standing, size: snapshot.size, since: self.now,
                isLent: true, isBehind: true, offset: offset, hasBegun: true))
        self.awaitTurn(group, group.outgoing.count - 1)
    }

    func stopSending(_ group: Group, to member: MemberID) {
        if let at = group.outgoing.firstIndex(where: { $0.to == member }) { self.endSending(group, at) }
    }

    /// Waits a second before looking again, because there is no good snapshot to send. Without the pause:
    ///
    /// 1. The peer is asked what it has, and says that it has nothing.
    /// 2. Its next entry is gone from the log: a snapshot is needed, and there is none.
    /// 3. The peer is asked what it has: as fast as messages travel, for as long as the file is bad.
    private func withhold(_ group: Group, from member: MemberID) {
        if group.isLeader { group.withheld.append((member, until: self.now + .seconds(1))) }
    }

    private func awaitTurn(_ group: Group, _ at: Int) {
        group.outgoing[at].awaitsTurn = true
        group.outgoing[at].since = self.now
        let transfer = group.outgoing[at]
        self.bulk.want(.snapshot(group.id), bytes: transfer.bytesLeft, of: group.id, to: transfer.to.node)
    }

    private func endSending(_ group: Group, _ at: Int) {
        self.bulk.end(.snapshot(group.id), to: group.outgoing.remove(at: at).to.node)
    }

    /// Reads a transfer's next piece, now that its turn has come. Returns false if the transfer has ended meanwhile.
    func readPiece(of group: Group, atMost limit: Int, for member: MemberID) -> Bool {
        guard let at = group.outgoing.firstIndex(where: { $0.to == member }) else { return false }
        var transfer = group.outgoing[at]
        let isPaced = transfer.size > Self.pacedSize && group.appliedIndex > transfer.appliedIndex
        let start = isPaced ? max(self.now, transfer.pacedUntil) : self.now
        // After a silence, the smallest piece is enough to find out where the peer stands.
        let bytes = transfer.silences > 0 ? BulkAccount.smallestPiece : limit
        transfer.pacedUntil = start + .seconds(1) * UInt64(bytes) / Self.pace
        if !transfer.hasBegun { self.tellDigest(at: transfer.mark.index, of: group, to: member) }
        transfer.hasBegun = true
        transfer.awaitsTurn = false
        transfer.since = self.now
        transfer.appliedIndex = group.appliedIndex
        group.outgoing[at] = transfer
        self.effects.snapshots.append(
            .read(
                group.id, index: transfer.mark.index, offset: transfer.offset, to: member, delay: start - self.now,
                atMost: bytes))
        return true
    }

    /// Sends the snapshot's digest, by which the peer can ask other nodes for the same snapshot.
    private func tellDigest(at index: LogIndex, of group: Group, to member: MemberID) {
        guard self.roster.drivesCopies(with: member.node), let own = group.digests[self.configuration.me, index] else {
            return
        }
        self.effects.messages.append((member.node, .stateDigest(own)))
    }

    /// Sends a piece that was read for a peer. `bytes` is nil if the file is gone or damaged.
    package func snapshotRead(
        _ id: GroupID, index: LogIndex, offset: UInt64, size: UInt64, bytes: [UInt8]?, for member: MemberID
    ) {
        // A node that has ceased to lead must not send in a leader's name. A lent snapshot needs no leader.
        guard let group = self.table.wake(id),
            let at = group.outgoing.firstIndex(where: { $0.to == member && $0.mark.index == index }),
            group.isLeader || group.outgoing[at].isLent
        else { return }
        // A page that no peer has either is sent as lost, or the member could never follow again.
        let hasNoSource = group.healing?.hasNoSource ?? false
        let isLost = group.outgoing[at].isBehind && offset < size && group.hasBadPages && hasNoSource
        guard let bytes = bytes ?? (isLost ? PageGathering.lostPage : nil) else {
            self.healer.snapshotRotten(id, index: index, reason: "its file cannot be read")
            group.lent[member]?.isUnreadable = true
            self.endSending(group, at)
            return self.withhold(group, from: member)
        }
        group.outgoing[at].size = size
        let piece = SnapshotPiece(
            group: id, term: group.outgoing[at].isLent ? 0 : group.replica.term, mark: group.outgoing[at].mark,
            standing: group.outgoing[at].standing, size: size, offset: offset, bytes: bytes)
        self.effects.messages.append((member.node, .snapshot(piece)))
        self.bulk.sent(.snapshot(id), bytes: bytes.count, to: member.node)
    }

    func receiveSnapshotReply(_ reply: SnapshotReply, from member: MemberID) {
        guard let group = self.table.wake(reply.group),
            let at = group.outgoing.firstIndex(where: { $0.to == member && $0.mark.index == reply.index }),
            group.isLeader || group.outgoing[at].isLent
        else { return }
        group.outgoing[at].silences = 0
        switch reply.verdict {
        case .more:
            // That piece is on its way, or the peer is still busy with it.
            guard reply.nextOffset != group.outgoing[at].offset else { return }
            group.outgoing[at].offset = reply.nextOffset
            self.awaitTurn(group, at)
        case .damaged where !group.outgoing[at].wasDamaged:
            // The damage may have happened on the way, so the file is sent once more.
            group.outgoing[at].wasDamaged = true
            group.outgoing[at].offset = 0
            self.awaitTurn(group, at)
        case .damaged:
            // After a second failure, this node's own file is taken to be bad. The next checkpoint replaces it.
            group.lent[member]?.isUnreadable = true
            self.endSending(group, at)
            self.withhold(group, from: member)
            group.checkpoint.isWanted = true
            self.healer.snapshotRotten(
                group.id, index: reply.index, reason: "node \(member) found what it was sent damaged")
        case .installed:
            self.endSending(group, at)
            // A copy goes on with its spool, whose entries are not to be sent again.
            if group.lent[member] == nil {
                group.replica.snapshotDelivered(to: member, index: reply.index, now: self.now, into: &group.effects)
            }
            self.effects.events.append(.snapshotSent(group.id, reply.index, to: member.node))
        }
    }

    /// Sends the current piece again after the peer has reconnected, because the piece or its reply was lost with the
    /// connection. A peer that has more, or has forgotten what it had, replies with the offset that it needs.
    func resumeSending(_ group: Group, to member: MemberID) {
        guard let at = group.outgoing.firstIndex(where: { $0.to == member }) else { return }
        group.outgoing[at].silences = 0
        self.awaitTurn(group, at)
    }

    /// Asks a silent peer again each second, and gives up after `maxSilences`. The replica begins a new transfer when
    /// the peer is back. Transfers that were withheld become due again after their pause.
    func superviseSending(of group: Group) {
        for at in group.outgoing.indices.reversed() where !self.keepsSending(group, at) {
            let to = group.outgoing[at].to
            self.endSending(group, at)
            group.replica.snapshotFailed(to: to, now: self.now, into: &group.effects)
        }
        while let first = group.withheld.first, first.until <= self.now || !group.isLeader {
            group.withheld.removeFirst()
            group.replica.snapshotFailed(to: first.member, now: self.now, into: &group.effects)
        }
    }

    private func keepsSending(_ group: Group, _ at: Int) -> Bool {
        let transfer = group.outgoing[at]
        guard group.isLeader || transfer.isLent, let peer = self.roster.place(ofPeer: transfer.to.node),
            self.roster.peers[peer].member == transfer.to
        else { return false }
        // A transfer that still waits for its first turn takes the newest snapshot, so that no log has to be kept for
        // an older one.
        if !transfer.hasBegun {
            guard let newest = group.checkpoint.durable, self.judge.mayLend(newest.index, of: group) else {
                return false
            }
            group.outgoing[at].mark = newest
            group.outgoing[at].standing = group.checkpoint.standing
        }
        guard self.roster.silence(of: transfer.to.node, since: transfer.since) > .seconds(1) else { return true }
        // Waiting for a turn on a working link is no silence of the peer.
        if !transfer.awaitsTurn || self.roster.peers[peer].isInDoubt { group.outgoing[at].silences += 1 }
        // A peer that is only busy has answered by now. One that refuses this snapshot may take others.
        if !transfer.awaitsTurn, transfer.silences > 0 { self.bulk.end(.snapshot(group.id), to: transfer.to.node) }
        self.awaitTurn(group, at)
        return group.outgoing[at].silences < Self.maxSilences
    }

    /// Lends the newest snapshot without acting as a leader. The peer checks by its hash that it belongs to its own
    /// log.
    private func lendSnapshot(of group: Group, atLeast: LogIndex, to member: MemberID) {
        guard let mark = group.checkpoint.durable, mark.index >= atLeast, self.judge.mayLend(mark.index, of: group)
        else {
            return
        }
        self.beginSending(group, to: member, isLent: true)
    }

    /// A peer that repairs a snapshot file wants bytes of it. Any replica with that file may answer.
    func receiveSnapshotBlocksWanted(_ id: GroupID, index: LogIndex, offset: UInt64, from member: MemberID) {
        guard self.table.entrance(id) != nil else { return }
        guard let group = self.table.wake(id), self.judge.mayLendBlocks(index, of: group) else {
            return self.snapshotLent(id, index: index, offset: offset, bytes: nil, for: member)
        }
        self.effects.snapshots.append(.lend(id, index: index, offset: offset, to: member))
    }

    package func snapshotLent(
        _ id: GroupID, index: LogIndex, offset: UInt64, bytes: [UInt8]?, for member: MemberID
    ) {
        self.effects.messages.append(
            (member.node, .snapshotBlocks(group: id, index: index, offset: offset, bytes: bytes ?? [])))
    }

    /// A replica has lost its state, or entries that nobody has in its log any more.
    func receiveSnapshotWanted(_ id: GroupID, atLeast: LogIndex, from member: MemberID) {
        guard let group = self.table.wake(id), !group.outgoing.contains(where: { $0.to == member }) else { return }
        guard group.isLeader, !group.replica.isRecovering else {
            return self.lendSnapshot(of: group, atLeast: atLeast, to: member)
        }
        guard let mark = group.checkpoint.durable, mark.index >= atLeast, self.judge.mayLend(mark.index, of: group)
        else {
            // This node's snapshot is too old for the peer's log, or is bad itself. A new one is taken, and the peer
            // asks again.
            group.checkpoint.isWanted = true
            return
        }
        self.beginSending(group, to: member)
    }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            try require(
                group.outgoing.allSatisfy { transfer in group.outgoing.count { $0.to == transfer.to } == 1 },
                "a peer is sent two snapshots at once")
        }
    }
}
