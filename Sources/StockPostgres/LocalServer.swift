import ByteText
import Glibc
import Platform
import PostgresFailover
import Replication

/// This node's copy of a space, and the PostgreSQL server on it. Only on its `Agent`'s thread.
final class LocalServer {
    /// One run of the server.
    private final class Running {
        let process: ChildProcess
        let logOffset: Int
        var state = CopyState.replaying
        /// Nil until it accepts connections.
        var sessions: (sql: AdminSession, replication: AdminSession)?
        var uplink: Uplink?
        var gate: CommitGate?
        var probedAt = Instant(nanoseconds: 0)
        /// How far it had replayed since when, and how often it had connected to the primary by then.
        var progress: (lsn: LSN, since: Instant, connections: Int)?
        var checksumFailures = 0
        var needsRestart = false

        init(_ process: ChildProcess, logOffset: Int) { (self.process, self.logOffset) = (process, logOffset) }
    }

    let space: PostgresSpace
    var directory: CopyDirectory { self.space.directory }
    var specification: Specification
    var installations: [Installation]
    /// Since it last replayed all its WAL.
    var failedStarts = 0
    /// Of the settings in effect, and of those in the file.
    private(set) var settingsVersion = (effective: 0, written: 0)
    private(set) var isStreaming = false
    private var running: Running?

    init(_ space: PostgresSpace, _ specification: Specification, _ installations: [Installation]) {
        (self.space, self.specification, self.installations) = (space, specification, installations)
    }

    var needsRestart: Bool { self.running?.needsRestart ?? false }
    var acceptsConnections: Bool { self.running?.sessions != nil }
    var gate: CommitGate? { self.running?.gate }

    // MARK: Looking

    /// Throws if the server has failed, and kills what is left of it.
    func observe() throws -> CopyState {
        guard let running else {
            guard self.directory.has("data"), !self.directory.has(.rewinding) else { return .missing }
            return self.failedStarts >= 2 ? .unusable : .stopped
        }
        do {
            guard running.process.isRunning, running.gate?.isOpen ?? true else { throw Failure("it has ended") }
            try self.probe(running)
            return self.running?.state ?? .stopped
        } catch {
            // A server that has served may have logged its users' data.
            let lines = running.sessions == nil ? self.directory.logTail(after: running.logOffset) : []
            let reason = lines.last {
                ($0.contains("FATAL") || $0.contains("PANIC")) && !$0.contains("database system is")
            }
            self.failedStarts += 1
            self.kill()
            throw Failure("PostgreSQL failed: \(reason ?? "\(error)"); see \(self.directory.log)")
        }
    }

    private func probe(_ running: Running) throws {
        guard let (sql, replication) = try running.sessions ?? self.connect(running) else { return }
        if self.settingsVersion.written != self.specification.settingsVersion { try self.applySettings(running, sql) }
        let isSettling = running.state == .replaying || running.uplink != nil && !self.isStreaming
        guard isSettling || .now - running.probedAt >= .seconds(1) else { return }
        running.probedAt = .now
        let row = try sql.run("EXECUTE probe")
        guard row.count == 5 else { throw Failure("it gave an unexpected answer") }
        let (isStarved, replayed) = (row[0] == "t", LSN(postgres: row[1]) ?? 0)
        self.isStreaming = row[2] == "t" && running.uplink != nil
        if let failures = Int(row[4]), failures > running.checksumFailures {
            running.checksumFailures = failures
            self.space.shared.change { $0.verdict = .damaged }
        }
        if running.progress?.lsn != replayed { running.progress = (replayed, .now, running.uplink?.connections ?? 0) }
        guard let progress = running.progress else { return }
        switch running.state {
        case .replaying where running.needsRestart: self.kill()
        case .replaying where isStarved:
            // What was received and is not replayed after several attempts is an incomplete record.
            guard LSN(postgres: row[3]) ?? 0 <= replayed || .now - progress.since >= .milliseconds(80) else { return }
            try self.settle(running, at: replayed, replication)
        case .following(let term):
            let attempts = (running.uplink?.connections ?? 0) - progress.connections
            if attempts >= 20, .now - progress.since >= .seconds(3) { running.state = .stalled(term: term) }
        default: break
        }
    }

    private static let probe = """
        PREPARE probe AS SELECT
          (SELECT bool_and(wait_event IS NOT DISTINCT FROM 'RecoveryRetrieveRetryInterval')
             FROM pg_stat_get_activity(NULL) WHERE backend_type IN ('startup', 'walreceiver')),
          pg_last_wal_replay_lsn(),
          (SELECT status = 'streaming' AND latest_end_lsn - flushed_lsn < 2 ^ 24 FROM pg_stat_wal_receiver),
          pg_last_wal_receive_lsn(),
          (SELECT sum(checksum_failures) FROM pg_stat_database)
        """

