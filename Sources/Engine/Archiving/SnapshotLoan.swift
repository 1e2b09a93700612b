package import Formats
package import Replication

/// A snapshot that a node keeps for the uploader until it is read.
package struct SnapshotLoan: Equatable, Sendable, ArchiveCodable {
    package var number: UInt64
    package var head: SnapshotHead

    package init(number: UInt64, head: SnapshotHead) {
        self.number = number
        self.head = head
    }

    package func encode(into out: inout [UInt8]) {
        out.append(littleEndian: self.number)
        self.head.encode(into: &out)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init(number: try reader.read(UInt64.self), head: try SnapshotHead(&reader))
    }
}

package struct SnapshotHead: Equatable, Sendable, ArchiveCodable {
    package var mark: SnapshotMark
    /// Of its file and its pages.
    package var size: UInt64

    package init(_ mark: SnapshotMark, size: UInt64) {
        self.mark = mark
        self.size = size
    }

    package func encode(into out: inout [UInt8]) {
        out.append(self.mark)
        out.append(littleEndian: self.size)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init(try reader.mark(), size: try reader.read(UInt64.self))
    }
}

/// The next bytes of a snapshot, or none at its end.
///
/// First come its blocks, each after a u32 length, and `SnapshotFormat.endMark`. They lack the file's checksums, which depend
/// on a block's place, and would keep two bases from sharing it. Then come its pages.
package struct LoanPiece: Equatable, Sendable, ArchiveCodable {
    package var bytes: [UInt8]
    package var isPages: Bool

    package init(_ bytes: [UInt8], isPages: Bool) {
        self.bytes = bytes
        self.isPages = isPages
    }

    package func encode(into out: inout [UInt8]) {
        out.put(bytes: self.bytes)
        out.put(self.isPages)
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.init(try reader.counted(), isPages: try reader.flag())
    }
}
