import Archiving

/// The chunks of one archive, as its target has listed them.
package struct StoredChunks {
    private let archive: HistoryName
    private let repository: Repository
    private let objects: [ChunkObject]
    /// Places in `objects`.
    private var copies: [ChunkKey.Digest: [Int]] = [:]

    package init(of archive: HistoryName, in repository: Repository) throws {
        self.archive = archive
        self.repository = repository
        self.objects = try repository.store.list(.chunks, NameRange(prefix: "\(archive)."))
            .compactMap { ChunkObject($0.key, in: archive, bytes: $0.value) }.sorted { $0.name < $1.name }
        for (at, object) in self.objects.enumerated() {
            for member in object.members { self.copies[member, default: []].append(at) }
        }
    }

    package func contains(_ key: ChunkKey) -> Bool { self.copies[key.digest] != nil }

    /// Gives each one that has a sound copy, by its place in `keys` and in any order.
    ///
    /// - Returns: the places of the others.
    package func load(_ keys: [ChunkKey], _ take: (Int, [UInt8]) throws -> Void) throws -> [Int] {
        let places = Dictionary(grouping: keys.indices) { keys[$0].digest }
        let lost = try self.load(Set(places.keys)) { digest, bytes in
            for at in places[digest] ?? [] { try take(at, bytes) }
        }
        return lost.flatMap { places[$0] ?? [] }.sorted()
    }

    /// How many are stored, but have no sound copy.
    package func countCorrupt(progress: (Int) throws -> Void) throws -> Int {
        let lost = try self.load(Set(self.copies.keys)) { try progress($1.count) }
        guard !lost.isEmpty else { return 0 }
        // A sweep may have deleted or moved some meanwhile.
        let now = try StoredChunks(of: self.archive, in: self.repository)
        return try now.load(lost.filter { now.copies[$0] != nil }) { try progress($1.count) }.count
    }

    private func load(_ wanted: Set<ChunkKey.Digest>, _ take: (ChunkKey.Digest, [UInt8]) throws -> Void) throws
        -> Set<ChunkKey.Digest>
    {
        var lacking = wanted
        for copy in 0..<(wanted.compactMap { self.copies[$0]?.count }.max() ?? 0) {
            let places = Set(lacking.compactMap { self.copies[$0]?.dropFirst(copy).first })
            try self.repository.read(places.sorted().map { self.objects[$0] }) { _, sound in
                for (digest, bytes) in sound where lacking.remove(digest) != nil { try take(digest, bytes) }
            }
        }
        return lacking
    }

    /// Deletes those that came before a batch, and that no base names. The rest of a pack is stored anew first.
    func sweep(before first: UInt64, keptBy backups: [BaseBackup]) throws {
        let old = self.objects.filter { $0.batch < first }
        var unused = Set(old.flatMap(\.members))
        for part in backups.reversed().flatMap(\.parts) where !unused.isEmpty && !part.base.stream.isWAL {
            let reader = try SpaceReader(part.space, in: self.repository) { _ in }
            try reader.readChunkList { unused.remove(ChunkKey($0, of: part.base.stream.group).digest) }
        }
        let store = self.repository.store
        for object in old where unused.isSuperset(of: object.members) { try store.delete(object.name, in: .chunks) }
        let mixed = old.filter { !unused.isSuperset(of: $0.members) && !unused.isDisjoint(with: $0.members) }
        try self.repository.read(mixed) { object, sound in
            let kept = sound.filter { !unused.contains($0.digest) }
            guard kept.count == object.members.count(where: { !unused.contains($0) }) else { return }
            try store.put([self.repository.pack(kept, batch: object.batch, in: self.archive)], in: .chunks)
            try store.delete(object.name, in: .chunks)
        }
    }
}
