import AdminAPI
package import Archiving
import Formats

/// Takes a space as a stream of bytes, and cuts it into pieces so that a small change gives few new ones.
package final class SpaceWriter {
    private static let cutBytes = 16 << 10...256 << 10
    private static let indexBytes = 1024 * Piece.encodedBytes
    static let maxRecordBytes = 1 << 20
    static let recordHeaderBytes = 4

    private let backup: BackupWriter
    private let progress: (Int) throws -> Void
    private var space: Manifest.Space
    private var pending: [UInt8] = []
    private var index: [UInt8] = []
    private var hash: UInt64 = 0
    /// For `repeatRecords`. A bucket has one for each name, as the nodes' memory has.
    private var records: [[UInt8]] = []

    init(_ definition: SpaceDefinition, in backup: BackupWriter, progress: @escaping (Int) throws -> Void) {
        self.backup = backup
        self.progress = progress
        self.space = Manifest.Space(definition: definition, bytes: 0, index: [])
    }

    /// For data that shifts when something is inserted. The contents decide where it is cut: about every 32 KiB.
    package func write(_ bytes: ArraySlice<UInt8>) throws {
        var rest = bytes
        while let length = rest.withUnsafeBufferPointer({ self.boundary(in: $0) }) {
            self.pending += rest.prefix(length)
            rest = rest.dropFirst(length)
            try self.cut()
        }
        self.pending += rest
    }

    /// For data that changes in place, such as pages. It is cut every `size` bytes, up to 1 MiB, counted from the last cut.
    package func write(_ bytes: ArraySlice<UInt8>, inPiecesOf size: Int) throws {
        precondition((1...Piece.maxBytes).contains(size))
        var rest = bytes
        while !rest.isEmpty {
            let part = rest.prefix(max(0, size - self.pending.count))
            self.pending += part
            rest = rest.dropFirst(part.count)
            if self.pending.count >= size { try self.cut() }
        }
    }

    /// Up to 1 MiB, which `SpaceReader.record` returns as a whole.
    package func write(record: [UInt8]) throws {
        guard record.count <= Self.maxRecordBytes else { throw BackupError("a name or a setting exceeds 1 MiB") }
        try self.write(Self.framed(record)[...])
        self.records.append(record)
    }

    static func framed(_ record: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: UInt32(record.count))
        return bytes + record
    }

    /// Ends the stream with a second copy of its records: see `RepeatedRecords`.
    package func repeatRecords() throws {
        try self.cut()
        try RepeatedRecords.write(self.records, to: self, at: self.space.bytes)
        self.records = []
    }

    /// Ends the current piece.
    package func cut() throws {
        guard !self.pending.isEmpty else { return }
        self.index += try self.backup.store(self.pending).encoded
        self.space.bytes += self.pending.count
        try self.progress(self.pending.count)
        self.pending.removeAll(keepingCapacity: true)
        self.hash = 0
        if self.index.count >= Self.indexBytes { try self.storeIndex() }
    }

    /// Nil if this backup builds on none that has the space.
    package func earlierStream() -> EarlierStream? { self.backup.earlierStream(of: self.space.definition.name) }

    /// Writes bytes of the earlier stream again, without reading them. Returns false, and writes nothing, unless they are whole
    /// pieces that this backup may share.
    package func reuse(_ range: Range<Int>, of earlier: EarlierStream) throws -> Bool {
        guard let pieces = earlier.pieces(in: range).flatMap(self.backup.share) else { return false }
        try self.cut()
        for piece in pieces {
            self.index += piece.encoded
            self.space.bytes += piece.range.count
            if self.index.count >= Self.indexBytes { try self.storeIndex() }
        }
        try self.keepAlive()
        return true
    }

    /// Shows that work goes on that takes nothing from the cluster.
    package func keepAlive() throws { try self.progress(0) }

    /// Takes back what `body` has written if it returns false.
    package func tentatively(_ body: () throws -> Bool) rethrows -> Bool {
        let before = (space: self.space, pending: self.pending, index: self.index, hash: self.hash)
        let recordCount = self.records.count
        if try body() { return true }
        self.records.removeLast(self.records.count - recordCount)
        self.space = before.space
        self.pending = before.pending
        self.index = before.index
        self.hash = before.hash
        return false
    }

    /// Records that the stream lacks an object, so that this copy of the space is not whole.
    package func omit(_ key: String) throws {
        self.space.omitted = (self.space.omitted ?? []) + [key]
        try self.progress(0)
    }

    package func describe(_ base: Base) { self.space.base = base.encoded }

    func finish() throws -> Manifest.Space {
        try self.cut()
        if !self.index.isEmpty { try self.storeIndex() }
        return self.space
    }

    private func storeIndex() throws {
        self.space.index += try self.backup.store(self.index).encoded
        self.index = []
    }

    /// How many of the bytes complete the piece, by a gear hash of the last 64.
    private func boundary(in bytes: UnsafeBufferPointer<UInt8>) -> Int? {
        let room = max(0, Self.cutBytes.upperBound - self.pending.count)
        let end = min(room, bytes.count)
        var (at, hash) = (max(0, Self.cutBytes.lowerBound - self.pending.count), self.hash)
        while at < end {
            let gear = (UInt64(bytes[at]) &+ 1) &* 0x9e37_79b9_7f4a_7c15
            hash = hash &* 2 &+ gear &* gear
            at += 1
            if hash < 0x0004_0000_0000_0000 { return at }
        }
        self.hash = hash
        return end == room ? end : nil
    }
}
