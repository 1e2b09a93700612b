import AdminAPI
import BackupFormat

/// How one kind of space becomes a stream of bytes. `SpaceRestorer` goes the other way.
protocol SpaceContents {
    /// Writes the space as of one instant, with every write that was acknowledged before the call.
    ///
    /// - Parameter series: of the backup.
    /// - Throws: `ClientError` to be called again with a new writer.
    func save(to writer: SpaceWriter, series: String) throws
}

extension ClusterClient {
    func contents(of space: SpaceDefinition) throws -> any SpaceContents {
        switch space.kind {
        case .cache: return CacheContents(cluster: self, name: space.name, number: space.settings.number ?? 0)
        case .database: return DatabaseContents(cluster: self, name: space.name)
        case .postgres: return PostgresContents(cluster: self, name: space.name)
        case .files: return BucketContents(cluster: self, name: space.name)
        default:
            throw BackupError("this program can neither back up nor restore '\(space.name)', of the kind \(space.kind)")
        }
    }
}

/// A space does not fit in the memory or on the disks that it may use.
struct NoRoom: Error, CustomStringConvertible {
    var description: String
}
