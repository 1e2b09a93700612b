/// A step in copying a file of the quarantine from one node to another. The receiver asks for one piece at a time.
public struct TailTransfer: Sendable, Equatable {
    package enum Body: Sendable, Equatable {
        case wanted
        /// A size of 0 means that the sender cannot read the file.
        case piece(size: UInt64, bytes: [UInt8])
    }

    package var name: String
    package var offset: UInt64
    package var body: Body

    package static let pieceBytes = 1 << 20

    package init(_ name: String, offset: UInt64, _ body: Body) {
        self.name = name
        self.offset = offset
        self.body = body
    }

    /// u8 length of the name, the name, u64 offset; for a piece also u64 size of the file, and the bytes.
    func encode(into out: inout [UInt8]) {
        out.append(UInt8(self.name.utf8.count))
        out.append(contentsOf: self.name.utf8)
        out.append(littleEndian: self.offset)
        guard case .piece(let size, let bytes) = self.body else { return }
        out.append(littleEndian: size)
        out.append(contentsOf: bytes)
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.name = String(decoding: try reader.take(Int(try reader.read(UInt8.self))), as: UTF8.self)
        guard Quarantine.isName(self.name) else { throw MalformedBytes("no file of the quarantine has such a name") }
        self.offset = try reader.read(UInt64.self)
        self.body =
            reader.remaining == 0
            ? .wanted : .piece(size: try reader.read(UInt64.self), bytes: Array(try reader.take(reader.remaining)))
    }
}
