import ByteText
import Glibc
import Locking
import PostgresAccess
import PostgresFailover
import PostgresRelay
import Replication

/// One run of a copy's server, and what the node can see of it. Only on the `Agent`'s thread.
///
/// A standby takes no connection while its WAL leaves a transaction with more than 64 savepoints open. So all that a failover
/// needs also works without SQL: from the replication stream, the server's log and the WAL's files.
final class ServerRun {
    enum Finding {
        case nothing
        /// It has given up its primary.
        case stalled
        /// It was sent after a timeline that it never reached, and forgets that only by a restart.
        case needsNewStart
    }

    /// One state's measurements.
    private struct Watch {
        var standby = StandbyWatch()
        var activity = Stagnation<Int>()
        var activitySeenAt = Instant(nanoseconds: 0)
        /// At which position it has found no more WAL.
        var starvation = Stagnation<LSN>()
        var replay = Stagnation<LSN>()
        var isReplayStill = false
    }

    private static let probe = """
        PREPARE probe AS SELECT
          (SELECT bool_and(wait_event IS NOT DISTINCT FROM 'RecoveryRetrieveRetryInterval')
             FROM pg_stat_get_activity(NULL) WHERE backend_type IN ('startup', 'walreceiver')),
          CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END,
          (SELECT sum(checksum_failures) FROM pg_stat_database)
        """
    /// Before it takes connections it syncs all its files, and one of them may take long.
    private static let startTimeout = Nanoseconds.seconds(30)
    private static let timelineTimeout = Nanoseconds.milliseconds(40)
    private static let retryTimeout = Nanoseconds.seconds(3)
    /// A server that cannot write its log looks as if its attempt never ended.
    private static let longestRetry = Nanoseconds.seconds(20)
    private static let starvationNotice = "waiting for WAL to become available"

    let process: ChildProcess
    let logOffset: Int
    private(set) var state = CopyState.replaying
    /// Nil while it takes no connections.
    private(set) var sql: AdminSession?
    private(set) var uplink: Uplink?
    private(set) var gate: CommitGate?
    /// How far it has replayed, or as a primary flushed, by its last answer.
    private(set) var position: LSN = 0
    private(set) var isStreaming = false
    /// It was lately seen to work on its replay.
    private(set) var isAdvancing = true
    /// Once it has left a primary with which it had caught up: it has acknowledged nothing beyond this, in any run.
    private(set) var acknowledged: WALPosition?
    var needsRestart = false
    /// A failover waits for this standby's first segment of the new timeline, so that is not filled with zeros first.
    var isHurried = false
    /// Whether to lengthen the pause between its attempts to find more WAL. Only a pause shows that its replay has ended:
    ///
    /// 1. Its WAL ends within a long record, which it reads again at each attempt.
    /// 2. That takes longer than the usual pause, so it makes none.
    /// 3. It would count as replaying for ever, and could neither follow nor be promoted.
    var needsLongPauses: Bool { self.watch.isReplayStill }

    private let number: Int
    private let space: PostgresSpace
    private var directory: CopyDirectory { self.space.directory }
    private var replication: AdminSession?
    private var watch = Watch()
    private var probedAt = Instant(nanoseconds: 0)
    /// Where the log ended when it was last cut off from its primary.
    private var fencedAt: Int
    /// From its last primary.
    private var received: LSN = 0
    private var isContinuous = false
    private var checksumFailures = 0

    init(_ number: Int, of space: PostgresSpace, _ process: ChildProcess, logOffset: Int) {
        self.number = number
        self.space = space
        self.process = process
        self.logOffset = logOffset
        self.fencedAt = logOffset
        space.shared.quietly { $0.serverProcess = process.id }
    }

    // MARK: Steps

    func follow(_ uplink: Uplink) {
        self.uplink = uplink
        self.acknowledged = nil
        self.enter(.following(term: uplink.term))
    }

    /// Has it read the history files, and waits a moment for that. A receiver that starts earlier asks for the old timeline, fails
    /// to create its temporary slot a second time, and has to be started again.
    func findTimeline(_ timeline: Int, writtenAfter logOffset: Int) {
        self.process.signal(SIGHUP)
        let keepWaiting = within(Self.timelineTimeout)
        func hasFound() -> Bool {
            self.directory.logTail(after: logOffset).contains { $0.hasSuffix("new target timeline is \(timeline)") }
        }
        while !hasFound(), keepWaiting() { usleep(1000) }
    }

    /// Returns whether the server was seen to let go of the record, which is erased in any case.
    func forget(_ torn: TornRecord) throws -> Bool {
        try torn.erase()
        guard let awaited = self.nextAwaitedPosition(atMost: .max) else { return false }
        if awaited <= torn.boundary { return true }
        return try torn.withEmptySegment(at: awaited) { self.nextAwaitedPosition(atMost: torn.boundary) != nil }
    }

