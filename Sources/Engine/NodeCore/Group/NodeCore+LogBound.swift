import Formats
import Replication

/// What a group does about a log that grows because nothing can go from it: no snapshot can be written, or none is confirmed
/// (docs/decisions/0016-bounded-log.md).
struct LogBound {
    /// Since when clients' writes are refused, and since when no entry is taken in.
    var closedAt: Instant?
    var fullAt: Instant?
    /// Snapshots in a row that the disk did not take, and when it last refused one, or one was begun.
    var failures = 0
    var triedAt: Instant?
    /// When the peers were last told that this leader refuses writes.
    var toldAt: Instant?
    /// The leader said so: until then it is believed.
    var refusedUntil: Instant?
    /// The same of disks (`NodeCore+Disk`), and since when this leader has found none.
    var lacksDisksUntil: Instant?
    var lacksDisksSince: Instant?
    /// The log is long, and this node fails to shorten it. Another leader might succeed.
    var isStuck = false
    /// It is longer than usual, for a copy that is catching up.
    var keepsLogForCopies = false
}

/// | log in memory | what happens |
/// |---|---|
/// | five eighths of the limit | what is kept for a copy that is catching up goes |
/// | three quarters | a checkpoint is wanted, and one that no majority has confirmed counts after a moment; a leader whose disk takes no snapshots hands over |
/// | seven eighths | writes are refused: here, and, where this node leads, everywhere |
/// | the limit | nothing is taken in; after a moment a snapshot is taken of what is applied, at no checkpoint |
///
/// What is between the last two is for writes that were under way. All of it ends by itself as soon as a snapshot is durable.
extension NodeCore {
    /// So long a log that is closed, or full, waits for what the others may still say or send.
    private static let patience = Nanoseconds.seconds(2)
    /// How often a leader that refuses writes says so, and how long it is believed.
    static let announcement = Nanoseconds.milliseconds(500)

    func maxLogBytes(of group: Group) -> Int {
        self.memory.maxLogBytes(of: group, spaces: self.groups.count - 1)
    }

    /// From then on a space whose log grows is looked after at each tick.
    var areLogsLong: Bool { self.memory.logs >= self.configuration.maxLogBytes / 4 }

    /// Whether a write would find no room: here, or at the leader.
    func refusesWrites(_ group: Entrance) -> Bool {
        group.bound.closedAt != nil || group.bound.refusedUntil.map { self.now < $0 } ?? false
    }

    func hasRoomForCopies(_ group: Group) -> Bool { group.replica.logBytes < self.maxLogBytes(of: group) / 8 * 5 }

    func superviseLog(of group: Group) {
        if group.bound.keepsLogForCopies, !self.hasRoomForCopies(group), group.isSound,
            let mark = group.checkpoint.durable, mark.index <= group.appliedIndex
        {
            self.compactLog(of: group, at: mark)
        }
        let bytes = group.replica.logBytes
        let limit = self.maxLogBytes(of: group)
        // A closed log has to take a new leader's first entry, or nobody reads: also when others have gone on to their floors.
        group.replica.share(log: limit + limit / 4)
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
        // What counts is usually what a majority came to. A log that is about to be full cannot wait for that.
        if let pending = group.checkpoint.pending.last, self.now - pending.began >= Self.patience,
            group.divergence == nil
        {
            self.adoptUnconfirmed(pending, of: group)
        }
        self.askForSnapshot(of: group)
        if group.bound.closedAt != nil { self.announce(.log, of: group) }
        if let full = group.bound.fullAt, self.now - full >= Self.patience { self.snapshotAnywhere(group) }
        group.bound.isStuck =
            group.bound.failures >= 2 || group.bound.closedAt.map { self.now - $0 >= 2 * Self.patience } ?? false
    }

    /// A disk did not take a snapshot, and there is room yet. The next checkpoint comes only with news: without this a quiet
    /// group's log, and the segments of the journal that hold it, would stay for an hour. All replicas take one then; where
    /// one disk never takes any they do so once a checkpoint's interval, as if somebody wrote. A disk that is known to be
    /// sick is waited for.
    private func considerTryingAgain(_ group: Group) {
        guard group.bound.failures > 0, self.disk.isWell else { return }
        self.askForSnapshot(of: group)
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
        if self.mayTry(group) { self.requestCheckpoint(of: group, atMostEvery: self.snapshotPause(of: group)) }
    }

    /// The disk did not take a snapshot, or did.
    func snapshotTried(_ group: Group, isDurable: Bool) {
        group.bound.triedAt = self.now
        group.bound.failures = isDurable ? 0 : group.bound.failures + 1
    }

    /// Of what is applied, as the log has no room for a checkpoint.
    private func snapshotAnywhere(_ group: Group) {
        guard group.divergence == nil, group.checkpoint.pending.isEmpty else { return }
        self.snapshotApplied(of: group)
    }

    /// Of the state as it is, at no checkpoint.
    func snapshotApplied(of group: Group) {
        guard self.mayTry(group), group.appliedIndex > group.replica.log.baseIndex else { return }
        group.bound.triedAt = self.now
        self.beginCheckpoint(group, at: group.replica.log.entry(at: group.appliedIndex))
        group.checkpoint.force()
    }

    // MARK: Leading

    func announce(_ obstacle: WriteObstacle, of group: Group) {
        guard group.isLeader, self.now - (group.bound.toldAt ?? self.startedAt) >= Self.announcement else { return }
        group.bound.toldAt = self.now
        for peer in self.peers where peer.isConnected {
            self.effects.messages.append(
                (peer.member.node, .writesRefused(group: group.id, term: group.replica.term, obstacle)))
        }
    }

    func receiveWritesRefused(_ id: GroupID, term: Term, _ obstacle: WriteObstacle, from member: MemberID) {
        guard let group = self.entrance(id), let served = group.servedBy, served.leader == member.node,
            served.term == term
        else { return }
        switch obstacle {
        case .log: group.bound.refusedUntil = self.now + 3 * Self.announcement
        case .disks: group.bound.lacksDisksUntil = self.now + 3 * Self.announcement
        }
    }
}
