import Catalog
import Formats
import PageStore
package import Replication

package enum SnapshotOutlook {
    case ready(SnapshotMark)
    case underWay
    /// The disk has refused the last snapshot, or the replicas' states differ. The snapshot will be tried again.
    case hindered
    /// There is no such group.
    case gone
}

/// Decides when checkpoints are due, and writes their snapshots.
///
/// A checkpoint is an entry of the log, so that every replica takes its snapshot of the same state, and equal states
/// give equal files. The state is serialised shard by shard, in slices between other work. A write to a shard that is
/// not serialised yet serialises that shard first. Another thread writes the file.
package final class CheckpointWriter: CorePart {
    private let journal: JournalBatcher
    private let disks: DiskWatch
    private let memory: MemoryKeeper
    private var checkpointQueue = CheckpointQueue()
    /// Changes whenever `namedSnapshots` may have changed.
    package private(set) var namedSnapshotsVersion: UInt64 = 0

    init(_ table: GroupTable, journal: JournalBatcher, disks: DiskWatch, memory: MemoryKeeper) {
        self.journal = journal
        self.disks = disks
        self.memory = memory
        super.init(table)
    }

    func considerCheckpoint(of group: Group) {
        if self.isCheckpointDue(of: group) { self.checkpointQueue.add(group) }
    }

    /// Proposes as many of the due checkpoints as the queue lets begin.
    func proposeCheckpoints() {
        while let group = self.checkpointQueue.next(now: self.now) {
            // The group may have been closed, or have ceased to be due, while it waited in the queue.
            guard group.agenda != nil, self.isCheckpointDue(of: group),
                case .accepted = group.replica.propose(
                    .checkpoint, payload: group.checkpoint.isNextAwaited ? Checkpointer.awaitedPayload : [],
                    wall: self.table.timeOfNextEntry(in: group),
                    now: self.now, into: &group.effects)
            else { continue }
            group.checkpoint.isProposed = true
            group.isDue = true
            self.checkpointQueue.began(group, now: self.now)
        }
    }

    /// Whether this node leads the group, and enough has happened since the last checkpoint.
    private func isCheckpointDue(of group: Group) -> Bool {
        guard group.isLeader, group.replica.hasCommittedInTerm, !group.checkpoint.isProposed,
            group.checkpoint.running == nil, group.incoming == nil, group.hasState, !self.yieldsToBackup(group)
        else { return false }
        let age = self.now - group.checkpoint.lastAt
        let isDue =
            group.bytesSinceCheckpoint >= self.logDistance(of: group)
            || age >= Self.intervalForRoom && self.givesRoomBack(group)
            || age >= self.configuration.checkpointInterval && self.isWorthWriting(group)
        // Without news, a checkpoint would write the same state again.
        let hasNews = group.lastEffectiveIndex > group.checkpoint.lastIndex
        // All groups share the journal. So even a few entries of a quiet group, whatever their kind, keep every later
        // segment from being reused.
        let holdsJournal =
            self.journalSince(group) >= self.journalDistance(of: group)
            && group.appliedIndex > group.checkpoint.lastIndex
        let isWanted =
            group.checkpoint.isWanted && self.now - group.checkpoint.lastAt >= self.pauseBeforeWanted(of: group)
        // Even an idle state is compared from time to time, because memory can be corrupted.
        let isLong = self.now - group.checkpoint.lastAt >= self.configuration.comparisonInterval
        return holdsJournal || (isDue && hasNews) || isWanted || isLong
    }

    /// Whether a checkpoint waits for a backup that is about to pin the state. One that is needed or far overdue does
    /// not, so that backups cannot fill the log.
    private func yieldsToBackup(_ group: Group) -> Bool {
        self.now < group.checkpoint.reservedUntil && !group.checkpoint.isWanted
            && group.bytesSinceCheckpoint < 2 * self.logDistance(of: group)
            && self.journalSince(group) < 2 * self.journalDistance(of: group)
    }

    private static let intervalForRoom = Nanoseconds.seconds(5)
    private static let noteworthyShrinking = 4 << 20

    /// Whether a checkpoint would free room on the disk. A state that has shrunk takes less room only after a
    /// checkpoint, and until then room is also reserved for a database's changed pages.
    private func givesRoomBack(_ group: Group) -> Bool {
        guard let paged = group.paged else {
            return group.machine.usedMemory + Self.noteworthyShrinking < group.checkpoint.durableSize / 2
        }
        let storedBytes = (paged.stored?.count ?? 0) * PageName.pageBytes
        return paged.size + Self.noteworthyShrinking < storedBytes || !self.disks.room.isAmple(for: .tables)
    }

    /// Whether the interval alone justifies a checkpoint. A large state also needs enough changes, or one row a minute
    /// would cost a gigabyte a minute.
    private func isWorthWriting(_ group: Group) -> Bool {
        group.checkpoint.durableSize <= 128 << 20 || group.checkpoint.bytesSince >= group.checkpoint.durableSize / 32
    }

    /// How long after the last checkpoint a requested one may begin. The requester needs a snapshot that counts, so a
    /// snapshot that still awaits the others' digests gets time to be confirmed.
    private func pauseBeforeWanted(of group: Group) -> Nanoseconds {
        group.checkpoint.pending.isEmpty ? 0 : .seconds(5)
    }

    /// Lets a follower ask for a checkpoint when its journal has grown by twice the usual distance.
    ///
    /// The leader goes by its own journal, but a follower's may be longer. A faster disk takes the same log in more
    /// batches, each of which pads its last block, and what the journal held at the node's start counts too.
    func considerAskingForCheckpoint(of group: Group) {
        guard !group.isLeader, group.hasState, group.checkpoint.running == nil,
            group.appliedIndex > group.checkpoint.lastIndex,
            self.journalSince(group) >= 2 * self.journalDistance(of: group)
        else { return }
        self.table.requestCheckpoint(of: group, atMostEvery: .seconds(1))
    }

    /// Bytes of log from one checkpoint to the next. The distance grows with the state, so that checkpoints do not
    /// write several times as much as the log does. It is capped, the more so with little memory, because the log stays
    /// in memory until the checkpoint.
    private func logDistance(of group: Group) -> Int {
        let bytes = self.configuration.checkpointBytes
        let share = min(self.memory.maxLogBytes(of: group) / 4, max(self.configuration.maxMemory / 8, 4 << 20))
        return min(max(bytes, group.checkpoint.durableSize), bytes * 4, share)
    }

    /// Bytes of journal from one checkpoint to the next. This is measured apart from the log, because small batches
    /// take several times their log's bytes.
    ///
    /// The distance is at least the last snapshot's size. So a data directory stays within about twice its snapshot,
    /// and segments are reused instead of created, which would delay other syncs. On a disk that is down to its margin,
    /// the journal has to stay within that margin.
    private func journalDistance(of group: Group) -> Int {
        let affordable = self.disks.room.isShort(for: .contents) ? self.disks.room.margin / 4 : .max
        return max(min(self.configuration.checkpointBytes, affordable), group.checkpoint.durableSize)
    }

    private func journalSince(_ group: Group) -> Int { self.journal.bytes - group.checkpoint.journalBytes }

    func beginCheckpoint(_ group: Group, at entry: Entry) {
        group.checkpoint.reached(entry, now: self.now, journalBytes: self.journal.bytes)
        // Only one snapshot is written at a time. If the last one is not done yet, this checkpoint is skipped.
        // Nor is one taken between a command that was left out and its skip entry, since it would not show whether it
        // has that command's effect.
        guard group.checkpoint.running == nil, group.crashGuard?.awaitsSkipEntry != true else { return }
        guard !self.isDeepInSpool(group) else { return }
        // A state that is being rebuilt must take its snapshot at the disputed checkpoint, so no earlier snapshot may
        // be under way then. The exception is a checkpoint at which the others wait for a third opinion: without it,
        // they would never reach this replica's checkpoint.
        if let divergence = group.divergence, entry.index < divergence.index,
            !group.digests.awaitsMajority(at: entry.index)
        {
            return
        }
        let mark = SnapshotMark(
            index: entry.index, term: entry.term, hash: entry.hash, time: entry.time,
            membership: group.replica.membership(at: entry.index))
        group.checkpoint.begin(mark)
        self.effects.events.append(.checkpointBegun(group.id, entry.index))
        self.effects.snapshots.append(.begin(group.id, mark))
        // The sessions are written first and at once, because they change with every entry. They are usually small.
        for block in group.sessions.encodedBlocks() { self.hand(block, of: group) }
        group.machine.beginCheckpoint()
    }

    /// Serialises one more block in this turn, if the disk keeps up and the checkpoint's pace allows it.
    func pumpCheckpoint(_ group: Group) {
        guard case .some = group.checkpoint.running, !group.checkpoint.isSerialised, self.mayPump(group) else { return }
        if let stretch = group.paged?.nextPages(maxBytes: self.configuration.snapshotBlockBytes) {
            self.hand(.pages(group.id, stretch), bytes: stretch.bytes, of: group)
            if self.mayPump(group) { self.effects.wantsTurn = true }
            return
        }
        let block = group.machine.nextBlock(maxBytes: self.configuration.snapshotBlockBytes)
        if !block.bytes.isEmpty { self.hand(block.bytes, of: group) }
        if block.isLast {
            group.checkpoint.serialised()
            self.effects.snapshots.append(.finish(group.id))
        } else if self.mayPump(group) {
            self.effects.wantsTurn = true
        }
    }

    private func mayPump(_ group: Group) -> Bool {
        group.checkpoint.blocksInFlight < self.configuration.maxSnapshotBlocksInFlight
            && group.checkpoint.runningSize
                < self.checkpointAllowance(
                    of: group, stateBytes: group.paged?.checkpointBytes ?? group.machine.usedMemory)
    }

    /// How many bytes of the running checkpoint may have been written by now.
    ///
    /// A checkpoint competes with the clients' writes for disk and processor, on all nodes at once. So it is spread
    /// over at least a quarter of the interval, or over half of the log until the next checkpoint, whichever ends
    /// first. Small states are written at once.
    private func checkpointAllowance(of group: Group, stateBytes: Int) -> Int {
        // If the next checkpoint has already come and was skipped, this one is late, and goes at full speed.
        guard let mark = group.checkpoint.running, mark.index >= group.checkpoint.lastIndex else { return .max }
        // Pacing would prolong an outage if this state is in doubt, or if the others differ and wait for this digest. A
        // detached replica also hurries, because it counts as a copy again only after this snapshot.
        guard group.divergence == nil, !group.replica.isDetached, !group.digests.isDisputed(at: mark.index) else {
            return .max
        }
        // Pacing would also hold up writes that wait for the memory that this checkpoint frees.
        if group.paged != nil, self.memory.budget.states >= self.configuration.maxMemory { return .max }
        if self.memory.budget.wantsCheckpoint(of: group) { return .max }
        let time = max(1, self.configuration.checkpointInterval / 4, Nanoseconds(stateBytes) * Self.quietPace)
        // A replayed checkpoint is credited with the time that has passed in the log. Otherwise a node that restarts
        // often would never finish one.
        let logged = Double(group.appliedTime.nanoseconds) - Double(mark.time.nanoseconds)
        let byTime = max(Double(self.now - group.checkpoint.lastAt), logged) / Double(time)
        let byLog = Double(group.bytesSinceCheckpoint) / Double(max(1, self.logDistance(of: group) / 2))
        let byJournal = Double(self.journalSince(group)) / Double(max(1, self.journalDistance(of: group) / 2))
        let share = max(byTime, byLog, byJournal)
        let awaited = group.checkpoint.isAwaited ? Int(self.now - group.checkpoint.lastAt) / Self.awaitedPace : 0
        return (1 << 20) + awaited + (share >= 1 ? Int.max / 2 : Int(share * Double(stateBytes)))
    }

    /// Nanoseconds per byte if somebody waits for the snapshot: about 64 MB a second.
    private static let awaitedPace = 15
    /// Nanoseconds per byte if nothing is urgent: about 16 MB a second.
    private static let quietPace: Nanoseconds = 60

    private func hand(_ block: [UInt8], of group: Group) {
        self.hand(.block(group.id, block), bytes: block.count, of: group)
    }

    private func hand(_ action: SnapshotRequest, bytes: Int, of group: Group) {
        group.checkpoint.handed(bytes: bytes)
        self.effects.snapshots.append(action)
    }

    // MARK: Inputs from the snapshot files

    package func snapshotBlockWritten(_ id: GroupID) {
        guard let group = self.table.wake(id) else { return }
        group.checkpoint.blockWritten()
    }

    func groupClosed(_ group: Group) {
        self.namedSnapshotsVersion += 1
        if group.checkpoint.running != nil { self.effects.snapshots.append(.abandon(group.id)) }
    }

    /// Gives up the running snapshot, because the state that it is taken of is about to be dropped.
    func abandonCheckpoint(of group: Group) {
        guard group.checkpoint.running != nil else { return }
        if !group.checkpoint.isSerialised {
            group.machine.cancelCheckpoint()
            self.effects.snapshots.append(.abandon(group.id))
        }
        group.checkpoint.end()
    }

    /// The disk has refused the snapshot. The log stays as it is, and `LogLimit` asks for another checkpoint.
    package func snapshotFailed(_ id: GroupID, index: LogIndex) {
        // A late result for a snapshot that was abandoned must not end the one that is running.
        guard let group = self.table.wake(id), let mark = group.checkpoint.running, mark.index == index else { return }
        if !group.checkpoint.isSerialised { group.machine.cancelCheckpoint() }
        group.checkpoint.end()
        self.snapshotTried(group, isDurable: false)
    }

    /// Makes a snapshot the newest that counts: records it in the journal, and drops the entries that no peer is about
    /// to need.
    func adopt(_ mark: SnapshotMark, _ standing: SnapshotStanding, of group: Group) {
        self.name(mark, standing, of: group)
        self.effects.records.append(.snapshot(group.id, mark, standing))
        self.journal.addMark(of: group.id, at: mark.index)
        self.compactLog(of: group, at: mark)
        self.considerAttaching(group, after: mark)
        self.restOnSnapshot(group)
    }

    /// Makes a paged state read its pages from the snapshot that counts, because peers can repair only that one. A
    /// state that is being rebuilt switches once it has reached that snapshot's index.
    func restOnSnapshot(_ group: Group) {
        guard let pages = group.checkpoint.pages, let state = group.paged, state.stored?.index ?? 0 < pages.index,
            group.applyLimit != nil, group.appliedIndex >= pages.index
        else { return }
        state.rest(on: pages)
        group.countedMemory = state.usedMemory
    }

    /// Drops the unconfirmed snapshots after `index`, when the log is cut there or the state is rebuilt.
    ///
    /// A rebuilt state passes its checkpoints again. If their old snapshots stayed pending, each would be listed twice.
    /// Its file would be deleted with the older listing, and the newer one would come to count without a file.
    func dropPendingSnapshots(of group: Group, after index: LogIndex) {
        for pending in group.checkpoint.pending where pending.mark.index > index {
            self.effects.snapshots.append(.drop(group.id, index: pending.mark.index))
        }
        group.checkpoint.dropPending { $0 > index }
    }

    /// The most bytes of log before a snapshot that are kept for the archive, and for peers that merely lag.
    func keptBytes(of group: Group) -> Int {
        min(self.configuration.checkpointBytes * 2, self.memory.maxLogBytes(of: group) / 4)
    }

    /// Drops the log that the snapshot at `mark` covers, except what peers still need.
    ///
    /// A peer that is catching up would need another snapshot if it missed one entry. So its entries stay longer than
    /// others, and are dropped only before they can hold up a write.
    func compactLog(of group: Group, at mark: SnapshotMark) {
        let usual = self.compactionIndex(of: group, mark)
        let reached = self.indexesOfCatchUps(in: group).filter { $0 >= group.replica.log.baseIndex }
        let index = reached.reduce(usual, min)
        group.replica.compact(through: index, mark: mark)
        // The room is judged only now, so that entries which no peer needs do not count against those that one does.
        group.bound.keepsLogForCatchUp = index < usual && self.memory.hasRoomForCatchUp(group)
        if index < usual, !group.bound.keepsLogForCatchUp { group.replica.compact(through: usual, mark: mark) }
    }

    /// For each peer that is catching up, the entry after which it needs this log. A copy needs only what it has yet to
    /// fetch. A peer of release 0.9.0 has no spool, so it needs all that follows its snapshot.
    private func indexesOfCatchUps(in group: Group) -> [LogIndex] {
        var indexes = group.lent.all.filter { !self.roster.isGone($0.member) }.map(\.progress.lastIndex)
        indexes += group.lent.ended.map(\.lastIndex)
        for peer in self.roster.peers
        where !self.roster.drivesCopies(with: peer.member.node) && !peer.isSuspected
            && group.replica.isBehind(peer.member)
        {
            let snapshot = group.outgoing.first { $0.to == peer.member && $0.hasBegun }?.mark.index
            let reached = snapshot ?? group.replica.matchIndex(of: peer.member)
            if reached > 0 { indexes.append(reached) }
        }
        return indexes
    }

    /// The index through which the log may be dropped, given a snapshot at `mark`. Entries stay for a peer that lags a
    /// little, because they are cheaper than a snapshot for both sides. Every replica keeps what is not archived yet,
    /// since any of them may lead next.
    private func compactionIndex(of group: Group, _ mark: SnapshotMark) -> LogIndex {
        var wanted = group.lent.all.reduce(mark.index) { min($0, $1.progress.lastIndex) }
        if group.isLeader {
            for peer in self.roster.peers
            where peer.isConnected && group.lent[peer.member] == nil
                && group.placement?.holders.contains(peer.member.node) ?? true
            {
                let snapshot = group.outgoing.first { $0.to == peer.member }?.mark.index
                wanted = min(wanted, snapshot ?? group.replica.matchIndex(of: peer.member))
            }
        }
        let reach = self.keptBytes(of: group)
        // The tail that is always kept scales with the group's own log. With a fixed size, a hundred groups would keep
        // a hundred times as much as one.
        let full = self.configuration.checkpointBytes
        let little = min(min(max(group.replica.logBytes, full / 64), full) / 16, reach)
        var index = mark.index
        var bytes = 0
        while index >= group.replica.log.firstIndex {
            let entry = group.replica.entry(at: index)
            bytes += entry.payload.count + 256
            let isWanted = index > wanted || self.table.archiveDemand.keeps(entry)
            guard bytes < little || (isWanted && bytes < reach) else { break }
            index -= 1
        }
        return index
    }

    /// The pause between two attempts doubles with each that fails, up to the interval of checkpoints.
    private func snapshotPause(of group: Group) -> Nanoseconds {
        let longest = self.configuration.checkpointInterval
        return min(longest, max(longest / 60, 1) << UInt64(min(group.bound.failures, 6)))
    }

    private func mayTry(_ group: Group) -> Bool {
        guard group.checkpoint.running == nil, group.hasState else { return false }
        let last = max(group.checkpoint.lastAt, group.bound.triedAt ?? group.checkpoint.lastAt)
        return self.now - last >= self.snapshotPause(of: group)
    }

    func askForSnapshot(of group: Group) {
        if self.mayTry(group) { self.table.requestCheckpoint(of: group, atMostEvery: self.snapshotPause(of: group)) }
    }

    /// Notes an attempt at a snapshot, and counts the failures in a row.
    func snapshotTried(_ group: Group, isDurable: Bool) {
        group.bound.triedAt = self.now
        group.bound.failures = isDurable ? 0 : group.bound.failures + 1
    }

    /// Takes a snapshot of the state as it is now, without a checkpoint entry. No other replica can confirm it.
    func snapshotApplied(of group: Group) {
        // Within an entry, the state has effects beyond `appliedIndex`, which a replay from the snapshot would repeat.
        guard !group.isMidEntry else { return }
        // The log must still have the applied entry, which gives the snapshot its mark.
        guard self.mayTry(group), group.appliedIndex > group.replica.log.baseIndex else { return }
        group.bound.triedAt = self.now
        self.beginCheckpoint(group, at: group.replica.log.entry(at: group.appliedIndex))
        group.checkpoint.force()
    }

    /// Deletes the snapshot files before `index`, the snapshot that the journal named last. A file that is being sent
    /// to a peer stays until its transfer ends, because a transfer that began anew with each checkpoint might never
    /// finish. Files between that one and the newest are deleted.
    func removeObsoleteSnapshots(of group: Group, below index: LogIndex) {
        group.checkpoint.makeObsolete(below: index, keeping: group.wantedSnapshots)
        self.effects.obsoleteSnapshots.append((group.id, below: index, keeping: group.checkpoint.keptSnapshots))
    }

    /// The snapshots that must be on the disk.
    package var namedSnapshots: [(group: GroupID, mark: SnapshotMark)] {
        self.table.groups.compactMap { group in group.checkpoint.durable.map { (group.id, $0) } }
    }

    /// Names the group's newest snapshot that counts. Only this and `groupClosed` change `namedSnapshots`.
    func name(_ mark: SnapshotMark, _ standing: SnapshotStanding, of group: Group) {
        group.checkpoint.name(mark, standing)
        self.namedSnapshotsVersion += 1
    }

    func receiveCheckpointWanted(_ id: GroupID) {
        guard let group = self.table.wake(id), group.isLeader else { return }
        group.checkpoint.isWanted = true
    }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            try require(
                group.replica.isDetached || group.replica.log.baseIndex <= group.checkpoint.durable?.index ?? 0,
                "entries are gone that no snapshot covers")
            try require(group.checkpoint.running?.index ?? 0 <= group.appliedIndex, "a snapshot is ahead of its state")
        }
    }
}

