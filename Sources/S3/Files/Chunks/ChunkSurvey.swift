/// Finds the chunks of which little is in use, in a copy of a bucket's state. Nothing leads from a chunk to its
/// extents, so it goes through all of them: O(extents), off the core loop.
package struct ChunkSurvey: Sendable {
    package struct Findings: Sendable {
        /// The most wasteful first.
        package var sparse: [SparseChunk] = []
        /// Whether some extent uses only a part of its chunk or its small contents. Without one, no deletion makes a
        /// chunk sparse.
        package var hasCutExtents = false
    }

    /// The work for one survey, beyond which the rest is left to the next.
    private static let maxChunks = 1024
    private static let maxReferences = 1 << 16
    /// Sparse chunks are compacted only once that gains 64 blocks, which is 256 KiB. So a bucket's chunks can have as
    /// many unused bytes as used ones, plus 256 KiB and one sparse pack. Compaction may take half of the disk's margin,
    /// so that it finds room on a full disk (decision 0057).
    private static let leastGain = 64

    private let map: OrderedMap
    private let contents: Contents

    init(_ map: OrderedMap, _ contents: Contents) {
        self.map = map
        self.contents = contents
    }

    /// A chunk is sparse if less than half of what it takes on a disk is in use.
    ///
    /// - Parameters:
    ///   - isShortOfRoom: less than seven eighths is sparse then.
    ///   - blockBytes: a chunk takes whole blocks, and one more for its header.
    package func sparseChunks(isShortOfRoom: Bool, blockBytes: Int) -> Findings {
        let cuts = self.cutRanges()
        let unused = self.unusedBytes(cuts)
        var candidates: [(sparse: SparseChunk, gain: Int)] = []
        self.map.forEach(in: Key.chunks) { key, value in
            guard let name = ChunkName(rawValue: Key.number(in: key, from: 1)) else { return true }
            let chunk = ChunkRecord(value).chunk(name)
            let referred = self.map[Key.pack(name.rawValue)].map { Int($0.word(at: 0)) } ?? Int(chunk.length)
            let live = referred - unused[name, default: 0]
            let taken = ((Int(chunk.length) + blockBytes - 1) / blockBytes + 1) * blockBytes
            if live < (isShortOfRoom ? taken - taken / 8 : taken / 2), !self.awaitsRepacking(name) {
                candidates.append((SparseChunk(chunk: chunk, liveBytes: live), taken - live))
            }
            return true
        }
        var findings = Findings(hasCutExtents: !cuts.isEmpty)
        guard candidates.reduce(0, { $0 + $1.gain }) >= Self.leastGain * blockBytes else { return findings }
        candidates.sort { $0.gain > $1.gain }
        findings.sparse = self.withReferences(candidates.prefix(Self.maxChunks).map(\.sparse))
        return findings
    }

    /// Sparse packs are merged by `FilesCommand.pack`, unless there is only one.
    private func awaitsRepacking(_ name: ChunkName) -> Bool {
        self.map[Key.sparsePack(name.rawValue)] != nil && self.map.sparsePacks(after: 0, limit: 2).count == 2
    }

    // MARK: Extents

    private func forEachExtent(_ body: (Relocation.Place, Extent) -> Void) {
        self.map.forEach(in: Key.extents) { key, value in
            body(.entry(owner: Key.number(in: key, from: 1), end: Key.number(in: key, from: 9)), Extent(value))
            return true
        }
        self.map.forEach(in: Key.files) { key, value in
            if let extent = FileRecord(value).extent { body(.record(file: Key.number(in: key, from: 1)), extent) }
            return true
        }
    }

    /// Where the bytes lie that extents know by this number. Nil for holes, and for small contents that are in memory.
    private func home(of number: UInt64) -> (chunk: ChunkName, start: Int, length: Int)? {
        if let name = ChunkName(rawValue: number) {
            return self.map[Key.chunk(number)].map { (name, 0, Int(ChunkRecord($0).length)) }
        }
        guard let packed = self.map[Key.packed(number)].map({ Extent($0) }) else { return nil }
        return ChunkName(rawValue: packed.chunk).map { ($0, Int(packed.start), Int(packed.length)) }
    }

    private func referenceCount(of number: UInt64) -> Int {
        guard ChunkName(rawValue: number) != nil else {
            return 1 + Int(self.map[Key.references(number)]?.word(at: 0) ?? 0)
        }
        return 1 + Int(self.map[Key.chunk(number)].map { ChunkRecord($0).references } ?? 0)
    }

    /// By `Extent.chunk`: the extents that do not cover all of it.
    private func cutRanges() -> [UInt64: [Range<Int>]] {
        var cuts: [UInt64: [Range<Int>]] = [:]
        self.forEachExtent { _, extent in
            guard let length = self.contents[extent.chunk]?.count ?? self.home(of: extent.chunk)?.length,
                Int(extent.length) < length
            else { return }
            cuts[extent.chunk, default: []].append(Int(extent.start)..<Int(extent.start) + Int(extent.length))
        }
        return cuts
    }

    /// By chunk: the bytes that are referred to, and that no extent covers.
    private func unusedBytes(_ cuts: [UInt64: [Range<Int>]]) -> [ChunkName: Int] {
        var unused: [ChunkName: Int] = [:]
        // Any further reference covers everything.
        for (number, ranges) in cuts where ranges.count == self.referenceCount(of: number) {
            guard let home = self.home(of: number) else { continue }
            var (covered, end) = (0, 0)
            for range in ranges.sorted(by: { $0.lowerBound < $1.lowerBound }) where range.upperBound > end {
                covered += range.upperBound - max(end, range.lowerBound)
                end = range.upperBound
            }
            unused[home.chunk, default: 0] += home.length - covered
        }
        return unused
    }

    /// The extents of handles stay where they are: their readers have been told where that is.
    private func withReferences(_ chunks: [SparseChunk]) -> [SparseChunk] {
        var held: Set<UInt64> = []
        self.map.forEach(in: Key.handles) { _, value in
            held.insert(value.word(at: 0))
            return true
        }
        var chunks = chunks
        var positions = Dictionary(uniqueKeysWithValues: chunks.enumerated().map { ($1.chunk.name, $0) })
        var count = 0
        self.forEachExtent { place, extent in
            guard !held.contains(place.file), let home = self.home(of: extent.chunk), let at = positions[home.chunk],
                !self.map.hasReaders(ofList: place.file)
            else { return }
            chunks[at].references.append(.init(place: place, extent: extent, start: home.start + Int(extent.start)))
            count += 1
            while count > Self.maxReferences, chunks.count > 1, let last = chunks.popLast() {
                positions[last.chunk.name] = nil
                count -= last.references.count
            }
        }
        return chunks.filter { !$0.references.isEmpty }
    }
}

extension Relocation.Place {
    var file: UInt64 {
        switch self {
        case .record(let file), .entry(let file, _): file
        }
    }
}
