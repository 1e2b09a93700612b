import Cache
import Replication
import Testing

@Suite struct DatabaseTests {
    private static func run(_ machine: CacheMachine, _ database: Int, _ words: String..., at index: LogIndex) -> String
    {
        let id = bytes(words[0]).withUnsafeBytes { CommandTable.spec(named: $0)!.id }
        let command = CommandCoding.encode(id, database: database, words.dropFirst().map(bytes))
        var reply = ReplyBuffer()
        _ = command.withUnsafeBytes { machine.apply($0, index: index, reply: &reply) }
        return String(decoding: reply.bytes, as: UTF8.self)
    }

    @Test func aMalformedIndexIsReportedBeforeOneOutOfRange() {
        #expect(Self.run(.small(), 0, "swapdb", "-1", "x", at: 1) == "-ERR invalid second DB index\r\n")
        #expect(Self.run(.small(), 0, "swapdb", "-1", "1", at: 1) == "-ERR DB index is out of range\r\n")
    }

    /// Laravel's `cache:clear` is FLUSHDB of database 1; sessions and jobs are in 0.
    @Test func flushingOneLeavesTheOthers() throws {
        let machine = CacheMachine.small()
        for at in 0..<100 {
            _ = Self.run(machine, 0, "set", "key\(at)", "session", at: 1)
            _ = Self.run(machine, 1, "set", "key\(at)", "cached", "ex", "100", at: 2)
        }
        let memory = machine.usedMemory
        #expect(Self.run(machine, 1, "flushdb", at: 3) == "+OK\r\n")
        #expect(machine.usedMemory < memory && machine.count == 100 && machine.countWithExpiry == 0)
        #expect(Self.run(machine, 1, "dbsize", at: 4) == ":0\r\n")
        #expect(Self.run(machine, 0, "get", "key7", at: 5) == "$7\r\nsession\r\n")
        _ = Self.run(machine, 9, "set", "a", "b", at: 6)
        #expect(Self.run(machine, 9, "flushall", at: 7) == "+OK\r\n")
        #expect(machine.count == 0 && machine.digest == .zero)
    }

    /// A replica restored from a checkpoint, and one whose clients read other databases, have the same state.
    @Test(arguments: [1, 2, 3] as [UInt64])
    func checkpointsAreEqualWhateverWasRead(seed: UInt64) throws {
        var random = Random(seed: seed)
        let (one, other) = (CacheMachine.small(), CacheMachine.small())
        var index: LogIndex = 0
        for step in 0..<2000 {
            index += 1
            let database = Int(random.below(4)) * 5
            let key = "key\(random.below(50))"
            let words: [String]
            switch random.below(10) {
            case 0: words = ["swapdb", "\(random.below(16))", "\(random.below(16))"]
            case 1: words = ["move", key, "\(random.below(16))"]
            case 2: words = ["copy", key, "key\(random.below(50))", "DB", "\(random.below(16))", "REPLACE"]
            case 3: words = ["del", key]
            case 4 where step % 50 == 0: words = ["flushdb"]
            default: words = ["set", key, "\(step)"]
            }
            let id = bytes(words[0]).withUnsafeBytes { CommandTable.spec(named: $0)!.id }
            let command = CommandCoding.encode(id, database: database, words.dropFirst().map(bytes))
            for machine in [one, other] {
                var reply = ReplyBuffer()
                _ = command.withUnsafeBytes { machine.apply($0, index: index, reply: &reply) }
            }
            let look = CommandCoding.encode(.get, database: Int(random.below(16)), [bytes(key)])
            var reply = ReplyBuffer()
            _ = look.withUnsafeBytes { other.read($0, random: 0, clock: other.time, reply: &reply) }
        }
        #expect(one.digest == other.digest)
        let stream = one.wholeCheckpoint()
        #expect(stream == other.wholeCheckpoint(), "seed \(seed)")
        let restored = try CacheMachine.restored(stream, blockBytes: 97)
        #expect(restored.wholeCheckpoint() == stream && restored.digest == one.digest, "seed \(seed)")
        #expect(restored.databaseSizes.map(\.keys) == one.databaseSizes.map(\.keys))
    }

    /// What was written before there were databases opens as it is, and is written so where no other is used.
    @Test func oneDatabaseIsWrittenAsBefore() throws {
        let machine = CacheMachine.small()
        machine.write("set", "a", "1", index: 1)
        _ = machine.ask("dbsize")
        let stream = machine.wholeCheckpoint()
        #expect(stream.starts(with: bytes("KCA1")))
        #expect(try CacheMachine.restored(stream).ask("get", "a") == "$1\r\n1\r\n")
    }

    @Test func exchangedKeysCountAsChanged() {
        let machine = CacheMachine.small()
        machine.write("set", "a", "1", index: 10)
        _ = Self.run(machine, 0, "swapdb", "0", "1", at: 11)
        func exec(since index: UInt64, at applied: LogIndex) -> String {
            let count = withUnsafeBytes(of: UInt32(1).littleEndian) { Array($0) }
            let mark = WatchMark(database: 0, index: index).rawValue
            let watch = withUnsafeBytes(of: mark.littleEndian) { Array($0) } + bytes("a")
            let command = CommandCoding.encode(
                .exec, [count, watch, CommandCoding.encode(.incr, database: 1, [bytes("a")])])
            var reply = ReplyBuffer()
            _ = command.withUnsafeBytes { machine.apply($0, index: applied, reply: &reply) }
            return String(decoding: reply.bytes, as: UTF8.self)
        }
        #expect(exec(since: 10, at: 12) == "*-1\r\n")
        #expect(exec(since: 11, at: 13) == "*1\r\n:2\r\n")
    }
}
