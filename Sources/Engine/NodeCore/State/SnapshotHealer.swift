import Catalog
import Formats
import PageStore
package import Replication

/// What a group does about a snapshot file of its own that is bad.
struct SnapshotHealing {
    enum Stage {
        /// The file is made anew: what is bad in it comes from peers that have the same snapshot.
        case rebuilding
        /// No peer has that snapshot, so another snapshot takes its place.
        case replacing
    }

    /// The mark of the bad file.
    var mark: SnapshotMark
    /// True if the group has no state to serve from until the healing ends. False if the state is in memory, and only
    /// its file is bad.
    var lacksState: Bool
    /// True if the file is damaged. False if it is intact, but its state is not the majority's (see `Divergence`).
    var isOfRot = true
    let began: Instant
    var stage: Stage
    /// Whether frames of the old file are reused if their checksums match. This is turned off once such frames have
    /// failed to make a valid snapshot.
    var usesOld = true
    /// Where the wanted frame begins in the file, and the offset of the next byte to fetch.
    var frame: UInt64 = 0
    var offset: UInt64 = 0
    /// The peer that was last asked for the frame, and when. Nil if there is no peer to ask.
    var asked: (member: MemberID, at: Instant)?
    /// The disk is working on the file, so no peer is asked meanwhile.
    var isWithDisk = false
    /// The peers that cannot supply the wanted frame.
    var refused: [MemberID] = []
    /// When a replacement was last requested, and when the present stage began.
    var leaderAsked: Instant?
    var stageBegan: Instant
    /// The scrubber found the damage, so the repair enters the scrubber's counts.
    var isScrubbed = false
    /// Every peer within reach was asked, and none has what is bad here.
    var hasNoSource = false
    /// It has been reported that no peer can help.
    var isHopeless = false
}