    /// Without a primary, it logs every `wal_retrieve_retry_interval` up to where it wants to read.
    ///
    /// Each attempt reads the whole record again, which can take long. So the wait goes on while the server works, until an
    /// attempt that began after this call has ended.
    private func nextAwaitedPosition(atMost limit: LSN) -> LSN? {
        let logOffset = self.directory.logBytes
        let isEarly = within(Self.retryTimeout)
        let keepWaiting = within(Self.longestRetry) { self.process.isRunning }
        var activity = Stagnation<Int?>()
        while keepWaiting() {
            let notices = self.directory.logTail(after: logOffset).filter { $0.contains(Self.starvationNotice) }
            if let text = notices.last?.fields(" ").last, let lsn = LSN(postgres: text), lsn <= limit { return lsn }
            if !isEarly() {
                let idleness = activity.note(self.process.replayActivity, now: .now)
                guard notices.count < 2, idleness < Self.retryTimeout else { return nil }
            }
            usleep(2000)
        }
        return nil
    }

    func fence() {
        self.leavePrimary()
        self.fencedAt = self.directory.logBytes
        self.enter(.replaying)
    }

    /// What a client has already sent to a standby must not run after a promotion, and its query must not delay the replay.
    func endClientSessions() throws {
        let hasClients = self.space.shared.quietly { shared in
            defer { shared.hasStandbyClients = false }
            return shared.hasStandbyClients
        }
        guard hasClients else { return }
        try self.sql?.run(
            """
            SELECT pg_terminate_backend(pid) FROM pg_stat_activity
            WHERE backend_type = 'client backend' AND usename <> '\(Role.superuser)'
            """)
    }

    /// Returns a new session, once the server has left recovery.
    func promote(_ keepWaiting: KeepWaiting) throws -> AdminSession {
        try self.directory.write("", to: "data/promote", durably: false)
        self.process.signal(SIGUSR1)
        let early = try? AdminSession(self.directory.connect())
        while true {
            if self.sql == nil { try self.connect() }
            if try self.sql?.run("SELECT pg_is_in_recovery()", keepWaiting) == ["f"] { break }
            guard keepWaiting(), self.process.isRunning else { throw Failure("PostgreSQL was not promoted") }
            usleep(2000)
        }
        return try early ?? AdminSession(self.directory.connect())
    }

    func lead(through gate: CommitGate, ancestors: [WALPosition]) {
        self.gate = gate
        self.enter(.primary(term: gate.term, ancestors: ancestors))
        self.space.shared.change {
            $0.gate = gate
            $0.probed = HealthProbe.Subject(run: self.number, term: gate.term)
        }
    }

    func disconnect() {
        self.space.shared.quietly { $0.probed = nil }
        self.sql = nil
        self.replication = nil
    }

    func close() {
        self.space.shared.quietly {
            $0.probed = nil
            $0.serverProcess = nil
        }
        self.gate?.close()
        self.uplink?.close()
    }

    private func enter(_ state: CopyState) {
        self.state = state
        self.watch = Watch()
        self.isStreaming = false
        self.isAdvancing = true
    }

    private func leavePrimary() {
        guard let uplink = self.uplink.take() else { return }
        uplink.close()
        let progress = uplink.progress
        self.received = progress.flushed
        guard progress.hasCaughtUp else { return }
        self.isContinuous = true
        self.acknowledged = WALPosition(timeline: uplink.term, lsn: progress.mostFlushed)
    }

    // MARK: Looking

    /// Throws if the server has ended or hangs.
    func look(controlFile: () throws -> ControlFile) throws -> Finding {
        guard self.process.isRunning, self.gate?.isOpen ?? true else { throw Failure("it has ended") }
        guard self.space.shared.quietly({ $0.hungRun }) != self.number else { throw Failure("it hangs") }
        var isStarved: Bool?
        if self.state == .replaying || .now - self.probedAt >= .seconds(1) {
            self.probedAt = .now
            do {
                if self.sql == nil { try self.connect() }
                if let sql { isStarved = try self.probe(sql) }
            } catch let failure as Failure where failure.isShortage {}
        }
        switch self.state {
        case .replaying:
            try self.expectActivity()
            self.watchReplay()
            if let replication, let isStarved { return isStarved ? try self.settle(asking: replication) : .nothing }
            return try self.settleWithoutSQL(controlFile)
        case .following(let term): return try self.watchStream(term)
        case .missing, .stopped, .ofOtherVersion, .unusable, .fenced, .stalled, .primary: return .nothing
        }
    }

    /// For one answer. Without it the server is restarted.
    private var patience: KeepWaiting { self.space.withinWork(AdminSession.timeout) }

    private func connect() throws {
        guard let sql = try? AdminSession(self.directory.connect()) else { return }
        try sql.run(Self.probe, self.patience)
        self.replication = try AdminSession(self.directory.connect(), isReplication: true, self.patience)
        self.sql = sql
        self.space.shared.quietly { $0.probed = HealthProbe.Subject(run: self.number, term: nil) }
    }

