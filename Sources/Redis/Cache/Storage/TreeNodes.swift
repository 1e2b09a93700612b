import Replication

/// A node of a `PackedTree`: the address of a block, which is a multiple of 16, with the node's height in the low four
/// bits.
struct TreeNode: Equatable {
    let word: UInt64

    init(word: UInt64) { self.word = word }
    init(_ block: UnsafeMutableRawPointer, height: Int) {
        self.word = UInt64(UInt(bitPattern: block)) | UInt64(height)
    }

    var height: Int { Int(self.word & 15) }
    var isLeaf: Bool { self.word & 15 == 0 }
    var block: UnsafeMutableRawPointer { UnsafeMutableRawPointer(bitPattern: UInt(self.word & ~15))! }

    /// Index of the entry that made it.
    var born: LogIndex { self.block.load(as: UInt64.self) }
    /// Of a leaf: its elements. Of an inner node: its children.
    var fanout: Int { Int(self.block.load(fromByteOffset: 8, as: UInt32.self) & ~Self.entriesMark) }
    /// A leaf of a stream's entries, which lie in it as `EntryLeaf` has them.
    var hasEntries: Bool { self.isLeaf && self.block.load(fromByteOffset: 8, as: UInt32.self) & Self.entriesMark != 0 }
    /// Of a leaf: the bytes of its elements.
    var byteCount: Int { Int(self.block.load(fromByteOffset: 12, as: UInt32.self)) }

    static let headerBytes = 16
    fileprivate static let entriesMark: UInt32 = 1 << 31

    /// Of a leaf: its elements side by side, each as its key's and its value's length and then both.
    var elements: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: self.block + Self.headerBytes, count: self.byteCount)
    }

    /// Of an inner node.
    var children: UnsafeMutableBufferPointer<TreeChild> {
        UnsafeMutableBufferPointer(
            start: (self.block + Self.headerBytes).assumingMemoryBound(to: TreeChild.self), count: self.fanout)
    }

    var size: Int {
        Self.headerBytes + (self.isLeaf ? self.byteCount : self.fanout * MemoryLayout<TreeChild>.stride)
    }

    /// Elements in it and below. O(children).
    var count: Int { self.isLeaf ? self.fanout : self.children.reduce(0) { $0 + Int($1.count) } }

    /// The first leaf in it or below.
    var firstLeaf: TreeNode {
        var node = self
        while !node.isLeaf { node = node.children[0].node }
        return node
    }
}

extension TreeNode {
    /// Of a leaf.
    var firstKey: UnsafeRawBufferPointer {
        if self.hasEntries { return EntryLeaf(self).firstKey }
        var reader = LeafReader(self)
        return reader.next()!.key
    }
}

/// What an inner node knows of a child.
struct TreeChild {
    var node: TreeNode
    var count: UInt64
    /// The first bytes of its first key, as a number: they order children without a look at them, mostly.
    var prefix: UInt64
}

/// Where the nodes of trees live.
///
/// A leaf is never changed once it is written. Nor is any node that was there when the checkpoint under way began: what
/// leaves a tree meanwhile is kept until the checkpoint ends. Dropped trees are freed in slices: one of ten million
/// elements has a quarter of a million nodes.
final class TreeNodes {
    private let slabs: Slabs
    /// Index of the entry being applied.
    var index: LogIndex = 0
    /// While there is a checkpoint: the index it was begun at.
    private var protected: LogIndex?
    /// Bytes that are there for the checkpoint alone.
    private(set) var keptBytes = 0
    private var kept: [TreeNode] = []
    /// Nodes to be freed alone, and those to be freed with all below them.
    private var freed: [TreeNode] = []
    private var dropped: [TreeNode] = []

    init(slabs: Slabs) { self.slabs = slabs }

    /// Something is still to be freed.
    var hasDropped: Bool { !self.freed.isEmpty || !self.dropped.isEmpty }
    var usedBytes: Int { self.slabs.used }

    func isProtected(_ node: TreeNode) -> Bool { self.protected.map { node.born <= $0 } ?? false }

    func allocate(fanout: Int, payload: Int, height: Int, hasEntries: Bool = false) -> TreeNode {
        let block = self.slabs.allocate(TreeNode.headerBytes + payload)
        block.storeBytes(of: self.index, as: UInt64.self)
        let mark = hasEntries ? TreeNode.entriesMark : 0
        block.storeBytes(of: UInt32(fanout) | mark, toByteOffset: 8, as: UInt32.self)
        block.storeBytes(of: UInt32(payload), toByteOffset: 12, as: UInt32.self)
        return TreeNode(block, height: height)
    }

    /// A node has left its tree; those below it have not.
    func release(_ node: TreeNode) {
        if self.isProtected(node) {
            self.kept.append(node)
            self.keptBytes += Slabs.capacity(of: node.size)
        } else {
            self.slabs.release(node.block, node.size)
        }
    }

    /// A node goes with all that is below it, by and by.
    func drop(_ node: TreeNode) {
        if node.isLeaf { self.release(node) } else { self.dropped.append(node) }
    }

    /// Frees at most `limit` nodes of what was dropped.
    func reclaim(_ limit: Int = 64) {
        guard !self.dropped.isEmpty || !self.freed.isEmpty else { return }
        var left = limit
        while left > 0, let node = self.freed.popLast() {
            self.slabs.release(node.block, node.size)
            left -= 1
        }
        while left > 0, let node = self.dropped.popLast() {
            left -= 1
            if !node.isLeaf { self.dropped.append(contentsOf: node.children.lazy.map(\.node)) }
            self.release(node)
        }
    }

    func beginCheckpoint(at index: LogIndex) { self.protected = index }

    func endCheckpoint() {
        self.protected = nil
        self.keptBytes = 0
        self.freed.append(contentsOf: self.kept)
        self.kept.removeAll()
    }

    /// All blocks have gone at once.
    func forgetAll() {
        invariant(self.protected == nil, "a checkpoint needs its nodes")
        self.freed.removeAll()
        self.dropped.removeAll()
    }
}