/// Repairs or replaces bad snapshot files.
///
/// No wrong byte is ever loaded: a file is read back only if all its checksums are right and its mark is the one that
/// the journal names. Bad parts are first fetched from any peer with the same snapshot, since equal states give equal
/// files. If no peer has it, a newer snapshot of the leader's replaces the whole file. The pages that a file names are
/// treated as its last part. A state with bad pages goes on serving from its good ones until a replacement has arrived.
///
/// A replica without a state still votes, because votes depend on its log, which is intact. It lets others stand first
/// (`Replica.isReluctant`). If it wins all the same, as its log may be the best, it commits that log, confirms reads
/// for others, and hands over. So a lost state never stops an election, and no client is served from it.
package final class SnapshotHealer: CorePart {
    /// A peer that is silent for this long is asked again, or passed over.
    private static let patience = Nanoseconds.seconds(1)
    /// After this long without a replacement, the peers are asked for blocks again, since one that has them may be
    /// back.
    private static let roundOfStage = Nanoseconds.seconds(5)

    private let book: IncidentBook
    private let checkpoints: CheckpointWriter
    private let loader: StateLoader

    init(_ table: GroupTable, book: IncidentBook, checkpoints: CheckpointWriter, loader: StateLoader) {
        self.book = book
        self.checkpoints = checkpoints
        self.loader = loader
        super.init(table)
    }

    // MARK: Beginnings

    /// The load with this number could not read its file, in whole or in part.
    package func snapshotUnreadable(_ id: GroupID, number: UInt64, reason: String) {
        guard let group = self.table.wake(id), let incoming = group.incoming, incoming.loadNumber == number,
            incoming.machine != nil
        else { return }
        let index = incoming.mark.index
        group.incoming = nil
        if incoming.from != self.configuration.me {
            // The file has just come from a peer, so it needs no healing. The peer is told to send it again.
            self.effects.events.append(.snapshotDamaged(id, index, reason))
            return self.loader.reply(.damaged, to: incoming.from, group: id, index: index, nextOffset: 0)
        }
        if group.healing != nil {
            // Either the rebuilt file has frames with valid checksums but wrong contents, or this has happened:
            //
            // 1. The file is bad, and being rebuilt beside a state that is served from.
            // 2. The log is cut, and that state dropped: the file is wanted now. The empty state must not be taken for it.
            group.healing!.mark = incoming.mark
            group.healing!.lacksState = true
            return self.startAgain(group)
        }
        self.beginHealing(group, incoming.mark, lacksState: true, reason: reason)
    }

    /// The scrubber has found a finished file bad. The damage enters the scrubber's counts.
    func snapshotScrubbed(_ id: GroupID, index: LogIndex, reason: String) {
        guard let group = self.table.wake(id), group.healing == nil else { return }
        self.snapshotRotten(id, index: index, reason: reason)
        group.healing?.isScrubbed = true
        if group.healing != nil { self.book.countRot(found: 1) }
        self.effects.wantsTurn = true
    }

    /// A finished file is bad.
    package func snapshotRotten(_ id: GroupID, index: LogIndex, reason: String) {
        // Only the snapshot that counts needs a repair. An older file is obsolete, and one that is coming in will
        // replace this one.
        guard let group = self.table.wake(id), group.healing == nil, group.incoming == nil,
            let mark = group.checkpoint.durable, mark.index == index
        else { return }
        self.beginHealing(group, mark, lacksState: false, reason: reason)
    }

    private func beginHealing(
        _ group: Group, _ mark: SnapshotMark, lacksState: Bool, reason: String
    ) {
        self.effects.events.append(.snapshotDamaged(group.id, mark.index, reason))
        self.book.damaged(.rot)
        group.healing = SnapshotHealing(
            mark: mark, lacksState: lacksState, began: self.now, stage: .replacing, stageBegan: self.now)
        self.beginStage(.rebuilding, of: group)
    }

    /// Asks for the leader's snapshot, because the group has no state and this disk has none to rebuild it from.
    func beginReplacing(_ group: Group, _ mark: SnapshotMark) {
        group.healing = SnapshotHealing(
            mark: mark, lacksState: true, isOfRot: false, began: self.now, stage: .replacing, stageBegan: self.now)
        self.beginStage(.replacing, of: group)
    }

    private func beginStage(_ stage: SnapshotHealing.Stage, of group: Group) {
        guard group.healing != nil else { return }
        group.healing!.stage = stage
        group.healing!.stageBegan = self.now
        group.healing!.asked = nil
        group.healing!.refused = []
        group.healing!.leaderAsked = nil
        group.healing!.isWithDisk = stage == .rebuilding
        switch stage {
        case .rebuilding:
            group.healing!.frame = 0
            group.healing!.offset = 0
            self.effects.snapshots.append(
                .repair(group.id, group.healing!.mark, usesOld: group.healing!.usesOld))
        case .replacing:
            self.effects.snapshots.append(.abandonRepair(group.id))
            self.askForReplacement(of: group)
        }
    }

    /// Rebuilds the file once more, without the old file's frames. If that was tried too, asks for a replacement.
    private func startAgain(_ group: Group) {
        guard let healing = group.healing else { return }
        group.healing!.usesOld = false
        self.beginStage(healing.usesOld ? .rebuilding : .replacing, of: group)
    }

    // MARK: Rebuilding

    /// The rebuilding of a file has come as far as `frame`, and needs a peer's bytes from `offset` on.
    package func snapshotRepairNeeds(_ id: GroupID, index: LogIndex, frame: UInt64, offset: UInt64) {
        guard let group = self.table.wake(id), let healing = group.healing, healing.mark.index == index,
            healing.stage == .rebuilding
        else { return }
        group.healing!.isWithDisk = false
        if frame > healing.frame {
            group.healing!.refused = []
        } else if offset <= healing.offset, let asked = healing.asked {
            // The rebuild has not advanced, so the peer's bytes failed their checksum: its own file is bad there too.
            group.healing!.refused.append(asked.member)
        }
        group.healing!.frame = frame
        group.healing!.offset = offset
        self.askForBlocks(of: group)
    }

    private func askForBlocks(of group: Group) {
        guard let healing = group.healing, healing.stage == .rebuilding, !healing.isWithDisk else { return }
        let candidates = self.roster.peers.filter { $0.isConnected && !healing.refused.contains($0.member) }.map(
            \.member)
        guard let member = candidates.first(where: { $0 == healing.asked?.member }) ?? candidates.first else {
            group.healing!.asked = nil
            let hasAsked = self.roster.peers.contains { healing.refused.contains($0.member) }
            // If no peer has been asked, they are only not connected yet, and the repair waits for them.
            guard hasAsked || self.roster.peers.isEmpty else { return }
            group.healing!.hasNoSource = true
            // No peer can supply the frame. The old file may have had valid frames of another snapshot, so the next
            // attempt does without them.
            return hasAsked ? self.startAgain(group) : self.beginStage(.replacing, of: group)
        }
        // Another peer begins at the start of the frame, so that a bad frame can be blamed on one peer.
        if member != healing.asked?.member { group.healing!.offset = healing.frame }
        group.healing!.asked = (member, self.now)
        self.effects.messages.append(
            (
                member.node,
                .snapshotBlocksWanted(group: group.id, index: healing.mark.index, offset: group.healing!.offset)
            ))
    }

    func receiveSnapshotBlocks(
        _ id: GroupID, index: LogIndex, offset: UInt64, bytes: [UInt8], from member: MemberID
    ) {
        // Only the answer to the latest question is taken. A late one would be written at the wrong place.
        guard let group = self.table.wake(id), let healing = group.healing, healing.stage == .rebuilding,
            !healing.isWithDisk, healing.mark.index == index, healing.asked?.member == member,
            healing.offset == offset
        else { return }
        guard !bytes.isEmpty else {
            group.healing!.refused.append(member)
            return self.askForBlocks(of: group)
        }
        group.healing!.isWithDisk = true
        self.effects.snapshots.append(.lent(id, index: index, offset: offset, bytes))
    }

    /// The file is whole and durable again.
    package func snapshotRepaired(_ id: GroupID, index: LogIndex, bytes: Int) {
        guard let group = self.table.wake(id), let healing = group.healing, healing.mark.index == index,
            healing.stage == .rebuilding, group.incoming?.machine == nil
        else { return }
        self.book.repaired(
            healing.isOfRot ? .rot : .diverged, bytes: bytes,
            action: "snapshot of \(id) at \(index): \(bytes) bytes fetched")
        self.effects.events.append(.snapshotRepaired(id, index, bytes: bytes))
        // Nothing had to be fetched, so the snapshot has all pages intact, but not where the state looks for them. The
        // state is therefore loaded again from the snapshot.
        if !healing.lacksState, bytes == 0, group.hasBadPages, group.divergence == nil {
            self.giveUpState(of: group, for: healing.mark)
        }
        guard group.healing!.lacksState else { return self.finishHealing(of: group) }
        group.healing!.isWithDisk = true
        group.incoming = IncomingSnapshot(
            mark: healing.mark, from: self.configuration.me, term: 0, size: 0, lastHeard: self.now,
            standing: group.checkpoint.standing)
        self.loader.load(group)
    }

    /// The disk refused the new file.
    package func snapshotRepairFailed(_ id: GroupID, index: LogIndex) {
        guard let group = self.table.wake(id), let healing = group.healing, healing.mark.index == index,
            healing.stage == .rebuilding
        else { return }
        self.beginStage(.replacing, of: group)
    }

    // MARK: Replacing

    private func askForReplacement(of group: Group) {
        guard let healing = group.healing, healing.stage == .replacing else { return }
        group.healing!.leaderAsked = self.now
        if self.wantsReplacement(group) {
            // A snapshot older than the base of this log would leave a gap, because the entries in between are gone.
            let least = healing.lacksState ? group.replica.log.baseIndex : group.checkpoint.durable?.index ?? 0
            if let leader = group.replica.leader, leader != self.configuration.me {
                self.effects.messages.append((leader.node, .snapshotWanted(group: group.id, atLeast: least)))
            }
        } else {
            self.table.requestCheckpoint(of: group)
        }
    }

    /// Whether the group needs a peer's snapshot, because a checkpoint of its own state would not help.
    func wantsReplacement(_ group: Group) -> Bool {
        guard let healing = group.healing else { return false }
        return healing.lacksState || healing.stage == .replacing && group.hasBadPages
    }

    /// Gives up a state with bad pages for the snapshot at `mark`, which may be older. That snapshot must already be on
    /// the disk with all its pages. Giving up the state earlier could go wrong like this:
    ///
    /// 1. One page is bad on all nodes. A follower gives its state up with the first piece of the leader's snapshot.
    /// 2. That page never comes, and the follower serves nothing any more.
    func giveUpState(of group: Group, for mark: SnapshotMark) {
        group.healing!.lacksState = true
        self.checkpoints.abandonCheckpoint(of: group)
        // A pending snapshot at this index shares its file with the one that has arrived. It is forgotten first, so
        // that the next line does not delete that file.
        group.checkpoint.dropPending { $0 == mark.index }
        self.checkpoints.dropPendingSnapshots(of: group, after: 0)
    }

    // MARK: Time

    func superviseHealing(of group: Group) {
        if group.healing == nil, group.hasBadPages, group.divergence == nil, let index = group.paged?.stored?.index {
            self.snapshotScrubbed(group.id, index: index, reason: "a page cannot be read")
        }
        guard let healing = group.healing else { return }
        if !healing.isHopeless, self.now - healing.began >= 2 * Self.roundOfStage || self.roster.peers.isEmpty,
            healing.stage == .replacing, healing.lacksState, group.incoming == nil
        {
            group.healing!.isHopeless = true
            self.effects.events.append(.snapshotLost(group.id, healing.mark.index))
        }
        switch healing.stage {
        case .rebuilding:
            guard !healing.isWithDisk else { return }
            if let asked = healing.asked {
                guard self.roster.silence(of: asked.member.node, since: asked.at) >= Self.patience else { return }
                // Ask another peer if there is one, and otherwise the same peer again.
                let others = self.roster.peers.filter {
                    $0.isConnected && $0.member != asked.member && !healing.refused.contains($0.member)
                }
                if let other = others.first {
                    group.healing!.asked = (other.member, self.now)
                    group.healing!.offset = healing.frame
                }
            }
            self.askForBlocks(of: group)
        case .replacing:
            // A peer's snapshot is on its way, and will end the healing.
            if let incoming = group.incoming, incoming.from != self.configuration.me { return }
            if self.now - healing.stageBegan >= Self.roundOfStage, !self.roster.peers.isEmpty {
                group.healing!.usesOld = true
                return self.beginStage(.rebuilding, of: group)
            }
            if self.now - (healing.leaderAsked ?? healing.began) >= Self.patience {
                self.askForReplacement(of: group)
            }
        }
    }

    // MARK: The end

    /// Ends the healing, because a state was loaded: from the repaired file, or from a snapshot that replaces it.
    func healed(_ group: Group, by mark: SnapshotMark) {
        guard let healing = group.healing else { return }
        if mark.index != healing.mark.index, healing.isOfRot {
            self.book.repaired(
                .rot, bytes: 0, action: "state of \(group.id) replaced by a snapshot at \(mark.index)")
        }
        self.finishHealing(of: group)
    }

    /// A newer snapshot of this replica's own state counts, so the bad file is no longer needed.
    func healedByCheckpoint(_ group: Group, at index: LogIndex) {
        guard let healing = group.healing, !healing.lacksState, index > healing.mark.index else { return }
        guard !group.hasBadPages else {
            // The new snapshot has inherited the bad pages, since they have not changed. It is now the one to repair.
            group.healing!.mark = group.checkpoint.durable!
            group.healing!.usesOld = true
            return self.beginStage(.rebuilding, of: group)
        }
        self.book.repaired(
            .rot, bytes: 0,
            action: "snapshot of \(group.id) at \(healing.mark.index) replaced by one at \(index)")
        self.finishHealing(of: group)
    }

    private func finishHealing(of group: Group) {
        guard let healing = group.healing else { return }
        group.healing = nil
        if healing.isScrubbed { self.book.countRot(repaired: 1) }
        self.effects.snapshots.append(.abandonRepair(group.id))
        guard healing.isOfRot else { return }
        self.book.settleRot()
        self.effects.events.append(.healed(group.id))
        self.effects.wantsTurn = true
    }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            try require(group.healing?.isOfRot != false || group.healing?.lacksState == true, "a refuted state is kept")
        }
    }
}
