import AdminAPI
import BackupFormat
import Glibc
import Platform
import Telemetry

/// Finds out, for `kintsugi doctor`, whether this node could continue a schedule in a directory. Only the node can tell: its
/// service has mounts and a user of its own.
struct ShareWatch {
    let monitor: NodeMonitor

    /// It runs until the process ends.
    func start() {
        let thread = JoinableThread()
        thread.start(name: "backup share") {
            while true {
                sleep(2)
                // A share that hangs leaves it unknown.
                let timeout = Task.detached {
                    guard (try? await Task.sleep(for: .seconds(10))) != nil else { return }
                    self.monitor.host.shares_backups = nil
                }
                defer { timeout.cancel() }
                self.monitor.host.shares_backups = self.monitor.snapshot.flatMap(Self.isShared)
            }
        }
        thread.detach()
    }

    private static func isShared(_ snapshot: NodeSnapshot) -> Bool? {
        let status = snapshot.backupStatus
        guard let target = try? BackupTarget(secrets: snapshot.backups.secrets), target.isDirectory,
            let last = status.last_written
        else { return nil }
        // Only names are read, and deriving the key is slow on purpose.
        let repository = Repository(DirectoryStore(target.location), seal: Seal(key: nil))
        let series = HistoryName(ofCluster: snapshot.report.cluster, status).series
        return (try? repository.confirmPresence(of: last, in: series)) != nil
            && [Folder.backups, .packs].allSatisfy { access("\(target.location)/\($0.rawValue)", W_OK) == 0 }
    }
}