/// Detached groups, whose replica has stopped writing the journal (`Replica+Detached`). Such a group serves reads, and
/// takes no snapshot until the disk takes writes again. Its state is not compared meanwhile, because a state in doubt
/// is rebuilt from the log, and that log is gone.
extension CheckpointWriter {
    func superviseJournalling(of group: Group) {
        // A detached replica drops its log, so it must not be in a repair that needs the log.
        if group.replica.mayDetach, group.isSound, group.incoming == nil, group.healing == nil {
            self.abandonCheckpoint(of: group)
            group.replica.detach(now: self.now, into: &group.effects)
            self.effects.events.append(.detached(group.id))
        }
        guard group.replica.isDetached, group.hasState else { return }
        group.forgetAppliedEntries()
        guard self.disks.disk.isWell, !group.isMidEntry, !self.isDeepInSpool(group) else { return }
        guard let mark = group.checkpoint.durable, mark.index == group.replica.log.baseIndex,
            mark.index == group.appliedIndex
        else { return self.snapshotApplied(of: group) }
        // This snapshot came to count while the disk was sick. Waiting for a later one could be waiting for ever: nothing more is
        // applied without a leader, and there may be no leader without this replica's vote.
        self.effects.records.append(.snapshot(group.id, mark, group.checkpoint.standing))
        self.considerAttaching(group, after: mark)
    }

