import AdminAPI
import Catalog
import Platform
import Telemetry

/// The families of `/metrics`.
extension PrometheusText {
    init(
        _ monitor: NodeMonitor, overview: Overview?, incidents: IncidentMetrics, version: String, uptimeSeconds: UInt64
    ) {
        self.init()
        self.family("build_info", .gauge, "Always 1. The label has the binary's version.")
        self.sample(1, ["version": version])
        self.gauge("ready", monitor.readiness.ok ? 1 : 0, "1 if this node would serve a client now.")
        if let overview { self.addVerdict(of: overview) }
        self.add(monitor.requests)
        self.add(incidents)
        guard let snapshot = monitor.snapshot else { return }
        self.add(snapshot.availability(nil))
        self.addReplication(snapshot)
        self.addStorage(snapshot, uptimeSeconds: uptimeSeconds)
        self.addQuotas(of: snapshot.report)
        self.addPostgres(of: snapshot.report)
        self.add(snapshot.backupStatus, now: Int(realTime() / 1_000_000_000))
        self.gauge(
            "certificate_expiry_timestamp_seconds", snapshot.certificateExpiry,
            "When the certificate for clients expires.")
        self.family("events_total", .counter, "Events on this node, as in INFO events.")
        for (name, count) in snapshot.events { self.sample(count, ["event": name]) }
    }

    private mutating func addVerdict(of overview: Overview) {
        let level =
            switch overview.verdict.level {
            case .healthy: 0
            case .degraded: 1
            case .unavailable: 2
            }
        self.gauge("health", level, "The verdict of kintsugi status: 0 healthy, 1 degraded, 2 unavailable.")
        self.gauge(
            "nodes_unchecked", overview.verdict.unchecked.count,
            "Nodes that are up, and that the verdict could not check.")
        self.family("findings", .gauge, "How many of the verdict's findings have this topic.")
        for topic in Verdict.Topic.allCases {
            self.sample(overview.verdict.problems(of: topic).count, ["topic": topic.rawValue])
        }
        self.family("address_held", .gauge, "1 if this host has the floating address. Missing without one.")
        if let isHeld = overview.nodes.first(where: { $0.id == overview.node })?.holds_address {
            self.sample(isHeld ? 1 : 0)
        }
        self.family("space_served", .gauge, "1 if some node serves the space.")
        for space in overview.spaces {
            self.sample(overview.verdict.unserved.contains(space.name) ? 0 : 1, ["space": space.name])
        }
    }

    private mutating func add(_ requests: [RequestSource: RequestCounts]) {
        let rows = requests.map { (name: $0.key.clientProtocol.rawValue, space: $0.key.space, counts: $0.value) }
            .sorted { ($0.name, $0.space) < ($1.name, $1.space) }
        self.family("requests_total", .counter, "Requests of this node's clients.")
        for (name, space, counts) in rows {
            self.sample(counts.total - counts.errors, ["protocol": name, "space": space, "outcome": "ok"])
            self.sample(counts.errors, ["protocol": name, "space": space, "outcome": "error"])
        }
        self.family("request_seconds", .histogram, "Time from a request to its reply, replication included.")
        for (name, space, counts) in rows { self.histogram(counts.latency, ["protocol": name, "space": space]) }
    }

    private mutating func add(_ incidents: IncidentMetrics) {
        self.family("recovery_seconds", .histogram, "R of the closed incidents that this node timed.")
        for (kind, histogram) in incidents.recoveries.sorted(by: { $0.key < $1.key }) {
            self.histogram(histogram, ["kind": kind])
        }
        self.family(
            "client_delay_seconds", .histogram, "D: the longest wait of this node's clients in each closed incident.")
        self.histogram(incidents.delays)
        self.family("writes_lost_total", .counter, "Acknowledged writes that the cluster's incidents list as lost.")
        self.sample(incidents.writesLost)
        self.gauge(
            "unknown_losses", incidents.recentUnknownLosses, "Incidents of the last hour with a loss of unknown size.")
    }

