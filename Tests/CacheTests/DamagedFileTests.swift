import Replication
import Testing

@testable import Cache

/// Files that somebody hands in may have anything in them.
@Suite struct DamagedFileTests {
    static func file() throws -> [UInt8] {
        let machine = CacheMachine.small()
        let numbers = (0..<300).map { "\($0)" }
        let lines = [
            ["set", "a", "text"], ["rpush", "list"] + numbers, ["sadd", "set", "a", "b"],
            ["sadd", "integers", "1", "70000"],
            ["hset", "hash", "a", "1"], ["zadd", "ranks", "1.5", "a", "3", "b"], ["xadd", "stream", "1-1", "a", "b"],
            ["xadd", "stream", "2-1", "c", "d"], ["xgroup", "create", "stream", "g", "0"],
            ["xreadgroup", "group", "g", "anna", "streams", "stream", ">"], ["pexpireat", "a", "99999999999999"],
        ]
        for (at, line) in lines.enumerated() { machine.write(line.map(bytes), index: LogIndex(at + 1)) }
        var writer = RedisFileWriter()
        return try machine.wholeCheckpoint().withUnsafeBytes { try writer.take($0) } + writer.end()
    }

    @Test(arguments: [1, 7, 10_000]) func shardsFilesJoinUnlessOneIsDamaged(pieceBytes: Int) throws {
        let other = CacheMachine.small()
        other.write(["set", "other", "1"].map(bytes), index: 1)
        var writer = RedisFileWriter()
        var files = try [Self.file(), other.wholeCheckpoint().withUnsafeBytes { try writer.take($0) } + writer.end()]
        func join() throws -> [UInt8] {
            var (joiner, out) = (RedisFileJoiner(), [UInt8]())
            for file in files {
                for at in stride(from: 0, to: file.count, by: pieceBytes) {
                    out += joiner.take(file[at...].prefix(pieceBytes))
                }
                try joiner.endFile()
            }
            return out + joiner.trailer
        }
        #expect(try Self.load(join()) == 8)
        files[1][12] ^= 1
        #expect(throws: RedisFile.Malformed.self) { try join() }
    }

    /// How many keys went in; nil where the file was refused.
    static func load(_ file: [UInt8], into machine: CacheMachine = .small()) -> Int? {
        var index: LogIndex = 0
        return try? file.withUnsafeBytes { bytes in
            let file = RedisFile(bytes)
            try file.check()
            // As an import does: all is looked at before the first key is written.
            try file.forEach { _ in }
            try file.forEach { part in
                guard case .value(let value) = part else { return }
                try value.forEachCommand { words in
                    index += 1
                    machine.write(words, index: index)
                }
            }
            return machine.count
        }
    }

    @Test func aStreamedFileGivesTheSameCommandsWhereverItIsSplit() throws {
        let file = try Self.file()
        func commands(_ blocks: [ArraySlice<UInt8>]) throws -> [[[UInt8]]] {
            var (blocks, commands) = (blocks[...], [[[UInt8]]]())
            try RedisFile.forEach(reading: { blocks.popFirst().map { Array($0) } }) { part in
                if case .value(let value) = part { try value.forEachCommand { commands.append($0) } }
            }
            return commands
        }
        let whole = try commands([file[...]])
        #expect(whole.count == 7)
        for at in file.indices { #expect(try commands([file[..<at], file[at...]]) == whole, "byte \(at)") }
        #expect(throws: RedisFile.Malformed.self) { try commands([file.dropLast(9)]) }
    }

    @Test func damageIsFoundBeforeAnythingIsWritten() throws {
        let file = try Self.file()
        #expect(Self.load(file) == 7)
        for count in stride(from: 0, to: file.count, by: 7) { #expect(Self.load(Array(file[..<count])) == nil) }
        for at in stride(from: 0, to: file.count - 8, by: 5) {
            var damaged = file
            damaged[at] ^= 0x11
            #expect(Self.load(damaged) == nil, "byte \(at)")
        }
    }

    /// Without a checksum, as Redis writes none where it was told so, damage may show late, or not at all.
    @Test func damageWithoutAChecksumIsNoTrap() throws {
        let file = Array(try Self.file().dropLast(8)) + [UInt8](repeating: 0, count: 8)
        #expect(Self.load(file) == 7)
        var random = Random(seed: 7)
        var refused = 0
        for _ in 0..<1000 {
            var damaged = file
            for _ in 0..<Int.random(in: 1...3, using: &random) {
                let at = Int.random(in: 9..<file.count - 9, using: &random)
                damaged[at] =
                    Bool.random(using: &random)
                    ? .random(in: 0...255, using: &random) : [0, 0x81, 0xff].randomElement(using: &random)!
            }
            if Self.load(damaged) == nil { refused += 1 }
        }
        #expect((200..<1000).contains(refused), "\(refused)")
    }
}
