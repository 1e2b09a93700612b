import Formats
import PageStore
import Replication

/// Serves the copies that peers make (`CopyFetcher`). Any replica keeps and sends the snapshot, if it has the same one. The
/// leader also sends the entries that follow it, and slows its writers for a copy that falls behind.
final class CopyLender: CorePart {
    /// A copy that has not told of its progress for so long is forgotten.
    private static let memory = Nanoseconds.seconds(10)
    /// An answer with entries may be as large as this many pieces of a snapshot. The entries have to keep up with the
    /// writers, and the snapshot can take its time.
    private static let piecesInAnswer = 4

    private let disks: DiskWatch
    private let bulk: BulkTraffic
    private let checkpoints: CheckpointWriter
    private let judge: StateJudge
    private let sender: SnapshotSender

    init(
        _ table: GroupTable, disks: DiskWatch, bulk: BulkTraffic, checkpoints: CheckpointWriter, judge: StateJudge,
        sender: SnapshotSender
    ) {
        self.disks = disks
        self.bulk = bulk
        self.checkpoints = checkpoints
        self.judge = judge
        self.sender = sender
        super.init(table)
    }

    // MARK: The snapshot

    func receive(_ progress: CopyProgress, from member: MemberID, in group: Group) {
        var copy = group.lent[member] ?? LentCopy(member: member, progress: progress, heardAt: self.now)
        if copy.progress.snapshot != progress.snapshot {
            copy.snapshot = nil
            copy.isUnreadable = false
        }
        copy.progress = progress
        copy.heardAt = self.now
        copy.snapshot = self.snapshot(for: copy, in: group)
        group.lent[member] = copy
        // After its last piece, a transfer stays open until the peer reports that the snapshot is installed.
        if progress.snapshot != 0, let transfer = group.outgoing.first(where: { $0.to == member }) {
            let hasOtherSource = progress.wantedOffset == nil && progress.bytesLeft > 0
            // A transfer of another snapshot, or one that the peer now gets elsewhere, would only take up the link.
            if hasOtherSource || transfer.mark.index != progress.snapshot { self.sender.stopSending(group, to: member) }
        }
        guard let snapshot = copy.snapshot else { return }
        self.roster.send(.holds(snapshot.mark.index), ofCopyOf: group.id, to: member.node)
        if let offset = progress.wantedOffset { self.sender.lend(snapshot, of: group, from: offset, to: member) }
    }

    /// This node's file of the snapshot that the copy is made of, if it may be sent.
    private func snapshot(for copy: LentCopy, in group: Group) -> LendableSnapshot? {
        let index = copy.progress.snapshot
        guard index != 0, !copy.isUnreadable, self.judge.mayLend(index, of: group) else { return nil }
        if let transfer = group.outgoing.first(where: { $0.to == copy.member && $0.mark.index == index }) {
            return LendableSnapshot(mark: transfer.mark, standing: transfer.standing, size: transfer.size)
        }
        // A disk that is short of room keeps no old file in case it is needed.
        if let kept = copy.snapshot, !self.disks.room.isShort(for: .contents) { return kept }
        // The peer joins pieces from several sources, so this file must have the very digest that the copy began with.
        guard let newest = group.newestSnapshot, newest.mark.index == index, let digest = copy.progress.digest,
            group.digests[self.configuration.me, index]?.digest == digest
        else { return nil }
        return newest
    }

    // MARK: Entries

    func receiveEntriesWanted(after index: LogIndex, hash: Hash128, from member: MemberID, in group: Group) {
        // Only the leader knows which entries are agreed, and one that is filling holes may lack some.
        guard group.isLeader, !group.replica.isRecovering, group.lent[member] != nil else { return }
        // Another hash means that the entry is compacted, or that the spool is of another log. Either way it cannot be
        // continued.
        guard group.replica.log.hash(at: index) == hash else { return self.refuse(after: index, to: member, in: group) }
        group.lent[member]?.progress.lastIndex = index
        group.lent[member]?.wantedAfter = index
        if index < group.replica.agreedIndex {
            self.bulk.want(.log(group.id), of: group.id, to: member.node)
        } else {
            _ = self.sendEntries(of: group, pieceBytes: 0, to: member)
        }
    }