    /// Returns whether it has no primary, and has found no more WAL.
    private func probe(_ sql: AdminSession) throws -> Bool {
        let row = try sql.run("EXECUTE probe", self.patience)
        guard row.count == 3 else { throw Failure("it gave an unexpected answer") }
        self.position = LSN(postgres: row[1]) ?? 0
        if let failures = Int(row[2]), failures > self.checksumFailures {
            self.checksumFailures = failures
            self.space.shared.change { $0.verdict = .damaged }
        }
        return row[0] == "t"
    }

    private func expectActivity() throws {
        guard .now - self.watch.activitySeenAt >= .milliseconds(500) else { return }
        self.watch.activitySeenAt = .now
        let idleness = self.process.replayActivity.map { self.watch.activity.note($0, now: self.space.workTime) } ?? 0
        self.isAdvancing = idleness < .seconds(2)
        guard idleness < (self.sql == nil ? Self.startTimeout : Triage.hangTimeout) else {
            throw Failure("its replay hangs")
        }
    }

    /// Without SQL its position is unknown. Until it has logged something, a reload would end it.
    private func watchReplay() {
        let patience: Nanoseconds = self.sql == nil ? .seconds(3) : .milliseconds(250)
        self.watch.isReplayStill =
            self.watch.replay.note(self.position, now: .now) >= patience && self.directory.logBytes != self.logOffset
    }

    private func watchStream(_ term: Int) throws -> Finding {
        guard var progress = self.uplink?.progress else { return .nothing }
        progress.replayed = max(progress.replayed, self.position)
        func hasWholeRecord() -> Bool {
            var reader = try? self.directory.reader(at: progress.replayed, limit: progress.flushed)
            return reader?.readRecord() != .incomplete
        }
        let process = self.process
        let verdict = self.watch.standby.judge(
            progress, activity: { process.replayActivity }, hasWholeRecord: hasWholeRecord, now: self.space.workTime)
        self.isStreaming = verdict == .advancing && progress.keepsUp
        self.space.shared.quietly { $0.flushed = progress.flushed }
        switch verdict {
        case .advancing, .stuck: return .nothing
        case .hung: throw Failure("it no longer receives or replays WAL")
        case .stalled:
            self.leavePrimary()
            self.enter(.stalled(term: term))
            return .stalled
        }
    }

    // MARK: The end of the WAL

    private func settle(asking replication: AdminSession) throws -> Finding {
        let row = try replication.run("IDENTIFY_SYSTEM", self.patience)
        guard row.count >= 3, let timeline = Int(row[1]), let received = LSN(postgres: row[2]) else {
            throw Failure("it gave an unexpected answer")
        }
        let end = WALPosition(timeline: timeline, lsn: self.position)
        guard received > end.lsn else { return self.settle(at: end) }
        var reader = try self.directory.reader(at: end.lsn, limit: received)
        let stop = reader.readRecord()
        if stop == nil, self.watch.starvation.note(end.lsn, now: .now) < .seconds(3) {
            // A long pause must not outlast this wait.
            if self.needsLongPauses { self.process.signal(SIGHUP) }
            return .nothing
        }
        // Only an incomplete record excuses WAL that it has acknowledged, and does not replay.
        if stop != .incomplete { self.isContinuous = false }
        return self.settle(at: end)
    }

    private func settleWithoutSQL(_ controlFile: () throws -> ControlFile) throws -> Finding {
        // It says so only when it has no receiver. Mostly it takes connections a moment later.
        guard self.directory.logTail(after: self.fencedAt).contains(where: { $0.contains(Self.starvationNotice) }),
            self.watch.starvation.note(0, now: .now) >= .milliseconds(150)
        else { return .nothing }
        guard let control = try? controlFile() else { return try self.expectControlFile() }
        var reader = try self.directory.reader(at: control.redo)
        reader.readAll()
        // A restart point may have deleted segments meanwhile.
        guard control == (try? controlFile()) else { return .nothing }
        guard !control.isInBackup, reader.end > control.checkpoint, reader.end >= control.consistentAt else {
            throw Failure("its WAL ends before its pages are consistent")
        }
        if self.isContinuous, self.received > reader.end {
            var rest = try self.directory.reader(at: reader.end, limit: self.received)
            self.isContinuous = rest.readRecord() == .incomplete
        }
        let newest = self.directory.newestTimeline
        let timeline = try self.directory.ancestors(of: newest).first { reader.end <= $0.lsn }?.timeline ?? newest
        return self.settle(at: WALPosition(timeline: timeline, lsn: reader.end))
    }

    /// The server may have been writing the file.
    private func expectControlFile() throws -> Finding {
        guard self.watch.starvation.note(0, now: .now) < .seconds(3) else { throw Failure("pg_control is unreadable") }
        return .nothing
    }

    private func settle(at end: WALPosition) -> Finding {
        guard self.directory.newestTimeline == end.timeline else { return .needsNewStart }
        self.enter(.fenced(end: end, isContinuous: self.isContinuous))
        return .nothing
    }
}
