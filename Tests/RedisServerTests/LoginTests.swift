import NIOCore
import Testing

@Suite struct LoginTests {
    @Test func aClientThatDoesNotLogInIsLetGo() throws {
        let server = try TestServer(password: "secret", loginTimeout: .seconds(2))
        defer { try? server.stop() }
        let known = try server.connect()
        #expect(try known.ask("AUTH", "secret") == "+OK\r\n")
        #expect(try server.connect().rest(after: []).isEmpty)
        #expect(try known.ask("PING") == "+PONG\r\n")
    }

    @Test func bytesBeforeTheLoginAreLimitedAndThoseAfterItAreNot() throws {
        let server = try TestServer(password: "secret")
        defer { try? server.stop() }
        let word = [UInt8](repeating: 0x61, count: 16_000)
        let guess = encode([Array("AUTH".utf8), word])
        let (many, unfinished) = (
            Array(repeatElement(guess, count: 5).joined()), encode(Array(repeating: word, count: 9)).dropLast()
        )
        for input in [many, Array(unfinished)] {
            let text = String(decoding: try server.connect().rest(after: input), as: UTF8.self)
            #expect(text.hasSuffix("-ERR Protocol error: too many bytes before authentication\r\n"))
        }
        let pipeline =
            Array("AUTH secret\r\n".utf8) + repeatElement(encode([Array("ECHO".utf8), word]), count: 9).joined()
        #expect(try server.connect().replies(to: pipeline, count: 10).last?.count == 16_010)
    }
}
