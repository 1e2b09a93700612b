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

    /// Tells whether it is older than a checkpoint or an undo log. See `TreeNodes.clock`.
    var born: UInt64 {
        get { self.block.load(as: UInt64.self) }
        nonmutating set { self.block.storeBytes(of: newValue, as: UInt64.self) }
    }
    /// The second word of its header: 14 bits of fanout, two marks, and 48 bits that count bytes. Those are the bytes of a
    /// leaf's elements, or the weight of an inner node.
    fileprivate var shape: UInt64 {
        get { self.block.load(fromByteOffset: 8, as: UInt64.self) }
        nonmutating set { self.block.storeBytes(of: newValue, toByteOffset: 8, as: UInt64.self) }
    }
    /// Of a leaf: its elements. Of an inner node: its children.
    var fanout: Int { Int(self.shape & (Self.patchedMark - 1)) }
    /// A leaf of a stream's entries, which lie in it as `EntryLeaf` has them.
    var hasEntries: Bool { self.isLeaf && self.shape & Self.entriesMark != 0 }
    /// An inner node that the open undo log has let change in place.
    var isPatched: Bool {
        get { self.shape & Self.patchedMark != 0 }
        nonmutating set { self.shape = newValue ? self.shape | Self.patchedMark : self.shape & ~Self.patchedMark }
    }
    /// Of a leaf: the bytes of its elements.
    var byteCount: Int { Int(self.shape >> 16) }

    /// What the elements in it and below count against a quota, in bytes. It does not depend on where leaves end, so it is the
    /// same on every replica. O(1).
    var weight: Int {
        guard self.hasEntries else { return Int(self.shape >> 16) }
        return Int(self.block.loadUnaligned(fromByteOffset: Self.headerBytes + self.byteCount, as: UInt32.self))
    }

    /// Not for a plain leaf, whose weight is its `byteCount`.
    func setWeight(_ weight: Int) {
        if self.isLeaf {
            self.block.storeBytes(of: UInt32(weight), toByteOffset: Self.headerBytes + self.byteCount, as: UInt32.self)
        } else {
            self.shape = UInt64(weight) << 16 | self.shape & 0xffff
        }
    }

    static let headerBytes = 16
    /// A leaf of entries has its weight behind them.
    static let entryWeightBytes = 4
    private static let patchedMark: UInt64 = 1 << 14
    fileprivate static let entriesMark: UInt64 = 1 << 15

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
        guard self.isLeaf else { return Self.headerBytes + self.fanout * MemoryLayout<TreeChild>.stride }
        return Self.headerBytes + self.byteCount + (self.hasEntries ? Self.entryWeightBytes : 0)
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
///
/// While an undo log is open, the nodes that are older than it are kept likewise. See `NodeUndoLog`.
final class TreeNodes {
    /// The end of an undo log frees so many nodes at once, and the others in slices.
    private static let freedAtOnce = 1 << 16

    private let slabs: Slabs
    /// No node was born later. It advances when a checkpoint or an undo log begins, and differs between replicas.
    @exclusivity(unchecked) private var clock: UInt64 = 0
    /// The checkpoint under way needs the nodes that were born before this. It is 0 if there is none.
    @exclusivity(unchecked) private var checkpointBegin: UInt64 = 0
    @exclusivity(unchecked) private var undo = NodeUndoLog()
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

    /// The caller sets the weight of an inner node, and of a leaf of entries.
    func allocate(fanout: Int, payload: Int, height: Int, hasEntries: Bool = false) -> TreeNode {
        let size = TreeNode.headerBytes + payload + (hasEntries ? TreeNode.entryWeightBytes : 0)
        let node = TreeNode(self.slabs.allocate(size), height: height)
        node.shape = UInt64(payload) << 16 | (hasEntries ? TreeNode.entriesMark : 0) | UInt64(fanout)
        node.born = self.clock
        if self.undo.isOpen { self.undo.add(node) }
        return node
    }

    /// Asked before an inner node's child and weight are changed in place. False if the node has to be copied instead.
    func prepareChange(of node: TreeNode, childAt position: Int) -> Bool {
        guard !self.checkpointNeeds(node) else { return false }
        return !self.undo.needs(node) || self.undo.save(childAt: position, of: node)
    }

    /// A node has left its tree; those below it have not.
    func release(_ node: TreeNode) {
        if self.undo.needs(node) { return self.undo.keep(node) }
        if self.undo.isOpen { self.undo.forget(node) }
        self.discard(node)
    }

    /// A node goes with all that is below it, by and by.
    func drop(_ node: TreeNode) {
        if node.isLeaf { return self.release(node) }
        guard self.undo.isOpen else { return self.dropped.append(node) }
        if self.undo.needs(node), !node.isPatched { return self.undo.keep(tree: node) }
        // New nodes go at once, or a script could make and delete values faster than they are freed.
        for child in node.children { self.drop(child.node) }
        self.release(node)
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
            self.discard(node)
        }
    }

    /// All blocks have gone at once.
    func forgetAll() {
        invariant(self.checkpointBegin == 0 && !self.undo.isOpen, "a checkpoint or an undo log needs its nodes")
        self.freed.removeAll()
        self.dropped.removeAll()
    }

    /// Frees a node that no undo log needs, or keeps it for the checkpoint.
    private func discard(_ node: TreeNode) {
        if self.checkpointNeeds(node) {
            self.kept.append(node)
            self.keptBytes += Slabs.capacity(of: node.size)
        } else {
            self.slabs.release(node.block, node.size)
        }
    }

    // MARK: Checkpoints

    private func checkpointNeeds(_ node: TreeNode) -> Bool { node.born < self.checkpointBegin }

    func beginCheckpoint() {
        invariant(!self.undo.isOpen, "a checkpoint begins within a command")
        self.clock += 1
        self.checkpointBegin = self.clock
    }

    func endCheckpoint() {
        self.checkpointBegin = 0
        self.keptBytes = 0
        self.freed.append(contentsOf: self.kept)
        self.kept.removeAll()
    }

    // MARK: Undo

    func openUndoLog() {
        self.clock += 1
        self.undo.open(at: self.clock)
    }

    /// The changes since `openUndoLog` stay, and what they have replaced goes.
    func commit() {
        self.undo.forgetPatches()
        for (position, node) in self.undo.removed.enumerated() {
            if position < Self.freedAtOnce || !node.isLeaf { self.discard(node) } else { self.dropped.append(node) }
        }
        for tree in self.undo.removedTrees { self.dropped.append(tree) }
        self.clock += UInt64(self.undo.made.count)
        self.undo.close()
    }

    /// Every root of the time of `openUndoLog` leads to the same elements again. All newer nodes go.
    func rollBack() {
        self.undo.revertPatches()
        for node in self.undo.made.prefix(Self.freedAtOnce) { self.discard(node) }
        self.freed.append(contentsOf: self.undo.made.dropFirst(Self.freedAtOnce))
        self.undo.close()
    }
}