    private func refuse(after index: LogIndex, to member: MemberID, in group: Group) {
        group.lent.outrun = (member, self.now)
        self.roster.send(.entriesGone(after: index), ofCopyOf: group.id, to: member.node)
    }

    /// Answers the peer's question for entries, and returns their bytes. Nil if it has asked for none.
    func sendEntries(of group: Group, pieceBytes: Int, to member: MemberID) -> Int? {
        guard let index = group.lent[member]?.wantedAfter else { return nil }
        group.lent[member]?.wantedAfter = nil
        // The question has waited for its turn on the link, so this node may have ceased to lead, or compacted its log.
        guard group.isLeader, !group.replica.isRecovering else { return 0 }
        guard index >= group.replica.log.baseIndex else {
            self.refuse(after: index, to: member, in: group)
            return 0
        }
        // Only agreed entries are sent, because a spool cannot be truncated.
        let agreed = group.replica.agreedIndex
        // The answer must be small compared with the log's limit, because the peer takes it into its log whole.
        let limit = min(Self.piecesInAnswer * pieceBytes, group.replica.configuration.maxLogBytes / 8)
        var entries: [Entry] = []
        var bytes = 0
        var last = index
        while last < agreed, bytes < limit {
            last += 1
            let entry = group.replica.entry(at: last)
            entries.append(entry)
            bytes += entry.payload.count + 128
        }
        let answer = CopyMessage.Body.entries(term: group.replica.term, after: index, areAll: last >= agreed, entries)
        self.roster.send(answer, ofCopyOf: group.id, to: member.node)
        return bytes
    }

    // MARK: The end

    /// Forgets a peer's copy. The leader then finds out anew what the peer has, unless its own snapshot is still on its
    /// way and of use.
    func forget(copyBy member: MemberID, in group: Group) {
        guard let progress = group.lent[member]?.progress else { return }
        group.lent[member] = nil
        // The replica's next entries must stay in the log until the leader has found out where to go on.
        if group.isLeader, progress.snapshot == 0 {
            group.lent.ended.append(EndedCopy(member: member, lastIndex: progress.lastIndex))
        }
        if let transfer = group.outgoing.first(where: { $0.to == member }) {
            guard transfer.isLent || transfer.mark.index < group.replica.log.baseIndex else { return }
            self.sender.stopSending(group, to: member)
        }
        group.replica.snapshotFailed(to: member, now: self.now, into: &group.effects)
    }

    /// At each tick, forgets silent copies, follows ended ones, and updates the pressure on writers.
    func superviseCopies(of group: Group) {
        guard !group.lent.isIdle else { return }
        for copy in group.lent.all where self.roster.silence(of: copy.member.node, since: copy.heardAt) > Self.memory {
            self.forget(copyBy: copy.member, in: group)
        }
        for copy in group.lent.ended { self.follow(copy, in: group) }
        var lent = group.lent
        lent.sample(now: self.now) { self.gap(of: $0, in: group) }
        group.lent = lent
    }

    /// Notes how far the replica of an ended copy has come, until it has caught up or this log cannot help it any more.
    private func follow(_ copy: EndedCopy, in group: Group) {
        let match = group.replica.matchIndex(of: copy.member)
        let reached = max(match, copy.lastIndex)
        group.lent.ended.removeAll { $0.member == copy.member }
        guard group.isLeader, !self.roster.isGone(copy.member), reached >= group.replica.log.baseIndex else { return }
        if match < copy.lastIndex || group.replica.isBehind(copy.member) {
            group.lent.ended.append(EndedCopy(member: copy.member, lastIndex: reached))
        } else {
            group.lent.releaseWriters()
        }
    }

    /// The bytes of log that a copy has yet to fetch or to apply, if they are enough to slow writers for. A copy whose node
    /// is away would gain nothing by that.
    private func gap(of copy: LentCopy, in group: Group) -> Int? {
        guard group.isLeader, !self.roster.isGone(copy.member) else { return nil }
        let unfetched =
            group.replica.estimatedBytes(after: min(copy.progress.lastIndex, group.replica.agreedIndex))
            - group.replica.estimatedBytes(after: group.replica.agreedIndex)
        let unapplied = copy.progress.snapshot == 0 ? Int(copy.progress.bytesLeft) : 0
        let gap = unfetched + unapplied
        return gap > self.checkpoints.keptBytes(of: group) / 4 ? gap : nil
    }
}
