import AdminAPI
package import BackupFormat
import Cache

extension Repository {
    /// An empty space has a far shorter stream.
    private static let certainlyDataBytes = 1 << 20
    private static let databasePageBytes = 4096

    package func choose(id: String?, only names: [String], for own: HistoryName?) throws -> RestoreChoice {
        try RestoreChoice(from: self, id: id, only: names, for: own, holdsData: self.holdsData)
    }

    /// Whether it has a key, a function, a table or a file. This reads the stream, since manifests do not say.
    package func holdsData(_ space: Manifest.Space) throws -> Bool {
        guard space.bytes < Self.certainlyDataBytes, space.isWhole else { return true }
        // The restore reports a damaged stream, and may be able to use the rest of it.
        guard let reader = try? SpaceReader(space, in: self, progress: { _ in }) else { return true }
        return (try? Self.holdsData(space, reader)) ?? true
    }

    private static func holdsData(_ space: Manifest.Space, _ reader: SpaceReader) throws -> Bool {
        switch space.definition.kind {
        case .cache:
            _ = try reader.record()
            var holdsData = false
            try RedisFile.forEach(reading: reader.next) { part in
                switch part {
                case .function, .value: holdsData = true
                case .time, .space, .missingShard: break
                }
            }
            return holdsData
        case .database: return space.bytes > Self.databasePageBytes
        case .postgres: return try reader.read(space.bytes).firstRange(of: Array("TABLE DATA".utf8)) != nil
        case .files:
            _ = try reader.record()
            while try !reader.record().isEmpty { _ = try reader.record() }
            return try !reader.record().isEmpty
        default: return true
        }
    }
}
