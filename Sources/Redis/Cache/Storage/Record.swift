import Replication

/// One key and its value in a slab: a header of 24 bytes, the expiry where there is one (8 bytes), the key, the value. What a
/// checkpoint keeps of it never changes until it is written. A value of many elements is the roots of its trees,
/// and 8 further bytes behind it hold their weight.
struct Record {
    let base: UnsafeMutableRawPointer

    static let headerBytes = 24
    /// Above zero, so that a new key has time to be used.
    static let initialFrequency: UInt8 = 5

    /// What kind of value it is, and which encoding it reports: checkpoints hold the number. A string's is told by its
    /// content, or by what made it.
    enum Form: UInt8 {
        case automatic = 0
        /// APPEND and SETRANGE leave a raw string, whatever it spells.
        case raw = 1
        /// INCRBYFLOAT leaves a string, even where it spells an integer.
        case text = 2
        /// Fields in the order in which they came, while they are few and short.
        case packedHash = 3
        case hash = 4
        case list = 5
        case integerSet = 6
        case set = 7
        /// Scores and members alone; a larger one has a second tree, from the member to its score.
        case packedSortedSet = 8
        case sortedSet = 9
        /// Entries; and its groups, with what is known of the stream as a whole.
        case stream = 10
        /// As `hash`, and a second tree with the times at which fields expire (`FieldExpiries`). From version 8 on.
        case expiringHash = 11

        var type: ValueType {
            switch self {
            case .automatic, .raw, .text: .string
            case .packedHash, .hash, .expiringHash: .hash
            case .list: .list
            case .integerSet, .set: .set
            case .packedSortedSet, .sortedSet: .sortedSet
            case .stream: .stream
            }
        }

        /// Of a value of many elements; 0 for a string.
        var treeCount: Int {
            switch self {
            case .automatic, .raw, .text: 0
            case .packedHash, .hash, .list, .integerSet, .set, .packedSortedSet: 1
            case .sortedSet, .stream, .expiringHash: 2
            }
        }

        /// Whether such an element may be in a tree: what follows relies on it.
        func mayHave(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, inTree tree: Int) -> Bool {
            switch self {
            case .automatic, .raw, .text: false
            case .list: key.isEmpty
            case .packedHash: true
            case .hash, .set: key.count >= CacheMachine.hashBytes
            case .expiringHash: tree == 0 ? key.count >= CacheMachine.hashBytes : FieldExpiries.mayHave(key, value)
            case .integerSet: key.count == 8
            case .packedSortedSet: key.count >= Score.bytes
            case .sortedSet:
                tree == 0 ? key.count >= Score.bytes : key.count >= CacheMachine.hashBytes && value.count == Score.bytes
            // What is read of the second tree is read with care (`StreamReader`).
            case .stream: tree > 0 || key.count == StreamID.bytes && EntryWords.isWhole(value)
            }
        }

        /// Whether elements are in the order of their keys. Else they are where they were put.
        var isKeyed: Bool { self != .list && self != .packedHash }
    }

    /// What the checkpoint under way and the open undo log know of a record.
    enum Mark {
        case plain
        /// No longer in the keyspace, and kept for the checkpoint.
        case retired
        /// Newer than the undo log.
        case provisional
        /// Older than the undo log, and changed in place. The log has its old header, and the bytes that were overwritten.
        case edited
        /// The same, but the log has all of its value, so it need not save any more.
        case saved
    }

    private static let weightBytes = 8

    static func blockSize(key: Int, value: Int, hasExpiry: Bool, form: Form) -> Int {
        Self.size(key: key, value: value, hasExpiry: hasExpiry) + (form.treeCount > 0 ? Self.weightBytes : 0)
    }

    static func size(key: Int, value: Int, hasExpiry: Bool) -> Int {
        Self.headerBytes + (hasExpiry ? 8 : 0) + key + value
    }

    var keyLength: Int { Int(self.base.load(as: UInt32.self)) }
    var valueLength: Int {
        get { Int(self.base.load(fromByteOffset: 4, as: UInt32.self)) }
        nonmutating set { self.base.storeBytes(of: UInt32(newValue), toByteOffset: 4, as: UInt32.self) }
    }
    /// Index of the entry that last changed it.
    var modified: LogIndex {
        get { self.base.load(fromByteOffset: 8, as: UInt64.self) }
        nonmutating set { self.base.storeBytes(of: newValue, toByteOffset: 8, as: UInt64.self) }
    }
    /// The time of the last use. This node's alone: no part of the replicated state.
    var accessed: AccessTime {
        get { AccessTime(ticks: self.base.load(fromByteOffset: 16, as: UInt32.self)) }
        nonmutating set { self.base.storeBytes(of: newValue.ticks, toByteOffset: 16, as: UInt32.self) }
    }
    /// The LFU counter at the time `accessed`. It is not replicated either.
    var frequency: UInt8 {
        get { self.base.load(fromByteOffset: 23, as: UInt8.self) }
        nonmutating set { self.base.storeBytes(of: newValue, toByteOffset: 23, as: UInt8.self) }
    }
    var hasExpiry: Bool { self.base.load(fromByteOffset: 20, as: UInt8.self) == 1 }
    var form: Form { Form(rawValue: self.base.load(fromByteOffset: 21, as: UInt8.self)) ?? .automatic }
    /// As `form.treeCount > 0`, in fewer steps.
    var hasTrees: Bool { self.base.load(fromByteOffset: 21, as: UInt8.self) >= Form.packedHash.rawValue }
    var mark: Mark {
        get { self.base.load(fromByteOffset: 22, as: Mark.self) }
        nonmutating set { self.base.storeBytes(of: newValue, toByteOffset: 22, as: Mark.self) }
    }
    /// In milliseconds, as `Timescale` describes; nil: for ever.
    var expiry: UInt64? { self.hasExpiry ? self.base.load(fromByteOffset: 24, as: UInt64.self) : nil }
    /// - Precondition: it has one.
    func replaceExpiry(with expiry: UInt64) { self.base.storeBytes(of: expiry, toByteOffset: 24, as: UInt64.self) }

