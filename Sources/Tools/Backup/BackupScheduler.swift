import AdminAPI
import BackupFormat
package import Client
import Glibc
package import Logging
import Platform
import Synchronization
package import Telemetry

/// Runs the schedule while its node leads the catalog. It has its own threads and is a client like any other, so a target that
/// hangs holds up nothing else.
package struct BackupScheduler: Sendable {
    private static let reportInterval: UInt64 = 2_000_000_000

    private final class Upload: Sendable {
        let attempt: Mutex<BackupStatus.Attempt>
        let isCancelled = Atomic(false)
        let ended = Signal()

        init(_ attempt: BackupStatus.Attempt) { self.attempt = Mutex(attempt) }
    }

    private let monitor: NodeMonitor
    private let logger: Logger
    private let view: @Sendable (_ authority: String?) throws -> ClusterView

    /// - Parameter view: how this node logs in to itself and its peers, which it may also trust by that file.
    package init(
        monitor: NodeMonitor, logger: Logger, view: @escaping @Sendable (_ authority: String?) throws -> ClusterView
    ) {
        self.monitor = monitor
        self.logger = logger
        self.view = view
    }

    /// It runs until the process ends.
    package func start() {
        let thread = JoinableThread()
        thread.start(name: "backup schedule") {
            var seen = (version: UInt64(0), since: monotonicNow())
            while true {
                sleep(1)
                guard let snapshot = self.monitor.snapshot else { continue }
                if snapshot.backups.version != seen.version { seen = (snapshot.backups.version, monotonicNow()) }
                do {
                    try self.runIfDue(snapshot, unchangedSeconds: (monotonicNow() - seen.since) / 1_000_000_000)
                } catch {
                    self.logger.error("the scheduled backup cannot start", metadata: ["reason": "\(error)"])
                    sleep(10)
                }
            }
        }
        thread.detach()
    }

    private func runIfDue(_ snapshot: NodeSnapshot, unchangedSeconds: UInt64) throws {
        let node = snapshot.report.status
        let peers = (node.peers ?? []).filter { $0.up && $0.id != node.id }.map(\.id)
        guard node.groups.contains(where: { $0.group == "system" && $0.leads }),
            let claim = snapshot.backupStatus.claimed(
                by: node.id, at: secondsSince1970(), peersUp: peers, unchangedSeconds: unchangedSeconds),
            let schedule = claim.schedule, let attempt = claim.running
        else { return }
        // Without the authority, so that a missing file is reported as the reason.
        let cluster = try ClusterClient(self.view(nil))
        guard try cluster.changeStatus({ $0.version == claim.version ? .report(claim) : nil }) != nil else { return }
        let (upload, thread) = (Upload(attempt), JoinableThread())
        thread.start(name: "backup") {
            do { try self.run(schedule, after: claim.last_written, snapshot, upload) } catch {
                self.logger.error(
                    "the scheduled backup failed", metadata: ["target": "\(schedule.target)", "reason": "\(error)"])
                upload.attempt.withLock { $0.error = String(decoding: "\(error)".utf8.prefix(500), as: UTF8.self) }
            }
            upload.attempt.withLock { $0.ended = secondsSince1970() }
            upload.ended.raise()
        }
        // A cancelled job may still be tidying up when a new schedule begins.
        thread.detach()
        self.report(upload, to: cluster)
    }

    /// Returns when the outcome is recorded, or the claim is lost.
    private func report(_ upload: Upload, to cluster: ClusterClient) {
        defer { upload.isCancelled.store(true, ordering: .relaxed) }
        while true {
            upload.ended.wait(atMost: Self.reportInterval)
            let attempt = upload.attempt.withLock { $0 }
            do {
                let stored = try cluster.changeStatus { $0.reporting(attempt).map(BackupRequest.report) }
                if stored?.running == nil { return }
            } catch { self.logger.warning("cannot record the backup's progress", metadata: ["reason": "\(error)"]) }
        }
    }

    private func run(
        _ schedule: BackupStatus.Schedule, after previous: String?, _ snapshot: NodeSnapshot, _ upload: Upload
    ) throws {
        guard
            let target = AdminJSON.decode(
                BackupTarget.self, from: String(decoding: snapshot.backups.secrets, as: UTF8.self))
        else {
            throw BackupError("the schedule is malformed: set it again")
        }
        var job = try BackupJob(of: ClusterClient(self.view(schedule.tls_ca)), to: target, maxRate: schedule.max_rate)
        job.isScheduled = true
        job.selection = SpaceSelection(only: schedule.spaces ?? [], excluded: schedule.exclude ?? [])
        job.expected = previous
        job.cancellation = {
            upload.isCancelled.load(ordering: .relaxed)
                ? "the schedule has changed, or another node has taken over" : nil
        }
        let manifest = try job.run { _, bytes in upload.attempt.withLock { $0.bytes += bytes } }
        upload.attempt.withLock {
            $0.id = manifest.id
            $0.bytes = manifest.bytes
            $0.incomplete = manifest.shortfall == nil ? nil : true
        }
        var failures = manifest.shortfall.map { [$0] } ?? []
        if failures.isEmpty {
            self.logger.notice(
                "backup complete", metadata: ["id": "\(manifest.id)", "new_bytes": "\(manifest.newBytes)"])
        }
        do { try job.prune(by: RetentionPolicy(schedule)) } catch is DeletionRefused {
            upload.attempt.withLock { $0.unpruned = true }
        } catch { failures.append("deleting old backups: \(error)") }
        guard failures.isEmpty else { throw BackupError(failures.joined(separator: "; ")) }
    }
}