    private mutating func add(_ spaces: [AvailabilityInfo]) {
        func family(_ name: String, _ help: String, _ value: (AvailabilityInfo.Period) -> Double) {
            self.family(name, .gauge, help)
            for info in spaces {
                self.sample(value(info.last_day), ["space": info.space, "period": "day"])
                self.sample(value(info.last_30_days), ["space": info.space, "period": "month"])
            }
        }
        family("space_outage_seconds", "Time without service, in the last day or 30 days.", \.seconds_without_service)
        family(
            "space_unmeasured_seconds", "The part of that period in which nothing was measured.", \.seconds_unmeasured)
        family("space_refused_requests", "Requests that failed for lack of service.") { Double($0.refused_requests) }
        family("space_longest_wait_seconds", "The longest wait in an interruption.") { $0.longest_wait_ms / 1000 }
    }

    private mutating func addReplication(_ snapshot: NodeSnapshot) {
        let report = snapshot.report
        self.gauge("quarantined_writes", report.quarantined_writes ?? 0, "Lost writes that await a replay or a drop.")
        self.gauge("recovery_rate", snapshot.recoveryRate, "P_r: the fraction of the nodes in full service.")
        self.family(
            "failures_tolerated", .gauge, "How many more nodes may fail; -1 if this node cannot serve the space.")
        for space in Overview.spaces(of: report) { self.sample(space.failures_tolerated, ["space": space.name]) }
        self.family("leader", .gauge, "1 if this node leads the space.")
        for group in report.status.groups { self.sample(group.leads ? 1 : 0, ["space": group.group]) }
        self.family("replica_lag_entries", .gauge, "Log entries that a replica lacks, reported by its leader.")
        for lag in snapshot.lags { self.sample(lag.entries, ["space": lag.space, "replica": "\(lag.node)"]) }
        self.family("apply_lag_entries", .gauge, "Committed entries that this node has yet to apply.")
        for group in report.status.groups {
            self.sample(group.commit - min(group.commit, group.applied), ["space": group.group])
        }
    }

    private mutating func add(_ backups: BackupStatus, now: Int) {
        let since = backups.last_good?.started ?? backups.schedule?.since
        self.gauge(
            "backup_age_seconds", since.map { max(0, now - Int($0)) },
            "Time since the last good backup began; before the first, since it was scheduled.")
        self.gauge("backup_interval_seconds", backups.schedule?.every_seconds ?? 0, "Of the schedule; 0 without one.")
        self.gauge("backup_failing", backups.last_failure == nil ? 0 : 1, "1 if the last scheduled backup failed.")
        self.addArchive(NodeReport.Backups(backups, now: now))
    }

    private mutating func addArchive(_ backups: NodeReport.Backups) {
        self.gauge(
            "archive_fenced", backups.is_fenced == true ? 1 : 0, "1 if another site has recovered from the archive.")
        guard let archive = backups.archive else { return }
        self.gauge("archive_lag_seconds", archive.lag_seconds, "At most so many seconds of writes are not archived.")
        self.gauge(
            "archive_failing", archive.is_failing ? 1 : 0, "1 if the archive has an error, or is a minute behind.")
        self.gauge("archive_test_failing", archive.is_unverified ? 1 : 0, "1 if the last scheduled replay failed.")
        let periods = archive.spaces.filter { $0.state != .dropped }.compactMap { space in
            space.periods.last.map { (space.name, $0) }
        }
        self.family(
            "archive_restorable_from_seconds", .gauge, "Start of a space's latest restorable period, since 1970.")
        for (name, period) in periods { self.sample(period.from_ms / 1000, ["space": name]) }
        self.family("archive_restorable_until_seconds", .gauge, "End of that period.")
        for (name, period) in periods { self.sample(period.until_ms / 1000, ["space": name]) }
    }

