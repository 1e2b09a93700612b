import Formats

/// What NOTIFY says, on its way to those who listen. Part of the state only so long that each node's observer sees it, once: it is
/// in no checkpoint.
package struct Notices: Sendable {
    package struct Notice: Equatable, Sendable {
        package var channel: String
        package var payload: String
        /// The number of the session that says it.
        package var sender: Int32

        package init(channel: String, payload: String, sender: Int32) {
            self.channel = channel
            self.payload = payload
            self.sender = sender
        }
    }

    package private(set) var last: [Notice] = []
    /// Grows with each command that says something.
    package private(set) var number: UInt64 = 0

    package static func encode(_ notices: [Notice]) -> [UInt8] {
        notices.reduce(into: []) { out, notice in
            out.append(littleEndian: notice.sender)
            for text in [notice.channel, notice.payload] {
                out.append(littleEndian: UInt32(text.utf8.count))
                out.append(contentsOf: text.utf8)
            }
        }
    }

    mutating func take(_ bytes: UnsafeRawBufferPointer) -> DatabaseReply.Status {
        guard let notices = try? Self.decode(bytes) else { return .refused }
        self.last = notices
        self.number += 1
        return .done
    }

    private static func decode(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) -> [Notice] {
        var reader = ByteReader(bytes)
        func text(_ reader: inout ByteReader) throws(MalformedBytes) -> String {
            let count = Int(try reader.read(UInt32.self))
            return String(decoding: try reader.take(count), as: UTF8.self)
        }
        var notices: [Notice] = []
        while reader.remaining > 0 {
            let sender = try reader.read(Int32.self)
            notices.append(Notice(channel: try text(&reader), payload: try text(&reader), sender: sender))
        }
        return notices
    }
}
