import Fuzzing
import RedisProxy
import Testing

@Suite struct ReplyScannerTests {
    private static let replies = [
        "+OK\r\n", "$-1\r\n", "*-1\r\n", "*0\r\n", "$0\r\n\r\n", "$4\r\n\r\n\r\n\r\n", "=5\r\ntxt:a\r\n",
        "%2\r\n+a\r\n~2\r\n,1.5\r\n#t\r\n+b\r\n*2\r\n_\r\n$1\r\n*\r\n", "-ERR no\r\n", "(1\r\n",
    ].map { Array($0.utf8) }

    private func scan(_ stream: [UInt8], inPiecesOf size: Int) throws -> [[UInt8]] {
        var scanner = ReplyScanner()
        var found: [[UInt8]] = []
        for start in stride(from: 0, to: stream.count, by: size) {
            scanner.append(stream[start...].prefix(size))
            while let reply = try scanner.next() { found.append(reply) }
        }
        return found
    }

    @Test func repliesAreFoundHoweverTheyAreCut() throws {
        let stream = Array(Self.replies.joined())
        for size in 1...stream.count { #expect(try self.scan(stream, inPiecesOf: size) == Self.replies) }
    }

    @Test(arguments: [">1\r\n+a\r\n", "$-2\r\n", "*x\r\n", "\r\n", "$9223372036854775807\r\n"])
    func whatIsNoReplyIsRefused(text: String) {
        #expect(throws: ReplyScanner.Malformed.self) { try self.scan(Array(text.utf8), inPiecesOf: 1) }
    }

    @Test func damagedBytesAreRefusedOrPassedOnUnchanged() {
        for var fuzzer in FuzzInputs("proxy replies", quick: 2000) {
            let stream = fuzzer.damage(Array(Self.replies.joined()))
            let found = (try? self.scan(stream, inPiecesOf: 1 + fuzzer.below(20))) ?? []
            #expect(stream.starts(with: found.joined()), "seed \(fuzzer.seed)")
        }
    }
}