    var hasExpiringFields: Bool { self.base.load(fromByteOffset: 21, as: UInt8.self) == Form.expiringHash.rawValue }

    /// Of a hash with such fields, in steady times. The spans follow its trees' roots, so they can be read while a command
    /// changes the trees. The second span is there only if some field expires at a date.
    func fieldSpan(_ timescale: Timescale) -> FieldExpiries.Span? {
        guard self.hasExpiringFields else { return nil }
        var span = self.value.loadUnaligned(fromByteOffset: 16, as: FieldExpiries.Span.self)
        guard self.valueLength > 32 else { return span }
        let dates = self.value.loadUnaligned(fromByteOffset: 32, as: FieldExpiries.Span.self)
        span.first = min(span.first, timescale.deadline(of: dates.first))
        span.last = max(span.last, timescale.deadline(of: dates.last))
        return span
    }

    /// The steady time after which the key, or else the first of its fields, is over.
    func firstDeadline(_ timescale: Timescale) -> UInt64? {
        let own = self.expiry.map(timescale.deadline)
        guard let span = self.fieldSpan(timescale) else { return own }
        return min(span.first, own ?? .max)
    }

    /// The steady time after which the key, or else the last of its fields, is over.
    @inline(__always)
    func lastDeadline(_ timescale: Timescale) -> UInt64? {
        let own = self.expiry.map(timescale.deadline)
        guard self.hasExpiringFields, let span = self.fieldSpan(timescale) else { return own }
        return min(span.last, own ?? .max)
    }

    var size: Int { Self.size(key: self.keyLength, value: self.valueLength, hasExpiry: self.hasExpiry) }
    /// What it takes in its slab.
    var blockSize: Int { self.size + (self.hasTrees ? Self.weightBytes : 0) }
    /// The weight that its trees had when it was stored; 0 for a string. A command changes the trees before it replaces the
    /// record, so they cannot be asked then.
    var elementBytes: Int { self.hasTrees ? self.base.loadUnaligned(fromByteOffset: self.size, as: Int.self) : 0 }

    /// Sets `elementBytes`, once the value is written.
    func weighTrees() {
        guard self.hasTrees else { return }
        var weight = 0
        for tree in 0..<self.form.treeCount { weight += self[root: tree]?.weight ?? 0 }
        self.base.storeBytes(of: weight, toByteOffset: self.size, as: Int.self)
    }

    private var keyOffset: Int { Self.headerBytes + (self.hasExpiry ? 8 : 0) }
    var key: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: self.base + self.keyOffset, count: self.keyLength) }
    /// They lie side by side.
    var keyAndValue: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: self.base + self.keyOffset, count: self.keyLength + self.valueLength)
    }
    var value: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: self.base + self.keyOffset + self.keyLength, count: self.valueLength)
    }
    var mutableValue: UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(start: self.base + self.keyOffset + self.keyLength, count: self.valueLength)
    }

    /// The root of one of the value's trees; nil if it is empty.
    subscript(root tree: Int) -> TreeNode? {
        get { PackedTree(word: self.value.loadUnaligned(fromByteOffset: 8 * tree, as: UInt64.self)).root }
        nonmutating set {
            self.mutableValue.storeBytes(of: newValue?.word ?? 0, toByteOffset: 8 * tree, as: UInt64.self)
        }
    }

    /// Writes header and key; the value's bytes are the caller's to fill.
    static func initialize(
        _ base: UnsafeMutableRawPointer, key: UnsafeRawBufferPointer, valueLength: Int, expiry: UInt64?,
        modified: LogIndex, accessed: AccessTime, form: Form
    ) -> Record {
        base.storeBytes(of: UInt32(key.count), as: UInt32.self)
        base.storeBytes(of: UInt32(valueLength), toByteOffset: 4, as: UInt32.self)
        base.storeBytes(of: modified, toByteOffset: 8, as: UInt64.self)
        base.storeBytes(of: accessed.ticks, toByteOffset: 16, as: UInt32.self)
        base.storeBytes(of: expiry == nil ? 0 : 1, toByteOffset: 20, as: UInt8.self)
        base.storeBytes(of: form.rawValue, toByteOffset: 21, as: UInt8.self)
        base.storeBytes(of: .plain, toByteOffset: 22, as: Mark.self)
        base.storeBytes(of: Self.initialFrequency, toByteOffset: 23, as: UInt8.self)
        var offset = Self.headerBytes
        if let expiry {
            base.storeBytes(of: expiry, toByteOffset: 24, as: UInt64.self)
            offset += 8
        }
        if let source = key.baseAddress { (base + offset).copyMemory(from: source, byteCount: key.count) }
        return Record(base: base)
    }
}
