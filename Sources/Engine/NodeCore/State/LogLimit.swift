import Formats
import Replication

/// What a group does about a log that grows because nothing can go from it: no snapshot can be written, or none is confirmed
/// (docs/decisions/0016-bounded-log.md).
struct LogBound {
    /// Since when clients' writes are refused (`closedAt`), and since when the log takes no more commands (`fullAt`).
    var closedAt: Instant?
    var fullAt: Instant?
    /// How many snapshots in a row the disk has refused, and when the last attempt began or ended.
    var failures = 0
    var triedAt: Instant?
    /// When the peers were last told that this leader refuses writes.
    var toldAt: Instant?
    /// Until when the leader's announcement that it refuses writes is believed.
    var refusedUntil: Instant?
    /// Since when this node has refused writes, for its own log or for the leader's.
    var refusingSince: Instant?
    /// Until when the leader's announcement that it lacks disks is believed (`DiskWatch`), and since when this node, as
    /// the leader, has lacked them.
    var lacksDisksUntil: Instant?
    var lacksDisksSince: Instant?
    /// The log is long, and this node fails to shorten it. Another leader might succeed.
    var isStuck = false
    /// The log is longer than usual, for a peer that is catching up.
    var keepsLogForCatchUp = false

    func isRefusedByLeader(now: Instant) -> Bool { self.refusedUntil.map { now < $0 } ?? false }
    func refusesWrites(now: Instant) -> Bool { self.closedAt != nil || self.isRefusedByLeader(now: now) }

    mutating func followRefusal(now: Instant) {
        if !self.refusesWrites(now: now) {
            self.refusingSince = nil
        } else if self.refusingSince == nil {
            self.refusingSince = now
        }
    }
}

/// Keeps each log within its limit. The spaces' logs share `NodeConfiguration.maxLogBytes`. Without a limit, all
/// replicas would run out of memory together when snapshots fail, since they hold the same log.
///
/// | log in memory | what happens |
/// |---|---|
/// | five eighths of the limit | writers are slowed, more and more (`WriteBrake`); what is kept for a peer that is catching up goes |
/// | three quarters | a checkpoint is wanted, and one that no majority has confirmed counts after a moment; a leader whose disk takes no snapshots hands over |
/// | seven eighths | writes are refused: here, and, where this node leads, everywhere |
/// | the limit | only the entries that keep the group going are taken in; after a moment a snapshot is taken of what is applied, at no checkpoint |
///
/// The last eighth is for writes that were already under way. All these measures end once a snapshot shortens the log.
final class LogLimit: CorePart {
    /// How long a nearly full log waits for the others' digests or checkpoints before this replica acts alone.
    private static let patience = Nanoseconds.seconds(2)

    private let disks: DiskWatch
    private let memory: MemoryKeeper
    private let checkpoints: CheckpointWriter
    private let judge: StateJudge

    init(_ table: GroupTable, disks: DiskWatch, memory: MemoryKeeper, checkpoints: CheckpointWriter, judge: StateJudge)
    {
        self.disks = disks
        self.memory = memory
        self.checkpoints = checkpoints
        self.judge = judge
        super.init(table)
    }

    /// Whether a write would find no room in the log, here or at the leader.
    func refusesWrites(_ group: Entrance) -> Bool { group.bound.refusesWrites(now: self.now) }

    func superviseLog(of group: Group) {
        if group.bound.keepsLogForCatchUp, !self.memory.hasRoomForCatchUp(group), group.isSound,
            let mark = group.checkpoint.durable, mark.index <= group.appliedIndex
        {
            self.checkpoints.compactLog(of: group, at: mark)
        }
        let bytes = group.replica.logBytes
        let limit = self.memory.maxLogBytes(of: group)
        // The replica accepts a quarter more than its share, within the node's limit. A closed log must still take a new
        // leader's first entry, or no read could be served, even after other groups have reduced this group's share.
        group.replica.share(log: limit + limit / 4)
        self.pressOnWriters(of: group, fullness: Double(bytes) / Double(limit))
        let isClosed = bytes >= limit - limit / 8
        if isClosed != (group.bound.closedAt != nil) {
            group.bound.closedAt = isClosed ? self.now : nil
            self.effects.events.append(
                isClosed ? .logClosed(group.id, bytes: bytes) : .logOpened(group.id, bytes: bytes))
        }
        if group.replica.isLogFull != (group.bound.fullAt != nil) {
            group.bound.fullAt = group.replica.isLogFull ? self.now : nil
        }
        guard bytes >= limit - limit / 4 else {
            group.bound.isStuck = false
            self.considerTryingAgain(group)
            return
        }
        // A snapshot usually counts only when a majority agrees. A log that is about to be full cannot wait for that.
        if let pending = group.checkpoint.pending.last, self.now - pending.began >= Self.patience,
            group.divergence == nil
        {
            self.judge.adoptUnconfirmed(pending, of: group)
        }
        self.checkpoints.askForSnapshot(of: group)
        if group.bound.closedAt != nil { self.disks.announce(.log, of: group) }
        if let full = group.bound.fullAt, self.now - full >= Self.patience { self.snapshotAnywhere(group) }
        let isLongClosed = group.bound.closedAt.map { self.now - $0 >= 2 * Self.patience } ?? false
        group.bound.isStuck = group.bound.failures >= 2 || isLongClosed
    }

    /// The pressure of the log rises from nothing at five eighths of its limit to its height at seven eighths.
    private func pressOnWriters(of group: Group, fullness: Double) {
        let ofLog = min(1, max(0, (fullness - 5.0 / 8) * 4))
        // The catalog is never slowed, because failovers and repairs wait for it.
        let mayPress = group.isLeader && group.id != .system
        group.brake.press(mayPress ? max(ofLog, group.lent.pressure) : 0, now: self.now)
    }

    /// Asks for another checkpoint after the disk has refused a snapshot, while the log still has room.
    ///
    /// Checkpoints normally follow new writes. Without this request, a quiet group's log and the journal segments that
    /// hold it would stay for an hour. All replicas take the checkpoint, so a disk that refuses every snapshot costs
    /// the others one per checkpoint interval. Nothing is requested while the disk is known to be sick.
    private func considerTryingAgain(_ group: Group) {
        guard group.bound.failures > 0, self.disks.disk.isWell else { return }
        self.checkpoints.askForSnapshot(of: group)
    }

    /// Takes a snapshot of the applied state, because the full log has no room for a checkpoint entry. A state in doubt
    /// is excluded: its rebuild needs the log that the snapshot would replace.
    private func snapshotAnywhere(_ group: Group) {
        guard group.divergence == nil, group.checkpoint.pending.isEmpty else { return }
        self.checkpoints.snapshotApplied(of: group)
    }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            try require(
                group.bound.refusedUntil ?? self.now <= self.now + 3 * DiskWatch.announcement,
                "a leader's refusal is believed for too long")
        }
    }
}
