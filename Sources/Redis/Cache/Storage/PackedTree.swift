import Glibc
import Replication

/// An element of a tree: two strings of bytes, of which either may be empty. They lie in a leaf, and are good until the
/// tree changes.
struct TreeElement {
    var key: UnsafeRawBufferPointer
    var value: UnsafeRawBufferPointer
}

/// A value of many elements: a B+ tree whose leaves hold elements side by side in blocks of just their size, and whose
/// inner nodes count them. One leaf is the whole tree while it is small.
///
/// Elements are in the order of their keys' bytes, or, where the keys are not asked for, at the positions that they were
/// put at. So all orders that types need come from what their keys begin with: a member's hash, a score, a stream ID.
/// Nothing that a client sees may depend on where leaves end: it depends on how the tree came to be, which replicas that
/// were restored from a checkpoint do not share with the others.
///
/// All operations take O(log n), and O(bytes in a leaf).
struct PackedTree {
    private(set) var root: TreeNode?

    init() {}
    init(word: UInt64) { self.root = word == 0 ? nil : TreeNode(word: word) }

    var word: UInt64 { self.root?.word ?? 0 }
    var count: Int { self.root?.count ?? 0 }
    var isEmpty: Bool { self.root == nil }
    /// See `TreeNode.weight`.
    var weight: Int { self.root?.weight ?? 0 }

    /// Bytes of the elements in a leaf, unless it holds a single one: with its header 1 KiB.
    static let maxLeafBytes = 1024 - TreeNode.headerBytes
    private static let maxChildren = (1024 - TreeNode.headerBytes) / MemoryLayout<TreeChild>.stride

    // MARK: Looking

    /// The first position whose key is not below `key`, and whether it is that key's.
    func find(_ key: UnsafeRawBufferPointer) -> (position: Int, isFound: Bool) {
        guard var node = self.root else { return (0, false) }
        let prefix = Self.prefix(key)
        var position = 0
        while !node.isLeaf {
            let children = node.children
            // The last child whose first key is not above the one looked for.
            var (low, high) = (0, children.count)
            while high - low > 1 {
                let middle = (low + high) / 2
                if Self.isAbove(children[middle], key, prefix) { high = middle } else { low = middle }
            }
            for child in children[..<low] { position += Int(child.count) }
            node = children[low].node
        }
        if node.hasEntries {
            let found = EntryLeaf(node).find(key)
            return (position + found.position, found.isFound)
        }
        var reader = LeafReader(node)
        while let element = reader.next() {
            let order = Self.compare(element.key, key)
            if order >= 0 { return (position, order == 0) }
            position += 1
        }
        return (position, false)
    }

    private static func isAbove(_ child: TreeChild, _ key: UnsafeRawBufferPointer, _ prefix: UInt64) -> Bool {
        if child.prefix != prefix { return child.prefix > prefix }
        return Self.compare(child.node.firstLeaf.firstKey, key) > 0
    }

    /// The value of a key.
    func value(of key: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        let (position, isFound) = self.find(key)
        return isFound ? self[position].value : nil
    }

    /// - Precondition: the position is one of the tree's, and it has no entries of a stream: those are walked over.
    subscript(position: Int) -> TreeElement {
        let (leaf, start) = self.leaf(at: position)
        var reader = LeafReader(leaf)
        for _ in start..<position { _ = reader.next() }
        return reader.next()!
    }

    func leaf(at position: Int) -> (TreeNode, start: Int) {
        var node = self.root!
        var start = 0
        while !node.isLeaf {
            let children = node.children
            var at = 0
            while start + Int(children[at].count) <= position {
                start += Int(children[at].count)
                at += 1
            }
            node = children[at].node
        }
        return (node, start)
    }

    /// Calls `body` with each element in `range` and its position, until it says false. Clamps the range. The tree must not
    /// change meanwhile. A stream's entry is good until `body` returns.
    func walk(_ range: Range<Int>, _ body: (TreeElement, Int) -> Bool) {
        var position = max(0, range.lowerBound)
        let end = min(self.count, range.upperBound)
        while position < end {
            let (leaf, start) = self.leaf(at: position)
            if leaf.hasEntries {
                let part = position - start..<min(end - start, leaf.fanout)
                guard EntryLeaf(leaf).walk(part, { body($0, start + $1) }) else { return }
                position = start + part.upperBound
                continue
            }
            var reader = LeafReader(leaf)
            for _ in start..<position { _ = reader.next() }
            while position < end, let element = reader.next() {
                guard body(element, position) else { return }
                position += 1
            }
        }
    }

