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
    /// How this node logs in to itself and its peers, which it may also trust by that file.
    package typealias View = @Sendable (_ authority: String?) throws -> ClusterView
    /// Tests a history's archive in another process. Returns why that failed.
    package typealias Verify = @Sendable (_ secrets: [UInt8], _ history: String, _ isCancelled: () -> Bool) -> String?

    static let cancellation = BackupError("the schedule has changed, or another node has taken over")
    private static let reportInterval: UInt64 = 2_000_000_000

    private final class Upload: Sendable {
        let attempt: Mutex<BackupStatus.Attempt>
        let isCancelled = Atomic(false)
        let ended = Signal()
        /// Of a continuous schedule.
        let context = Mutex<ArchiveContext?>(nil)

        init(_ attempt: BackupStatus.Attempt) { self.attempt = Mutex(attempt) }

        func cancel() {
            self.isCancelled.store(true, ordering: .relaxed)
            self.context.withLock { $0?.cancel() }
        }
    }

    private let monitor: NodeMonitor
    private let logger: Logger
    private let view: View
    private let verify: Verify

    package init(monitor: NodeMonitor, logger: Logger, view: @escaping View, verify: @escaping Verify) {
        self.monitor = monitor
        self.logger = logger
        self.view = view
        self.verify = verify
    }

    /// It runs until the process ends.
    package func start() {
        ArchiveKeeper(monitor: self.monitor, logger: self.logger, view: self.view, verify: self.verify).start()
        ShareWatch(monitor: self.monitor).start()
        let thread = JoinableThread()
        thread.start(name: "backup schedule") {
            var seen: (running: BackupStatus.Attempt?, since: UInt64) = (nil, monotonicNow())
            while true {
                sleep(1)
                guard let snapshot = self.monitor.snapshot else { continue }
                if case let running = snapshot.backupStatus.running, running != seen.running {
                    seen = (running, monotonicNow())
                }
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
        guard snapshot.leadsCatalog,
            let claim = snapshot.backupStatus.claimed(
                by: node.id, at: secondsSince1970(), peersUp: peers, unchangedSeconds: unchangedSeconds),
            let schedule = claim.schedule, let attempt = claim.running
        else { return }
        // Without the authority, so that a missing file is reported as the reason.
        let cluster = try ClusterClient(self.view(nil))
        let seen = snapshot.backupStatus
        let claimed = try cluster.changeStatus { stored in
            var status = stored
            (status.running, status.next_due) = (attempt, claim.next_due)
            // The archive's reports change the status all the time, and have no bearing on the claim.
            let isUnchanged =
                (stored.schedule, stored.running, stored.next_due) == (seen.schedule, seen.running, seen.next_due)
            return isUnchanged ? .report(status) : nil
        }
        guard claimed != nil else { return }
        let (upload, thread) = (Upload(attempt), JoinableThread())
        thread.start(name: "backup") {
            do { try self.run(schedule, snapshot, upload) } catch {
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
        defer { upload.cancel() }
        while true {
            upload.ended.wait(atMost: Self.reportInterval)
            var attempt = upload.attempt.withLock { $0 }
            if attempt.ended == nil { attempt.reported = secondsSince1970() }
            do {
                let stored = try cluster.changeStatus { $0.reporting(attempt).map(BackupRequest.report) }
                if stored?.running == nil { return }
            } catch { self.logger.warning("cannot record the backup's progress", metadata: ["reason": "\(error)"]) }
        }
    }

    private func run(_ schedule: BackupStatus.Schedule, _ snapshot: NodeSnapshot, _ upload: Upload) throws {
        let (manifest, prune) =
            try schedule.continuous == true
            ? self.takeBases(schedule, snapshot, upload) : self.backUp(schedule, snapshot, upload)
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
        do { try prune(RetentionPolicy(schedule)) } catch is DeletionRefused {
            upload.attempt.withLock { $0.unpruned = true }
        } catch { failures.append("deleting old backups: \(error)") }
        guard failures.isEmpty else { throw BackupError(failures.joined(separator: "; ")) }
    }

    private typealias Outcome = (manifest: Manifest, prune: (RetentionPolicy) throws -> Void)

    private func backUp(_ schedule: BackupStatus.Schedule, _ snapshot: NodeSnapshot, _ upload: Upload) throws -> Outcome
    {
        let cluster = try ClusterClient(self.view(schedule.tls_ca))
        let target = try BackupTarget(secrets: snapshot.backups.secrets).adopted(for: schedule, by: cluster) {
            upload.isCancelled.load(ordering: .relaxed)
        }
        var job = try BackupJob(of: cluster, to: target, maxRate: schedule.max_rate)
        job.isScheduled = true
        job.selection = SpaceSelection(schedule)
        job.cancellation = { upload.isCancelled.load(ordering: .relaxed) ? "\(Self.cancellation)" : nil }
        return (try job.run { _, bytes in upload.attempt.withLock { $0.bytes += bytes } }, job.prune)
    }

    private func takeBases(_ schedule: BackupStatus.Schedule, _ snapshot: NodeSnapshot, _ upload: Upload) throws
        -> Outcome
    {
        let context = try ArchiveContext(snapshot, schedule, self.monitor, view: self.view)
        upload.context.withLock { $0 = context }
        guard !upload.isCancelled.load(ordering: .relaxed) else { throw Self.cancellation }
        let job = try BaseJob(context) { bytes in upload.attempt.withLock { $0.bytes += bytes } }
        return (try job.runRegular(), job.prune)
    }
}
