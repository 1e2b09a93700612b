import Formats

/// The second copy of a stream's records, by which a restore names what a damaged piece held, and finds the next
/// record.
///
/// It ends the stream, where earlier releases do not look: each record with its bits inverted, so that the two copies
/// never share a piece; then u64 position of the first, and `magic`.
package struct RepeatedRecords {
    private static let magic = Array("KRR1".utf8)
    private static let trailerBytes = 8 + Self.magic.count

    private let reader: SpaceReader
    private var count = 0
    /// Opened when it is first needed.
    private var copy: SpaceReader?
    private var copiedCount = 0
    private var prefersCopy: Bool

    /// - Parameter reader: at the start of the stream. If it is selective, the records come from the copy, which has them
    ///   side by side. The reader then loads only the contents that are wanted.
    package init(of reader: SpaceReader) {
        self.reader = reader
        self.prefersCopy = reader.isSelective
    }

    /// - Parameter position: of the writer.
    static func write(_ records: [[UInt8]], to writer: SpaceWriter, at position: Int) throws {
        for record in records { try writer.write(SpaceWriter.framed(record.map(~))[...]) }
        var trailer: [UInt8] = []
        trailer.append(littleEndian: UInt64(position))
        try writer.write((trailer + Self.magic)[...])
    }

    /// The record at the reader's position, which then stands behind it. Throws the damage if the copy cannot make up
    /// for it.
    package mutating func next() throws -> [UInt8] {
        let start = self.reader.position
        self.count += 1
        if self.prefersCopy {
            do {
                if let record = try self.copiedRecord(replacingThatAt: start) { return record }
            } catch let damage as BackupError where damage.isDamage {}
            self.prefersCopy = false
        }
        do { return try self.reader.record() } catch let damage as BackupError where damage.isDamage {
            guard let record = try self.copiedRecord(replacingThatAt: start) else { throw damage }
            return record
        }
    }

    private mutating func copiedRecord(replacingThatAt start: Int) throws -> [UInt8]? {
        guard let copy = try self.copy ?? self.openCopy() else { return nil }
        self.copy = copy
        var record: [UInt8] = []
        while self.copiedCount < self.count {
            record = try copy.record()
            self.copiedCount += 1
        }
        try self.reader.skip(to: start + SpaceWriter.recordHeaderBytes + record.count)
        return record.map(~)
    }

    /// Nil for the stream of an earlier release.
    private func openCopy() throws -> SpaceReader? {
        let space = self.reader.space
        guard space.bytes >= Self.trailerBytes else { return nil }
        let copy = try self.reader.reopened()
        try copy.skip(to: space.bytes - Self.trailerBytes)
        let position = try copy.read(8).reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        guard try copy.read(Self.magic.count) == Self.magic else { return nil }
        try copy.rewind()
        try copy.skip(to: Int(clamping: position))
        return copy
    }
}