    /// The same from the last to the first.
    func walkBackwards(_ range: Range<Int>, _ body: (TreeElement, Int) -> Bool) {
        let first = max(0, range.lowerBound)
        var position = min(self.count, range.upperBound) - 1
        var elements: [TreeElement] = []
        while position >= first {
            let (leaf, start) = self.leaf(at: position)
            if leaf.hasEntries {
                let part = max(first, start) - start..<position - start + 1
                guard EntryLeaf(leaf).walkBackwards(part, { body($0, start + $1) }) else { return }
                position = start + part.lowerBound - 1
                continue
            }
            var reader = LeafReader(leaf)
            elements.removeAll(keepingCapacity: true)
            while start + elements.count <= position, let element = reader.next() { elements.append(element) }
            while position >= max(first, start) {
                guard body(elements[position - start], position) else { return }
                position -= 1
            }
        }
    }

    func forEach(_ body: (TreeElement) -> Void) {
        self.walk(0..<self.count) { element, _ in
            body(element)
            return true
        }
    }

    /// About what an element has: the mean of the first few, and what comes with each. The same on every replica, as leaves are
    /// not.
    var elementBytes: Int {
        let looked = min(self.count, 4)
        var bytes = 0
        for position in 0..<looked {
            let (leaf, start) = self.leaf(at: position)
            if leaf.hasEntries {
                bytes += EntryLeaf(leaf).byteCount(at: position - start)
            } else {
                let element = self[position]
                bytes += element.key.count + element.value.count
            }
        }
        return bytes / max(1, looked) + 16
    }

    /// The elements of the leaf that holds `position`, from that one on, side by side as `LeafReader` takes them; and how
    /// many. Those that do not lie so are written to `copy`, and `bytes` is empty.
    func bytes(from position: Int, copy: inout [UInt8]) -> (bytes: UnsafeRawBufferPointer, count: Int) {
        let (leaf, start) = self.leaf(at: position)
        let count = leaf.fanout - (position - start)
        if leaf.hasEntries {
            _ = EntryLeaf(leaf).walk(position - start..<leaf.fanout) { element, _ in
                Self.append(element, to: &copy)
                return true
            }
            return (.empty, count)
        }
        var reader = LeafReader(leaf)
        for _ in start..<position { _ = reader.next() }
        return (UnsafeRawBufferPointer(rebasing: leaf.elements[reader.offset...]), count)
    }

    // MARK: Changing

    mutating func insert(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, at position: Int, _ nodes: TreeNodes
    ) {
        self.edit(at: position, removes: false, TreeElement(key: key, value: value), nodes)
    }

    mutating func replace(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, at position: Int, _ nodes: TreeNodes
    ) {
        self.edit(at: position, removes: true, TreeElement(key: key, value: value), nodes)
    }

    mutating func remove(at position: Int, _ nodes: TreeNodes) { self.edit(at: position, removes: true, nil, nodes) }

    /// Puts the value at its key's place; whether the key is new.
    @discardableResult
    mutating func set(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, _ nodes: TreeNodes) -> Bool {
        let (position, isFound) = self.find(key)
        self.edit(at: position, removes: isFound, TreeElement(key: key, value: value), nodes)
        return !isFound
    }

    /// Whether the key was there.
    @discardableResult
    mutating func remove(_ key: UnsafeRawBufferPointer, _ nodes: TreeNodes) -> Bool {
        let (position, isFound) = self.find(key)
        if isFound { self.remove(at: position, nodes) }
        return isFound
    }

    /// Removes all elements in a range. O(log n): what goes is freed by and by.
    mutating func remove(_ range: Range<Int>, _ nodes: TreeNodes) {
        guard !range.isEmpty, let root = self.root else { return }
        self.root = Self.cut(root, range, nodes)
        self.shorten(nodes)
    }

