import Replication
import Testing

@testable import Cache

/// A command is charged what it makes of the state.
@Suite struct GrowthTests {
    private static let refusal = "-OOM command not allowed when used memory > 'maxmemory'.\r\n"

    /// Short commands that make much, with a limit of 1 MB.
    @Test(arguments: [["setrange", "new", "999999", "x"], ["copy", "large", "new"], ["append", "large", "y"]])
    func whatIsMadeCounts(_ words: [String]) {
        let machine = CacheMachine.small()
        machine.write("set", "large", String(repeating: "x", count: 600_000), index: 1)
        machine.contentLimit = words[0] == "append" ? machine.contentBytes + 20 : 1_000_000
        let before = machine.digest
        #expect(String(decoding: machine.write(words.map(bytes), index: 2), as: UTF8.self) == Self.refusal)
        #expect(machine.digest == before)
        let command = CommandCoding.encode(
            words[0].utf8.withContiguousStorageIfAvailable {
                CommandTable.spec(named: UnsafeRawBufferPointer($0))!.id
            }!,
            words.dropFirst().map(bytes))
        command.withUnsafeBytes {
            #expect(machine.contentBytes + machine.growth(by: $0) > machine.contentLimit)
            #expect(machine.growth(by: $0) < 1_100_000)
        }
        #expect(
            machine.write("setrange", "large", "10", "y", index: 3)
                == (words[0] == "append" ? Self.refusal : ":600000\r\n"))
        #expect(machine.write("del", "large", index: 4) == ":1\r\n")
        #expect(machine.contentBytes == 0)
    }

    /// What a transaction makes itself is copied by it.
    @Test(arguments: [true, false]) func transactionsAreChargedAsTheyGo(isBeforeVersion10: Bool) {
        let machine = CacheMachine.small()
        machine.isBeforeVersion10 = isBeforeVersion10
        machine.contentLimit = 3_000_000
        var arguments: [[UInt8]] = [
            [0, 0, 0, 0], CommandCoding.encode(.setrange, [bytes("a"), bytes("999999"), bytes("x")]),
        ]
        for copy in 0..<5 { arguments.append(CommandCoding.encode(.copy, [bytes("a"), bytes("b\(copy)")])) }
        var reply = ReplyBuffer()
        _ = CommandCoding.encode(.exec, arguments).withUnsafeBytes {
            machine.apply($0, index: 1, reply: &reply)
        }
        let text = String(decoding: reply.bytes, as: UTF8.self)
        if isBeforeVersion10 {
            #expect(text == "*6\r\n:1000000\r\n:1\r\n" + String(repeating: Self.refusal, count: 4))
            #expect(machine.contentBytes < 3_000_000)
        } else {
            #expect(text == "-EXECABORT Transaction discarded because of: " + Self.refusal.dropFirst())
            #expect(machine.count == 0)
            machine.write("setrange", "a", "1999999", "x", index: 1)
        }
        // One that is known to be too large does nothing at all.
        arguments = [[0, 0, 0, 0]]
        for key in 0..<2 {
            arguments.append(CommandCoding.encode(.setrange, [bytes("c\(key)"), bytes("999999"), bytes("x")]))
        }
        let before = machine.digest
        reply.removeAll()
        _ = CommandCoding.encode(.exec, arguments).withUnsafeBytes {
            machine.apply($0, index: 2, reply: &reply)
        }
        #expect(String(decoding: reply.bytes, as: UTF8.self).hasPrefix("-EXECABORT Transaction discarded"))
        #expect(machine.digest == before)
    }

    /// The count that decides is the same for a state that was read back.
    @Test func contentsCountAlikeAfterACheckpoint() throws {
        let machine = CacheMachine.small()
        for at in 0..<500 {
            machine.write("set", "k\(at)", String(repeating: "x", count: at), "ex", "1\(at)", index: 1)
        }
        for at in 0..<250 { machine.write("append", "k\(at)", "more", index: 2) }
        for at in 0..<100 { machine.write("del", "k\(at)", index: 3) }
        #expect(try CacheMachine.restored(machine.wholeCheckpoint()).contentBytes == machine.contentBytes)
    }
}
