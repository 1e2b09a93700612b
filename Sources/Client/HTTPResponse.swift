import Glibc

/// An HTTP/1.1 response with a `content-length`, or in chunks.
package struct HTTPResponse: Sendable {
    package var status: Int
    package var body: [UInt8]
    /// The connection may carry another request.
    package var isKeptAlive: Bool
    private var date: String

    /// Returns nil if the response is malformed, or its body has more than `maxBytes`.
    package static func read(from socket: ClientSocket, maxBytes: Int) throws(ClientError) -> HTTPResponse? {
        let statusLine = try socket.line().split(separator: " ")
        var (count, isKeptAlive, isChunked, date) = (0, true, false, "")
        while true {
            let line = try socket.line()
            if line.isEmpty { break }
            let field = line.split(separator: ":", maxSplits: 1)
            guard field.count == 2 else { continue }
            let value = field[1].drop { $0 == " " }
            switch field[0].lowercased() {
            case "content-length": count = Int(value) ?? 0
            case "connection": isKeptAlive = value.lowercased() != "close"
            case "transfer-encoding": isChunked = value.lowercased() == "chunked"
            case "date": date = String(value)
            default: break
            }
        }
        guard statusLine.count >= 2, let status = Int(statusLine[1]), (0...maxBytes).contains(count) else { return nil }
        let body = isChunked ? try Self.chunks(from: socket, maxBytes: maxBytes) : try socket.bytes(count)
        return body.map { HTTPResponse(status: status, body: $0, isKeptAlive: isKeptAlive, date: date) }
    }

    private static func chunks(from socket: ClientSocket, maxBytes: Int) throws(ClientError) -> [UInt8]? {
        var body: [UInt8] = []
        while true {
            let digits = try socket.line().prefix(while: \.isHexDigit)
            guard let count = Int(digits, radix: 16), count <= maxBytes - body.count else { return nil }
            body += try socket.bytes(count)
            // The end of the chunk; after the last one, the trailer.
            while try !socket.line().isEmpty {}
            if count == 0 { return body }
        }
    }

    /// The server's clock in seconds since 1970, from a field like `Thu, 24 Dec 2026 20:41:32 GMT`.
    package var serverTime: Int? {
        let words = self.date.split { " ,:".contains($0) }
        guard words.count == 8 else { return nil }
        let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
        let numbers = [words[1], words[3], words[4], words[5], words[6]].compactMap { Int32($0) }
        guard numbers.count == 5, let month = months.firstIndex(of: String(words[2])) else { return nil }
        var parts = tm()
        (parts.tm_mday, parts.tm_mon, parts.tm_year) = (numbers[0], Int32(month), numbers[1] &- 1900)
        (parts.tm_hour, parts.tm_min, parts.tm_sec) = (numbers[2], numbers[3], numbers[4])
        return timegm(&parts)
    }
}