    /// What is left of a node without the elements in a range.
    private static func cut(_ node: TreeNode, _ range: Range<Int>, _ nodes: TreeNodes) -> TreeNode? {
        let count = node.count
        if range.lowerBound <= 0, range.upperBound >= count {
            nodes.drop(node)
            return nil
        }
        if range.upperBound <= 0 || range.lowerBound >= count { return node }
        defer { nodes.release(node) }
        if node.hasEntries { return EntryLeaf(node).removing(range.clamped(to: 0..<count), nodes) }
        if node.isLeaf {
            var left: [TreeElement] = []
            var reader = LeafReader(node)
            for position in 0..<count {
                let element = reader.next()!
                if !range.contains(position) { left.append(element) }
            }
            return self.leaf(left, nodes)
        }
        var children: [TreeChild] = []
        var start = 0
        for child in node.children {
            if let left = self.cut(child.node, range.lowerBound - start..<range.upperBound - start, nodes) {
                children.append(left == child.node ? child : self.child(left))
            }
            start += Int(child.count)
        }
        return self.parent(of: children, nodes)
    }

    /// A tree of its own with the same elements. O(n).
    func copied(_ nodes: TreeNodes) -> PackedTree {
        var copy = PackedTree()
        copy.root = self.root.map { Self.copy($0, nodes) }
        return copy
    }

    private static func copy(_ node: TreeNode, _ nodes: TreeNodes) -> TreeNode {
        guard node.isLeaf else {
            return self.parent(
                of: node.children.map {
                    TreeChild(node: self.copy($0.node, nodes), count: $0.count, prefix: $0.prefix)
                },
                nodes)
        }
        let leaf = nodes.allocate(
            fanout: node.fanout, payload: node.byteCount, height: 0, hasEntries: node.hasEntries)
        (leaf.block + TreeNode.headerBytes).copyMemory(from: node.elements.baseAddress!, byteCount: node.byteCount)
        if node.hasEntries { leaf.setWeight(node.weight) }
        return leaf
    }

    mutating func append(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, _ nodes: TreeNodes) {
        self.insert(key, value, at: self.count, nodes)
    }

    /// An entry of a stream, whose ID is above those before. A tree has such entries alone, or none.
    mutating func appendEntry(_ id: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, _ nodes: TreeNodes) {
        if self.isEmpty { self.root = EntryLeaf.begin(id, value, nodes) } else { self.append(id, value, nodes) }
    }

    /// Frees the tree, by and by.
    mutating func drop(_ nodes: TreeNodes) {
        if let root = self.root { nodes.drop(root) }
        self.root = nil
    }

    private mutating func edit(at position: Int, removes: Bool, _ element: TreeElement?, _ nodes: TreeNodes) {
        guard let root = self.root else {
            if let element { self.root = Self.leaf([element], nodes) }
            return
        }
        var roots = Self.edit(root, at: position, removes: removes, element, nodes)
        while roots.count > 1 { roots = Self.parents(of: roots.map(Self.child), nodes) }
        self.root = roots.first
        self.shorten(nodes)
    }

    /// A root with one child is one level too many.
    private mutating func shorten(_ nodes: TreeNodes) {
        while let root = self.root, !root.isLeaf, root.fanout == 1 {
            self.root = root.children[0].node
            nodes.release(root)
        }
    }

    /// Removes the element at `position`, or puts one there, or both. What takes the node's place: up to three nodes of its
    /// height, or none.
    private static func edit(
        _ node: TreeNode, at position: Int, removes: Bool, _ element: TreeElement?, _ nodes: TreeNodes
    ) -> [TreeNode] {
        if node.isLeaf { return self.editLeaf(node, at: position, removes: removes, element, nodes) }
        let children = node.children
        var at = 0
        var start = 0
        // An element between two leaves goes to the one before: what comes in order fills leaf after leaf.
        while at + 1 < children.count,
            removes ? start + Int(children[at].count) <= position : start + Int(children[at].count) < position
        {
            start += Int(children[at].count)
            at += 1
        }
        var weight = node.weight - children[at].node.weight
        let replacing = self.edit(children[at].node, at: position - start, removes: removes, element, nodes)
        for child in replacing { weight += child.weight }
        if replacing.count == 1, !self.isSparse(replacing[0]), nodes.prepareChange(of: node, childAt: at) {
            children[at] = self.child(replacing[0])
            node.setWeight(weight)
            return [node]
        }
        var all = Array(children)
        all.replaceSubrange(at...at, with: replacing.map(self.child))
        self.merge(&all, around: at, nodes)
        nodes.release(node)
        if all.isEmpty { return [] }
        return all.count <= self.maxChildren
            ? [self.parent(of: all, weight: weight, nodes)] : self.parents(of: all, nodes)
    }

