import Cache
import Testing

@Suite struct TrackingTableTests {
    @Test func theOldestKeyIsTheOneThatHasStayedLongest() {
        var table = TrackingTable()
        for (key, client) in [("a", 2), ("b", 1), ("a", 1), ("c", 1)] { table.add(bytes(key), for: UInt64(client)) }
        #expect(table.count == 3 && table.items == 4)
        #expect(table.remove(bytes("a")) == [1, 2])
        table.add(bytes("a"), for: 1)
        var order: [[UInt8]] = []
        while let key = table.oldest {
            order.append(key)
            _ = table.remove(key)
        }
        #expect(order == ["b", "c", "a"].map(bytes) && table.bytes == 0 && table.items == 0)
    }

    @Test func anInvalidationWaitsOnlyForEarlierRepliesThatWillCome() {
        var queue = InvalidationQueue()
        queue.noteAsked()
        queue.noteAsked(isOpenEnded: true)
        queue.add(.everything)
        #expect(queue.next() == nil)
        queue.noteAnswered()
        #expect(queue.next() == .everything)
        queue.noteAnswered()
        queue.noteAsked()
        queue.add(.keys([[1]]))
        queue.noteRefused()
        #expect(queue.next() == .keys([[1]]))
    }

    @Test func tooManyThatWaitBecomeOneFlush() {
        var queue = InvalidationQueue()
        queue.noteAsked()
        for _ in 0...65_536 { queue.add(.keys([[1]])) }
        queue.noteAnswered()
        #expect(queue.next() == .everything)
        #expect(queue.isEmpty)
    }
}
