import Formats
import Replication
import Testing

/// A replay carries out what these files hold, so a damaged one must never parse.
struct QuarantineFileTests {
    /// One empty entry of the group 1, with a payload of one byte, and without the checksum.
    private let body: [UInt8] =
        [
            Array("KQUA".utf8), [1, 0, 0, 0], [1, 0, 0, 0, 0, 0, 0, 0], [1, 0, 0, 0], Array(repeating: 0, count: 24),
            [EntryKind.empty.rawValue], Array(repeating: 0, count: 16), [1, 0, 0, 0], [42],
        ].flatMap { $0 }

    private func sealed(_ body: [UInt8]) -> [UInt8] {
        body + withUnsafeBytes(of: CRC32C.of(body[...]).littleEndian, Array.init)
    }

    @Test func anyFlippedBitOrCutIsRefused() throws {
        let file = self.sealed(self.body)
        #expect(try Quarantine.decode(file).entries.map(\.payload) == [[42]])
        for bit in 0..<8 * file.count {
            var damaged = file
            damaged[bit / 8] ^= 1 << (bit % 8)
            #expect(throws: MalformedBytes.self) { try Quarantine.decode(damaged) }
        }
        for length in 0..<file.count {
            #expect(throws: MalformedBytes.self) { try Quarantine.decode(Array(file[..<length])) }
        }
    }

    /// The offsets are in the magic, the version, the count, the kind and the length.
    @Test(arguments: [0, 4, 19, 44, 64]) func aRightChecksumExcusesNoUnknownField(offset: Int) {
        var body = self.body
        body[offset] = 0xff
        #expect(throws: MalformedBytes.self) { try Quarantine.decode(self.sealed(body)) }
    }
}