    private static func isSparse(_ node: TreeNode) -> Bool {
        node.isLeaf ? node.byteCount < self.maxLeafBytes / 4 : node.fanout < self.maxChildren / 4
    }

    /// Joins the child with one beside it, where it has become small and both fit into one.
    private static func merge(_ children: inout [TreeChild], around at: Int, _ nodes: TreeNodes) {
        guard at < children.count, self.isSparse(children[at].node) else { return }
        for left in [at, at - 1] where left >= 0 && left + 1 < children.count {
            let (a, b) = (children[left].node, children[left + 1].node)
            let joined: TreeNode
            if a.hasEntries {
                guard a.byteCount + b.byteCount <= self.maxLeafBytes * 3 / 4,
                    let both = EntryLeaf(a).joined(with: EntryLeaf(b), nodes)
                else { continue }
                joined = both
            } else if a.isLeaf {
                guard a.byteCount + b.byteCount <= self.maxLeafBytes * 3 / 4 else { continue }
                joined = nodes.allocate(fanout: a.fanout + b.fanout, payload: a.byteCount + b.byteCount, height: 0)
                (joined.block + TreeNode.headerBytes).copyMemory(from: a.elements.baseAddress!, byteCount: a.byteCount)
                (joined.block + TreeNode.headerBytes + a.byteCount).copyMemory(
                    from: b.elements.baseAddress!, byteCount: b.byteCount)
            } else {
                guard a.fanout + b.fanout <= self.maxChildren * 3 / 4 else { continue }
                joined = self.parent(of: Array(a.children) + Array(b.children), nodes)
            }
            nodes.release(a)
            nodes.release(b)
            children[left] = self.child(joined)
            children.remove(at: left + 1)
            return
        }
    }

    /// Inner nodes over these children, as few as hold them, equally full.
    private static func parents(of children: [TreeChild], _ nodes: TreeNodes) -> [TreeNode] {
        let count = (children.count + self.maxChildren - 1) / self.maxChildren
        return (0..<count).map { part in
            self.parent(of: children[children.count * part / count..<children.count * (part + 1) / count], nodes)
        }
    }

    /// - Parameter weight: of all children, if it is known. Asking them means waiting for the memory of each.
    private static func parent(of children: some Collection<TreeChild>, weight: Int? = nil, _ nodes: TreeNodes)
        -> TreeNode
    {
        let node = nodes.allocate(
            fanout: children.count, payload: children.count * MemoryLayout<TreeChild>.stride,
            height: children.first!.node.height + 1)
        _ = node.children.initialize(from: children)
        node.setWeight(weight ?? children.reduce(0) { $0 + $1.node.weight })
        return node
    }

    private static func child(_ node: TreeNode) -> TreeChild {
        if node.isLeaf {
            return TreeChild(node: node, count: UInt64(node.fanout), prefix: self.prefix(node.firstKey))
        }
        return TreeChild(node: node, count: UInt64(node.count), prefix: node.children[0].prefix)
    }

    private static func editLeaf(
        _ leaf: TreeNode, at position: Int, removes: Bool, _ element: TreeElement?, _ nodes: TreeNodes
    ) -> [TreeNode] {
        if leaf.hasEntries { return EntryLeaf(leaf).edited(at: position, removes: removes, element, nodes) }
        var reader = LeafReader(leaf)
        for _ in 0..<position { _ = reader.next() }
        let start = reader.offset
        if removes { _ = reader.next() }
        let old = leaf.elements
        let before = UnsafeRawBufferPointer(rebasing: old[..<start])
        let after = UnsafeRawBufferPointer(rebasing: old[reader.offset...])
        defer { nodes.release(leaf) }
        let added = element.map(self.size) ?? 0
        let fanout = leaf.fanout - (removes ? 1 : 0) + (element == nil ? 0 : 1)
        if fanout == 0 { return [] }
        if before.count + added + after.count <= self.maxLeafBytes || fanout == 1 {
            let new = nodes.allocate(fanout: fanout, payload: before.count + added + after.count, height: 0)
            var target = new.block + TreeNode.headerBytes
            self.copy(before, to: &target)
            if let element { self.write(element, to: &target) }
            self.copy(after, to: &target)
            return [new]
        }
        return self.split(leaf, at: position, removes: removes, element, nodes)
    }

