import Replication

/// Parts of a checkpoint's bytes, as `Checkpoint.swift` describes them.
struct CheckpointHeader {
    static let magic: UInt32 = 0x3141_434b
    static let magicOfMany: UInt32 = 0x3241_434b
    /// Added to the number of shards.
    static let version7Flag: UInt32 = 1 << 31
    static let expiringFieldsFlag: UInt32 = 1
    static let clockFlag: UInt32 = 2

    var shardCount: Int
    var index: LogIndex
    var time: WallTime
    /// Those that follow, a bit each.
    var areas: UInt32 = 1
    var databases = Databases()
    var hasVersion7State: Bool
    var evictedKeys: UInt64
    var hasExpiringFields: Bool
    /// Nil before version 10.
    var clock: CorrectedClock?

    static func put(_ clock: CorrectedClock, into out: inout [UInt8]) {
        CommandCoding.put(clock.correction.entryTime.nanoseconds, into: &out)
        CommandCoding.put(clock.correction.time.nanoseconds, into: &out)
        CommandCoding.put(clock.undoneMilliseconds, into: &out)
        CommandCoding.put(clock.jumped, into: &out)
        CommandCoding.put(clock.steppedBackAt.nanoseconds, into: &out)
    }

    /// Nil where it is not whole yet.
    init?(_ bytes: UnsafeRawBufferPointer, _ offset: inout Int) throws(CheckpointMalformed) {
        var at = offset
        func take<T: FixedWidthInteger & BitwiseCopyable>(_ type: T.Type) -> T {
            defer { at += MemoryLayout<T>.size }
            return T(littleEndian: bytes.loadUnaligned(fromByteOffset: at, as: T.self))
        }
        guard bytes.count - offset >= 4 else { return nil }
        let magic = take(UInt32.self)
        guard magic == Self.magic || magic == Self.magicOfMany else {
            throw CheckpointMalformed(description: "not a cache's checkpoint")
        }
        guard bytes.count - at >= (magic == Self.magic ? 32 : 36 + Databases.count * 9) else { return nil }
        let shards = take(UInt32.self)
        self.shardCount = Int(shards & ~Self.version7Flag)
        self.hasVersion7State = shards & Self.version7Flag != 0
        self.index = take(UInt64.self)
        self.time = WallTime(nanoseconds: take(UInt64.self))
        guard self.shardCount > 0 else { throw CheckpointMalformed(description: "a checkpoint without shards") }
        let evictedKeys = take(UInt64.self)
        self.evictedKeys = self.hasVersion7State ? evictedKeys : 0
        let flags = take(UInt32.self)
        self.hasExpiringFields = self.hasVersion7State && flags & Self.expiringFieldsFlag != 0
        if magic == Self.magicOfMany {
            self.areas = take(UInt32.self)
            var found: Set<UInt8> = []
            for database in 0..<Databases.count {
                self.databases.area[database] = take(UInt8.self)
                self.databases.swapped[database] = take(UInt64.self)
                found.insert(self.databases.area[database])
            }
            guard found.count == Databases.count, found.max()! < Databases.count,
                self.areas >> UInt32(Databases.areas) == 0
            else { throw CheckpointMalformed(description: "databases that share their keys") }
        }
        if self.hasVersion7State, flags & Self.clockFlag != 0 {
            guard bytes.count - at >= 40 else { return nil }
            let entryTime = WallTime(nanoseconds: take(UInt64.self))
            let time = WallTime(nanoseconds: take(UInt64.self))
            let undone = take(UInt64.self)
            let jumped = take(UInt64.self)
            let steppedBackAt = WallTime(nanoseconds: take(UInt64.self))
            guard time <= entryTime, entryTime <= self.time, undone <= FieldExpiries.latest else {
                throw CheckpointMalformed(description: "a clock that no correction gives")
            }
            self.clock = CorrectedClock(
                correction: CorrectedClock.Correction(entryTime: entryTime, time: time), undoneMilliseconds: undone,
                jumped: jumped, steppedBackAt: steppedBackAt)
        }
        offset = at
    }
}

/// What stands before a shard's records.
struct CheckpointShard {
    var lastRemoval: LogIndex
    var records: UInt32
    var tombstones: Tombstones?

    /// Nil if the bytes end early.
    init?(_ bytes: UnsafeRawBufferPointer, _ offset: inout Int, hasTombstones: Bool) {
        var end = offset + 12
        guard end <= bytes.count, let tombstones = hasTombstones ? Tombstones(bytes, &end) : Tombstones() else {
            return nil
        }
        self.lastRemoval = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
        self.records = UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: offset + 8, as: UInt32.self))
        self.tombstones = tombstones.words.isEmpty ? nil : tombstones
        offset = end
    }
}

/// What stands before a record's key.
struct CheckpointRecord {
    static let bytes = 25

    var keyLength: Int
    var valueLength: Int
    /// 0: none.
    var expiry: UInt64
    var modified: LogIndex
    var form: Record.Form

    /// - Precondition: it is all there.
    init(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(CheckpointMalformed) {
        self.keyLength = Int(UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self)))
        self.valueLength = Int(UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: offset + 4, as: UInt32.self)))
        self.expiry = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset + 8, as: UInt64.self))
        self.modified = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset + 16, as: UInt64.self))
        guard let form = Record.Form(rawValue: bytes[offset + 24]) else {
            throw CheckpointMalformed(description: "a record of an unknown form")
        }
        guard form.treeCount == 0 || self.valueLength == 0 else {
            throw CheckpointMalformed(description: "a value of many elements with bytes of its own")
        }
        self.form = form
    }

    /// An element of a tree; nil where it is not whole yet.
    static func element(
        _ bytes: UnsafeRawBufferPointer, _ offset: inout Int, of form: Record.Form, tree: Int
    ) throws(CheckpointMalformed) -> TreeElement? {
        var at = offset
        guard let keyLength = VariableLength.checked(bytes, &at), let valueLength = VariableLength.checked(bytes, &at)
        else {
            guard bytes.count - offset < 10 else {
                throw CheckpointMalformed(description: "an element without end")
            }
            return nil
        }
        guard bytes.count - at >= keyLength + valueLength else { return nil }
        let key = UnsafeRawBufferPointer(rebasing: bytes[at..<at + keyLength])
        let value = UnsafeRawBufferPointer(rebasing: bytes[at + keyLength..<at + keyLength + valueLength])
        guard form.mayHave(key, value, inTree: tree) else {
            throw CheckpointMalformed(description: "an element that no command makes")
        }
        offset = at + keyLength + valueLength
        return TreeElement(key: key, value: value)
    }
}
