import ByteText
import Glibc

/// An HTTP response: with a `content-length`, in chunks, or up to the end of the connection.
package struct HTTPResponse: Sendable {
    private static let maxFields = 1000
    /// Such as `100 Continue`.
    private static let maxInterimResponses = 16

    package var status: Int
    package var body: [UInt8] = []
    /// The connection may carry another request.
    package var isKeptAlive: Bool
    /// By their names in lower case.
    package private(set) var fields: [String: String] = [:]

    /// Returns nil if the response is malformed, or its body has more than `maxBytes`.
    package static func read(from socket: ClientSocket, maxBytes: Int) throws(ClientError) -> HTTPResponse? {
        for _ in 0...Self.maxInterimResponses {
            guard var response = try Self.head(from: socket) else { return nil }
            if response.status < 200 { continue }
            guard let body = try response.readBody(from: socket, maxBytes: maxBytes) else { return nil }
            response.body = body
            return response
        }
        return nil
    }

    private static func head(from socket: ClientSocket) throws(ClientError) -> HTTPResponse? {
        let statusLine = try socket.line().split(separator: " ")
        guard statusLine.count >= 2, let status = Int(statusLine[1]) else { return nil }
        var response = HTTPResponse(status: status, isKeptAlive: statusLine[0] != "HTTP/1.0")
        for _ in 0...Self.maxFields {
            let line = try socket.line()
            if line.isEmpty {
                if response.fields["connection"]?.lowercased() == "close" { response.isKeptAlive = false }
                return response
            }
            let field = line.split(separator: ":", maxSplits: 1)
            if field.count == 2 { response.fields[field[0].lowercased()] = String(field[1]).trimmed }
        }
        return nil
    }

    private mutating func readBody(from socket: ClientSocket, maxBytes: Int) throws(ClientError) -> [UInt8]? {
        if self.status == 204 || self.status == 304 { return [] }
        if self.fields["transfer-encoding"]?.lowercased() == "chunked" {
            return try Self.chunks(from: socket, maxBytes: maxBytes)
        }
        if let length = self.fields["content-length"] {
            guard let count = Int(length), (0...maxBytes).contains(count) else { return nil }
            return try socket.bytes(count)
        }
        self.isKeptAlive = false
        var body: [UInt8] = []
        while let bytes = try socket.some() {
            guard bytes.count <= maxBytes - body.count else { return nil }
            body += bytes
        }
        return body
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

    /// The server's clock in seconds since 1970.
    package var serverTime: Int? { self.fields["date"].flatMap(Self.time) }

    /// How many seconds the server asks to be left alone.
    ///
    /// - Parameter now: seconds since 1970, for a server that does not tell its own time.
    package func retryAfter(now: Int) -> Int? {
        guard let field = self.fields["retry-after"] else { return nil }
        return (Int(field) ?? Self.time(field).map { $0 - (self.serverTime ?? now) }).map { max(0, $0) }
    }

    /// Seconds since 1970, from a date like `Thu, 24 Dec 2026 20:41:32 GMT`.
    private static func time(_ date: String) -> Int? {
        let words = date.split { " ,:".contains($0) }
        guard words.count == 8 else { return nil }
        let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
        let numbers = [words[1], words[3], words[4], words[5], words[6]].compactMap { Int32($0) }
        guard numbers.count == 5, let month = months.firstIndex(of: String(words[2])) else { return nil }
        var parts = tm()
        parts.tm_mday = numbers[0]
        parts.tm_mon = Int32(month)
        parts.tm_year = numbers[1] &- 1900
        parts.tm_hour = numbers[2]
        parts.tm_min = numbers[3]
        parts.tm_sec = numbers[4]
        return timegm(&parts)
    }
}