    /// Distributes a leaf's elements, with what is new: at the tree's ends the new one goes alone, so that what comes in
    /// order leaves full leaves behind; elsewhere each gets half of the bytes.
    private static func split(
        _ leaf: TreeNode, at position: Int, removes: Bool, _ element: TreeElement?, _ nodes: TreeNodes
    ) -> [TreeNode] {
        var elements: [TreeElement] = []
        elements.reserveCapacity(leaf.fanout + 1)
        var reader = LeafReader(leaf)
        while let element = reader.next() { elements.append(element) }
        elements.replaceSubrange(position..<position + (removes ? 1 : 0), with: element.map { [$0] } ?? [])
        let total = elements.reduce(0) { $0 + self.size($1) }
        let goal: Int
        if element != nil, position == elements.count - 1 {
            goal = self.maxLeafBytes
        } else if element != nil, position == 0 {
            goal = self.size(elements[0])
        } else {
            goal = total / 2
        }
        var leaves: [TreeNode] = []
        var first = 0
        var bytes = 0
        for at in elements.indices {
            let size = self.size(elements[at])
            let isFull = leaves.isEmpty ? bytes + size > max(goal, 1) : bytes + size > self.maxLeafBytes
            if bytes > 0, isFull || bytes + size > self.maxLeafBytes {
                leaves.append(self.leaf(elements[first..<at], nodes))
                first = at
                bytes = 0
            }
            bytes += size
        }
        leaves.append(self.leaf(elements[first...], nodes))
        return leaves
    }

    private static func leaf(_ elements: some Collection<TreeElement>, _ nodes: TreeNodes) -> TreeNode {
        let leaf = nodes.allocate(
            fanout: elements.count, payload: elements.reduce(0) { $0 + self.size($1) }, height: 0)
        var target = leaf.block + TreeNode.headerBytes
        for element in elements { self.write(element, to: &target) }
        return leaf
    }

    // MARK: Bytes

    private static func copy(_ bytes: UnsafeRawBufferPointer, to target: inout UnsafeMutableRawPointer) {
        if let source = bytes.baseAddress, bytes.count > 0 { target.copyMemory(from: source, byteCount: bytes.count) }
        target += bytes.count
    }

    static func size(_ element: TreeElement) -> Int {
        VariableLength.size(element.key.count) + VariableLength.size(element.value.count) + element.key.count
            + element.value.count
    }

    private static func write(_ element: TreeElement, to target: inout UnsafeMutableRawPointer) {
        VariableLength.write(element.key.count, to: &target)
        VariableLength.write(element.value.count, to: &target)
        self.copy(element.key, to: &target)
        self.copy(element.value, to: &target)
    }

    private static func append(_ element: TreeElement, to bytes: inout [UInt8]) {
        VariableLength.write(element.key.count, to: &bytes)
        VariableLength.write(element.value.count, to: &bytes)
        bytes.append(contentsOf: element.key)
        bytes.append(contentsOf: element.value)
    }

    private static func prefix(_ key: UnsafeRawBufferPointer) -> UInt64 {
        if key.count >= 8 { return UInt64(bigEndian: key.loadUnaligned(as: UInt64.self)) }
        var word: UInt64 = 0
        for byte in key { word = word << 8 | UInt64(byte) }
        return key.isEmpty ? 0 : word << UInt64(8 * (8 - key.count))
    }

    /// Below 0, 0 or above, as `a` comes before `b`, is it, or comes after.
    static func compare(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Int {
        let common = min(a.count, b.count)
        if common > 0 {
            let order = memcmp(a.baseAddress!, b.baseAddress!, common)
            if order != 0 { return Int(order) }
        }
        return a.count - b.count
    }
}

extension UnsafeRawBufferPointer {
    /// No bytes.
    static var empty: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: nil, count: 0) }
}
