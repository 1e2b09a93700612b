import Accounts
import AdminAPI
import Catalog
import Formats
import Journal
import NodeCore
import Platform
import Replication
import TLS
import Telemetry

/// What a node keeps between two snapshots for its `NodeMonitor`.
struct Monitoring {
    static let interval = Nanoseconds.milliseconds(200)
    /// Encoding the whole ledger would hold up the core loop.
    static let maxIncidents = 100

    var isStopping = false
    var lacksDatagrams: [NodeID: Bool] = [:]
    fileprivate var due = Clock.now
    fileprivate var secondBegan = Clock.now
    fileprivate var load = LoadHistory()
    /// `version` is the catalog's applied index, or nil if the text includes incidents that the catalog lacks.
    fileprivate var incidents: (json: [UInt8], version: LogIndex?) = ([], nil)
    fileprivate var firstProgress: (progress: NodeReport.Progress, at: Instant)?
    fileprivate var backups = BackupStatus()
    fileprivate var clients: [NodeReport.Clients] = []
    fileprivate var slowest: [NodeReport.SlowRequest] = []
    fileprivate var syncs = DurationHistogram()
    /// One batch at a time is timed, which leaves out most of the wait behind other batches.
    private var timedBatch: (ticket: UInt64, since: Instant)?

    mutating func journalSubmitted(_ ticket: UInt64) {
        if self.timedBatch == nil { self.timedBatch = (ticket, Clock.now) }
    }

    mutating func journalCompleted(_ ticket: UInt64) {
        guard let batch = self.timedBatch, batch.ticket <= ticket else { return }
        self.syncs.record(nanoseconds: Clock.now - batch.since)
        self.timedBatch = nil
    }
}

extension Runtime {
    func publishIfDue() {
        if Clock.now >= self.monitoring.due { self.publish() }
    }

    /// The cost does not depend on the number of readers. With many spaces the interval grows, up to a second.
    func publish() {
        guard let monitor = self.configuration.monitor else { return }
        let began = Clock.now
        self.sampleEachSecond(monitor, now: began)
        self.countTurnedAway(monitor.takeTurnedAway())
        var snapshot = NodeSnapshot(self.report())
        self.reviewClients(by: snapshot.report, monitor)
        snapshot.incidentsJSON = self.latestIncidents()
        snapshot.events = self.metrics.counters
        snapshot.syncs = self.monitoring.syncs
        let names = Dictionary(self.core.spaces.map { ($0.group.id, $0.name) }) { first, _ in first }
        snapshot.lags = self.core.replicaLags.map { (names[$0.group] ?? "\($0.group)", $0.node.number, $0.entries) }
        let rate = self.core.health.recoveryRate
        snapshot.recoveryRate = Double(rate.serving) / Double(rate.all)
        snapshot.availability = { [source = AvailabilitySource(self.core)] in source.infos(of: $0) }
        snapshot.certificateExpiry = self.configuration.tls?.expiry?.seconds
        snapshot.backups = (self.core.backups.version, self.core.backups.status, self.core.backups.secrets)
        monitor.publish(snapshot)
        let pause = Nanoseconds.milliseconds(5) * UInt64(names.count)
        self.monitoring.due = began + min(max(Monitoring.interval, pause), Nanoseconds.seconds(1))
        // With a long ledger on an overloaded machine, a snapshot can outlast the interval. One would then be due at every tick,
        // and the loop would never look at its sockets.
        self.monitoring.due = max(self.monitoring.due, began + 5 * (Clock.now - began))
    }

    private func countTurnedAway(_ counts: [String: UInt64]) {
        guard !counts.isEmpty else { return }
        for space in self.core.spaces {
            if let count = counts[space.name] { self.core.desk.service.refused(in: space.group.id, count: count) }
        }
    }

    private func sampleEachSecond(_ monitor: NodeMonitor, now: Instant) {
        let elapsed = now - self.monitoring.secondBegan
        guard elapsed >= .seconds(1) else { return }
        self.monitoring.secondBegan = now
        let requests = monitor.takeRecentRequests(keeping: Set(self.core.spaces.map(\.name)))
        self.monitoring.load.add(
            requests, seconds: Double(elapsed) / 1e9, endingAt: Int(Clock.wall.nanoseconds / 1_000_000_000))
        self.monitoring.clients = ClientCensus.take(of: self.servers.compactMap { $0 as? any CountingServer })
        self.monitoring.slowest = monitor.slowest
    }

