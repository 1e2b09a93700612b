package import Formats

/// One object of the archive: what all streams have added since the batch before.
package struct Batch: Equatable, Sendable, ArchiveCodable {
    package var number: UInt64
    /// The index once this batch is stored. A large cluster has it only in some batches.
    package var index: ArchiveIndex?
    package var stretches: [Stretch]

    init(number: UInt64, index: ArchiveIndex?, stretches: [Stretch]) {
        self.number = number
        self.index = index
        self.stretches = stretches
    }

    package func encode(into out: inout [UInt8]) {
        out.append(littleEndian: self.number)
        self.index.encode(into: &out)
        self.stretches.encode(into: &out)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.number = try reader.read(UInt64.self)
        self.index = try ArchiveIndex?(&reader)
        self.stretches = try [Stretch](&reader)
    }
}
