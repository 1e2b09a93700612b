import Archiving
import Backup
import BackupFormat
import Replication
package import StockPostgres
import Synchronization

/// The archive that a node's own schedule writes, as the source of a restored PostgreSQL's files. The target and the key
/// come from the catalog, and each object's seal is checked here.
package final class OwnArchive: ArchivedCopies {
    private let secrets = Mutex<@Sendable () -> [UInt8]>({ [] })

    package init() {}

    /// - Parameter secrets: returns those of the schedule, or nothing.
    package func follow(_ secrets: @escaping @Sendable () -> [UInt8]) { self.secrets.withLock { $0 = secrets } }

    package func rebuild(_ text: String, in path: String, check: @escaping () throws -> Void) throws
        -> (files: PostgresRebuild, space: String)
    {
        guard let origin = PostgresOrigin(text) else { throw BackupError("the origin of its files is malformed") }
        let repository = try self.open()
        guard let archive = try StoredArchive.all(in: repository).first(where: { $0.name == origin.history }),
            let part = origin.part(in: archive)
        else { throw BackupError("the archive of this cluster's schedule lacks that base") }

        let reader = try SpaceReader(part.base.space, in: repository) { _ in try check() }
        let replay = WALReplay(part)
        replay.copy = try PostgresRebuild(part.base.base, in: path, read: reader.read)
        var walk = BatchWalk()
        walk.add(part, replay)
        try walk.walk(archive, in: repository) { _ in try check() }
        guard replay.position.index >= origin.end, let files = replay.copy else {
            throw walk.damage ?? BackupError("the archive of this cluster's schedule ends before that moment")
        }
        return (files, part.chain.source.space)
    }

    /// Anybody who can write to a target without a key could make its seals.
    private func open() throws -> Repository {
        let secrets = self.secrets.withLock { $0 }()
        guard !secrets.isEmpty, case let target = try BackupTarget(secrets: secrets), target.key != nil else {
            throw BackupError("this cluster has no schedule with a key")
        }
        return try target.open()
    }
}
