import Formats
import Replication

/// A client port that a node tells its peers about, so that they can send clients there.
package struct AnnouncedPort: Sendable, Equatable {
    package var name: String
    package var host: String
    package var port: UInt16

    package init(name: String, host: String, port: UInt16) {
        self.name = name
        self.host = host
        self.port = port
    }

    /// - Parameter usualHost: is left out, because a hello has little room.
    func encoded(usualHost: String) -> [UInt8] {
        var out: [UInt8] = []
        for text in [self.name, self.host == usualHost ? "" : self.host] {
            out.append(UInt8(clamping: text.utf8.count))
            out.append(contentsOf: text.utf8.prefix(255))
        }
        out.append(littleEndian: self.port)
        return out
    }

    init(_ reader: inout ByteReader, usualHost: String) throws(MalformedBytes) {
        self.name = try Self.text(&reader)
        let host = try Self.text(&reader)
        self.host = host.isEmpty ? usualHost : host
        self.port = try reader.read(UInt16.self)
    }

    private static func text(_ reader: inout ByteReader) throws(MalformedBytes) -> String {
        let length = Int(try reader.read(UInt8.self))
        return String(decoding: try reader.take(length), as: UTF8.self)
    }
}
