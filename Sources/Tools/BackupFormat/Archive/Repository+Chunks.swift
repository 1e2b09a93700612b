/// The objects that hold the chunks of buckets.
extension Repository {
    /// `batch` is no later than the one that will have the entry which names the chunk.
    package typealias NewChunk = (key: ChunkKey, batch: UInt64, bytes: [UInt8])
    typealias Member = (digest: ChunkKey.Digest, bytes: [UInt8])

    /// - Parameter packsSmall: releases before 0.9.0 do not find a chunk in a pack.
    package func store(chunks: [NewChunk], in archive: HistoryName, packsSmall: Bool) throws {
        func isSmall(_ chunk: NewChunk) -> Bool { packsSmall && chunk.bytes.count <= ChunkObject.maxMemberBytes }
        let packs = Wave.split(chunks.filter(isSmall), atMost: ChunkObject.maxMembers, bytes: \.bytes.count)
        let objects = (packs + chunks.filter { !isSmall($0) }.map { [$0] }).map { group in
            let batch = group.map(\.batch).max() ?? 0
            guard group.count == 1 else {
                return self.pack(group.map { ($0.key.digest, $0.bytes) }, batch: batch, in: archive)
            }
            let name = ChunkObject.name(of: group[0].key, batch: batch, in: archive)
            return (name: name, bytes: self.sealed(group[0].bytes, named: name))
        }
        for wave in Wave.split(objects, bytes: { _ in 0 }) { try self.store.put(wave, in: .chunks) }
    }

    /// Each member is sealed by itself, so that damage to it spares the others.
    func pack(_ members: [Member], batch: UInt64, in archive: HistoryName) -> (name: String, bytes: [UInt8]) {
        let bytes = members.reduce(into: [UInt8]()) {
            $0 += SpaceWriter.framed(self.sealed($1.bytes, named: $1.digest))
        }
        return (ChunkObject.name(ofPack: members.map(\.digest), batch: batch, in: archive), bytes)
    }

    /// Gives the sound chunks of each object.
    func read(_ objects: [ChunkObject], _ take: (ChunkObject, [Member]) throws -> Void) throws {
        for wave in Wave.split(objects, bytes: \.bytes) {
            let found = try self.store.get(wave.map { ($0.name, 0..<Self.maxObjectBytes) }, in: .chunks)
            for (object, bytes) in zip(wave, found) { try take(object, self.members(of: object, in: bytes ?? [])) }
        }
    }

    private func members(of object: ChunkObject, in bytes: [UInt8]) -> [Member] {
        guard object.isPack else {
            return self.unsealed(bytes, named: object.name).map { [(object.members[0], $0)] } ?? []
        }
        var rest = bytes[...]
        return object.members.compactMap { digest in
            let length = rest.prefix(SpaceWriter.recordHeaderBytes).reversed().reduce(0) { $0 << 8 | Int($1) }
            let record = rest.dropFirst(SpaceWriter.recordHeaderBytes).prefix(length)
            rest = rest[record.endIndex...]
            return self.unsealed(Array(record), named: digest).map { (digest, $0) }
        }
    }
}