    func latestIncidents() -> [UInt8] {
        let version = self.core.followedIncidents > 0 ? nil : self.core.appliedIndex(of: .system)
        if version == nil || version != self.monitoring.incidents.version {
            self.monitoring.incidents = (
                self.core.incidentsJSON(withOwn: true, latest: Monitoring.maxIncidents), version
            )
        }
        return self.monitoring.incidents.json
    }

    func report() -> NodeReport {
        let admin = AdminService(node: self)
        let now = Clock.now
        var report = NodeReport(
            cluster: "\(self.identity.cluster)", status: admin.status(), nodes: admin.nodeList().nodes,
            spaces: admin.knownSpaces, scrub: admin.scrub(now: false))
        report.has_majority = self.core.reachesMajority && !self.core.outages.outage.lacksMajority
        report.new_disks = self.core.nodes.map(\.node).filter { self.core.table.isRefilling($0) }.map(\.number)
        // A new disk knows only the founders, and cannot judge the others.
        if report.new_disks.contains(report.status.id) { report.new_disks = [report.status.id] }
        report.not_ready = self.whyNotReady(hasMajority: report.has_majority)
        for (node, time) in self.heardAt { report.silence_ms[node.number] = Int((now - min(now, time)) / 1_000_000) }
        report.resources.memory_bytes = self.core.memory.usedMemory(with: .system)
        report.resources.memory_pinned_bytes = self.core.memory.pinnedMemory
        report.resources.memory_limit_bytes = self.configuration.maxMemory
        let room = self.core.disks.room
        if room != .unlimited {
            report.resources.disk_free_bytes = room.free
            report.resources.disk_size_bytes = room.total
        }
        report.resources.disk_margin_bytes = room.margin
        report.full_spaces = self.core.spaces.filter { self.core.isFull($0.group.id) }.map(\.name)
        var pinned: [String: Int] = [:]
        for space in self.core.spaces { pinned[space.name] = self.core.pinnedBytes(of: space.group.id) }
        if !pinned.isEmpty { report.pinned_bytes = pinned }
        if self.core.failsSnapshots { report.fails_snapshots = true }
        if self.core.accounts.keys.isRotating { report.rotates_key = true }
        report.follows_incidents = self.core.isMeasuringAnything
        report.resources.sync_p99_ms = self.monitoring.syncs.milliseconds(atQuantile: 0.99)
        report.progress = self.withEstimate(self.progress(report.status), now: now)
        if !report.has_majority { report.progress?.seconds_left = nil }
        report.host = self.configuration.monitor?.host
        report.console = self.configuration.monitor?.console
        report.backups = NodeReport.Backups(self.backupStatus, now: Int(Clock.wall.nanoseconds / 1_000_000_000))
        report.quarantined_writes = Int(
            clamping: self.core.tails.listedTails.filter { !$0.isReplayed }.reduce(0) { $0 &+ $1.writes })
        report.load = self.monitoring.load.latest
        report.last_hour = self.monitoring.load.minutes
        report.clients = self.monitoring.clients
        report.slowest = self.monitoring.slowest
        report.service = self.clientService(by: report)
        return report
    }

    var backupStatus: BackupStatus {
        let record = self.core.backups
        if record.version != self.monitoring.backups.version {
            self.monitoring.backups = BackupStatus(version: record.version, json: record.status)
        }
        return self.monitoring.backups
    }

    private func progress(_ status: NodeStatus) -> NodeReport.Progress? {
        let bytes = self.core.incomingSnapshotBytes
        if bytes.total > 0 {
            return .init(unit: .bytes, done: Int(clamping: bytes.received), total: Int(clamping: bytes.total))
        }
        if let chunks = status.chunks, chunks.missing > 0 {
            return .init(unit: .chunks, done: chunks.total - chunks.missing, total: chunks.total)
        }
        guard !self.hasServed || status.state == .recovering else { return nil }
        let groups = self.core.groupStatus
        let applied = groups.reduce(UInt64(0)) { $0 &+ $1.applied }
        let known = groups.reduce(UInt64(0)) { $0 &+ max($1.last, $1.applied) }
        return .init(unit: .entries, done: Int(clamping: applied), total: Int(clamping: known))
    }

    private func withEstimate(_ progress: NodeReport.Progress?, now: Instant) -> NodeReport.Progress? {
        guard var estimated = progress, let (first, since) = self.monitoring.firstProgress,
            first.unit == estimated.unit, first.done <= estimated.done
        else {
            self.monitoring.firstProgress = progress.map { ($0, now) }
            return progress
        }
        let speed = Double(estimated.done - first.done) / (Double(now - since) / 1e9)
        estimated.seconds_left = Int(exactly: (Double(estimated.total - estimated.done) / speed).rounded(.up))
        return estimated
    }
}
