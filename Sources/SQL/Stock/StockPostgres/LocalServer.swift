import AdminAPI
import Glibc
import Locking
import Logging
import Platform
import PostgresFailover
import PostgresRelay
import Replication

/// This node's copy of a space, and the PostgreSQL server on it. Only on its `Agent`'s thread.
final class LocalServer {
    /// For so long after all copies seem to be in service, their WAL is still kept. A node that has just restarted has not
    /// replaced its old report yet.
    private static let walAfterglow = Nanoseconds.seconds(10)

    let space: PostgresSpace
    var directory: CopyDirectory { self.space.directory }
    var specification: Specification {
        didSet { if self.specification.settingsVersion != oldValue.settingsVersion { self.failedStarts = 0 } }
    }
    var installations: [Installation]
    /// Since it last replayed all its WAL, or got other settings.
    var failedStarts = 0
    /// A rewind would not do.
    var needsClone = false
    /// Clones and rewinds that were ended for their silence, since one last succeeded.
    var silentFetches = 0
    /// Of the settings in effect, and of those in the file.
    private(set) var settingsVersion = (effective: 0, written: 0)
    private(set) var running: ServerRun?
    private var runs = 0
    private var crashLoop = CrashLoop()
    /// From the `DiskBudget`, as they stand in the file.
    private var limits: [String: String] = [:]
    private var keepsWALUntil = Instant.now

    init(_ space: PostgresSpace, _ specification: Specification, _ installations: [Installation]) {
        self.space = space
        self.specification = specification
        self.installations = installations
    }

    var gate: CommitGate? { self.running?.gate }

    /// The copy's major version, if it is not the space's.
    var otherVersion: Int? {
        guard self.space.record.upgrade != nil, !self.directory.has(.rewinding) else { return nil }
        return self.directory.version(of: "data").flatMap { $0 == self.specification.version ? nil : $0 }
    }

    /// Settings that the primary has not taken are a likelier cause than the data, so `SpaceChange` gets time to take them back.
    private var maxFailedStarts: Int {
        let record = self.space.record
        return record.nodes[record.primary]?.settingsVersion == self.specification.settingsVersion ? 2 : 6
    }

    // MARK: Looking

    /// Throws if the server has failed, and kills what is left of it.
    func observe() throws -> CopyState {
        if self.otherVersion != nil {
            self.kill()
            return .ofOtherVersion
        }
        guard let running else {
            guard self.directory.has("data"), !self.directory.has(.rewinding) else { return .missing }
            return self.failedStarts >= self.maxFailedStarts || self.needsClone ? .unusable : .stopped
        }
        do {
            try self.look(at: running)
            return self.running?.state ?? .stopped
        } catch {
            // A server that has served may have logged its users' data.
            let lines = running.sql == nil ? self.directory.logTail(after: running.logOffset) : []
            let reason = lines.last {
                ($0.contains("FATAL") || $0.contains("PANIC")) && !$0.contains("database system is")
            }
            self.failedStarts += 1
            if case .following = running.state, !self.directory.budget.isCritical {
                self.crashLoop.failedWhileFollowing()
            }
            self.kill()
            throw Failure("PostgreSQL failed: \(reason ?? "\(error)"); see \(self.directory.log)")
        }
    }

    private func look(at running: ServerRun) throws {
        let wasConnected = running.sql != nil
        let wasReplaying = running.state == .replaying
        let hadLongPauses = running.needsLongPauses
        let finding = try running.look { try self.controlFile(whileRunning: true) { !self.space.isEnded } }
        if finding == .needsNewStart {
            self.failedStarts += 1
            return self.kill()
        }
        if finding == .stalled || running.needsLongPauses != hadLongPauses { try self.reload(running) }
        if running.isHurried, self.space.record.phase != .gathering {
            running.isHurried = false
            try self.reload(running)
        }
        if running.state == .replaying, running.needsRestart { return self.kill() }
        let hasSettled = wasReplaying && running.state != .replaying
        if hasSettled { self.failedStarts = 0 }
        if !wasConnected, running.sql != nil || hasSettled {
            self.settingsVersion.effective = self.settingsVersion.written
        }
        if self.settingsVersion.written != self.specification.settingsVersion { try self.applySettings(running) }
    }

    private func applySettings(_ running: ServerRun) throws {
        guard let sql = running.sql else {
            // It cannot be asked whether a reload will do.
            if running.state != .replaying { running.needsRestart = true }
            return
        }
        self.limits = self.measureLimits()
        try self.reload(running)
        // Reading `pg_file_settings` parses the file in this session, which need not have had the signal yet.
        running.needsRestart = try sql.run("SELECT count(error) > 0 FROM pg_file_settings") == ["t"]
        self.settingsVersion.written = self.specification.settingsVersion
        if !running.needsRestart { self.settingsVersion.effective = self.settingsVersion.written }
    }

    /// A disk that is too full for the new limits is no reason to stop the server.
    func fitIntoDisk() {
        // The signal would end a server that has only just started.
        guard let running, running.state != .replaying else { return }
        let written = self.limits
        let limits = self.measureLimits()
        guard limits != written else { return }
        self.limits = limits
        if (try? self.reload(running)) == nil { self.limits = written }
    }

