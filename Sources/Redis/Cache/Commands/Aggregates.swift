import Replication

/// What TYPE calls a value.
enum ValueType {
    case string, hash, list, set, sortedSet, stream

    var name: StaticString {
        switch self {
        case .string: "string"
        case .hash: "hash"
        case .list: "list"
        case .set: "set"
        case .sortedSet: "zset"
        case .stream: "stream"
        }
    }
}

/// A key's value of many elements, while a command works on it. What has changed is put back by `store`.
struct Aggregate {
    var form: Record.Form
    var first = PackedTree()
    var second = PackedTree()
    var expiry: UInt64?
    /// The key's record has these trees, as they were when it was looked up.
    var isStored = false
    /// Of that record.
    var modified: LogIndex?

    init(_ form: Record.Form) { self.form = form }

    var count: Int { self.first.count }

    /// Of the value of its record.
    var recordBytes: Int {
        guard self.form == .expiringHash else { return self.form.treeCount * 8 }
        let spans = self.expiries.spanOfDates == nil ? 1 : 2
        return self.form.treeCount * 8 + spans * MemoryLayout<FieldExpiries.Span>.size
    }

    func write(to value: UnsafeMutableRawBufferPointer) {
        value.storeBytes(of: self.first.word, as: UInt64.self)
        if self.form.treeCount > 1 { value.storeBytes(of: self.second.word, toByteOffset: 8, as: UInt64.self) }
        guard self.form == .expiringHash else { return }
        value.storeBytes(of: self.expiries.span(ofFields: self.count), toByteOffset: 16, as: FieldExpiries.Span.self)
        guard let dates = self.expiries.spanOfDates else { return }
        value.storeBytes(of: dates, toByteOffset: 32, as: FieldExpiries.Span.self)
    }

    mutating func drop(_ nodes: TreeNodes) {
        self.first.drop(nodes)
        self.second.drop(nodes)
    }
}

extension CacheMachine {
    // MARK: Looking up

    /// The record of a key that is alive, and a string.
    func string(_ key: UnsafeRawBufferPointer) throws(CommandError) -> Record? {
        guard let record = self.lookup(key) else { return nil }
        guard record.form.type == .string else { throw .wrongType }
        return record
    }

    func aggregate(_ key: UnsafeRawBufferPointer, _ type: ValueType) throws(CommandError) -> Aggregate? {
        guard let record = self.lookup(key) else { return nil }
        guard record.form.type == type else { throw .wrongType }
        return self.aggregate(record)
    }

