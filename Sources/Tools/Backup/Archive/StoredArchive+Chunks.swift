import Archiving
package import BackupFormat
import Catalog
import Replication

extension StoredArchive {
    /// How many chunks its bases and batches name that the target does not list. Other checks report corrupt bases and batches.
    package func countMissingChunks(in repository: Repository, progress: @escaping (Int) throws -> Void) throws -> Int {
        let missing = try self.missingChunks(in: repository, progress)
        guard !missing.isEmpty else { return 0 }
        // The schedule may have pruned bases, or moved chunks to other packs, meanwhile.
        let present = try StoredArchive.all(in: repository).first { $0.name == self.name }
        return try present?.missingChunks(in: repository, progress).intersection(missing).count ?? 0
    }

    private func missingChunks(in repository: Repository, _ progress: @escaping (Int) throws -> Void) throws -> Set<
        ChunkKey
    > {
        let stored = try StoredChunks(of: self.name, in: repository)
        var missing: Set<ChunkKey> = []
        func need(_ key: ChunkKey) { if !stored.contains(key) { missing.insert(key) } }

        var replayed: [StreamID: RangeSet<LogIndex>] = [:]
        for chain in self.spaces.flatMap(\.chains) where chain.source.kind == .files {
            let stream = chain.source.stream
            for (_, part) in self.bases(of: chain) {
                do {
                    let reader = try SpaceReader(part.space, in: repository) { try progress($0) }
                    try reader.readChunkList { need(ChunkKey($0, of: stream.group)) }
                } catch let error as BackupError where error.isDamage { continue }
                guard part.base.position.index < chain.tip.index else { continue }
                replayed[stream, default: RangeSet()].insert(contentsOf: part.base.position.index..<chain.tip.index)
            }
        }
        guard !replayed.isEmpty else { return missing }
        try repository.forEachBatch(of: self.name, in: 0...self.lastBatch) { _, read in
            for stretch in (try? read.get().stretches) ?? [] {
                guard let predecessors = replayed[stretch.stream] else { continue }
                let entries = try stretch.entries(key: HashKey(self.founding.cluster))
                for id in ChunkUploader.chunks(in: entries.filter { predecessors.contains($0.index &- 1) }) {
                    need(ChunkKey(id, of: stretch.stream.group))
                }
            }
            try progress(0)
            return true
        }
        return missing
    }
}
