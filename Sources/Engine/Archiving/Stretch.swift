package import Formats
package import Replication

/// A place in a stream, which also names all that came before it.
package struct StreamPosition: Hashable, Sendable, ArchiveCodable {
    /// An entry's index. In WAL, it is the end of a record.
    package var index: UInt64
    /// That entry's hash. In WAL, its low half is the timeline.
    package var hash: Hash128

    package init(index: UInt64, hash: Hash128) {
        self.index = index
        self.hash = hash
    }

    package func encode(into out: inout [UInt8]) {
        out.append(littleEndian: self.index)
        out.append(self.hash)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init(index: try reader.read(UInt64.self), hash: try reader.hash())
    }
}

/// The state that a majority has reached at a checkpoint.
package struct ConfirmedState: Equatable, Sendable, ArchiveCodable {
    package var position: StreamPosition
    /// See `StateDigest.form`.
    package var form: UInt8
    package var digest: Hash128

    package init(_ said: StateDigest) {
        self.position = StreamPosition(index: said.index, hash: said.entryHash)
        self.form = said.form
        self.digest = said.digest
    }

    package func encode(into out: inout [UInt8]) {
        self.position.encode(into: &out)
        out.append(self.form)
        out.append(self.digest)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.position = try StreamPosition(&reader)
        self.form = try reader.read(UInt8.self)
        self.digest = try reader.hash()
    }
}

/// Consecutive changes of one stream, which no failover can take back.
package struct Stretch: Equatable, Sendable, ArchiveCodable {
    package var stream: StreamID
    /// The first change follows it.
    package var from: StreamPosition
    package var to: StreamPosition
    /// No change after `to` has an earlier time.
    package var until: WallTime
    /// Entries, or bytes of WAL.
    package var body: [UInt8] = []
    /// The latest checkpoint that is confirmed.
    package var confirmed: ConfirmedState?
    /// Of WAL that changes the schema: the tables as they are afterwards.
    package var tables: [TableName]?

    /// Makes a stretch without any change.
    package init(of stream: StreamID, at position: StreamPosition, until: WallTime) {
        self.stream = stream
        self.from = position
        self.to = position
        self.until = until
    }

    /// - Precondition: the entry follows `to`.
    package mutating func append(_ entry: Entry) {
        self.body.append(littleEndian: entry.term)
        self.body.put(entry.time)
        self.body.append(entry.kind.rawValue)
        self.body.put(bytes: entry.payload)
        self.to = StreamPosition(index: entry.index, hash: entry.hash)
        self.until = max(self.until, entry.time)
    }

    /// Decodes the entries. The body has no hashes, so they are computed again. It throws unless they lead from `from` to `to`,
    /// which proves that no entry is damaged, missing or of another history.
    package func entries(key: HashKey) throws -> [Entry] {
        try self.body.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            var entries: [Entry] = []
            var last = self.from
            while reader.remaining > 0 {
                let term = try reader.read(Term.self)
                let time = try reader.time()
                guard let kind = EntryKind(rawValue: try reader.read(UInt8.self)) else {
                    throw MalformedBytes("a kind of entry that a later release has added")
                }
                let entry = Entry(
                    group: self.stream.group, index: last.index &+ 1, term: term, time: time, kind: kind,
                    payload: try reader.counted(), previousHash: last.hash, key: key)
                last = StreamPosition(index: entry.index, hash: entry.hash)
                entries.append(entry)
            }
            guard last == self.to else { throw MalformedBytes("the entries before \(self.to.index) have other hashes") }
            return entries
        }
    }

    package func encode(into out: inout [UInt8]) {
        self.stream.encode(into: &out)
        self.from.encode(into: &out)
        self.to.encode(into: &out)
        out.put(self.until)
        self.confirmed.encode(into: &out)
        self.tables.encode(into: &out)
        out.put(bytes: self.body)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.stream = try StreamID(&reader)
        self.from = try StreamPosition(&reader)
        self.to = try StreamPosition(&reader)
        self.until = try reader.time()
        self.confirmed = try ConfirmedState?(&reader)
        self.tables = try [TableName]?(&reader)
        self.body = try reader.counted()
    }
}

/// WAL names a table only by the number of its file.
package struct TableName: Equatable, Sendable, ArchiveCodable {
    package var file: UInt32
    package var name: String

    package init(file: UInt32, name: String) {
        self.file = file
        self.name = name
    }

    package func encode(into out: inout [UInt8]) {
        out.append(littleEndian: self.file)
        out.put(self.name)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init(file: try reader.read(UInt32.self), name: try reader.text())
    }
}