    /// Whether a detached replica is applying a copy's spool, and has so much left that a snapshot would be outdated
    /// before it is written.
    private func isDeepInSpool(_ group: Group) -> Bool {
        guard group.replica.isDetached, let copy = group.copying, copy.isInstalled else { return false }
        return copy.confirmedTerm == group.replica.term
            && copy.spool.unreadBytes > self.memory.maxLogBytes(of: group) / 8
    }

    /// Lets a detached replica write the journal again, now that the snapshot at `mark` counts and is durable.
    private func considerAttaching(_ group: Group, after mark: SnapshotMark) {
        guard group.replica.isDetached, self.disks.disk.isWell else { return }
        group.replica.attach(after: mark, into: &group.effects)
        group.replica.fit(self.disks.disk.fitness, now: self.now, into: &group.effects)
        self.effects.events.append(.attached(group.id, mark.index))
        self.effects.wantsTurn = true
    }
}

/// Snapshots for callers outside the core that need a space's state at one instant.
extension CheckpointWriter {
    /// The newest snapshot that counts, if it includes the entry at `index`. If there is none and none is under way,
    /// one is requested. The caller polls until the snapshot is ready.
    package func snapshot(of id: GroupID, holding index: LogIndex) -> SnapshotOutlook {
        guard let group = self.table.wake(id) else { return .gone }
        if let mark = group.checkpoint.durable, mark.index >= index { return .ready(mark) }
        if group.divergence != nil || group.bound.failures > 0 { return .hindered }
        let isUnderWay =
            group.checkpoint.running.map { $0.index >= index } ?? false
            || group.checkpoint.pending.contains { $0.mark.index >= index }
        if !isUnderWay {
            group.checkpoint.isNextAwaited = group.isLeader
            self.askForSnapshot(of: group)
            self.considerCheckpoint(of: group)
        }
        return .underWay
    }
}
