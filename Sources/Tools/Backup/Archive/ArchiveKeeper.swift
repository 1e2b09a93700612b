import AdminAPI
import BackupFormat
import Logging
import Replication
import Synchronization
import Telemetry

/// Runs an `Archiver` for as long as its node leads the catalog and the schedule stays the same, and tests the archive daily.
struct ArchiveKeeper: Sendable {
    let monitor: NodeMonitor
    let logger: Logger
    let view: BackupScheduler.View
    let verify: BackupScheduler.Verify
    var host: any JobHost = SystemHost()

    /// It runs until the process ends.
    func start() { self.host.startThread("archive keeper") { self.run(while: { true }) } }

    func run(while isWanted: () -> Bool) {
        var archiver: Archiver?
        var status = BackupStatus()
        var term: UInt32?
        let verification = Verification()
        while isWanted() {
            self.host.sleep(status.isContinuous ? .milliseconds(200) : .seconds(1))
            guard let snapshot = self.monitor.snapshot else { continue }
            if snapshot.backups.version != status.version { status = snapshot.backupStatus }
            // Another node may have led in between, and archived further.
            if term != snapshot.catalogGroup?.term { archiver = nil }
            term = snapshot.catalogGroup?.term
            guard snapshot.leadsCatalog, status.isContinuous, let schedule = status.schedule else {
                archiver = nil
                continue
            }
            do {
                let history = HistoryName(ofCluster: snapshot.report.cluster, status)
                if archiver?.context.schedule != schedule || archiver?.context.name != history {
                    let context = try ArchiveContext(snapshot, schedule, self.monitor, view: self.view, on: self.host)
                    // Without the authority, so that a missing file is reported as the reason.
                    archiver = Archiver(
                        context, reportingTo: try ClusterClient(self.view(nil), on: self.host), logger: self.logger)
                }
                try archiver?.reportIfDue(status)
                // Until the uploader has recognized the target, a share that is not mounted would look like an empty one.
                if status.target_id != nil, status.isVerificationDue(at: self.host.date),
                    let context = archiver?.context
                {
                    let target = try BackupTarget(secrets: snapshot.backups.secrets).bound(to: status.target_id)
                    self.startUnlessRunning(verification, context, secrets: AdminJSON.encode(target))
                }
            } catch {
                self.logger.warning("cannot record the archive's progress", metadata: ["reason": "\(error)"])
                self.host.sleep(.seconds(2))
            }
        }
    }

    private final class Verification: Sendable {
        let isRunning = Atomic(false)
    }

    private func startUnlessRunning(_ verification: Verification, _ context: ArchiveContext, secrets: [UInt8]) {
        guard !verification.isRunning.exchange(true, ordering: .relaxed) else { return }
        self.host.startThread("archive test") {
            var attempt = BackupStatus.Attempt(
                node: context.node, target: context.schedule.target, started: self.host.date)
            let failure = self.verify(secrets, "\(context.name)") { context.isCancelled }
            attempt.error = failure.map { String(decoding: $0.utf8.prefix(500), as: UTF8.self) }
            attempt.ended = self.host.date
            if !context.isCancelled { self.record(attempt, of: context.schedule) }
            // Until this node's catalog has the outcome.
            self.host.sleep(.seconds(5))
            verification.isRunning.store(false, ordering: .relaxed)
        }
    }

    private func record(_ attempt: BackupStatus.Attempt, of schedule: BackupStatus.Schedule) {
        if let error = attempt.error {
            self.logger.error("the test of the archive failed", metadata: ["reason": "\(error)"])
        }
        _ = try? ClusterClient(self.view(nil), on: self.host).changeStatus { stored in
            stored.schedule == schedule ? .report(stored.verified(by: attempt, isRoutine: true)) : nil
        }
    }
}

extension NodeSnapshot {
    fileprivate var catalogGroup: NodeStatus.Group? { self.report.status.groups.first { $0.group == "system" } }

    var leadsCatalog: Bool { self.catalogGroup?.leads == true }
}
