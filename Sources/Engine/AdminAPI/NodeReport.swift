/// What one node contributes to the console and to `kintsugi top`. It holds no stored key or value.
package struct NodeReport: Codable, Equatable, Sendable {
    package struct Resources: Codable, Equatable, Sendable {
        package var memory_bytes = 0
        /// The part that neither eviction nor a checkpoint frees.
        package var memory_pinned_bytes: Int?
        package var memory_limit_bytes = 0
        package var disk_free_bytes: Int?
        package var disk_size_bytes: Int?
        /// The part of the disk that buckets leave to the log.
        package var disk_margin_bytes: Int?
        /// Since the process started.
        package var sync_p99_ms: Double?

        package init() {}
    }

    package struct Host: Codable, Equatable, Sendable {
        /// The machine's, or the limit of the control group.
        package var memory_bytes: Int?
        /// Whether the schedule's directory has its last backup here, and is writable. Missing while that is not known.
        package var shares_backups: Bool?
        /// Whether it has the floating address, and whether the service runs that would take it. Missing without one.
        package var holds_address: Bool?
        package var awaits_address: Bool?

        package init() {}
    }

    /// Work that keeps the node from full service.
    package struct Progress: Codable, Equatable, Sendable {
        package var unit: ProgressUnit
        package var done: Int
        package var total: Int
        /// At the speed so far.
        package var seconds_left: Int?

        package init(unit: ProgressUnit, done: Int, total: Int) {
            self.unit = unit
            self.done = done
            self.total = total
        }
    }

    /// Client requests in one period.
    package struct Load: Codable, Equatable, Sendable {
        /// The period's start, in seconds since 1970.
        package var time: Int
        package var requests_per_second = 0.0
        package var errors_per_second = 0.0
        package var p99_ms = 0.0

        package init(time: Int) { self.time = time }
    }

    /// One user's open connections over one protocol.
    package struct Clients: Codable, Equatable, Sendable {
        package var user: String
        package var `protocol`: String
        package var connections: Int

        package init(user: String, over name: String, connections: Int) {
            self.user = user
            self.protocol = name
            self.connections = connections
        }
    }

    package struct SlowRequest: Codable, Equatable, Sendable {
        /// When it was answered, in seconds since 1970.
        package var time: Int
        package var `protocol`: String
        package var space: String
        /// Redis's command or S3's method, without any argument.
        package var operation: String?
        package var ms: Double

        package init(time: Int, over name: String, space: String, operation: String?, ms: Double) {
            self.time = time
            self.protocol = name
            self.space = space
            self.operation = operation
            self.ms = ms
        }
    }

    /// The state of the backups. Times are seconds since 1970. Any user may read this, so it names neither target nor
    /// error.
    package struct Backups: Codable, Equatable, Sendable {
        package var is_failing: Bool
        /// The age of the last good backup, if a newer one is overdue.
        package var overdue_age_seconds: Int?
        /// Absent without a continuous schedule.
        package var archive: Archive?
        /// Another site has recovered from the archive, so this cluster serves no client.
        package var is_fenced: Bool?
        /// These two are absent without a schedule.
        package var every_seconds: Int?
        package var is_encrypted: Bool?
        package var next_due: Int?
        package var last_good: Int?
        package var last_good_bytes: Int?
        package var last_verified: Int?
        package var has_failed_verification: Bool?

        /// - Parameter now: seconds since 1970.
        package init(_ status: BackupStatus, now: Int) {
            self.is_failing = status.last_failure != nil
            self.overdue_age_seconds = status.overdueAge(at: now)
            self.is_fenced = status.fenced == true ? true : nil
            self.every_seconds = status.schedule.map { Int($0.every_seconds) }
            self.is_encrypted = status.schedule?.encrypted
            self.next_due = status.next_due.map { Int($0) }
            self.last_good = status.last_good.map { Int($0.started) }
            self.last_good_bytes = status.last_good?.bytes
            self.last_verified = status.last_verified.map { Int($0.started) }
            self.has_failed_verification = status.last_verified.map { $0.error != nil }
            let milliseconds = UInt64(clamping: now) * 1000
            self.archive = status.archiveLag(at: milliseconds).map {
                Archive(
                    lag_seconds: Int($0 / 1000), is_failing: status.isArchiveFailing(at: milliseconds),
                    is_unverified: status.last_verified?.error != nil, spaces: status.archive?.spaces ?? [])
            }
        }
    }

    package struct Archive: Codable, Equatable, Sendable {
        package var lag_seconds: Int
        package var is_failing: Bool
        /// The last scheduled replay failed, or could not run.
        package var is_unverified: Bool
        package var spaces: [ArchiveStatus.Space]
    }

    package var cluster: String
    package var status: NodeStatus
    package var nodes: [NodeInfo]
    package var spaces: [SpaceInfo]
    package var scrub: ScrubStatus
    package var has_majority = false
    /// Nodes whose new disks do not count yet.
    package var new_disks: [Int] = []
    /// Why the node would not serve a client; nil if it would.
    package var not_ready: String?
    /// Missing before 0.10.0.
    package var service: ClientService?
    /// For each peer that has been heard, the time since its last heartbeat.
    package var silence_ms: [Int: Int] = [:]
    /// Lost writes that nobody has replayed or dropped yet, whether or not an incident lists them.
    package var quarantined_writes: Int?
    /// It still follows some incident. One whose observers have lost their disks stays open in the ledger for ever.
    package var follows_incidents: Bool?
    package var backups: Backups?
    /// The buckets that refuse new contents, for lack of disk space or at their `max-disk`.
    package var full_spaces: [String]?
    /// What cannot be evicted from its copies of evicting caches with a quota, by space or shard. Missing if it has none.
    package var pinned_bytes: [String: Int]?
    /// True while a log is near its limit because the disk takes no snapshots, and otherwise missing.
    package var fails_snapshots: Bool?
    /// True while the cluster's old key is still accepted, and otherwise missing.
    package var rotates_key: Bool?
    package var resources = Resources()
    package var host: Host?
    package var progress: Progress?
    /// The URL of its console.
    package var console: String?
    package var load = Load(time: 0)
    /// One for each minute, oldest first.
    package var last_hour: [Load] = []
    /// Only administrators see those of other users.
    package var clients: [Clients]?
    /// Of the last hour, the slowest first.
    package var slowest: [SlowRequest]?

    package init(cluster: String, status: NodeStatus, nodes: [NodeInfo], spaces: [SpaceInfo], scrub: ScrubStatus) {
        self.cluster = cluster
        self.status = status
        self.nodes = nodes
        self.spaces = spaces
        self.scrub = scrub
    }

    /// - Parameter user: nil for an administrator.
    package func visible(to user: String?) -> NodeReport {
        guard let user else { return self }
        var report = self
        report.clients = self.clients?.filter { $0.user == user }
        return report
    }
}

package struct ReportList: Decodable, Sendable {
    /// The first is that of the node that was asked.
    package var reports: [NodeReport]
}
