import Cache
import Replication
import Testing

@Suite struct ReadTransactionTests {
    private let cache = ServedCache()
    private let get = ServedCache.command("get", "a")

    init() { self.cache.run(ServedCache.command("set", "a", "1", "px", "1000")) }

    @Test func itAnswersAsInTheLogWhereverItPauses() {
        let script = ServedCache.command("eval_ro", "return redis.call('get', 'a')", "0")
        let transaction = ServedCache.transaction(
            self.get, ServedCache.command("keys", "*"), script, ServedCache.command("llen", "a"))
        let read = self.cache.run(transaction, isRead: true) { _ in 1 }
        #expect(self.cache.pauses > 3 && read.reply == self.cache.run(transaction).reply)
        #expect(!transaction.withUnsafeBytes(self.cache.machine.isQuick))
    }

    @Test func oneThatWritesIsNoRead() {
        let transaction = ServedCache.transaction(self.get, ServedCache.command("del", "a"))
        #expect(self.cache.run(transaction, isRead: true).reply == "-ERR not a read\r\n")
        #expect(self.cache.machine.count == 1)
    }

    @Test func itWaitsUntilAnExpiryIsInTheLog() {
        let words = [bytes("exec"), [0, 0, 0, 0], self.get]
        #expect(self.cache.machine.ask(words, clock: WallTime(nanoseconds: 2_000_000_000)) == nil)
        #expect(self.cache.machine.ask(words) == bytes("*1\r\n$1\r\n1\r\n"))
    }
}
