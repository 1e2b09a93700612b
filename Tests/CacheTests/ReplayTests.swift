import Cache
import Replication
import Testing

/// Writes that a change of primary cut off, done again in a state that has gone on without them.
@Suite struct ReplayTests {
    private func command(_ words: String...) -> [UInt8] {
        let id = bytes(words[0]).withUnsafeBytes { CommandTable.spec(named: $0)!.id }
        return CommandCoding.encode(id, words.dropFirst().map(bytes))
    }

    /// - Returns: for each part whether it took effect.
    private func apply(_ replay: Replay, to machine: CacheMachine, from index: LogIndex) -> [Bool] {
        replay.parts.enumerated().map { at, part in
            var reply = ReplyBuffer()
            _ = part.transaction.withUnsafeBytes { machine.apply($0, index: index + UInt64(at), reply: &reply) }
            return Replay.tookEffect(reply.bytes)
        }
    }

    @Test func whatWasWrittenSinceIsLeftAlone() {
        let machine = CacheMachine.small()
        machine.write("set", "a", "1", index: 5)
        machine.write("set", "b", "1", index: 6)
        // The log was cut after 10; the next primary's clients have written b since.
        machine.write("set", "b", "2", index: 12)
        let replay = Replay(
            [self.command("incr", "a"), self.command("incr", "b"), self.command("incr", "a")], after: 10,
            maxBytes: 1 << 20)
        #expect(replay.parts.map(\.commands) == [2, 1] && replay.leftAlone == 0)
        #expect(self.apply(replay, to: machine, from: 20) == [true, false])
        #expect(machine.ask("get", "a") == "$1\r\n3\r\n" && machine.ask("get", "b") == "$1\r\n2\r\n")
        // A second time nothing is done twice.
        #expect(self.apply(replay, to: machine, from: 30) == [false, false])
        #expect(machine.ask("get", "a") == "$1\r\n3\r\n")
    }

    @Test func writesThatShareAKeyStandOrFallTogether() {
        let machine = CacheMachine.small()
        machine.write("set", "c", "new", index: 12)
        let replay = Replay(
            [
                self.command("set", "a", "1"), self.command("set", "c", "1"), self.command("mset", "b", "1", "c", "2"),
                self.command("rename", "a", "b"), self.command("set", "d", "1"),
            ], after: 10, maxBytes: 1 << 20)
        #expect(replay.parts.map(\.commands) == [4, 1])
        #expect(self.apply(replay, to: machine, from: 20) == [false, true])
        #expect(machine.ask("get", "c") == "$3\r\nnew\r\n" && machine.ask("exists", "a") == ":0\r\n")
    }

    @Test func whatNobodyCanTellTheKeysOfIsCounted() {
        let replay = Replay([self.command("flushall"), self.command("set", "a", "1")], after: 10, maxBytes: 1 << 20)
        #expect(replay.leftAlone == 1 && replay.parts.count == 1)
        #expect(Replay([self.command("set", "a", "1")], after: 10, maxBytes: 20).leftAlone == 1)
    }

    @Test(arguments: [
        "sort l store k", "georadius g 1 1 9 km store k", "georadiusbymember g m 9 km storedist k",
        "eval redis.call('del','k') 1 l", "copy l m db 1 replace", "move l 1",
    ])
    func aTargetThatWasWrittenSinceIsLeftAlone(text: String) {
        let machine = CacheMachine.small()
        machine.write("set", "k", "new", index: 12)
        let command = ServedCache.command(text.split(separator: " ").map { Array($0.utf8) })
        let replay = Replay([command, ServedCache.transaction(command)], after: 10, maxBytes: 1 << 20)
        #expect(!self.apply(replay, to: machine, from: 20).contains(true))
    }

    @Test func everyCommandWatchesWhatItChanges() {
        var grammar = CommandGrammar(seed: 1)
        let cache = ServedCache()
        for _ in 0..<5000 {
            let (words, before) = (grammar.request(), cache.machine.digest)
            let command = ServedCache.command(words)
            let replay = Replay([command], after: cache.machine.appliedIndex, maxBytes: 1 << 20)
            guard let part = replay.parts.first, cache.run(command).digest != before else { continue }
            #expect(cache.run(part.trial).reply == "*-1\r\n", "\(words.map { String(decoding: $0, as: UTF8.self) })")
        }
    }
}