    private func measureLimits() -> [String: String] {
        let budget = self.directory.budget
        let walBytes = self.directory.walBytes
        let awaitsCopy = self.space.shared.quietly { $0.record.awaitsCopy(available: $0.view.surroundings.available) }
        if awaitsCopy { self.keepsWALUntil = .now + Self.walAfterglow }
        var limits = budget.limits(
            within: self.specification.settings, walBytes: walBytes, awaitsCopy: .now < self.keepsWALUntil)
        guard self.specification.syncsSlots else { return limits }
        limits[Specification.slotLimit] =
            "\(budget.slotLimit(within: self.specification.settings, walBytes: walBytes))MB"
        return limits
    }

    // MARK: Steps

    /// - Parameter uplink: only for a rewound copy, which needs the primary's WAL to become consistent.
    func start(uplink: Uplink? = nil, _ keepWaiting: KeepWaiting) throws {
        let program = try self.program("postgres")
        // The lock does not cover a server that `pg_upgrade` has started on the copy.
        if !self.space.shared.value.isChecking, !self.directory.clearStaging() {
            throw Failure("a process of pg_upgrade still uses \(self.directory.path)")
        }
        let home = try self.directory.lock(keepWaiting)
        defer { close(home) }
        try self.directory.prepareStandby(keepsSlots: self.specification.decodes == true)
        self.limits = self.measureLimits()
        try self.configure(primary: uplink)
        self.settingsVersion.written = self.specification.settingsVersion
        let log = try Files.open(self.directory.log, O_WRONLY | O_CREAT | O_APPEND)
        defer { close(log) }
        let offset = Files.size(log)
        let arguments = [program] + Self.serverArguments + ["-c", "cluster_name=\(self.space.name)"]
        let process = try ChildProcess(arguments, logsIn: false, input: log, output: log, home: home)
        self.runs += 1
        self.running = ServerRun(self.runs, of: self.space, process, logOffset: offset)
        if let uplink { self.running?.follow(uplink) }
    }

    private static let serverArguments = [
        "-D", "\(ChildProcess.home)/data", "-c", "config_file=\(ChildProcess.home)/postgresql.conf",
    ]

    func kill() { self.running.take()?.close() }

    /// Its data stays until a clone replaces it.
    func giveUpCopy() {
        self.kill()
        self.needsClone = true
    }

    func shutDown(_ keepWaiting: @escaping KeepWaiting) {
        defer { self.kill() }
        guard let running else { return }
        running.gate?.drain()
        running.disconnect()
        running.process.signal(SIGINT)
        let hasSuccessor = running.gate != nil && !self.space.record.isStoppedForUpgrade
        _ = running.process.wait(self.space.withinWork(.seconds(hasSuccessor ? 10 : 120), while: keepWaiting))
    }

    func fence() throws {
        guard let running else { return }
        running.fence()
        try self.reload(running)
        try running.endClientSessions()
    }

    func follow(_ record: FailoverRecord, from end: WALPosition) throws {
        guard let running else { return }
        guard self.crashLoop.mayFollow(from: end) else { return self.giveUpCopy() }
        if record.fork(of: end.timeline) == end.lsn, let torn = try TornRecord(at: end, in: self.directory) {
            self.space.logger.notice("dropping a torn WAL record", metadata: ["at": "\(end.lsn.postgresText)"])
            // A restart does it too, but replays all WAL since the last checkpoint.
            guard try running.forget(torn) else { return self.kill() }
        }
        let logOffset = self.directory.logBytes
        try self.directory.writeHistory(after: end.timeline, from: record)
        if end.timeline < record.term { running.findTimeline(record.term, writtenAfter: logOffset) }
        running.isHurried = record.phase == .gathering
        running.follow(try Uplink(self.space, .stream, record))
        try self.reload(running)
    }

    func promote(_ record: FailoverRecord, from end: WALPosition, _ keepWaiting: @escaping KeepWaiting) throws {
        guard let running else { return }
        try self.directory.skipTimelines(after: end.timeline, before: record.term)
        let session = try running.promote(self.space.withinWork(.seconds(60), while: keepWaiting))
        let ancestors = try self.directory.ancestors(of: record.term)
        guard self.directory.newestTimeline == record.term, let fork = ancestors.last, fork >= end else {
            throw Failure("PostgreSQL did not begin timeline \(record.term) at the end of its WAL")
        }
        let gate = try CommitGate(Primacy(record, fork: fork.lsn), self.space, session)
        running.lead(through: gate, ancestors: ancestors.suffix(FailoverRecord.maxAncestors))
    }

    private func reload(_ running: ServerRun) throws {
        try self.configure(primary: running.uplink)
        running.process.signal(SIGHUP)
    }

    private func configure(primary: Uplink?) throws {
        // The primary keeps no slot for a rewound copy that only fetches the WAL to become consistent.
        let follower = primary?.purpose == .stream ? self.space.node.me : nil
        var settings = self.specification.serverSettings(
            database: self.space.name, limits: self.limits, follower: follower)
        if self.running?.isHurried == true { settings["wal_init_zero"] = "off" }
        settings["wal_retrieve_retry_interval"] = self.running?.needsLongPauses == true ? "10s" : "25ms"
        if !self.space.node.runsJobs {
            // pg_cron finds no jobs there. Before version 1.6 it has no switch, and it takes a limit of 0 jobs for 1.
            settings["cron.database_name"] = "template1"
            settings["max_logical_replication_workers"] = "0"
        }
        try self.directory.configure(settings, primary: primary)
    }

    func program(_ name: String) throws -> String {
        "\(try self.installations.path(of: self.specification.version))/\(name)"
    }
}