    private mutating func addPostgres(of report: NodeReport) {
        let standbys = Overview.spaces(of: report).flatMap { space in
            (space.standbys ?? []).map {
                (labels: ["space": space.name, "replica": "\($0.node)"] as KeyValuePairs, lag: $0)
            }
        }
        self.family("postgres_flush_lag_bytes", .gauge, "The primary's WAL that a standby has yet to flush.")
        for (labels, lag) in standbys { self.sample(lag.flush_lag_bytes, labels) }
        self.family("postgres_replay_lag_bytes", .gauge, "The primary's WAL that a standby has yet to replay.")
        for (labels, lag) in standbys { self.sample(lag.replay_lag_bytes, labels) }
        self.family("postgres_wal_lost_bytes", .gauge, "WAL that the space's latest 1,000 failovers have lost.")
        for space in report.spaces {
            if let bytes = space.postgres?.wal_bytes_lost { self.sample(bytes, ["space": space.name]) }
        }
    }

    private mutating func addQuotas(of report: NodeReport) {
        // One shard can be full while the others are empty.
        let limited = report.spaces.flatMap(\.parts).compactMap { space in
            space.maxmemory.map { (space: space, quota: $0) }
        }
        self.family("quota_bytes", .gauge, "The maxmemory of a space that has one.")
        for (space, quota) in limited { self.sample(quota, ["space": space.name, "policy": space.evictionPolicy]) }
        self.family("quota_used_bytes", .gauge, "What counts against a space's maxmemory.")
        for (space, _) in limited {
            self.sample(space.maxmemory_used ?? 0, ["space": space.name, "policy": space.evictionPolicy])
        }
        self.family("quota_pinned_bytes", .gauge, "What counts against a space's maxmemory, and cannot be evicted.")
        for (space, _) in limited {
            guard let pinned = space.pinnedBytes(by: [report]) else { continue }
            self.sample(pinned, ["space": space.name, "policy": space.evictionPolicy])
        }
    }

    private mutating func addStorage(_ snapshot: NodeSnapshot, uptimeSeconds: UInt64) {
        let (resources, scrub) = (snapshot.report.resources, snapshot.report.scrub)
        self.family("sync_seconds", .histogram, "Time until a journal batch is durable, sampled one batch at a time.")
        self.histogram(snapshot.syncs)
        self.family("space_bytes", .gauge, "Size of a space's state, without chunks of files.")
        for space in snapshot.report.spaces { self.sample(space.bytes, ["space": space.name]) }
        self.family("space_disk_bytes", .gauge, "What a space takes on the disk of a node with a copy.")
        for space in snapshot.report.spaces {
            if let bytes = space.disk_bytes { self.sample(bytes, ["space": space.name]) }
        }
        self.family("space_disk_limit_bytes", .gauge, "The max-disk of a space that has one.")
        for space in snapshot.report.spaces {
            if let bytes = space.max_disk { self.sample(bytes, ["space": space.name]) }
        }
        self.gauge("memory_state_bytes", resources.memory_bytes, "Memory that counts towards max-memory.")
        self.gauge("memory_pinned_bytes", resources.memory_pinned_bytes ?? 0, "State that cannot be evicted.")
        self.gauge("memory_limit_bytes", resources.memory_limit_bytes, "The setting max-memory.")
        self.gauge("disk_free_bytes", resources.disk_free_bytes, "Free space on the data directory's file system.")
        self.gauge("disk_size_bytes", resources.disk_size_bytes, "Size of the data directory's file system.")
        self.gauge(
            "unverified_seconds", scrub.oldest_unverified_seconds ?? uptimeSeconds,
            "Age of the oldest check of stored data; the uptime until the first scrub ends.")
        self.gauge("scrub_interval_seconds", scrub.interval_seconds, "The setting scrub.interval; 0 if it is off.")
        self.gauge("corruptions_open", scrub.open, "Corrupt items that are not repaired yet.")
    }
}
