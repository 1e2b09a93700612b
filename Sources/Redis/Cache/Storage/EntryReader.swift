/// Takes a leaf's entries one after the other.
struct EntryReader {
    private let bytes: UnsafeRawBufferPointer
    /// Names of the fields that most entries have: how many, where they begin, and their bytes.
    private let fields: Int
    private let names: Int
    private var nameBytes = 0
    private let first: Int
    private(set) var offset: Int
    /// Of the entry that was taken last.
    private(set) var id: StreamID

    /// An entry in its place.
    struct Entry {
        var id: StreamID
        var hasOwnFields: Bool
        /// Where it begins behind its head, and its first word.
        var start: Int
        var words: Int
        /// Words, names and values; and bytes of all of them.
        var count: Int
        var byteCount: Int
    }

    init(_ leaf: TreeNode) {
        self.bytes = leaf.elements
        self.id = StreamID(UnsafeRawBufferPointer(rebasing: self.bytes[..<StreamID.bytes]))
        var offset = 2 * StreamID.bytes
        self.fields = VariableLength.read(self.bytes, &offset)
        self.names = offset
        for _ in 0..<self.fields {
            let length = VariableLength.read(self.bytes, &offset)
            self.nameBytes += length
            offset += length
        }
        self.first = offset
        self.offset = offset
    }

    mutating func next() -> Entry? {
        guard self.offset < self.bytes.count else { return nil }
        let isFirst = self.offset == self.first
        let head = EntryHead(self.bytes, &self.offset)
        if !isFirst { self.id = head.id(after: self.id) }
        let start = self.offset
        let words = head.hasOwnFields ? VariableLength.read(self.bytes, &self.offset) : self.fields
        var entry = Entry(
            id: self.id, hasOwnFields: head.hasOwnFields, start: start, words: self.offset,
            count: head.hasOwnFields ? words : 2 * words, byteCount: head.hasOwnFields ? 0 : self.nameBytes)
        for _ in 0..<words {
            let length = VariableLength.read(self.bytes, &self.offset)
            entry.byteCount += length
            self.offset += length
        }
        return entry
    }

    mutating func skip(_ count: Int) { for _ in 0..<count { _ = self.next() } }

    /// Gives an entry as an element of a tree: its ID, and its words as `EntryWords` has them.
    func withElement<Result>(_ entry: Entry, _ body: (TreeElement) -> Result) -> Result {
        let length = 4 + 4 * entry.count + entry.byteCount
        return withUnsafeTemporaryAllocation(byteCount: StreamID.bytes + length, alignment: 8) { scratch in
            var target = scratch.baseAddress!
            entry.id.write(to: target)
            target += StreamID.bytes
            target.storeBytes(of: UInt32(entry.count).bigEndian, as: UInt32.self)
            target += 4
            var (names, words) = (self.names, entry.words)
            for at in 0..<entry.count {
                if at % 2 == 0, !entry.hasOwnFields {
                    self.copyWord(at: &names, to: &target)
                } else {
                    self.copyWord(at: &words, to: &target)
                }
            }
            let element = UnsafeRawBufferPointer(scratch)
            return body(
                TreeElement(
                    key: UnsafeRawBufferPointer(rebasing: element[..<StreamID.bytes]),
                    value: UnsafeRawBufferPointer(rebasing: element[StreamID.bytes...])))
        }
    }

    private func copyWord(at offset: inout Int, to target: inout UnsafeMutableRawPointer) {
        let length = VariableLength.read(self.bytes, &offset)
        target.storeBytes(of: UInt32(length).bigEndian, as: UInt32.self)
        target += 4
        if length > 0 { target.copyMemory(from: self.bytes.baseAddress! + offset, byteCount: length) }
        target += length
        offset += length
    }

    /// Whether an entry has the leaf's fields, in their order.
    func hasNames(of entry: EntryWords) -> Bool {
        guard entry.count == 2 * self.fields else { return false }
        var (offset, words) = (self.names, entry)
        for _ in 0..<self.fields {
            let length = VariableLength.read(self.bytes, &offset)
            let name = UnsafeRawBufferPointer(rebasing: self.bytes[offset..<offset + length])
            guard let word = words.next(), PackedTree.compare(word, name) == 0 else { return false }
            _ = words.next()
            offset += length
        }
        return true
    }
}

