import Fuzzing
import Testing

@testable import Cache

func hexadecimal(_ text: String) -> [UInt8] {
    let digits = text.compactMap(\.hexDigitValue)
    return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
}

/// Files that Redis 8.8 and Valkey 9.1 saved: a key of each type, and a stream with a group that has one pending entry.
private let newerFiles = [
    hexadecimal(
        """
        524544495330303134fa0972656469732d76657205382e382e30fa0a72656469732d62697473c040fa056374696d65c25a26306bfa08
        757365642d6d656dc238aa0f00fa08616f662d62617365c000fe00fb07011001680d0d0000000200816602817602ff11017a0f0f0000
        000200816d0283312e3504ff1401730d0d0000000200817802817902ff0b01690c0200000002000000010002001b0178011000000000
        00000001000000000000000128280000000f00020100010101816602000102010001000181760204010201010100018177020401ff02
        0201010100000201016701010101000000000000000100000000000000019bcf15b4a2010000010104616e6e619bcf15b4a20100009b
        cf15b4a20100000100000000000000010000000000000001004064406400000012016c01020b0b000000020001010201fffcff3f7a10
        f35a00000001610162ff3aa717b2c1d16a1c
        """),
    hexadecimal(
        """
        56414c4b4559303830fa0a76616c6b65792d76657205392e312e30fa0a72656469732d62697473c040fa056374696d65c25b26306bfa
        08757365642d6d656dc200a51200fa08616f662d62617365c000fe00fb0701fcff3f7a10f35a0000000161016212016c01020b0b0000
        00020001010201ff1401730d0d0000000200817802817902ff0b01690c0200000002000000010002001001680d0d0000000200816602
        817602ff11017a0f0f0000000200816d0283312e3504ff15017801100000000000000001000000000000000128280000000f00020100
        010101816602000102010001000181760204010201010100018177020401ff0202010101000002010167010101010000000000000001
        0000000000000001a0d515b4a2010000010104616e6e61a0d515b4a2010000a0d515b4a2010000010000000000000001000000000000
        0001ff9a90bb8c2aaec3da
        """),
]

@Suite struct NewerFileTests {
    @Test(arguments: newerFiles) func everyTypeIsImported(file: [UInt8]) {
        let machine = CacheMachine.small()
        #expect(DamagedFileTests.load(file, into: machine) == 7)
        #expect(machine.ask("get", "a") == "$1\r\nb\r\n" && machine.ask("pexpiretime", "a") == ":99999999999999\r\n")
        #expect(machine.ask("xlen", "x") == ":2\r\n" && machine.ask("xpending", "x", "g").contains("anna"))
    }

    /// - Parameter body: between the head and the end of a file without a checksum.
    private static func refusal(_ head: String, _ body: String) -> String {
        (Array(head.utf8) + hexadecimal(body) + [0xff] + [UInt8](repeating: 0, count: 8)).withUnsafeBytes { bytes in
            do {
                try RedisFile(bytes).check()
                try RedisFile(bytes).forEach { _ in }
                return ""
            } catch { return "\(error)" }
        }
    }

    @Test func whatIsLackingIsRefusedByName() {
        let released = """
            01100000000000000001000000000000000128280000000f000201000101018166020001020100010001817602040102010101000181
            77020401ff020201010100000201016701010101000000000000000100000000000000010000000000000000010104616e6e619bcf15
            b4a20100009bcf15b4a201000000010000000000000001000000000000000140644064000000
            """
        let idempotent = """
            0110000001a2b415cf9f00000000000000001d1d0000000a0001010001010181660200010201000100018176020401ff0181000001a2
            b415cf9f0081000001a2b415cf9f000000010040644064010470726f64010369643181000001a2b415cf9f000100
            """
        #expect(Self.refusal("REDIS0014", "1b016b" + released).contains("'k' is a stream with released entries"))
        #expect(Self.refusal("REDIS0014", "1b016b" + idempotent).contains("idempotent producers"))
        #expect(Self.refusal("REDIS0012", "16016b").contains("a release candidate"))
        #expect(Self.refusal("VALKEY080", "19016b").contains("an unknown type (25)"))
        #expect(Self.refusal("REDIS0014", "1c016b").contains("an array"))
        #expect(Self.refusal("REDIS0012", "07016b 81 45e25238df912c03").contains("ReJSON-RL"))
        #expect(Self.refusal("REDIS0015", "").contains("version 15"))
    }

    @Test func settingsOfModulesArePassedOver() {
        #expect(Self.refusal("REDIS0012", "f7 81 45e25238df912c03 0202 050161 040000000000000000 00 00016b0176") == "")
    }
}

@Suite struct RDBFuzzTests {
    /// Without a checksum, so that damage reaches the parser and the commands that it gives.
    @Test func noFileTraps() throws {
        let files = newerFiles + [try DamagedFileTests.file()]
        for var fuzzer in FuzzInputs("RDB", quick: 1000) {
            let file = fuzzer.pick(files)
            let body = fuzzer.damage(
                Array(file.dropLast(9)), marks: [0, 1, 7, 26, 0x40, 0x7f, 0x80, 0x81, 0xc3, 0xf7, 0xff])
            let keys = DamagedFileTests.load(body + [0xff] + [UInt8](repeating: 0, count: 8))
            #expect(keys ?? 0 <= body.count / 3, "seed \(fuzzer.seed)")
        }
    }
}
