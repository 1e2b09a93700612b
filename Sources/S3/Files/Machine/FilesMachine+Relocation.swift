internal import Replication

/// Extents on their way from sparse chunks into full ones.
extension FilesMachine {
    /// For `ChunkSurvey.sparseChunks`, which may run on any thread. O(1).
    package var survey: ChunkSurvey { ChunkSurvey(self.map, self.contents) }

    /// Moves the extents that are still as they were found. An old chunk goes as ever, with its last reference, so a
    /// survey that has missed one loses nothing.
    func relocate(_ relocation: Relocation, placement: UInt64) throws(FilesReply.Refusal) -> FilesReply {
        let (chunk, moves) = (relocation.chunk, relocation.moves)
        guard moves.count <= Relocation.maxMoves, Set(moves.map(\.place)).count == moves.count,
            moves.allSatisfy({ $0.old.chunk != Extent.hole && Int($0.start) + Int($0.old.length) <= Int(chunk.length) })
        else { throw .malformed }
        let current = moves.filter {
            self.extent(at: $0.place) == $0.old && !self.map.hasReaders(ofList: $0.place.file)
        }
        guard !current.isEmpty else { throw .changed }
        try self.takeReference(to: chunk, placement: placement)
        for _ in current.dropFirst() { self.retain(chunk.name) }
        for move in current {
            self.setExtent(
                Extent(chunk: chunk.name.rawValue, start: move.start, length: move.old.length), at: move.place)
            self.release(move.old.chunk)
        }
        self.wear.cuts += 1
        return .done
    }

    /// The first entry of a draft names the chunk, and the others find it.
    private func takeReference(to chunk: Chunk, placement: UInt64) throws(FilesReply.Refusal) {
        guard let known = self.map[Key.chunk(chunk.name.rawValue)].map({ ChunkRecord($0) }) else {
            _ = try self.add([chunk], placement)
            return
        }
        guard known.chunk(chunk.name) == chunk, self.map[Key.pack(chunk.name.rawValue)] == nil else { throw .notHeld }
        self.retain(chunk.name)
    }

    private func extent(at place: Relocation.Place) -> Extent? {
        switch place {
        case .record(let file): self.map[Key.file(file)].flatMap { FileRecord($0).extent }
        case .entry(let owner, let end): self.map[Key.extent(owner, end: end)].map { Extent($0) }
        }
    }

    private func setExtent(_ extent: Extent, at place: Relocation.Place) {
        switch place {
        case .record(let file):
            var record = self.record(file)
            record.extent = extent
            self.map[Key.file(file)] = record.encoded
        case .entry(let owner, let end): self.map[Key.extent(owner, end: end)] = extent.encoded
        }
    }
}
