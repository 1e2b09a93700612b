import Files
import Replication

/// The blocks of packs that were last read from a disk. Chunks never change, so nothing is ever invalidated.
struct BlockCache {
    struct Key: Hashable {
        var group: GroupID
        var chunk: Chunk
        var start: Int
    }

    private var blocks: [Key: [UInt8]] = [:]
    private var ring: [Key?]
    private var next = 0

    init(blocks: Int) { self.ring = Array(repeating: nil, count: max(1, blocks)) }

    subscript(key: Key) -> [UInt8]? { self.blocks[key] }

    mutating func add(_ block: [UInt8], for key: Key) {
        guard self.blocks.updateValue(block, forKey: key) == nil else { return }
        if let oldest = self.ring[self.next] { self.blocks[oldest] = nil }
        self.ring[self.next] = key
        self.next = (self.next + 1) % self.ring.count
    }
}
