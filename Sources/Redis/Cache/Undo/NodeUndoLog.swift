/// What it takes to put all trees back as they were when the log was opened.
///
/// A node that is older than the log is kept when it leaves its tree, so a change of one element keeps one leaf. Inner nodes
/// still change in place, and the log has their old children. Newer nodes are listed, and change and go as without a log.
struct NodeUndoLog {
    /// One child of an older inner node, and that node's weight, before a change.
    private struct Patch {
        let node: TreeNode
        let position: Int
        let child: TreeChild
        let weight: Int
    }

    /// Beyond these, an older inner node is copied instead. That happens once for each, whereas patches can repeat for ever.
    private static let maxPatches = 1 << 16

    /// Nodes that were born before this are older than the log. It is 0 while the log is closed.
    private var begin: UInt64 = 0
    /// The newer nodes that are in use. Each was born at `begin` plus its position here, so it is found without a search.
    private(set) var made: [TreeNode] = []
    /// Older nodes that have left their trees alone, and those that have left with all below them.
    private(set) var removed: [TreeNode] = []
    private(set) var removedTrees: [TreeNode] = []
    private var patches: [Patch] = []

    var isOpen: Bool { self.begin > 0 }

    /// Whether the log is open, and the node is older.
    func needs(_ node: TreeNode) -> Bool { node.born < self.begin }

    /// - Parameter time: later than the birth of every node.
    mutating func open(at time: UInt64) { self.begin = time }

    mutating func close() {
        self.begin = 0
        self.made.clearForReuse()
        self.removed.clearForReuse()
        self.removedTrees.clearForReuse()
        self.patches.clearForReuse()
    }

    // MARK: Newer nodes

    mutating func add(_ node: TreeNode) {
        node.born = self.begin + UInt64(self.made.count)
        self.made.append(node)
    }

    /// The node is about to be freed. The last of the list takes its position.
    mutating func forget(_ node: TreeNode) {
        let last = self.made.removeLast()
        guard last != node else { return }
        last.born = node.born
        self.made[Int(node.born - self.begin)] = last
    }

    // MARK: Older nodes

    mutating func keep(_ node: TreeNode) { self.removed.append(node) }

    /// - Precondition: it is not patched, and so has no newer node below it.
    mutating func keep(tree: TreeNode) { self.removedTrees.append(tree) }

    /// False if there is no room for another patch.
    mutating func save(childAt position: Int, of node: TreeNode) -> Bool {
        guard self.patches.count < Self.maxPatches else { return false }
        self.patches.append(Patch(node: node, position: position, child: node.children[position], weight: node.weight))
        node.isPatched = true
        return true
    }

    func forgetPatches() {
        for patch in self.patches { patch.node.isPatched = false }
    }

    func revertPatches() {
        for patch in self.patches.reversed() {
            patch.node.children[patch.position] = patch.child
            patch.node.setWeight(patch.weight)
            patch.node.isPatched = false
        }
    }
}

extension Array {
    /// Keeps the storage unless it is large, so that ordinary transactions allocate nothing.
    @inline(__always)
    mutating func clearForReuse() {
        if self.capacity * MemoryLayout<Element>.stride > 64 << 10 {
            self = []
        } else if !self.isEmpty {
            self.removeAll(keepingCapacity: true)
        }
    }
}
