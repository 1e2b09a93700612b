import Cache
import Replication
import Testing

/// Each entry comes a millisecond after the last.
@Suite struct ConsumerTests {
    private let cache = ServedCache()
    private let poll = ServedCache.command("xreadgroup", "group", "g", "ada", "streams", "s", ">")
    private let information = ServedCache.command("xinfo", "consumers", "s", "g")

    @Test func anEmptyPollCountsFromVersion9On() throws {
        self.cache.version = Feature.redis74.version
        self.cache.run(ServedCache.command("xgroup", "create", "s", "g", "0", "mkstream"))
        self.cache.run(ServedCache.command("xadd", "s", "1-1", "f", "v"))
        let delivered = self.cache.run(self.poll)
        #expect(self.cache.run(self.poll).digest == delivered.digest)
        #expect(self.cache.run(self.information).reply.hasSuffix("idle\r\n:2\r\n"))

        let upgraded = ServedCache(try .restored(self.cache.machine.wholeCheckpoint()))
        #expect(upgraded.run(self.poll).notices.isEmpty)
        let restarted = ServedCache(try .restored(upgraded.machine.wholeCheckpoint()))
        #expect(restarted.run(self.information).reply.hasSuffix("idle\r\n:1\r\n$8\r\ninactive\r\n:4\r\n"))
    }
}
