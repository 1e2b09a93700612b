import Files
import Replication

/// Where the chunks of a simulated disk lie, and the index file that lists them for the next start.
struct SimulatedSegments {
    private static let chunksInSegment = 3
    private static let key = HashKey(ClusterID(high: 1, low: 2))

    private struct Segment {
        var records: [SegmentRecord] = []
        var written = 0
        var changes: UInt64 = 0
        var isListed = false

        var stamp: SegmentStamp {
            SegmentStamp(inode: 1, size: UInt64(self.written), blocks: 0, modified: self.changes)
        }
    }

    private var segments: [Segment] = []
    private var index: [UInt8] = []
    /// A planted bug: a removal leaves the stamp as it is.
    var keepsStamps = false

    mutating func write(_ chunk: Chunk) {
        self.remove(chunk.name)
        if self.segments.last?.written ?? .max >= Self.chunksInSegment { self.segments.append(Segment()) }
        let last = self.segments.count - 1
        self.segments[last].records.append(
            SegmentRecord(
                group: .default, name: chunk.name, block: UInt32(self.segments[last].written), length: chunk.length,
                fingerprint: UInt32(truncatingIfNeeded: chunk.check.low)))
        self.segments[last].written += 1
    }

    mutating func remove(_ name: ChunkName) {
        guard let at = self.segments.lastIndex(where: { $0.records.contains { $0.name == name } }) else { return }
        self.segments[at].records.removeAll { $0.name == name }
        self.segments[at].isListed = false
        if !self.keepsStamps { self.segments[at].changes += 1 }
    }

    /// Lists the full segments that have changed.
    mutating func updateIndex() {
        for (number, segment) in self.segments.enumerated()
        where segment.written == Self.chunksInSegment && !segment.isListed {
            self.index += SegmentIndex.listing(of: UInt32(number), stamp: segment.stamp, segment.records, key: Self.key)
            self.segments[number].isListed = true
        }
    }

    /// Flips a bit, zeroes a stretch, or cuts the file.
    mutating func corruptIndex(_ draw: inout Random) {
        guard !self.index.isEmpty else { return }
        let at = Int(draw.below(UInt64(self.index.count)))
        switch draw.below(3) {
        case 0: self.index[at] ^= 1 << UInt8(draw.below(8))
        case 1: for place in self.index.indices[at...].prefix(512) { self.index[place] = 0 }
        default: self.index.removeSubrange(at...)
        }
    }

    /// What a start does. Returns the first segment that the index gives other chunks than it has.
    mutating func start() -> Int? {
        let index = SegmentIndex(file: self.index, key: Self.key)
        for (number, segment) in self.segments.enumerated() {
            let listed = index.records(of: UInt32(number), stamp: segment.stamp)
            guard listed ?? segment.records == segment.records else { return number }
            self.segments[number].isListed = listed != nil
        }
        return nil
    }
}
