/// A pass over all keys that moves their blocks out of sparse chunks.
struct Compaction {
    var cursor = TableCursor()
    /// Within the value at the cursor: the tree, and how many of its elements are done.
    var tree = 0
    var position = 0
    /// Left in this slice, in units of `Work`.
    var budget = 0
}

/// When the sizes of values change, a few survivors keep many spans of the old size alive. Each replica compacts them on its own;
/// only addresses change.
extension CacheMachine {
    private static let compactionSlice = 1 << 20

    /// Bytes that keys and values have taken from the system.
    package var reservedMemory: Int { self.slabs.reserved }

    package func compact() -> Bool {
        // All of these hold addresses.
        guard self.checkpoint == nil, self.restoring == nil, !self.isPaused, !self.nodes.hasDropped,
            var pass = self.compaction.take() ?? (self.slabs.beginDraining() ? Compaction() : nil)
        else { return false }
        pass.budget = Self.compactionSlice
        while pass.cursor.shard < self.shards.count {
            guard pass.budget > 0 else {
                self.compaction = pass
                return true
            }
            pass.budget -= 16
            if pass.cursor.slot >= self.shards[pass.cursor.shard].capacity {
                pass.cursor.move(to: pass.cursor.shard + 1)
            } else if self.relocateValue(&pass) {
                pass.cursor.slot = pass.cursor.slot + 1
                pass.tree = 0
                pass.position = 0
            }
        }
        self.slabs.endDraining()
        return true
    }

    /// False if the budget ran out first.
    private func relocateValue(_ pass: inout Compaction) -> Bool {
        guard var record = self.shards[pass.cursor.shard].record(at: pass.cursor.slot) else { return true }
        if let block = self.relocate(record.base, record.blockSize, &pass) {
            record = Record(base: block)
            self.shards[pass.cursor.shard].replace(at: pass.cursor.slot, record)
        }
        while pass.tree < record.form.treeCount {
            if var root = record[root: pass.tree] {
                let isDone = self.relocate(&root, at: 0, &pass)
                record[root: pass.tree] = root
                guard isDone else { return false }
            }
            pass.tree = pass.tree + 1
            pass.position = 0
        }
        return true
    }

    /// - Parameter start: the position of the node's first element.
    private func relocate(_ node: inout TreeNode, at start: Int, _ pass: inout Compaction) -> Bool {
        if let block = self.relocate(node.block, node.size, &pass) { node = TreeNode(block, height: node.height) }
        guard !node.isLeaf else { return true }
        let children = node.children
        var end = start
        for at in children.indices {
            let first = end
            end += Int(children[at].count)
            guard end > pass.position else { continue }
            guard pass.budget > 0, self.relocate(&children[at].node, at: first, &pass) else { return false }
            pass.position = end
        }
        return true
    }

    private func relocate(
        _ block: UnsafeMutableRawPointer, _ size: Int, _ pass: inout Compaction
    ) -> UnsafeMutableRawPointer? {
        let moved = self.slabs.relocate(block, size)
        pass.budget -= Work.visit / 2 + (moved == nil ? 0 : size / 4)
        return moved
    }
}
