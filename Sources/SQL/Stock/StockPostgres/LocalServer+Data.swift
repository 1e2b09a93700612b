import ByteText
import Catalog
import Glibc
import Locking
import Platform
import PostgresAccess
import PostgresFailover
import PostgresRelay
import Replication
import SQLText

/// What is done to the data while the server is stopped.
extension LocalServer {
    private static let data = ChildProcess.home + "/data"
    private static let newData = ChildProcess.home + "/data.new"
    /// A clone or a rewind that receives nothing for this long is ended, and the copy is cloned. Each further attempt
    /// waits twice as long.
    private static let fetchSilence = Nanoseconds.seconds(60)

    func initialize(_ keepWaiting: @escaping KeepWaiting) throws {
        if let origin = self.specification.origin { return try self.install(origin, keepWaiting) }
        let database = quoted(self.space.name)
        let collation = self.specification.locale.map { locale in
            let option = locale == Specification.plainLocale ? "LOCALE" : "LOCALE_PROVIDER icu ICU_LOCALE"
            return "TEMPLATE template0 \(option) \(literal(locale))"
        }
        try self.replaceData(keepWaiting) {
            try self.run("initdb", ["-D", Self.newData] + CopyDirectory.initialOptions, keepWaiting)
            let script = """
                CREATE ROLE \(Role.owner) LOGIN
                CREATE ROLE \(Role.reader) LOGIN IN ROLE pg_read_all_data
                REVOKE EXECUTE ON FUNCTION lo_creat, lo_create, lo_from_bytea FROM PUBLIC
                GRANT EXECUTE ON FUNCTION lo_creat, lo_create, lo_from_bytea TO \(Role.owner)
                CREATE DATABASE \(database) OWNER \(Role.owner) STRATEGY file_copy \(collation ?? "")

                """
            let arguments = ["--single", "-D", Self.newData, "-c", "exit_on_error=on"]
            try self.run("postgres", arguments + ["template1"], input: script, keepWaiting)
        }
    }

    private func install(_ origin: String, _ keepWaiting: @escaping KeepWaiting) throws {
        defer { self.directory.clearStaging() }
        let copy = FirstCopy(
            space: self.space, specification: self.specification, program: try self.program("postgres"),
            keepWaiting: keepWaiting)
        try copy.make(of: origin)
        try self.replaceData(with: CopyDirectory.stagingName + "/data", keepWaiting)
    }

    /// The server stops first: it must not acknowledge WAL that the clone will lack.
    func clone(_ record: FailoverRecord, _ keepWaiting: KeepWaiting) throws {
        self.kill()
        self.space.shared.quietly { $0.clonedBytes = 0 }
        defer { self.space.shared.quietly { $0.clonedBytes = nil } }
        try self.replaceData(keepWaiting) {
            // A space that does not serve yet may be waiting for this clone.
            let uplink = try Uplink(self.space, .direct, record, isPaced: record.phase == .serving)
            defer { uplink.close() }
            // It verifies the primary's checksums as it reads.
            let options = ["--checkpoint=fast", "--wal-method=stream", "--no-manifest"]
            try self.fetch(
                with: "pg_basebackup", ["-D", Self.newData, "-d", uplink.connectionString] + options, keepWaiting)
            // Pages that have changed meanwhile may be torn, and the clone's WAL replaces them.
            let horizon = self.directory.endOfSegments(in: "data.new") ?? .max
            if let file = try self.directory.fileWithCorruptPage(in: "data.new", horizon: horizon, keepWaiting) {
                throw Failure("the primary has a corrupt page in \(file)")
            }
        }
    }

    /// Ends the tool before it fills the disk, and when nothing arrives. The primary is also silent during the checkpoint that
    /// begins a clone, which may take any time. So each attempt is twice as patient as the last.
    private func fetch(with tool: String, _ arguments: [String], _ keepWaiting: KeepWaiting) throws {
        let limit = SilenceLimit(length: Self.fetchSilence << min(self.silentFetches, 10)) { child in
            // A clone's second process gets the WAL, which flows even if the files do not. It counts after the last file.
            let hasFiles = self.directory.has("data.new/global/pg_control")
            return child.activity.map { $0 &+ (hasFiles ? self.space.shared.quietly { $0.clonedBytes ?? 0 } : 0) }
        }
        var hasRoom = true
        func mayGoOn() -> Bool {
            hasRoom = !self.directory.budget.isCritical
            return hasRoom && keepWaiting()
        }
        do { try self.run(tool, arguments, limit: limit, mayGoOn) } catch {
            if error is SilenceLimit.Exceeded { self.silentFetches += 1 }
            throw hasRoom ? error : Failure("\(tool) was given up before it filled the disk")
        }
        self.silentFetches = 0
    }

    /// The old data stays until the new is whole.
    private func replaceData(_ keepWaiting: KeepWaiting, _ make: () throws -> Void) throws {
        close(try self.directory.lock(keepWaiting))
        try self.directory.makeEmpty("data.new")
        defer { self.directory.remove("data.new") }
        try make()
        try self.replaceData(with: "data.new", keepWaiting)
    }

    /// Data of an older major version is kept.
    func replaceData(with name: String, _ keepWaiting: KeepWaiting) throws {
        self.kill()
        close(try self.directory.lock(keepWaiting))
        if let version = self.otherVersion, version < self.specification.version {
            try self.directory.rename("data", to: CopyDirectory.kept)
        }
        try self.retireData()
        try self.directory.rename(name, to: "data")
        // An earlier run may have died between these renames, and left its clone.
        for leftover in ["data.old", "data.new"] { self.directory.remove(leftover) }
    }

