import Replication

/// Makes of a cache's checkpoint what Redis has as `dump.rdb`, without a state: its bytes come in blocks, and out comes what
/// follows from each. Memory: one value, or one of its elements.
///
/// The file is of version 10, which Redis 7.0 and all after it read; or, if a field expires, of Redis 7.4's version 12. What had expired by then is left out, as are scripts that
/// EVALSHA knows, subscriptions and settings.
package struct RedisFileWriter {
    /// Of the magic and the version, with which a file begins.
    static let headerBytes = 9

    /// Followed by the name of the space.
    static let numberField = "kintsugi-number-of-"
    /// Once for each shard that was left out. Redis skips the fields that it does not know.
    static let missingShardField = "kintsugi-missing-shard"

    /// What stands before each part that is no value.
    enum Mark {
        static let function = RedisDump.function
        static let field: UInt8 = 250
        static let expiry: UInt8 = 252
        static let database: UInt8 = 254
        static let end: UInt8 = 255
    }

    private var buffer: [UInt8] = []
    private var dump = RedisDump()
    private var checksum: UInt64 = 0
    private var hasHeader = false
    private var hasTombstones = false
    /// What the cache's clock showed, in milliseconds.
    private var now: UInt64 = 0
    private var timescale = Timescale(CorrectedClock())
    private var shardCount = 0
    /// What the areas that follow hold, those with the most shards to come last.
    private var areas: [Content] = []
    /// Shards to come of the first of them, records of the shard under way.
    private var shards = 0
    private var records: UInt32?
    private var value: Value?
    private var selected: Int?

    private enum Content {
        case database(Int)
        case definitions
        case other
    }

    /// A value of many elements that has been begun.
    private struct Value {
        var writer: RedisValueWriter
        var treeCount: Int
        /// Nobody wants it: it has expired.
        var isSkipped: Bool
        var tree = 0
        var remaining: UInt64?
    }

    private let space: (name: String, number: Int)?
    /// For the later shards of a cache: Redis refuses a file that has a library twice.
    package var omitsFunctions = false
    /// For the first shard of a cache: a later one's file, which is joined to this one, has fields that expire.
    package var expectsExpiringFields = false

    /// - Parameter space: is noted in the file, so that an import can give the cache its number again.
    package init(space: (name: String, number: Int)? = nil) { self.space = space }

    /// Takes the next bytes of the checkpoint, and gives the next of the file.
    package mutating func take(_ block: UnsafeRawBufferPointer) throws(CheckpointMalformed) -> [UInt8] {
        // Taken out, so that what is long is not copied with every block of it.
        var rest: [UInt8] = []
        swap(&rest, &self.buffer)
        rest.append(contentsOf: block)
        var offset = 0
        let outcome = rest.withUnsafeBytes { bytes in
            Result { () throws(CheckpointMalformed) in
                while try self.step(bytes, &offset) {}
            }
        }
        try outcome.get()
        rest.removeSubrange(..<offset)
        swap(&rest, &self.buffer)
        return self.written()
    }

    /// The rest of the file.
    package mutating func end() throws(CheckpointMalformed) -> [UInt8] {
        guard self.hasHeader, self.areas.isEmpty, self.buffer.isEmpty else {
            throw CheckpointMalformed(description: "the checkpoint ends early")
        }
        self.dump.put(Mark.end)
        var out = self.written()
        withUnsafeBytes(of: self.checksum.littleEndian) { out += $0 }
        return out
    }

    private mutating func written() -> [UInt8] {
        let bytes = self.dump.taken()
        self.checksum = bytes.withUnsafeBytes { RedisDump.checksum($0, after: self.checksum) }
        return bytes
    }

    /// One part more; false where it is not whole yet, or none is left.
    private mutating func step(
        _ bytes: UnsafeRawBufferPointer, _ offset: inout Int
    ) throws(CheckpointMalformed) -> Bool {
        guard self.hasHeader else { return try self.takeHeader(bytes, &offset) }
        if self.value != nil { return try self.takeElement(bytes, &offset) }
        guard !self.areas.isEmpty else {
            guard offset == bytes.count else {
                throw CheckpointMalformed(description: "the checkpoint has bytes after its end")
            }
            return false
        }
        if let records, records > 0 { return try self.takeRecord(bytes, &offset) }
        if self.records == 0 {
            self.records = nil
            self.shards -= 1
            if self.shards == 0 {
                self.areas.removeFirst()
                self.shards = self.shardCount
            }
            return true
        }
        guard let shard = CheckpointShard(bytes, &offset, hasTombstones: self.hasTombstones) else { return false }
        self.records = shard.records
        return true
    }

    private mutating func takeHeader(
        _ bytes: UnsafeRawBufferPointer, _ offset: inout Int
    ) throws(CheckpointMalformed) -> Bool {
        guard let header = try CheckpointHeader(bytes, &offset) else { return false }
        self.hasTombstones = header.hasVersion7State
        self.hasHeader = true
        self.shardCount = header.shardCount
        self.shards = header.shardCount
        let clock = header.clock ?? CorrectedClock()
        self.now = clock.correction.time(at: header.time).milliseconds
        self.timescale = Timescale(clock)
        for area in 0..<Databases.areas where header.areas >> UInt32(area) & 1 == 1 {
            let database = (0..<Databases.count).first { Int(header.databases.area[$0]) == area }
            self.areas.append(
                database.map { .database($0) } ?? (area == Databases.definitions ? .definitions : .other))
        }
        let isNewer = header.hasExpiringFields || self.expectsExpiringFields
        for byte in "REDIS00\(isNewer ? RedisDump.versionOfExpiringFields : RedisDump.version)".utf8 {
            self.dump.put(byte)
        }
        var fields = [
            ("redis-ver", isNewer ? "7.4.0" : "7.0.15"), ("redis-bits", "64"), ("ctime", "\(self.now / 1000)"),
            ("kintsugi-index", "\(header.index)"),
        ]
        if let space { fields.append((Self.numberField + space.name, "\(space.number)")) }
        for (name, value) in fields {
            self.dump.put(Mark.field)
            self.dump.put(string: name.utf8)
            self.dump.put(string: value.utf8)
        }
        return true
    }

    private mutating func takeRecord(
        _ bytes: UnsafeRawBufferPointer, _ offset: inout Int
    ) throws(CheckpointMalformed) -> Bool {
        guard bytes.count - offset >= CheckpointRecord.bytes else { return false }
        let record = try CheckpointRecord(bytes, at: offset)
        guard bytes.count - offset >= CheckpointRecord.bytes + record.keyLength + record.valueLength else {
            return false
        }
        offset += CheckpointRecord.bytes
        let key = UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + record.keyLength])
        offset += record.keyLength
        let content = UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + record.valueLength])
        offset += record.valueLength
        self.records! -= 1
        let isSkipped = self.begin(key, record, content)
        if record.form.treeCount > 0 {
            self.value = Value(
                writer: RedisValueWriter(record.form), treeCount: record.form.treeCount, isSkipped: isSkipped)
        } else if !isSkipped {
            self.dump.put(string: content)
        }
        return true
    }

    /// What comes before a value; true where none is to come.
    private mutating func begin(
        _ key: UnsafeRawBufferPointer, _ record: CheckpointRecord, _ content: UnsafeRawBufferPointer
    ) -> Bool {
        switch self.areas[0] {
        case .other: return true
        case .definitions:
            if !self.omitsFunctions, let code = CacheMachine.libraryCode(key, content) {
                self.dump.put(Mark.function)
                self.dump.put(string: code)
            }
            return true
        case .database(let database):
            let date = self.timescale.date(of: record.expiry)
            guard record.expiry == 0 || date > self.now else { return true }
            if self.selected != database {
                self.selected = database
                self.dump.put(Mark.database)
                self.dump.put(length: database)
            }
            if record.expiry > 0 {
                self.dump.put(Mark.expiry)
                self.dump.put(word: date)
            }
            self.dump.put(RedisKind(record.form).rawValue)
            self.dump.put(string: key)
            return false
        }
    }

    /// An element, or how many there are.
    private mutating func takeElement(
        _ bytes: UnsafeRawBufferPointer, _ offset: inout Int
    ) throws(CheckpointMalformed) -> Bool {
        guard self.value!.tree < self.value!.treeCount else {
            if !self.value!.isSkipped { self.value!.writer.end(at: self.now, self.timescale, into: &self.dump) }
            self.value = nil
            return true
        }
        guard let remaining = self.value!.remaining else {
            guard bytes.count - offset >= 8 else { return false }
            let count = UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            offset += 8
            self.value!.remaining = count
            if !self.value!.isSkipped {
                self.value!.writer.begin(tree: self.value!.tree, count: Int(clamping: count), into: &self.dump)
            }
            return true
        }
        guard remaining > 0 else {
            self.value!.remaining = nil
            self.value!.tree += 1
            return true
        }
        let (form, tree) = (self.value!.writer.form, self.value!.tree)
        guard let element = try CheckpointRecord.element(bytes, &offset, of: form, tree: tree) else { return false }
        self.value!.remaining = remaining - 1
        if !self.value!.isSkipped { self.value!.writer.put(element, ofTree: self.value!.tree, into: &self.dump) }
        return true
    }
}
