import Replication

/// The ID of a stream's entry.
struct StreamID: Comparable, Hashable {
    var milliseconds: UInt64 = 0
    var sequence: UInt64 = 0

    static let zero = StreamID()
    static let highest = StreamID(milliseconds: .max, sequence: .max)
    static let bytes = 16

    init(milliseconds: UInt64 = 0, sequence: UInt64 = 0) {
        self.milliseconds = milliseconds
        self.sequence = sequence
    }

    /// From the bytes of a key.
    init(_ key: UnsafeRawBufferPointer) {
        var reader = StreamReader(key)
        self = reader.id()
    }

    func write(to target: UnsafeMutableRawPointer) {
        target.storeBytes(of: self.milliseconds.bigEndian, as: UInt64.self)
        target.storeBytes(of: self.sequence.bigEndian, toByteOffset: 8, as: UInt64.self)
    }

    static func < (a: StreamID, b: StreamID) -> Bool {
        a.milliseconds != b.milliseconds ? a.milliseconds < b.milliseconds : a.sequence < b.sequence
    }

    var next: StreamID? {
        if self == .highest { return nil }
        return self.sequence == .max
            ? StreamID(milliseconds: self.milliseconds + 1, sequence: 0)
            : StreamID(milliseconds: self.milliseconds, sequence: self.sequence + 1)
    }

    var previous: StreamID? {
        if self == .zero { return nil }
        return self.sequence == 0
            ? StreamID(milliseconds: self.milliseconds - 1, sequence: .max)
            : StreamID(milliseconds: self.milliseconds, sequence: self.sequence - 1)
    }

    var text: [UInt8] { Array("\(self.milliseconds)-\(self.sequence)".utf8) }
}

/// Bytes of keys and values in a stream's trees: numbers have their highest byte first, so that keys are in their order.
struct StreamBytes {
    private(set) var bytes: [UInt8] = []

    init() { self.bytes.reserveCapacity(64) }

    mutating func put(_ value: some FixedWidthInteger) {
        withUnsafeBytes(of: value.bigEndian) { self.bytes.append(contentsOf: $0) }
    }

    mutating func put(_ id: StreamID) {
        self.put(id.milliseconds)
        self.put(id.sequence)
    }

    mutating func put(_ bytes: UnsafeRawBufferPointer) { self.bytes.append(contentsOf: bytes) }

    /// With its length before it.
    mutating func putCounted(_ bytes: UnsafeRawBufferPointer) {
        self.put(UInt32(bytes.count))
        self.put(bytes)
    }
}

/// Reads what `StreamBytes` has written. What is missing reads as zero or empty: a checkpoint may have anything.
struct StreamReader {
    private var rest: UnsafeRawBufferPointer

    init(_ bytes: UnsafeRawBufferPointer) { self.rest = bytes }

    var isAtEnd: Bool { self.rest.isEmpty }

    mutating func number<Number: FixedWidthInteger & BitwiseCopyable>(_ type: Number.Type) -> Number {
        guard self.rest.count >= MemoryLayout<Number>.size else {
            self.rest = .empty
            return 0
        }
        defer { self.rest = UnsafeRawBufferPointer(rebasing: self.rest.dropFirst(MemoryLayout<Number>.size)) }
        return Number(bigEndian: self.rest.loadUnaligned(as: Number.self))
    }

    mutating func id() -> StreamID {
        let milliseconds = self.number(UInt64.self)
        return StreamID(milliseconds: milliseconds, sequence: self.number(UInt64.self))
    }

    mutating func counted() -> UnsafeRawBufferPointer {
        let count = min(Int(self.number(UInt32.self)), self.rest.count)
        defer { self.rest = UnsafeRawBufferPointer(rebasing: self.rest.dropFirst(count)) }
        return UnsafeRawBufferPointer(rebasing: self.rest[..<count])
    }
}

/// What is known of a stream as a whole. It stands first in the second tree, under the empty key.
struct StreamHead {
    var last = StreamID.zero
    /// The highest that XDEL has deleted.
    var highestDeleted = StreamID.zero
    /// Entries that there ever were.
    var added: Int64 = 0
    /// Numbers that groups and consumers are given.
    var nextNumber: UInt32 = 1

    init() {}

    /// As `Aggregate.setHead` writes it.
    init(_ value: UnsafeRawBufferPointer) {
        var reader = StreamReader(value)
        self.last = reader.id()
        self.highestDeleted = reader.id()
        self.added = reader.number(Int64.self)
        self.nextNumber = reader.number(UInt32.self)
    }
}

