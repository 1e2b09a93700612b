import Catalog
import Formats
import PageStore
package import Replication

package enum SnapshotOutlook {
    case ready(SnapshotMark)
    case underWay
    /// The disk has refused the last one, or the replicas differ. It is tried again.
    case hindered
    /// There is no such group.
    case gone
}

/// Checkpoints. One is an entry of the log, so that every replica takes its snapshot of the same state; equal states give
/// equal files. The state is serialised in slices between other work, shard by shard, the first write to a shard not yet
/// done doing it first; the file is written by another thread.
package final class CheckpointWriter: CorePart {
    private let journal: JournalBatcher
    private let disks: DiskWatch
    private let memory: MemoryKeeper
    private var checkpointQueue = CheckpointQueue()
    /// Another one where `namedSnapshots` may be.
    package private(set) var namedSnapshotsVersion: UInt64 = 0

    init(_ table: GroupTable, journal: JournalBatcher, disks: DiskWatch, memory: MemoryKeeper) {
        (self.journal, self.disks, self.memory) = (journal, disks, memory)
        super.init(table)
    }

    func considerCheckpoint(of group: Group) {
        if self.isCheckpointDue(of: group) { self.checkpointQueue.add(group) }
    }

    /// Of those that are due, as many as may begin.
    func proposeCheckpoints() {
        while let group = self.checkpointQueue.next(now: self.now) {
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

    /// It leads, and enough has happened since the last one.
    private func isCheckpointDue(of group: Group) -> Bool {
        guard group.isLeader, group.replica.hasCommittedInTerm, !group.checkpoint.isProposed,
            group.checkpoint.running == nil, group.incoming == nil, group.hasState, !self.yieldsToBackup(group)
        else { return false }
        let isDue =
            group.bytesSinceCheckpoint >= self.logDistance(of: group)
            || self.now - group.checkpoint.lastAt >= Self.intervalForRoom && self.givesRoomBack(group)
            || self.now - group.checkpoint.lastAt >= self.configuration.checkpointInterval && self.isWorthWriting(group)
        let hasNews = group.lastEffectiveIndex > group.checkpoint.lastIndex
        // A quiet group's few entries, whatever they are, keep every segment since from being used again, as all groups
        // share the journal.
        let holdsJournal =
            self.journalSince(group) >= self.journalDistance(of: group)
            && group.appliedIndex > group.checkpoint.lastIndex
        let isWanted =
            group.checkpoint.isWanted && self.now - group.checkpoint.lastAt >= self.pauseBeforeWanted(of: group)
        let isLong = self.now - group.checkpoint.lastAt >= self.configuration.comparisonInterval
        return holdsJournal || (isDue && hasNews) || isWanted || isLong
    }

    private func yieldsToBackup(_ group: Group) -> Bool {
        self.now < group.checkpoint.reservedUntil && !group.checkpoint.isWanted
            && group.bytesSinceCheckpoint < 2 * self.logDistance(of: group)
            && self.journalSince(group) < 2 * self.journalDistance(of: group)
    }

    private static let intervalForRoom = Nanoseconds.seconds(5)
    private static let noteworthyShrinking = 4 << 20

    /// The state has shrunk on its disk only after a checkpoint. Until one, room is also kept for a database's changed pages.
    private func givesRoomBack(_ group: Group) -> Bool {
        guard let paged = group.paged else {
            return group.machine.usedMemory + Self.noteworthyShrinking < group.checkpoint.durableSize / 2
        }
        let storedBytes = (paged.stored?.count ?? 0) * PageName.pageBytes
        return paged.size + Self.noteworthyShrinking < storedBytes || !self.disks.room.isAmple(for: .tables)
    }

    /// Time alone does not have a large state written again: one row a minute would cost a gigabyte a minute.
    private func isWorthWriting(_ group: Group) -> Bool {
        group.checkpoint.durableSize <= 128 << 20 || group.checkpoint.bytesSince >= group.checkpoint.durableSize / 32
    }

    /// Who wants a checkpoint wants one that counts. Where the last waits for the others' word it has some time for that.
    private func pauseBeforeWanted(of group: Group) -> Nanoseconds {
        group.checkpoint.pending.isEmpty ? 0 : .seconds(5)
    }

    /// The leader goes by its own journal. A follower's may be longer: a disk that is faster takes the same log in more
    /// batches, each of which fills its last block, and what it held at its start counts too. Beyond twice what is due it
    /// asks.
    func considerAskingForCheckpoint(of group: Group) {
        guard !group.isLeader, group.hasState, group.checkpoint.running == nil,
            group.appliedIndex > group.checkpoint.lastIndex,
            self.journalSince(group) >= 2 * self.journalDistance(of: group)
        else { return }
        self.table.requestCheckpoint(of: group, atMostEvery: .seconds(1))
    }

    /// Bytes of log from one checkpoint to the next. A larger state is written again only after more log, so that
    /// checkpoints do not write several times what the log does; up to a limit, as the log is held in memory until then: with
    /// little memory that counts for more.
    private func logDistance(of group: Group) -> Int {
        let bytes = self.configuration.checkpointBytes
        let share = min(self.memory.maxLogBytes(of: group) / 4, max(self.configuration.maxMemory / 8, 4 << 20))
        return min(max(bytes, group.checkpoint.durableSize), bytes * 4, share)
    }

    /// Bytes of journal from one checkpoint to the next: small batches take several times their log's bytes. As much as the
    /// last snapshot: so a data directory stays within about twice its snapshot, and segments are used again rather than
    /// made, which others' syncs wait for. On a disk that is down to its margin, the journal has to stay within that.
    private func journalDistance(of group: Group) -> Int {
        let affordable = self.disks.room.isShort(for: .contents) ? self.disks.room.margin / 4 : .max
        return max(min(self.configuration.checkpointBytes, affordable), group.checkpoint.durableSize)
    }

    private func journalSince(_ group: Group) -> Int { self.journal.bytes - group.checkpoint.journalBytes }

    func beginCheckpoint(_ group: Group, at entry: Entry) {
        group.checkpoint.reached(entry, now: self.now, journalBytes: self.journal.bytes)
        // One at a time: where the disk is so slow that the last is not done, this one is left out.
        guard group.checkpoint.running == nil, group.crashGuard?.awaitsSkipEntry != true else { return }
        guard !self.isDeepInSpool(group) else { return }
        // A state that is made anew has to show itself at one checkpoint; no other is to be under way then, unless
        // others wait there for a third opinion: without it they would never come to this replica's checkpoint.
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
        // First the sessions. They are small, as a rule, and they change with every entry.
        for block in group.sessions.encodedBlocks() { self.hand(block, of: group) }
        group.machine.beginCheckpoint()
    }

    /// Serialises on, as far as the disk keeps up and no faster than need be: a block a turn.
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

    /// How much of the running checkpoint may be written by now. It shares disk and processor with the clients' writes, on
    /// all nodes at once: so it takes its time, a quarter of the interval or more, or half of the log until the next one is due,
    /// whichever comes first. Small states are written at once.
    private func checkpointAllowance(of group: Group, stateBytes: Int) -> Int {
        // The next one has come, and was left out.
        guard let mark = group.checkpoint.running, mark.index >= group.checkpoint.lastIndex else { return .max }
        // Nothing is served before it is done, here or elsewhere: where others differ this one's word decides. Or this node is no
        // copy that counts before it is done.
        guard group.divergence == nil, !group.replica.isDetached, !group.digests.isDisputed(at: mark.index) else {
            return .max
        }
        // Nothing is written before it is done.
        if group.paged != nil, self.memory.budget.states >= self.configuration.maxMemory { return .max }
        if self.memory.budget.wantsCheckpoint(of: group) { return .max }
        let time = max(1, self.configuration.checkpointInterval / 4, Nanoseconds(stateBytes) * Self.quietPace)
        // A replayed one has had its time. Otherwise a node that restarts often would never finish one.
        let logged = Double(group.appliedTime.nanoseconds) - Double(mark.time.nanoseconds)
        let byTime = max(Double(self.now - group.checkpoint.lastAt), logged) / Double(time)
        let byLog = Double(group.bytesSinceCheckpoint) / Double(max(1, self.logDistance(of: group) / 2))
        let byJournal = Double(self.journalSince(group)) / Double(max(1, self.journalDistance(of: group) / 2))
        let share = max(byTime, byLog, byJournal)
        let awaited = group.checkpoint.isAwaited ? Int(self.now - group.checkpoint.lastAt) / Self.awaitedPace : 0
        return (1 << 20) + awaited + (share >= 1 ? Int.max / 2 : Int(share * Double(stateBytes)))
    }

    /// Nanoseconds for each byte where somebody waits: 64 MB a second.
    private static let awaitedPace = 15
    /// The same where nothing presses: 16 MB a second.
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

    /// What is being serialised or written is of a state that goes.
    func abandonCheckpoint(of group: Group) {
        guard group.checkpoint.running != nil else { return }
        if !group.checkpoint.isSerialised {
            group.machine.cancelCheckpoint()
            self.effects.snapshots.append(.abandon(group.id))
        }
        group.checkpoint.end()
    }

    /// The disk refused. The log stays as it is; the next checkpoint tries again, and one is asked for (`considerTryingAgain`).
    package func snapshotFailed(_ id: GroupID, index: LogIndex) {
        guard let group = self.table.wake(id), let mark = group.checkpoint.running, mark.index == index else { return }
        if !group.checkpoint.isSerialised { group.machine.cancelCheckpoint() }
        group.checkpoint.end()
        self.snapshotTried(group, isDurable: false)
    }

    /// A snapshot is the newest that counts: the journal is told, and entries that nobody near needs go.
    func adopt(_ mark: SnapshotMark, _ standing: SnapshotStanding, of group: Group) {
        self.name(mark, standing, of: group)
        self.effects.records.append(.snapshot(group.id, mark, standing))
        self.journal.addMark(of: group.id, at: mark.index)
        self.compactLog(of: group, at: mark)
        self.considerAttaching(group, after: mark)
        self.restOnSnapshot(group)
    }

    /// A state on the disk rests on the snapshot that counts: that is the one which peers can repair. One that is being made anew
    /// does so when it has come so far.
    func restOnSnapshot(_ group: Group) {
        guard let pages = group.checkpoint.pages, let state = group.paged, state.stored?.index ?? 0 < pages.index,
            group.applyLimit != nil, group.appliedIndex >= pages.index
        else { return }
        state.rest(on: pages)
        group.countedMemory = state.usedMemory
    }

    /// For a state that is made anew, and so passes its checkpoints again, or a log that ends at `index`. Did their snapshots still
    /// wait, each would wait twice: the file would go with the older one, and the newer would come to count without it.
    func dropPendingSnapshots(of group: Group, after index: LogIndex) {
        for pending in group.checkpoint.pending where pending.mark.index > index {
            self.effects.snapshots.append(.drop(group.id, index: pending.mark.index))
        }
        group.checkpoint.dropPending { $0 > index }
    }

    /// Bytes of log before a snapshot that are kept for peers and the archive at most.
    func keptBytes(of group: Group) -> Int {
        min(self.configuration.checkpointBytes * 2, self.memory.maxLogBytes(of: group) / 4)
    }

    /// A peer of release 0.9.0 has no spool. So it must find all that follows its snapshot in this log, or under load it would
    /// need the next snapshot as soon as it had this one. That log goes before it can hold up a write.
    func compactLog(of group: Group, at mark: SnapshotMark) {
        let usual = self.compactionIndex(of: group, mark)
        var index = usual
        for peer in self.roster.peers
        where !self.roster.drivesCopies(with: peer.member.node) && !peer.isSuspected
            && group.replica.isBehind(peer.member) && self.memory.hasRoomForOldPeers(group)
        {
            let snapshot = group.outgoing.first { $0.to == peer.member && $0.hasBegun }?.mark.index
            let reached = snapshot ?? group.replica.matchIndex(of: peer.member)
            if reached >= group.replica.log.baseIndex, reached > 0 { index = min(index, reached) }
        }
        group.bound.keepsLogForOldPeers = index < usual
        group.replica.compact(through: index, mark: mark)
    }

    /// How far the log may go, with a snapshot at `mark`. A peer that lags a little is served from the log: cheaper than a
    /// snapshot for both. Every replica keeps what is not archived yet, since any may lead next.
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
        // By what the group has written, or a hundred busy ones would keep a hundred times as much as one.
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

    /// The disk did not take a snapshot, or did.
    func snapshotTried(_ group: Group, isDurable: Bool) {
        group.bound.triedAt = self.now
        group.bound.failures = isDurable ? 0 : group.bound.failures + 1
    }

    /// Of the state as it is, at no checkpoint.
    func snapshotApplied(of group: Group) {
        guard self.mayTry(group), group.appliedIndex > group.replica.log.baseIndex else { return }
        group.bound.triedAt = self.now
        self.beginCheckpoint(group, at: group.replica.log.entry(at: group.appliedIndex))
        group.checkpoint.force()
    }

    /// Files of snapshots before the one that the journal named last go, but for those that are on their way to a peer: a
    /// transfer that began anew with each checkpoint might never end. They go when their transfers have ended, one way or
    /// another. What came between such a one and the newest is nobody's.
    func removeObsoleteSnapshots(of group: Group, below index: LogIndex) {
        group.checkpoint.makeObsolete(below: index, keeping: group.wantedSnapshots)
        self.effects.obsoleteSnapshots.append((group.id, below: index, keeping: group.checkpoint.keptSnapshots))
    }

    /// The snapshots that must be on the disk.
    package var namedSnapshots: [(group: GroupID, mark: SnapshotMark)] {
        self.table.groups.compactMap { group in group.checkpoint.durable.map { (group.id, $0) } }
    }

    /// The one place where that changes, but for a group's end.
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

/// A group whose replica has let go of the journal (`Replica+Detached`): it is read from, and takes no snapshot before the disk
/// takes writes again. Its states are not compared meanwhile: one that is in doubt is made anew from the log, which is gone.
extension CheckpointWriter {
    func superviseJournalling(of group: Group) {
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

    /// A detached replica is taking a copy's spool, and so much is left that a snapshot would be outdated before it is written.
    private func isDeepInSpool(_ group: Group) -> Bool {
        guard group.replica.isDetached, let copy = group.copying, copy.isInstalled else { return false }
        return copy.confirmedTerm == group.replica.term
            && copy.spool.unreadBytes > self.memory.maxLogBytes(of: group) / 8
    }

    /// A snapshot that counts is durable.
    private func considerAttaching(_ group: Group, after mark: SnapshotMark) {
        guard group.replica.isDetached, self.disks.disk.isWell else { return }
        group.replica.attach(after: mark, into: &group.effects)
        group.replica.fit(self.disks.disk.fitness, now: self.now, into: &group.effects)
        self.effects.events.append(.attached(group.id, mark.index))
        self.effects.wantsTurn = true
    }
}

/// A space's state at one instant, for somebody outside: that of a snapshot.
extension CheckpointWriter {
    /// The newest snapshot that counts, if it holds the entry at `index`. Where there is none, and none is on its way, one is
    /// asked for: to be called again and again.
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
