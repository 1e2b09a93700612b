import AdminAPI
import Archiving
import Backup
import BackupFormat
import Catalog
import Journal
import Platform
import Replication
import StockPostgres

/// What `recover --survivors` makes of the old cluster's backups. That cluster may still run, so the target is only read.
struct SurvivorBackups {
    /// A target that is gone too must not hold up the recovery.
    private static let timeout = Nanoseconds.seconds(20)

    private let status: BackupStatus
    private let secrets: [UInt8]

    init(_ record: BackupRecord) {
        self.status = BackupStatus(version: record.version, json: record.status)
        self.secrets = record.secrets
    }

    /// Begins a history.
    func command() -> CatalogCommand {
        let next = self.status.branching(as: .random(in: 0 ... .max), at: secondsSince1970())
        return .backups(BackupRecord(version: next.version, status: AdminJSON.encode(next), secrets: self.secrets))
    }

    func warnings(for survivors: [Survivor], of cluster: ClusterID) -> [String] {
        guard let schedule = self.status.schedule else { return [] }
        let notice =
            "The schedule goes on in \(schedule.target), as a new history. If this is a rehearsal, end it with `kintsugi backup unschedule --dir` and the new directory, once its node runs."
        guard self.status.isContinuous else { return [notice] }
        do { return try [self.lead(over: survivors, of: cluster), notice].compactMap { $0 } } catch {
            return ["The archive may have later writes than the survivors, but cannot be read: \(error).", notice]
        }
    }

    private func lead(over survivors: [Survivor], of cluster: ClusterID) throws -> String? {
        let deadline = monotonicNow() + Self.timeout
        let repository = try BackupTarget(secrets: self.secrets).open { monotonicNow() > deadline }
        let history = HistoryName(ofCluster: "\(cluster)", self.status)
        guard let archive = try StoredArchive.all(in: repository).first(where: { $0.name == history }),
            let base = archive.backups.last?.name.id
        else { throw BackupError("the target has no base of history \(history)") }
        let ahead = archive.namedSpaces.filter { space in
            space.chains.contains { chain in
                let group = chain.source.stream.group
                let end =
                    chain.source.stream.isWAL
                    ? PostgresSalvage(group, among: survivors)?.walEnd : survivors.map { $0.end(of: group).1 }.max()
                return chain.state == .open && chain.tip.index > end ?? 0
            }
        }
        guard !ahead.isEmpty else { return nil }
        return "The archive is ahead of the survivors in \(ahead.map(\.name).joined(separator: ", ")). "
            + "To get those writes, use `recover --from`, or `backup restore --id \(base) --at latest`."
    }
}
