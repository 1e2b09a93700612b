import S3Proxy
import Testing

struct AnswerScannerTests {
    /// The statuses of all heads, and the body.
    private func scan(_ text: String, pieceBytes: Int = .max, isForHead: Bool = false) throws -> ([Int], String) {
        var scanner = AnswerScanner(isForHead: isForHead)
        var rest = Array(text.utf8)[...]
        var statuses: [Int] = []
        var body: [UInt8] = []
        while !rest.isEmpty {
            let (part, count) = try scanner.scan(rest.prefix(pieceBytes))
            switch part {
            case .proceed: statuses.append(100)
            case .head(let head): statuses.append(head.status)
            case .body: body += rest.prefix(count)
            case nil: break
            }
            rest = rest.dropFirst(count)
        }
        #expect(scanner.isAtEnd)
        return (statuses, String(decoding: body, as: UTF8.self))
    }

    @Test(arguments: [1, 2, 7, 1000])
    func anAnswerMayBeCutAnywhere(pieceBytes: Int) throws {
        let text = "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\na\r\n\r\nb"
        #expect(try self.scan(text, pieceBytes: pieceBytes) == ([100, 200], "a\r\n\r\nb"))
    }

    @Test func someAnswersHaveNoBody() throws {
        #expect(try self.scan("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n", isForHead: true) == ([200], ""))
        #expect(try self.scan("HTTP/1.1 304 Not Modified\r\n\r\n") == ([304], ""))
    }

    @Test(arguments: [
        "+OK", "HTTP/1.1 200 OK", "HTTP/1.1 200 OK\r\ncontent-length: -1", "HTTP/1.1 101 Switching",
        "HTTP/1.1 204 No Content\r\nkintsugi-proxy: stale now", "HTTP/1.1 204 No Content\r\n\r\nmore",
    ])
    func whatIsNotUnderstoodIsRefused(head: String) {
        #expect(throws: AnswerScanner.Malformed.self) { try self.scan(head + "\r\n\r\n") }
    }
}
