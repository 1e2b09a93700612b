import Formats
import PageStore
package import Replication

/// Makes a copy of a group for a replica whose log ends before the leader's begins
/// (docs/decisions/0088-the-receiver-drives.md).
///
/// 1. The first piece of the leader's snapshot begins the copy. The rest comes from any peer that has the same digest.
/// 2. Meanwhile the leader's agreed entries go into a spool on this disk. So peers keep only those that it lacks.
/// 3. The snapshot is installed, and the replica takes the spool's entries. If they are many, it takes them without its
///    journal, and writes one snapshot at the end (`Replica+Detached`).
/// 4. The copy ends, and the leader finds the replica close behind.
///
/// Until then the replica acknowledges only entries that were agreed without it, so it counts for no quorum. A copy can be
/// given up at any step: the leader then offers its newest snapshot.
package final class CopyFetcher: CorePart {
    private static let progressInterval = Nanoseconds.milliseconds(500)
    /// A question for entries is repeated after so long.
    private static let patience = Nanoseconds.seconds(1)
    /// How long a copy waits for a peer that holds its snapshot, while a leader could offer another.
    private static let patienceForHolder = Nanoseconds.seconds(5)

    private let journal: JournalBatcher
    private let disks: DiskWatch
    private let memory: MemoryKeeper
    private let checkpoints: CheckpointWriter
    private var lastNumber: UInt64 = 0

    init(
        _ table: GroupTable, journal: JournalBatcher, disks: DiskWatch, memory: MemoryKeeper,
        checkpoints: CheckpointWriter
    ) {
        self.journal = journal
        self.disks = disks
        self.memory = memory
        self.checkpoints = checkpoints
        super.init(table)
    }

    // MARK: Beginning and end

    /// Begins a copy at the first piece of a snapshot. No spool is needed if that piece is the whole snapshot, or if
    /// this log already reaches it.
    func considerBeginning(with piece: SnapshotPiece, from leader: MemberID, in group: Group) {
        // A piece with the term 0 is lent, and no leader has vouched that it belongs to the group's log.
        guard group.copying == nil, piece.term != 0, piece.bytes.count < piece.size, self.hasRoomForSpool,
            self.roster.drivesCopies(with: leader.node), Self.needs(piece.mark, group)
        else { return }
        let said = group.digests[leader, piece.mark.index]
        // A digest of another entry, or in another format, would differ even from that of a correct snapshot.
        let isComparable = said?.entryHash == piece.mark.hash && said?.form == StateDigest.form
        self.lastNumber += 1
        group.copying = IncomingCopy(
            of: piece, from: leader, digest: isComparable ? said?.digest : nil, number: self.lastNumber, now: self.now)
        self.tellProgress(of: group)
        self.askForEntries(of: group)
    }

    private static func needs(_ mark: SnapshotMark, _ group: Group) -> Bool {
        mark.index > group.replica.commitIndex && !group.replica.holds(mark)
    }

    private var hasRoomForSpool: Bool { self.disks.disk.isWell && !self.disks.room.isShort(for: .contents) }

    /// Ends the copy and drops its spool. A snapshot that is on its way is left alone, because the leader may still
    /// complete it.
    func end(copyOf group: Group) {
        guard group.copying.take() != nil else { return }
        self.effects.snapshots.append(.dropSpool(group.id))
        // This message must follow the reply that the snapshot is installed, which also waits for the journal.
        for node in self.lenders { self.journal.sendWhenDurable(.copy(CopyMessage(group.id, .ended)), to: node) }
        self.effects.wantsTurn = true
    }

    private var lenders: [NodeID] {
        self.roster.peers.filter(\.isConnected).map(\.member.node).filter(self.roster.drivesCopies)
    }

    private func leader(of group: Group) -> MemberID? {
        group.replica.leader.flatMap { self.roster.isGone($0) ? nil : $0 }
    }

    /// A copy needs room for its spool, and a leader that can send entries for it. Until its snapshot is installed, it
    /// also needs a peer that holds that snapshot, and a log that has not reached it by itself.
    private func canGoOn(_ copy: IncomingCopy, _ group: Group) -> Bool {
        guard !group.isLeader, self.hasRoomForSpool else { return false }
        if let leader = self.leader(of: group), !self.roster.drivesCopies(with: leader.node) { return false }
        guard let taken = copy.takenIndex else {
            let isLoading = group.incoming?.machine != nil
            let silence = self.roster.silence(of: copy.source.node, since: copy.hopedAt)
            return Self.needs(copy.mark, group) && (isLoading || silence < Self.patienceForHolder)
        }
        // If the log has gone on by itself, the leader's appends reach it.
        return group.isSound && group.healing == nil && group.replica.lastIndex == taken
    }

    // MARK: Each tick

    func superviseCopy(of group: Group) {
        guard group.copying != nil else { return }
        // Without a leader nobody could offer another snapshot, so the copy goes on waiting for a holder.
        if self.leader(of: group) == nil { group.copying?.hopedAt = self.now }
        guard self.canGoOn(group.copying!, group) else { return self.end(copyOf: group) }
        let hasNewSource = group.incoming?.machine == nil && group.copying!.changeSource(by: self.roster)
        self.effects.marks.reach(.copyChangedSource, if: hasNewSource && !group.copying!.isInstalled)
        if hasNewSource || self.now - (group.copying!.toldAt ?? self.now) >= Self.progressInterval {
            self.tellProgress(of: group)
        }
        self.askForEntries(of: group)
    }

    private func tellProgress(of group: Group) {
        guard let copy = group.copying else { return }
        var progress = CopyProgress(
            snapshot: 0, digest: nil, lastIndex: copy.spool.lastIndex, bytesLeft: UInt64(copy.spool.unreadBytes))
        var offset: UInt64?
        if !copy.isInstalled {
            let received = group.incoming?.mark == copy.mark ? min(group.incoming!.nextOffset, copy.size) : 0
            progress.snapshot = copy.mark.index
            progress.digest = copy.digest
            progress.bytesLeft = copy.size - received
            offset = received < copy.size ? received : nil
        }
        for node in self.lenders {
            progress.wantedOffset = node == copy.source.node ? offset : nil
            self.roster.send(.progress(progress), ofCopyOf: group.id, to: node)
        }
        group.copying?.toldAt = self.now
    }

    // MARK: The snapshot

    /// Whether a piece that comes in no leader's name belongs to the copy.
    func accepts(_ piece: SnapshotPiece, in group: Group) -> Bool {
        group.copying?.mark == piece.mark && group.copying?.confirmedTerm == group.replica.term
            && group.replica.mayTakeSnapshot
    }

    func receiveHolds(_ index: LogIndex, from member: MemberID, in group: Group) {
        if group.copying?.mark.index == index { group.copying?.noteHolder(member, now: self.now) }
    }

    func installed(_ mark: SnapshotMark, in group: Group) {
        // The spool continues only its own snapshot.
        guard group.copying?.mark == mark else { return self.end(copyOf: group) }
        group.copying?.takenIndex = mark.index
        self.tellProgress(of: group)
    }

    // MARK: Entries from the leader

    private func askForEntries(of group: Group) {
        guard let copy = group.copying, copy.spool.hasRoom, let leader = self.leader(of: group) else { return }
        if let asked = copy.asked, asked.leader == leader,
            self.roster.silence(of: leader.node, since: asked.at) < Self.patience
        {
            return
        }
        guard !self.isAboutToEnd(copy, group) else { return }
        group.copying?.asked = (leader, self.now)
        let question = CopyMessage.Body.entriesWanted(after: copy.spool.lastIndex, hash: copy.spool.lastHash)
        self.roster.send(question, ofCopyOf: group.id, to: leader.node)
    }

    /// Whether so little is left in the spool that the leader's own log will still have what follows it.
    private func isAboutToEnd(_ copy: IncomingCopy, _ group: Group) -> Bool {
        copy.isInstalled && copy.hasAllEntries && copy.confirmedTerm == group.replica.term && !group.replica.isDetached
            && copy.spool.unreadBytes <= self.stepBytes(of: group)
    }

    /// Spools entries from the leader of this replica's term. Others are ignored, because an earlier leader could still
    /// send entries that contradict the present one's.
    func receive(
        _ entries: [Entry], after index: LogIndex, areAll: Bool, in term: Term, from member: MemberID, for group: Group
    ) {
        guard group.copying?.spool.lastIndex == index, term == group.replica.term, member == group.replica.leader
        else { return }
        if !entries.isEmpty {
            // Entries that do not continue the spool by their hashes are of another log.
            guard let write = group.copying!.spool.append(entries) else { return self.end(copyOf: group) }
            self.effects.snapshots.append(write)
        }
        self.effects.marks.reach(.copyOutlastedLeader, if: group.copying!.confirmedTerm != term)
        group.copying?.confirmedTerm = term
        group.copying?.hasAllEntries = areAll
        group.copying?.asked = nil
        if !areAll { self.askForEntries(of: group) }
    }

    func receiveEntriesGone(after index: LogIndex, from member: MemberID, in group: Group) {
        if group.copying?.spool.lastIndex == index, member == group.replica.leader { self.end(copyOf: group) }
    }

    package func spoolWritten(_ id: GroupID, number: UInt64, hasFailed: Bool) {
        // A late result for an earlier spool must not be counted for this one.
        guard let group = self.table.wake(id), group.copying?.spool.number == number else { return }
        guard !hasFailed else { return self.end(copyOf: group) }
        group.copying?.spool.written()
    }

    // MARK: Entries from the spool

    /// The bytes that go from the spool into the log at once.
    private func stepBytes(of group: Group) -> Int { max(1, min(1 << 20, self.memory.maxLogBytes(of: group) / 16)) }

    /// Moves entries from the spool into the log. It is called after each turn's entries are applied.
    func advance(copyOf group: Group) {
        guard let copy = group.copying, copy.isInstalled else { return }
        guard self.canGoOn(copy, group) else { return self.end(copyOf: group) }
        if copy.spool.isEmpty {
            let isAbreast = copy.hasAllEntries || self.leader(of: group) == nil
            if isAbreast, !group.replica.isDetached { self.end(copyOf: group) }
            return
        }
        // The leader of a new term must first confirm that the spool belongs to its log.
        guard copy.confirmedTerm == group.replica.term else { return }
        // A long spool is applied without the journal. Otherwise the whole state would be written again for each log's
        // worth of entries.
        if !group.replica.isDetached, copy.spool.unreadBytes > self.memory.maxLogBytes(of: group) / 2 {
            self.checkpoints.abandonCheckpoint(of: group)
            group.replica.detachForCopy(now: self.now, into: &group.effects)
            self.effects.events.append(.appliesSpool(group.id, bytes: copy.spool.unreadBytes))
        }
        group.forgetAppliedEntries()
        let step = self.stepBytes(of: group)
        // The spool is read only as fast as its entries are applied, so that the log in memory stays small.
        guard !group.replica.isLogFull, group.replica.estimatedBytes(after: group.appliedIndex) < 2 * step,
            let read = group.copying!.spool.nextRead(of: step)
        else { return }
        self.effects.snapshots.append(read)
    }

    /// - Parameter bytes: nil if the disk could not read them.
    package func spoolRead(_ id: GroupID, number: UInt64, bytes: [UInt8]?) {
        guard let group = self.table.wake(id), let copy = group.copying, copy.spool.number == number else { return }
        let key = group.replica.configuration.hashKey
        let entries = bytes?.withUnsafeBytes { try? SpoolFormat.entries(in: $0, of: id, key: key) }
        guard let entries, self.canGoOn(copy, group), group.replica.takeAgreed(entries, into: &group.effects) else {
            return self.end(copyOf: group)
        }
        self.effects.marks.reach(.spoolApplied)
        group.copying?.spool.wasRead()
        group.copying?.takenIndex = group.replica.lastIndex
    }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            guard let copy = group.copying else { continue }
            try require(copy.takenIndex ?? 0 <= copy.spool.lastIndex, "a replica has entries that its spool never had")
        }
    }
}
