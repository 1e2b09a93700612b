import Database
import PostgresLanguage
import Testing

@testable import PostgresServer

/// What clients send in binary is read or refused: a trap would end the node, for all.
@Suite struct BinaryValueTests {
    @Test func whatIsNoNumberDoesNotBecomeNull() throws {
        #expect(try WireValue.decode([0x7f, 0xf8, 0, 0, 0, 0, 0, 0], as: .float8, isBinary: true) == .text("NaN"))
        #expect(try WireValue.decode([0x7f, 0xc0, 0, 0], as: PostgresType(.float4), isBinary: true) == .text("NaN"))
    }

    @Test func theLastMomentOf9999IsTaken() throws {
        let last = withUnsafeBytes(of: (2_921_940 * Moment.day - 1).bigEndian) { Array($0) }
        #expect(
            try WireValue.decode(last[...], as: .timestamptz, isBinary: true) == .text("9999-12-31 23:59:59.999999"))
    }

    @Test func aVectorIsAnArrayThatBeginsAtZero() throws {
        var buffer = MessageBuffer()
        try WireValue.encode(.text("3 1"), as: PostgresType(.int2vector), isBinary: true, to: &buffer)
        let head: [UInt8] = [32, 1, 0, 21, 2, 0].flatMap { [0, 0, 0, $0] }
        #expect(Array(buffer.bytes) == head + [0, 0, 0, 2, 0, 3, 0, 0, 0, 2, 0, 1])
    }

    @Test func nothingTraps() {
        var state: UInt64 = 0x9e37_79b9_7f4a_7c15
        func random(_ count: Int) -> Int {
            state ^= state << 13
            state ^= state >> 7
            state ^= state << 17
            return Int(state % UInt64(count))
        }
        let types = (1...6000).compactMap { PostgresType(oid: $0) }
        #expect(types.count > 20)
        var read = 0
        for type in types {
            for _ in 0..<400 {
                // Mostly the ends of what a number can be.
                let length = [1, 2, 4, 8, 12, 16, 20, 28][random(8)]
                var bytes = (0..<length).map { _ in [0, 0, 1, 0x7f, 0x80, 0xff, UInt8(random(256))][random(7)] }
                if random(4) == 0 {
                    bytes =
                        [random(2) == 0 ? 0x80 : 0x7f]
                        + [UInt8](repeating: random(2) == 0 ? 0 : 0xff, count: length - 1)
                }
                guard let value = try? WireValue.decode(bytes[...], as: type, isBinary: true) else { continue }
                read += 1
                var buffer = MessageBuffer()
                _ = WireValue.text(value, as: type)
                try? WireValue.encode(value, as: type, isBinary: true, to: &buffer)
            }
        }
        #expect(read > 1000)
    }
}
