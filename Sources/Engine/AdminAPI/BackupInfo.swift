package enum BackupRequest: Codable, Equatable, Sendable {
    /// The definitions of all spaces.
    case spaces
    /// The same, but it does not fail for a space whose settings are not known. That one has no strategy.
    case allSpaces
    case status
    /// Replaces the status, unless it has changed since its `version`.
    case report(BackupStatus)
    /// The same for a new schedule, with the secrets that it needs.
    case schedule(BackupStatus, secrets: String)
    /// The uploader's `ArchiveRequest`, in Base64. The reply is binary.
    case archive(String)
    /// Answers once the archive has every write so far. Refused if that takes too long.
    case flush
    /// Enters an incident of the archive in the ledger.
    case note(ArchiveIncident, actions: [String])

    init(words: [String]) throws(AdminError) {
        let status = words.dropFirst().first.flatMap { AdminJSON.decode(BackupStatus.self, from: $0) }
        switch (words.first?.uppercased(), words.count, status) {
        case ("SPACES", 1, _): self = .spaces
        case ("SPACES", 2, _) where words[1].uppercased() == "ALL": self = .allSpaces
        case ("STATUS", 1, _): self = .status
        case ("FLUSH", 1, _): self = .flush
        case ("REPORT", 2, let status?): self = .report(status)
        case ("SCHEDULE", 3, let status?): self = .schedule(status, secrets: words[2])
        case ("ARCHIVE", 2, _): self = .archive(words[1])
        case ("NOTE", 3..., _):
            guard let incident = ArchiveIncident(rawValue: words[1]) else { fallthrough }
            self = .note(incident, actions: Array(words.dropFirst(2)))
        default: throw .refused("usage: KINTSUGI BACKUP SPACES [ALL] | STATUS | REPORT json | SCHEDULE json secrets")
        }
    }

    var words: [String] {
        func text(_ status: BackupStatus) -> String { String(decoding: AdminJSON.encode(status), as: UTF8.self) }
        switch self {
        case .spaces: return ["SPACES"]
        case .allSpaces: return ["SPACES", "ALL"]
        case .status: return ["STATUS"]
        case .flush: return ["FLUSH"]
        case .report(let status): return ["REPORT", text(status)]
        case .schedule(let status, let secrets): return ["SCHEDULE", text(status), secrets]
        case .archive(let request): return ["ARCHIVE", request]
        case .note(let incident, let actions): return ["NOTE", incident.rawValue] + actions
        }
    }
}

/// What it takes to create a space again.
package struct SpaceDefinition: Codable, Equatable, Sendable {
    package var name: String
    package var kind: KindName
    package var settings: SpaceSettings
    package var isProtected: Bool?
    /// In a backup: its size as `space list` showed it, by which a restore judges whether it fits.
    package var bytes: Int?

    package init(name: String, kind: KindName, settings: SpaceSettings) {
        self.name = name
        self.kind = kind
        self.settings = settings
    }
}

/// The cluster's record of its backups. Times are seconds since 1970.
package struct BackupStatus: Codable, Equatable, Sendable {
    package struct Schedule: Codable, Equatable, Sendable {
        package var target: String
        package var every_seconds: UInt32
        package var keep: UInt32
        package var encrypted = false
        /// Bytes per second; 0 is unlimited.
        package var max_rate = 0
        /// A file at each node, by which it trusts the others.
        package var tls_ca: String?
        package var since: UInt32
        package var keep_daily: UInt32?
        package var keep_weekly: UInt32?
        package var keep_monthly: UInt32?
        /// Only these are saved.
        package var spaces: [String]?
        package var exclude: [String]?
        /// Its backups are the bases of an archive, which has every change between them.
        package var continuous: Bool?

        package init(target: String, every_seconds: UInt32, keep: UInt32, since: UInt32) {
            self.target = target
            self.every_seconds = every_seconds
            self.keep = keep
            self.since = since
        }
    }

    package struct Attempt: Codable, Equatable, Sendable {
        /// Absent for `backup create`.
        package var node: Int?
        package var target: String
        package var started: UInt32
        package var ended: UInt32?
        /// Read from the cluster.
        package var bytes = 0
        package var id: String?
        package var error: String?
        /// The backup exists, but lacks what `error` names.
        package var incomplete: Bool?
        /// The target did not allow old backups to be deleted.
        package var unpruned: Bool?
        /// When its node last showed that it is still at work.
        package var reported: UInt32?

        package init(node: Int?, target: String, started: UInt32) {
            self.node = node
            self.target = target
            self.started = started
        }
    }

    package var version: UInt64 = 0
    @Nullable package var schedule: Schedule? = nil
    @Nullable package var running: Attempt? = nil
    @Nullable package var last_good: Attempt? = nil
    /// Of the schedule, until its next success.
    @Nullable package var last_failure: Attempt? = nil
    @Nullable package var next_due: UInt32? = nil
    /// The latest backup of this schedule.
    package var last_written: String?
    /// The identity that the schedule's target must have. Nil until a job has adopted the target, and after a node before
    /// 0.10.0 has stored the status.
    package var target_id: String?
    /// Of a continuous schedule, once its uploader has reported.
    package var archive: ArchiveStatus?
    /// The last test of the schedule's target: its own replay, or a `backup verify` that was given the cluster.
    package var last_verified: Attempt?
    /// Tells this cluster from others that have its ID: those of the same seed, and those made of its disks. Nil if its first
    /// backup came before `Feature.histories`.
    package var lineage: UInt32?
    /// Counts the recoveries from the archive that this cluster comes from.
    package var history: Int?
    /// Another site has recovered from the archive, so this cluster serves no client.
    package var fenced: Bool?
    /// A command waits for the archive to reach this time, in milliseconds since 1970.
    package var awaited_ms: UInt64?

    package init() {}

    /// The age of the last good backup, or of a newer schedule, once that is over two intervals and a minute.
    package func overdueAge(at now: Int) -> Int? {
        guard let schedule else { return nil }
        let age = now - Int(max(schedule.since, self.last_good?.started ?? 0))
        return age > 2 * Int(schedule.every_seconds) + 60 ? age : nil
    }

    /// From the catalog's record.
    package init(version: UInt64, json: [UInt8]) {
        self =
            json.isEmpty ? Self() : AdminJSON.decode(Self.self, from: String(decoding: json, as: UTF8.self)) ?? Self()
        self.version = version
    }
}