/// A stream's second tree holds its head and its groups. The first byte of a key says what it is:
///
/// | key | value |
/// |---|---|
/// | nothing | the head |
/// | 1, group's name | its number, last delivered ID, entries read, pending |
/// | 2, group's number, consumer's name | its number, when it was seen, pending; from version 9, when it was active |
/// | 3, group's number, consumer's number | its name |
/// | 4, group's number, ID | of a pending entry: the consumer's number, when it was delivered, how often |
/// | 5, group's number, consumer's number, ID | nothing: the consumer's own pending entries |
enum StreamKey {
    static func group(_ name: UnsafeRawBufferPointer) -> [UInt8] {
        var key = StreamBytes()
        key.put(UInt8(1))
        key.put(name)
        return key.bytes
    }

    static func consumer(_ group: UInt32, _ name: UnsafeRawBufferPointer) -> [UInt8] {
        var key = StreamBytes()
        key.put(UInt8(2))
        key.put(group)
        key.put(name)
        return key.bytes
    }

    static func name(_ group: UInt32, _ consumer: UInt32) -> [UInt8] {
        var key = StreamBytes()
        key.put(UInt8(3))
        key.put(group)
        key.put(consumer)
        return key.bytes
    }

    static func pending(_ group: UInt32, _ id: StreamID) -> [UInt8] {
        var key = StreamBytes()
        key.put(UInt8(4))
        key.put(group)
        key.put(id)
        return key.bytes
    }

    static func pending(_ group: UInt32, _ consumer: UInt32, _ id: StreamID) -> [UInt8] {
        var key = StreamBytes()
        key.put(UInt8(5))
        key.put(group)
        key.put(consumer)
        key.put(id)
        return key.bytes
    }

    /// What all keys of one kind and group begin with.
    static func prefix(_ kind: UInt8, _ numbers: UInt32...) -> [UInt8] {
        var key = StreamBytes()
        key.put(kind)
        for number in numbers { key.put(number) }
        return key.bytes
    }
}

extension PackedTree {
    /// Positions of the keys that begin with `prefix`.
    func range(of prefix: [UInt8]) -> Range<Int> {
        var after = prefix
        while let last = after.popLast() {
            guard last < 0xff else { continue }
            after.append(last + 1)
            break
        }
        let first = prefix.withUnsafeBytes { self.find($0).position }
        return first..<(after.isEmpty ? self.count : after.withUnsafeBytes { self.find($0).position })
    }

    func value(of key: [UInt8]) -> UnsafeRawBufferPointer? { key.withUnsafeBytes { self.value(of: $0) } }

    mutating func set(_ key: [UInt8], _ value: [UInt8], _ nodes: TreeNodes) {
        key.withUnsafeBytes { key in value.withUnsafeBytes { _ = self.set(key, $0, nodes) } }
    }

    mutating func remove(_ key: [UInt8], _ nodes: TreeNodes) {
        key.withUnsafeBytes { _ = self.remove($0, nodes) }
    }
}

/// Entries and head of a stream.
extension Aggregate {
    var head: StreamHead { self.second.value(of: []).map { StreamHead($0) } ?? StreamHead() }

    mutating func setHead(_ head: StreamHead, _ nodes: TreeNodes) {
        var value = StreamBytes()
        value.put(head.last)
        value.put(head.highestDeleted)
        value.put(head.added)
        value.put(head.nextNumber)
        self.second.set([], value.bytes, nodes)
    }

    /// Position of the first entry from this ID on.
    func position(from id: StreamID) -> Int {
        withUnsafeBytes(of: (id.milliseconds.bigEndian, id.sequence.bigEndian)) { self.first.find($0).position }
    }

    /// Positions of the entries between two IDs, both counted in.
    func positions(_ first: StreamID, _ last: StreamID) -> Range<Int> {
        let from = self.position(from: first)
        return from..<max(from, last.next.map { self.position(from: $0) } ?? self.count)
    }

    func id(at position: Int) -> StreamID {
        let (leaf, start) = self.first.leaf(at: position)
        return EntryLeaf(leaf).id(at: position - start)
    }

    static func id(of entry: TreeElement) -> StreamID { StreamID(entry.key) }

    /// 0-0 where there is none.
    var firstID: StreamID { self.first.root.map { StreamID($0.firstLeaf.firstKey) } ?? .zero }

    /// Position of the entry with this ID.
    func position(of id: StreamID) -> Int? {
        let (position, isFound) = withUnsafeBytes(of: (id.milliseconds.bigEndian, id.sequence.bigEndian)) {
            self.first.find($0)
        }
        return isFound ? position : nil
    }
}