    func discardKept() throws {
        self.directory.remove("data.old")
        try self.directory.rename(CopyDirectory.kept, to: "data.old")
        self.directory.remove("data.old")
    }

    func delete() throws {
        self.kill()
        try self.retireData()
        self.directory.remove("data.old")
    }

    private func retireData() throws {
        if self.directory.has("data") {
            self.directory.remove("data.old")
            try self.directory.rename("data", to: "data.old")
        }
        try self.directory.clear(.rewinding)
        try self.directory.clear(.damaged)
        self.failedStarts = 0
        self.needsClone = false
    }

    /// A failure leaves the mark, and the copy is cloned (rule 8).
    func rewind(_ record: FailoverRecord, from end: WALPosition, _ keepWaiting: @escaping KeepWaiting) throws {
        // `pg_rewind` copies all of the primary's WAL, which can be more than its data.
        let row = try AdminSession(self.space.connect(.direct, record)).run("SELECT sum(size) FROM pg_ls_waldir()")
        let walBytes = row.first.flatMap { Int($0) } ?? .max
        guard walBytes < self.directory.bytes(in: "data/base"), !self.directory.budget.isCritical else {
            return self.giveUpCopy()
        }
        self.shutDown(keepWaiting)
        // It judges both timelines by their last checkpoints.
        guard try self.controlFile(keepWaiting).timeline == end.timeline else { return self.giveUpCopy() }
        try AdminSession(self.space.connect(.direct, record)).run("CHECKPOINT", keepWaiting)
        let uplink = try Uplink(self.space, .direct, record)
        defer { uplink.close() }
        try self.directory.set(.rewinding)
        let source = "--source-server=\(uplink.connectionString)"
        try self.fetch(with: "pg_rewind", ["-D", Self.data, source, "--no-ensure-shutdown"], keepWaiting)
        // If no page had gone beyond the fork, it has done nothing, and left the WAL that has.
        guard self.directory.has("data/backup_label") else { return self.giveUpCopy() }
        let consistentAt = try self.controlFile(keepWaiting).consistentAt
        try self.directory.writeHistory(after: end.timeline, from: record)
        try self.start(uplink: uplink, keepWaiting)
        while self.running?.sql == nil, uplink.progress.replayed <= consistentAt {
            guard keepWaiting() else { throw Failure("the rewind was interrupted") }
            usleep(20_000)
            guard case .following = try self.observe() else { throw Failure("the rewound copy does not get its WAL") }
        }
        try self.directory.clear(.rewinding)
        try self.fence()
    }

    /// Deletes the timelines of which the copy has no record. Otherwise:
    ///
    /// 1. A standby has acknowledged timeline 1 up to 100, where timeline 2 begins.
    /// 2. It fetches timeline 2's first segment from its start, and crashes at 50.
    /// 3. PostgreSQL prefers that segment, so the standby would report 50.
    func forgetUnreachedTimelines(_ keepWaiting: KeepWaiting) throws {
        let reached = try self.controlFile(keepWaiting).timeline
        while case let timeline = self.directory.newestTimeline, timeline > reached {
            if let fork = try self.directory.ancestors(of: timeline).last?.lsn,
                try self.hasRecord(at: WALPosition(timeline: timeline, lsn: fork), keepWaiting)
            {
                return
            }
            try self.directory.removeTimeline(timeline)
        }
    }

    private func hasRecord(at start: WALPosition, _ keepWaiting: KeepWaiting) throws -> Bool {
        let next = WALPosition(timeline: start.timeline, lsn: start.lsn + CopyDirectory.segmentBytes)
        let segments = [start, next].map(CopyDirectory.segment).prefix { self.directory.has("data/pg_wal/" + $0) }
        guard !segments.isEmpty else { return false }
        let options = ["--path=\(Self.data)/pg_wal", "--start=\(start.lsn.postgresText)", "--limit=1"]
        let output = try self.run("pg_waldump", options + segments, accepting: 0...1, keepWaiting).joined(
            separator: " ")
        if output.contains("rmgr:") { return true }
        // WAL is deleted on this answer, so a failure of the tool must not pass for it.
        let absences = ["could not find a valid record", "error in WAL record", "WAL segment size"]
        guard absences.contains(where: { output.contains($0) }) else { throw Failure("pg_waldump failed: \(output)") }
        return false
    }

    func controlFile(whileRunning: Bool = false, _ keepWaiting: KeepWaiting) throws -> ControlFile {
        let lines = try self.run("pg_controldata", [Self.data], locks: !whileRunning, keepWaiting)
        guard let file = ControlFile(lines) else {
            throw Failure("\(self.directory.data)/global/pg_control is corrupt")
        }
        return file
    }

    @discardableResult
    private func run(
        _ tool: String, _ arguments: [String], input: String = "", accepting codes: ClosedRange<Int32> = 0...0,
        locks: Bool = true, limit: SilenceLimit? = nil, _ keepWaiting: KeepWaiting
    ) throws -> [String] {
        try self.directory.run(
            tool, [self.program(tool)] + arguments, input: input, accepting: codes, locks: locks, limit: limit,
            keepWaiting)
    }
}