    func aggregate(_ record: Record) -> Aggregate {
        var aggregate = Aggregate(record.form)
        let words = record.value
        aggregate.first = PackedTree(word: words.loadUnaligned(as: UInt64.self))
        if record.form.treeCount > 1 {
            aggregate.second = PackedTree(word: words.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
        }
        aggregate.expiry = record.expiry
        aggregate.isStored = true
        aggregate.modified = record.modified
        return aggregate
    }

    // MARK: Putting back

    /// Makes it the key's value. Without elements the key goes, but for a stream's.
    /// - Parameter wakes: false if a client that waits for it can get nothing new.
    func store(_ aggregate: Aggregate, at key: UnsafeRawBufferPointer, wakes: Bool = true) {
        if aggregate.first.isEmpty, aggregate.form != .stream {
            self.remove(key, keepsTrees: aggregate.isStored)
            return
        }
        if aggregate.form == .expiringHash, self.fieldCount(aggregate) == 0 {
            self.remove(key, keepsTrees: aggregate.isStored)
            var over = aggregate
            return over.drop(self.nodes)
        }
        self.set(
            key, valueLength: aggregate.recordBytes, expiry: aggregate.expiry, form: aggregate.form,
            keepsTrees: aggregate.isStored, wakes: wakes, fill: aggregate.write)
    }

    /// For a command that may pause. Replicas pause at different steps, so a part that it stores must leave no trace in the end:
    /// neither the tombstone of a key that it has yet to create, nor its own index in that of a key that it goes on to empty.
    func store(_ aggregate: Aggregate, at key: UnsafeRawBufferPointer, isDone: Bool) {
        if !isDone, !self.isBeforeVersion9 {
            guard aggregate.isStored || !aggregate.first.isEmpty else { return }
            self.long.modifiedBefore = self.long.modifiedBefore ?? aggregate.modified
        }
        self.store(aggregate, at: key)
    }

    /// One of its own with the same elements. O(n).
    func copied(_ aggregate: Aggregate) -> Aggregate {
        var copy = Aggregate(aggregate.form)
        copy.first = aggregate.first.copied(self.nodes)
        copy.second = aggregate.second.copied(self.nodes)
        copy.expiry = aggregate.expiry
        self.budget -= aggregate.count * 32
        self.chargeScript(aggregate.count * aggregate.first.elementBytes)
        return copy
    }

    func dropTrees(of record: Record) {
        guard record.form.treeCount > 0 else { return }
        var aggregate = self.aggregate(record)
        aggregate.drop(self.nodes)
    }

    // MARK: Keys in trees

    /// A member as the key of a tree in the order of their hashes. Good until the next one.
    func hashed(_ member: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        let hash = UInt32(truncatingIfNeeded: self.hash(member))
        return self.scratch.fill(4 + member.count) { bytes in
            bytes.storeBytes(of: hash.bigEndian, as: UInt32.self)
            UnsafeMutableRawBufferPointer(rebasing: bytes[4...]).copyMemory(from: member)
        }
    }

    static let hashBytes = 4

    // MARK: Chance

    /// A number below `bound`. The same on every replica, where it is part of a write.
    func random(below bound: Int) -> Int {
        // PCG's step and output (O'Neill, 2014), 32 bits at a time.
        func next() -> UInt64 {
            let state = self.randomBits
            self.randomBits = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            let mixed = UInt32(truncatingIfNeeded: ((state >> 18) ^ state) >> 27)
            let turn = UInt32(truncatingIfNeeded: state >> 59)
            return UInt64((mixed >> turn) | (mixed << ((0 &- turn) & 31)))
        }
        return Int((next() << 32 | next()).multipliedFullWidth(by: UInt64(bound)).high)
    }

    /// `count` different numbers below `bound`, in no order (Floyd's algorithm; Bentley, 1987). O(count).
    func randomPositions(_ count: Int, below bound: Int) -> [Int] {
        var chosen: Set<Int> = []
        var positions: [Int] = []
        for limit in bound - count..<bound {
            let candidate = self.random(below: limit + 1)
            let position = chosen.insert(candidate).inserted ? candidate : limit
            if position == limit { chosen.insert(limit) }
            positions.append(position)
        }
        return positions
    }

    // MARK: Replies

    /// Answers with the elements in a range, one after the other; false where it pauses. `head` writes what comes before.
    func answer(
        _ tree: PackedTree, _ range: Range<Int>, isReversed: Bool = false, _ reply: inout ReplyBuffer,
        head: (inout ReplyBuffer) -> Void, element write: (inout ReplyBuffer, TreeElement) -> Void
    ) -> Bool {
        if self.long.phase == 0 {
            self.long.phase = 1
            head(&reply)
        }
        var isTooLarge = false
        let start = self.long.start
        let body = { (element: TreeElement, _: Int) -> Bool in
            write(&reply, element)
            self.long.step += 1
            self.budget -= 32 + element.key.count + element.value.count
            isTooLarge = reply.bytes.count - start > Self.maxReplyBytes
            return !isTooLarge && self.mayGoOn
        }
        if isReversed {
            tree.walkBackwards(range.lowerBound..<range.upperBound - self.long.step, body)
        } else {
            tree.walk(range.lowerBound + self.long.step..<range.upperBound, body)
        }
        if isTooLarge { self.refuseReply(&reply) }
        return isTooLarge || self.long.step == range.count
    }

    /// To be called before a write that answers with values takes effect: where its reply could not be kept for its client,
    /// it does nothing. A single value alone always may.
    func mustKeep(_ reply: ReplyBuffer, count: Int = 1) throws(CommandError) {
        try self.mustKeep(bytes: reply.bytes.count, count: count)
    }

    func mustKeep(bytes: Int, count: Int) throws(CommandError) {
        guard count > 1 || self.long.transaction != nil, bytes > self.maxWriteReplyBytes else {
            return
        }
        throw self.exceed(self.isBeforeVersion10 ? .earlierLongWriteReply : .longWriteReply)
    }

    /// Answers with elements by chance: `count` different ones, or as many as there are; where it is negative, as often as
    /// that, and any may come again. False where it pauses, which only those do.
    ///
    /// - Parameter gaps: leave at least one element.
    func answer(
        chosen count: Int, of tree: PackedTree, without gaps: Gaps = Gaps(), inPairs: Bool, _ reply: inout ReplyBuffer,
        write: (inout ReplyBuffer, TreeElement) -> Void
    ) -> Bool {
        self.repeatsLookups(gaps.count)
        let available = tree.count - gaps.count
        let number = count < 0 ? -count : min(count, available)
        // An empty element has this many bytes: so many are known to be too many.
        guard number <= Self.maxReplyBytes / 6 else {
            self.refuseReply(&reply)
            return true
        }
        if self.long.phase == 0 {
            self.long.phase = 1
            if inPairs { reply.pairs(number) } else { reply.array(number) }
        }
        func add(_ element: TreeElement) -> Bool {
            if inPairs { reply.pair() }
            write(&reply, element)
            self.budget -= Work.key
            return reply.bytes.count - self.long.start <= Self.maxReplyBytes
        }
        var isWhole = true
        if count < 0 {
            while self.long.step < number, isWhole {
                guard self.beginStep() else { return false }
                isWhole = add(tree[gaps.position(of: self.random(below: available))])
                self.long.step += 1
            }
        } else if number == tree.count {
            tree.walk(0..<number) { element, _ in
                isWhole = add(element)
                return isWhole
            }
        } else {
            for position in self.randomPositions(number, below: available) where isWhole {
                isWhole = add(tree[gaps.position(of: position)])
            }
        }
        if !isWhole { self.refuseReply(&reply) }
        return true
    }

    // MARK: Walks

    /// What SSCAN, HSCAN and ZSCAN are asked for.
    struct Walk {
        var cursor: UInt64
        var count = 10
        var pattern: UnsafeRawBufferPointer?
        var hasValues = true
    }

    func walk() throws(CommandError) -> Walk {
        guard let cursor = self.cursor(self.arguments[1]) else { throw CommandError("ERR invalid cursor") }
        return Walk(cursor: cursor)
    }

    /// The options after key and cursor.
    func readOptions(of walk: inout Walk, isOfHash: Bool = false) throws(CommandError) {
        var at = 2
        while at < self.arguments.count {
            if self.isWord(at: at, "count"), at + 1 < self.arguments.count {
                let count = try self.number(at: at + 1)
                guard count >= 1 else { throw .syntax }
                walk.count = Int(min(count, 10_000))
            } else if self.isWord(at: at, "match"), at + 1 < self.arguments.count {
                walk.pattern = self.arguments[at + 1]
            } else if self.isWord(at: at, "novalues"), !self.isBeforeVersion8 {
                guard isOfHash else { throw CommandError("ERR NOVALUES option can only be used in HSCAN") }
                walk.hasValues = false
                at += 1
                continue
            } else {
                throw .syntax
            }
            at += 2
        }
    }

    /// One part of a walk over a tree in the order of its members' hashes. The cursor is the hash that comes next: it means
    /// the same on every replica, and a member that is there throughout is found, whatever comes and goes meanwhile. Small
    /// values are given whole.
    func answer(
        _ walk: Walk, over tree: PackedTree, isHashed: Bool, _ reply: inout ReplyBuffer,
        member: (TreeElement) -> UnsafeRawBufferPointer, write: (inout ReplyBuffer, TreeElement) -> Int
    ) {
        var position = 0
        if isHashed {
            let hash = UInt32(exactly: walk.cursor)
            position = hash.map { withUnsafeBytes(of: $0.bigEndian) { tree.find($0).position } } ?? tree.count
        }
        var elements = ReplyBuffer()
        var (seen, written) = (0, 0)
        var last: UInt32 = 0
        var next: UInt64 = 0
        tree.walk(position..<tree.count) { element, _ in
            if isHashed {
                let hash = UInt32(bigEndian: element.key.loadUnaligned(as: UInt32.self))
                if seen >= walk.count, hash != last {
                    next = UInt64(hash)
                    return false
                }
                last = hash
            }
            seen += 1
            self.budget -= 64
            if walk.pattern.map({ globMatches($0, member(element)) }) ?? true { written += write(&elements, element) }
            return true
        }
        reply.array(2)
        reply.bulk(Array(String(next).utf8))
        reply.array(written)
        reply.bytes += elements.bytes
    }
}

/// Positions in a tree whose elements do not count.
struct Gaps {
    private var positions: [Int] = []

    init(_ positions: [Int] = []) { self.positions = positions.sorted() }

    var count: Int { self.positions.count }

    /// Of the element that has this place among the others. O(log gaps).
    func position(of place: Int) -> Int {
        var (low, high) = (0, self.positions.count)
        while low < high {
            let middle = (low + high) / 2
            if self.positions[middle] - middle <= place { low = middle + 1 } else { high = middle }
        }
        return place + low
    }
}

/// Memory for one key at a time, so that none is allocated for each.
final class Scratch {
    private var buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 256, alignment: 16)

    deinit { self.buffer.deallocate() }

    func fill(_ count: Int, _ body: (UnsafeMutableRawBufferPointer) -> Void) -> UnsafeRawBufferPointer {
        if count > self.buffer.count || self.buffer.count > 1 << 20 {
            self.buffer.deallocate()
            self.buffer = .allocate(byteCount: max(256, count), alignment: 16)
        }
        let bytes = UnsafeMutableRawBufferPointer(rebasing: self.buffer[..<count])
        body(bytes)
        return UnsafeRawBufferPointer(bytes)
    }
}