    private func connect(_ running: Running) throws -> (sql: AdminSession, replication: AdminSession)? {
        guard let sql = try? AdminSession(self.directory.connect()) else {
            guard self.directory.logTail(after: running.logOffset).contains(where: { $0.contains("waiting for WAL") })
            else {
                running.progress = nil
                return nil
            }
            running.progress = running.progress ?? (0, .now, 0)
            guard let since = running.progress?.since, .now - since >= .seconds(3) else { return nil }
            throw Failure("its WAL ends before it can accept connections")
        }
        try sql.run(Self.probe)
        running.sessions = (sql, try AdminSession(self.directory.connect(), isReplication: true))
        self.settingsVersion.effective = self.settingsVersion.written
        return running.sessions
    }

    private func settle(_ running: Running, at replayed: LSN, _ replication: AdminSession) throws {
        let row = try replication.run("IDENTIFY_SYSTEM")
        guard row.count >= 3, let timeline = Int(row[1]), let received = LSN(postgres: row[2]) else {
            throw Failure("it gave an unexpected answer")
        }
        // It was sent after a timeline that it never reached, and forgets that only by a restart.
        guard self.directory.newestTimeline == timeline else {
            self.failedStarts += 1
            return self.kill()
        }
        running.state = .fenced(end: WALPosition(timeline: timeline, lsn: replayed), received: received)
        self.failedStarts = 0
    }

    private func applySettings(_ running: Running, _ sql: AdminSession) throws {
        try self.reload(running)
        // Reading `pg_file_settings` parses the file in this session, which need not have had the signal yet.
        running.needsRestart = try sql.run("SELECT count(error) > 0 FROM pg_file_settings") == ["t"]
        self.settingsVersion.written = self.specification.settingsVersion
        if !running.needsRestart { self.settingsVersion.effective = self.settingsVersion.written }
    }

    // MARK: Steps

    /// - Parameter uplink: only for a rewound copy, which needs the primary's WAL to become consistent.
    func start(uplink: Uplink? = nil, _ keepWaiting: KeepWaiting) throws {
        let program = try self.program("postgres")
        let home = try self.directory.lock(keepWaiting)
        defer { close(home) }
        try self.directory.prepareStandby()
        try self.directory.configure(self.specification.settings, primary: uplink)
        self.settingsVersion.written = self.specification.settingsVersion
        let log = try Files.open(self.directory.log, O_WRONLY | O_CREAT | O_APPEND)
        defer { close(log) }
        let (arguments, offset) = (
            [program] + Self.serverArguments + ["-c", "cluster_name=\(self.space.name)"], Files.size(log)
        )
        let running = Running(try ChildProcess(arguments, input: log, output: log, home: home), logOffset: offset)
        if let uplink { (running.uplink, running.state) = (uplink, .following(term: uplink.term)) }
        self.running = running
    }

    static let serverArguments = [
        "-D", "\(ChildProcess.home)/data", "-c", "config_file=\(ChildProcess.home)/postgresql.conf",
    ]

    func kill() {
        self.running?.gate?.close()
        self.running?.uplink?.close()
        (self.running, self.isStreaming) = (nil, false)
    }

    func shutDown(_ keepWaiting: @escaping KeepWaiting) {
        defer { self.kill() }
        guard let running else { return }
        running.gate?.drain()
        running.sessions = nil
        running.process.signal(SIGINT)
        _ = running.process.wait(within(.seconds(running.gate == nil ? 120 : 10), while: keepWaiting))
    }

    func fence() throws {
        guard let running else { return }
        running.uplink.take()?.close()
        (running.state, running.progress, self.isStreaming) = (.replaying, nil, false)
        try self.reload(running)
    }

    func follow(_ record: FailoverRecord, from end: WALPosition) throws {
        guard let running else { return }
        try self.directory.writeHistory(after: end.timeline, from: record)
        running.uplink = try Uplink(self.space, .stream, record)
        (running.state, running.progress) = (.following(term: record.term), nil)
        try self.reload(running)
    }

    func promote(_ record: FailoverRecord, from end: WALPosition, _ keepWaiting: @escaping KeepWaiting) throws {
        guard let running, let sql = running.sessions?.sql else { return }
        try self.directory.skipTimelines(after: end.timeline, before: record.term)
        try sql.run("SELECT pg_promote(false)")
        let session = try AdminSession(self.directory.connect())
        let keepWaiting = within(.seconds(60), while: keepWaiting)
        while try sql.run("SELECT pg_is_in_recovery()", keepWaiting) == ["t"] { usleep(2000) }
        let ancestors = try self.directory.ancestors(of: record.term)
        guard self.directory.newestTimeline == record.term, let fork = ancestors.last, fork >= end else {
            throw Failure("PostgreSQL did not begin timeline \(record.term) at the end of its WAL")
        }
        running.gate = try CommitGate(Primacy(record, fork: fork.lsn), self.space, session)
        running.state = .primary(term: record.term, ancestors: ancestors.suffix(FailoverRecord.maxAncestors))
        self.space.shared.change { $0.gate = running.gate }
    }

    private func reload(_ running: Running) throws {
        try self.directory.configure(self.specification.settings, primary: running.uplink)
        running.process.signal(SIGHUP)
    }

    func program(_ name: String) throws -> String {
        let version = self.specification.version
        guard let installation = self.installations.first(where: { $0.version == version }) else {
            throw Failure("PostgreSQL \(version) is missing: \(Installation.advice)")
        }
        return "\(installation.path)/\(name)"
    }
}
