import Replication

/// A leaf of a stream's entries, which are much alike: it has the names of the fields once, and of an entry's ID only what it is
/// beyond the one before. An entry has half a dozen bytes beside its values.
///
/// It holds, one after the other: the first entry's ID and the last one's, with their highest byte first; the number of
/// fields of the entry that the leaf began with, and their names; then each entry:
///
/// 1. the milliseconds since the entry before, times 4; plus 1 where it has other fields than the leaf; plus 2 where its
///    sequence number follows, as it is not the next one (0 in a new millisecond); (`EntryHead`)
/// 2. that number;
/// 3. where it has fields of its own: how many words, names and values in turn; else the values alone.
///
/// Words have their length before them. All numbers are of 7 bits a byte (`VariableLength`). The first entry's ID is the
/// leaf's: what stands at 1 and 2 means nothing there.
///
/// A checkpoint, a dump and a reply never see any of it: they are given elements as other trees have them.
struct EntryLeaf {
    private let node: TreeNode

    private static let maxEntries = 128
    private static let idBytes = 2 * StreamID.bytes

    init(_ node: TreeNode) { self.node = node }

    var firstKey: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: self.node.elements[..<StreamID.bytes]) }
    private var lastKey: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: self.node.elements[StreamID.bytes..<Self.idBytes])
    }

    /// What an entry adds to `TreeNode.weight`. It counts with the names of its fields, because whether it shares them with others
    /// depends on where leaves end.
    private static func weight(words: Int, byteCount: Int) -> Int { 2 + words + byteCount }

    /// - Parameter value: as `EntryWords` has it, with four bytes for the number of words and for the length of each.
    private static func weight(of value: UnsafeRawBufferPointer, words: Int) -> Int {
        Self.weight(words: words, byteCount: value.count - 4 - 4 * words)
    }

    // MARK: Looking

    /// The first entry whose ID is not below this one, and whether it is that one's.
    func find(_ key: UnsafeRawBufferPointer) -> (position: Int, isFound: Bool) {
        // Mostly it is looked for what is new.
        if PackedTree.compare(self.lastKey, key) < 0 { return (self.node.fanout, false) }
        let id = StreamID(key)
        var reader = EntryReader(self.node)
        var position = 0
        while let entry = reader.next() {
            if entry.id >= id { return (position, entry.id == id) }
            position += 1
        }
        return (position, false)
    }

    func id(at position: Int) -> StreamID {
        if position == 0 { return StreamID(self.firstKey) }
        if position == self.node.fanout - 1 { return StreamID(self.lastKey) }
        var reader = EntryReader(self.node)
        reader.skip(position)
        return reader.next()!.id
    }

    /// Of an entry's words.
    func byteCount(at position: Int) -> Int {
        var reader = EntryReader(self.node)
        reader.skip(position)
        return reader.next()!.byteCount
    }

    /// False where `body` said so.
    func walk(_ range: Range<Int>, _ body: (TreeElement, Int) -> Bool) -> Bool {
        var reader = EntryReader(self.node)
        reader.skip(range.lowerBound)
        for position in range {
            guard let entry = reader.next(), reader.withElement(entry, { body($0, position) }) else { return false }
        }
        return true
    }

    func walkBackwards(_ range: Range<Int>, _ body: (TreeElement, Int) -> Bool) -> Bool {
        var reader = EntryReader(self.node)
        reader.skip(range.lowerBound)
        let entries = range.map { _ in reader.next()! }
        for position in range.reversed() {
            let entry = entries[position - range.lowerBound]
            guard reader.withElement(entry, { body($0, position) }) else { return false }
        }
        return true
    }

    // MARK: Changing

    static func begin(
        _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, _ nodes: TreeNodes
    ) -> TreeNode {
        let words = EntryWords(value)
        let fields = words.count / 2
        let leaf = nodes.allocate(
            fanout: 1,
            payload: Self.idBytes + VariableLength.size(fields) + words.size(of: .names) + 1 + words.size(of: .values),
            height: 0, hasEntries: true)
        var target = leaf.block + TreeNode.headerBytes
        for _ in 0..<2 {
            target.copyMemory(from: key.baseAddress!, byteCount: StreamID.bytes)
            target += StreamID.bytes
        }
        VariableLength.write(fields, to: &target)
        words.write(.names, to: &target)
        // The head of an entry like the leaf.
        target.storeBytes(of: 0, as: UInt8.self)
        target += 1
        words.write(.values, to: &target)
        leaf.setWeight(Self.weight(of: value, words: words.count))
        return leaf
    }

    /// What takes this leaf's place. Entries come at the end, and go anywhere.
    func edited(at position: Int, removes: Bool, _ element: TreeElement?, _ nodes: TreeNodes) -> [TreeNode] {
        guard let element else {
            defer { nodes.release(self.node) }
            return self.removing(position..<position + 1, nodes).map { [$0] } ?? []
        }
        invariant(!removes && position == self.node.fanout, "an entry in the middle of a stream")
        guard let longer = self.appending(element, nodes) else {
            return [self.node, Self.begin(element.key, element.value, nodes)]
        }
        nodes.release(self.node)
        return [longer]
    }

    /// A leaf with an entry more; nil where it has no place in it.
    private func appending(_ element: TreeElement, _ nodes: TreeNodes) -> TreeNode? {
        let (last, id) = (StreamID(self.lastKey), StreamID(element.key))
        let words = EntryWords(element.value)
        let isAlike = EntryReader(self.node).hasNames(of: words)
        let part = isAlike ? EntryWords.Part.values : .all
        let old = self.node.elements
        let head = EntryHead(id, after: last, hasOwnFields: !isAlike)
        let size = head.size + words.size(of: part) + (isAlike ? 0 : VariableLength.size(words.count))
        guard self.node.fanout < Self.maxEntries, old.count + size <= PackedTree.maxLeafBytes else { return nil }
        let new = nodes.allocate(
            fanout: self.node.fanout + 1, payload: old.count + size, height: 0, hasEntries: true)
        var target = new.block + TreeNode.headerBytes
        target.copyMemory(from: old.baseAddress!, byteCount: old.count)
        (target + StreamID.bytes).copyMemory(from: element.key.baseAddress!, byteCount: StreamID.bytes)
        target += old.count
        head.write(to: &target)
        if !isAlike { VariableLength.write(words.count, to: &target) }
        words.write(part, to: &target)
        new.setWeight(self.node.weight + Self.weight(of: element.value, words: words.count))
        return new
    }

    /// A leaf without some of the entries; nil where none are left.
    func removing(_ range: Range<Int>, _ nodes: TreeNodes) -> TreeNode? {
        guard range.count < self.node.fanout else { return nil }
        let old = self.node.elements
        var reader = EntryReader(self.node)
        reader.skip(range.lowerBound)
        let (before, kept) = (reader.id, reader.offset)
        var weight = self.node.weight
        for _ in range {
            let entry = reader.next()!
            weight -= Self.weight(words: entry.count, byteCount: entry.byteCount)
        }
        // The one behind has another before it now.
        let next = reader.next()
        let head = next.map {
            EntryHead($0.id, after: range.lowerBound == 0 ? nil : before, hasOwnFields: $0.hasOwnFields)
        }
        let rest = UnsafeRawBufferPointer(rebasing: old[(next?.start ?? old.count)...])
        let new = nodes.allocate(
            fanout: self.node.fanout - range.count, payload: kept + (head?.size ?? 0) + rest.count, height: 0,
            hasEntries: true)
        var target = new.block + TreeNode.headerBytes
        target.copyMemory(from: old.baseAddress!, byteCount: kept)
        if let next, range.lowerBound == 0 { next.id.write(to: target) }
        if next == nil { before.write(to: target + StreamID.bytes) }
        target += kept
        head?.write(to: &target)
        if rest.count > 0 { target.copyMemory(from: rest.baseAddress!, byteCount: rest.count) }
        new.setWeight(weight)
        return new
    }

    /// One leaf with the entries of both; nil where they have no place in it.
    func joined(with other: EntryLeaf, _ nodes: TreeNodes) -> TreeNode? {
        var joined = self.node
        let isWhole = other.walk(0..<other.node.fanout) { element, _ in
            guard let longer = EntryLeaf(joined).appending(element, nodes) else { return false }
            if joined != self.node { nodes.release(joined) }
            joined = longer
            return true
        }
        if !isWhole, joined != self.node { nodes.release(joined) }
        return isWhole ? joined : nil
    }
}
