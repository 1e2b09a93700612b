import AdminAPI
import BackupFormat
import Replication

final class MemoryStore: ObjectStore {
    var objects: [Folder: [String: [UInt8]]] = [.backups: [:], .packs: [:], .log: [:], .chunks: [:]]
    /// How many requests each wave had.
    private(set) var waves: [Int] = []
    private(set) var bytesRead = 0

    func put(_ objects: [(name: String, bytes: [UInt8])], in folder: Folder) {
        self.waves.append(objects.count)
        for object in objects { self.put(object.bytes, as: object.name, in: folder) }
    }

    func get(_ parts: [(name: String, range: Range<Int>)], in folder: Folder) -> [[UInt8]?] {
        self.waves.append(parts.count)
        return parts.map { self.get($0.name, in: folder, range: $0.range) }
    }

    func put(_ bytes: [UInt8], as name: String, in folder: Folder) { self.objects[folder]![name] = bytes }
    func list(_ folder: Folder) -> [String: Int] { self.objects[folder]!.mapValues(\.count) }
    func delete(_ name: String, in folder: Folder) { self.objects[folder]![name] = nil }

    func get(_ name: String, in folder: Folder, range: Range<Int>) -> [UInt8]? {
        let bytes = self.objects[folder]![name].map { Array($0.dropFirst(range.lowerBound).prefix(range.count)) }
        self.bytesRead += bytes?.count ?? 0
        return bytes
    }
}

extension Repository {
    /// A backup of one space.
    @discardableResult
    func save(series: String = "a", nonce: UInt32 = 0, _ body: (SpaceWriter) throws -> Void) throws -> Manifest {
        try BackupWriter.write(to: self, series: series, started: 0, nonce: nonce) { backup in
            try backup.add(
                SpaceDefinition(name: "s", kind: .cache, settings: SpaceSettings()), progress: { _ in }, body)
        }
    }

    func contents(_ id: String? = nil) throws -> [UInt8] {
        let space = try self.manifest(of: self.find(id)).spaces[0]
        return try SpaceReader(space, in: self) { _ in }.read(space.bytes)
    }
}

func noise(_ count: Int, seed: UInt64 = 1) -> [UInt8] {
    var random = Random(seed: seed)
    return (0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) }
}
