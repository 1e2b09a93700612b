import Cache
import Replication
import Testing

/// Functions and settings have one order, whatever the order in which they reach a shard.
@Suite struct ShardDefinitionTests {
    private let cache = ShardedCache()

    private func library(_ version: Int) -> String {
        "#!lua name=app\nserver.register_function('version', function() return \(version) end)"
    }

    private func text(_ reply: [UInt8]) -> String {
        String(decoding: reply, as: UTF8.self).split(separator: "\r\n").joined(separator: " ")
    }

    @discardableResult
    private func define(_ words: String..., after version: UInt64 = 0, isRepeatable: Bool = false) -> String {
        let change = ShardedCache.encode(words).command
        let command = self.cache.machines[0].command(ordering: change, after: version, isRepeatable: isRepeatable)
        return self.text(self.cache.apply(command, at: 0))
    }

    private func adoption(of shard: Int) -> [UInt8] {
        let machine = self.cache.machines[shard]
        var reply = ReplyBuffer()
        machine.definitionsQuery.withUnsafeBytes { _ = machine.read($0, random: 0, clock: machine.time, reply: &reply) }
        return reply.bytes
    }

    @Test func aShardNeverGoesBack() throws {
        self.define("function", "load", self.library(1))
        self.define("setting", "maxmemory-policy", "allkeys-lru")
        let earlier = self.adoption(of: 0)
        self.define("function", "load", "replace", self.library(2))
        let later = self.adoption(of: 0)
        for command in [earlier, later] { #expect(self.text(self.cache.apply(command, at: 1)) == "+OK") }
        for command in [later, earlier] { #expect(self.text(self.cache.apply(command, at: 2)) == "+OK") }
        #expect(try ["a", "b", "c"].map { try self.cache.ask("fcall version 1 \($0)") } == [":2", ":2", ":2"])
        #expect(self.cache.machines.allSatisfy { $0.memoryUse.policy == .allKeysLRU && $0.definitionsVersion == 3 })
    }

    @Test func whatTheFirstShardLacksGoes() throws {
        for words in [["function", "load", self.library(1)], ["setting", "maxmemory-policy", "allkeys-lru"]] {
            _ = self.cache.apply(ShardedCache.encode(words).command, at: 1)
        }
        self.define("setting", "maxmemory-samples", "7")
        _ = self.cache.apply(self.adoption(of: 0), at: 1)
        #expect(try self.cache.ask("fcall version 1 c") == "-ERR Function not found")
        #expect(self.cache.machines[1].memoryUse.policy == .noEviction)
    }

    @Test func onlyAnIdenticalChangeMayBeRepeated() {
        self.define("function", "load", self.library(1))
        #expect(self.define("function", "load", self.library(1)).hasSuffix("already exists"))
        #expect(self.define("function", "load", self.library(2), isRepeatable: true).hasSuffix("already exists"))
        #expect(self.cache.machines[0].definitionsVersion == 1)
        #expect(self.define("function", "load", self.library(1), isRepeatable: true) == "$3 app")
        #expect((0..<2).map { _ in self.define("function", "delete", "app", isRepeatable: true) } == ["+OK", "+OK"])
        #expect(self.define("function", "delete", "app") == "-ERR Library not found")
    }

    @Test func aFirstShardThatHasLostThemTakesNoChange() {
        #expect(self.define("function", "flush", after: 5).hasPrefix("-BUSY nothing was written"))
    }

    @Test func librariesFitIntoOneCommand() {
        let large = self.library(1) + "--" + String(repeating: "x", count: 8 << 20)
        #expect(self.define("function", "load", large).contains("8 MiB"))
    }

    @Test func aNodeWithoutACopyLearnsTheVersion() {
        self.define("setting", "maxmemory-samples", "7")
        self.cache.machines[1].summary = self.cache.machines[0].summary
        #expect(self.cache.machines[1].definitionsVersion == 1)
    }
}
