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
            var seal = RememberedSeal()
            while true {
                sleep(2)
                // A share that hangs leaves it unknown.
                let timeout = Task.detached {
                    guard (try? await Task.sleep(for: .seconds(10))) != nil else { return }
                    self.monitor.host.shares_backups = nil
                }
                defer { timeout.cancel() }
                self.monitor.host.shares_backups = self.monitor.snapshot.flatMap { Self.isShared($0, &seal) }
            }
        }
        thread.detach()
    }

    /// Deriving a key is slow on purpose.
    private struct RememberedSeal {
        private var key: String?
        private var seal = Seal(key: nil)

        mutating func seal(for key: String?) -> Seal {
            if key != self.key { self.seal = Seal(key: key) }
            self.key = key
            return self.seal
        }
    }

    private static func isShared(_ snapshot: NodeSnapshot, _ remembered: inout RememberedSeal) -> Bool? {
        let status = snapshot.backupStatus
        guard let target = try? BackupTarget(secrets: snapshot.backups.secrets), target.isDirectory,
            status.last_written != nil
        else { return nil }
        let repository = Repository(DirectoryStore(target.location), seal: remembered.seal(for: target.key))
        let history = HistoryName(ofCluster: snapshot.report.cluster, status)
        return (try? repository.confirm(isTargetOf: status, history)) != nil
            && [Folder.backups, .packs].allSatisfy { access("\(target.location)/\($0.rawValue)", W_OK) == 0 }
    }
}
