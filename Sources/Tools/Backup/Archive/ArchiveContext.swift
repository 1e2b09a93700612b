import AdminAPI
import BackupFormat
import Client
import Replication
import Synchronization
import Telemetry

/// What the threads that work for one continuous schedule on one node share.
final class ArchiveContext: Sendable {
    let name: HistoryName
    let schedule: BackupStatus.Schedule
    let node: Int
    let host: any JobHost
    private let target: BackupTarget
    /// The same with its identity, once that is known. The lock lets one thread adopt it for all.
    private let adopted: Mutex<BackupTarget?>
    private let monitor: NodeMonitor
    private let view: BackupScheduler.View
    private let ended = Atomic(false)

    init(
        _ snapshot: NodeSnapshot, _ schedule: BackupStatus.Schedule, _ monitor: NodeMonitor,
        view: @escaping BackupScheduler.View, on host: any JobHost = SystemHost()
    ) throws {
        self.host = host
        self.name = HistoryName(ofCluster: snapshot.report.cluster, snapshot.backupStatus)
        self.schedule = schedule
        self.node = snapshot.report.status.id
        let target = try BackupTarget(secrets: snapshot.backups.secrets)
        self.target = target
        self.adopted = Mutex(snapshot.backupStatus.target_id.map(target.bound))
        self.monitor = monitor
        self.view = view
    }

    var isCancelled: Bool { self.ended.load(ordering: .relaxed) }
    func cancel() { self.ended.store(true, ordering: .relaxed) }

    var selection: SpaceSelection { SpaceSelection(self.schedule) }

    /// By this node's copy of the catalog.
    var status: BackupStatus { self.monitor.snapshot?.backupStatus ?? BackupStatus() }

    /// The cluster's nodes, and those of them that this one hears.
    var nodes: (all: Set<Int>, up: Set<Int>) {
        let peers = self.monitor.snapshot?.report.status.peers ?? []
        return (Set(peers.map(\.id) + [self.node]), Set(peers.filter(\.up).map(\.id) + [self.node]))
    }

    func connect() throws -> NodeLinks { try NodeLinks(ClusterClient(self.view(self.schedule.tls_ca), on: self.host)) }

    func openTarget() throws -> Repository {
        let target = try self.adopted.withLock { adopted in
            let target =
                try adopted ?? self.target.adopted(for: self.schedule, by: self.connect().cluster) { self.isCancelled }
            adopted = target
            return target
        }
        return try target.open { self.isCancelled }
    }

    /// Whether the target has the marker of a recovery. That counts even if the target is not recognized. False in doubt.
    func findsFence() -> Bool { (try? self.target.open { self.isCancelled }.isPromoted(self.name)) == true }

    /// Returns early if the work is cancelled.
    func pause(_ length: Nanoseconds) {
        let end = self.host.now + length
        while !self.isCancelled, case let now = self.host.now, now < end {
            self.host.sleep(min(end - now, .milliseconds(200)))
        }
    }

    /// Runs `work` on a thread of its own, again after each failure, until it is cancelled.
    func keepRunning(
        _ name: String, failed: @escaping @Sendable (String) -> Void, _ work: @escaping @Sendable () throws -> Void
    ) {
        self.host.startThread(name) {
            while !self.isCancelled {
                do { try work() } catch {
                    failed(String(decoding: "\(error)".utf8.prefix(300), as: UTF8.self))
                    self.pause(.seconds(2))
                }
            }
        }
    }
}