/// What stands before an entry's words.
struct EntryHead {
    private var milliseconds: UInt64
    /// Nil: the next one, or 0 in a new millisecond.
    private var sequence: UInt64?
    let hasOwnFields: Bool

    /// - Parameter before: the ID of the entry before; nil where there is none.
    init(_ id: StreamID, after before: StreamID?, hasOwnFields: Bool) {
        let before = before ?? StreamID(milliseconds: id.milliseconds, sequence: id.sequence &- 1)
        self.milliseconds = id.milliseconds &- before.milliseconds
        let expected = self.milliseconds == 0 ? before.sequence &+ 1 : 0
        self.sequence = id.sequence == expected ? nil : id.sequence
        self.hasOwnFields = hasOwnFields
    }

    init(_ bytes: UnsafeRawBufferPointer, _ offset: inout Int) {
        // The upper bits apart, as all 66 are too many for one number.
        let byte = UInt64(bytes[offset])
        offset += 1
        self.milliseconds = byte >> 2 & 31
        if byte & 0x80 != 0 { self.milliseconds |= UInt64(VariableLength.read(bytes, &offset)) << 5 }
        self.sequence = byte & 2 == 0 ? nil : UInt64(bitPattern: Int64(VariableLength.read(bytes, &offset)))
        self.hasOwnFields = byte & 1 != 0
    }

    func id(after before: StreamID) -> StreamID {
        StreamID(
            milliseconds: before.milliseconds &+ self.milliseconds,
            sequence: self.sequence ?? (self.milliseconds == 0 ? before.sequence &+ 1 : 0))
    }

    var size: Int {
        1 + (self.milliseconds < 32 ? 0 : VariableLength.size(Int(self.milliseconds >> 5)))
            + (self.sequence.map { VariableLength.size(Int(truncatingIfNeeded: $0)) } ?? 0)
    }

    func write(to target: inout UnsafeMutableRawPointer) {
        let isLong = self.milliseconds >= 32
        let low = UInt8(self.milliseconds & 31) << 2
        let marks: UInt8 = (self.hasOwnFields ? 1 : 0) | (self.sequence == nil ? 0 : 2) | (isLong ? 0x80 : 0)
        target.storeBytes(of: low | marks, as: UInt8.self)
        target += 1
        if isLong { VariableLength.write(Int(self.milliseconds >> 5), to: &target) }
        if let sequence = self.sequence { VariableLength.write(Int(truncatingIfNeeded: sequence), to: &target) }
    }
}

/// The names and values of an entry, in turn, as elements and checkpoints have them: u32 words, then each with its length as
/// u32, the highest byte first.
struct EntryWords {
    let count: Int
    private var rest: StreamReader

    init(_ value: UnsafeRawBufferPointer) {
        self.rest = StreamReader(value)
        self.count = Int(self.rest.number(UInt32.self))
    }

    /// Whether it is what XADD writes.
    static func isWhole(_ value: UnsafeRawBufferPointer) -> Bool {
        var offset = 0
        func number() -> Int? {
            guard value.count - offset >= 4 else { return nil }
            defer { offset += 4 }
            return Int(UInt32(bigEndian: value.loadUnaligned(fromByteOffset: offset, as: UInt32.self)))
        }
        guard let count = number(), count % 2 == 0 else { return false }
        for _ in 0..<count {
            guard let length = number(), value.count - offset >= length else { return false }
            offset += length
        }
        return offset == value.count
    }

    mutating func next() -> UnsafeRawBufferPointer? { self.rest.isAtEnd ? nil : self.rest.counted() }

    enum Part {
        case names, values, all
    }

    /// With their lengths, as a leaf has them.
    func size(of part: Part) -> Int {
        var size = 0
        self.forEach(part) { size += VariableLength.size($0.count) + $0.count }
        return size
    }

    func write(_ part: Part, to target: inout UnsafeMutableRawPointer) {
        self.forEach(part) { word in
            VariableLength.write(word.count, to: &target)
            if word.count > 0 { target.copyMemory(from: word.baseAddress!, byteCount: word.count) }
            target += word.count
        }
    }

    private func forEach(_ part: Part, _ body: (UnsafeRawBufferPointer) -> Void) {
        var words = self.rest
        for at in 0..<self.count {
            let word = words.counted()
            if part == .all || (at % 2 == 0) == (part == .names) { body(word) }
        }
    }
}
