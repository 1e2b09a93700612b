import DequeModule
import Formats
import Replication

/// Reads on their way: gathered for a turn, waiting for an index under one ticket, then for the state to reach it.
/// Answered strictly in the order asked.
struct ReadQueue {
    struct Item: BitwiseCopyable {
        var client: ClientID
        var offset: Int
        var count: Int
    }

    /// A class, because the queue would copy a value at each access.
    final class Batch {
        /// The ticket under which a read index was requested, or 0 if none was.
        var ticket: UInt64 = 0
        var index: LogIndex?
        var created = Instant(nanoseconds: 0)
        /// Each query behind its length, as `StateMachine.announce` takes them.
        var bytes: [UInt8] = []
        var items: [Item] = []
        /// First item not yet answered.
        var next = 0
        /// The wait of the item at `next` for a later time.
        var awaitedTime = AwaitedTime()
        var asked = Instant(nanoseconds: 0)
        /// If the reads are a guest's: that guest, and the ticket that it gave them.
        var guest: (visitor: Visitor, ticket: UInt64)?

        var unanswered: [[UInt8]] {
            self.items[self.next...].map { Array(self.bytes[$0.offset..<$0.offset + $0.count]) }
        }

        static var lengthBytes: Int { 4 }

        fileprivate func add(_ command: UnsafeRawBufferPointer, for client: ClientID) {
            self.bytes.append(littleEndian: UInt32(command.count))
            self.items.append(Item(client: client, offset: self.bytes.count, count: command.count))
            self.bytes.append(contentsOf: command)
        }

        fileprivate var isGathering: Bool { self.ticket == 0 && self.index == nil && self.guest == nil }

        fileprivate func removeAll() {
            self.ticket = 0
            self.index = nil
            self.bytes.removeAll(keepingCapacity: true)
            self.items.removeAll(keepingCapacity: true)
            self.next = 0
            self.awaitedTime = AwaitedTime()
            self.guest = nil
        }
    }

    /// The batches, oldest first. The last may still be gathering reads (`ticket` 0).
    private(set) var batches: Deque<Batch> = []
    private var spare: [Batch] = []
    private(set) var count = 0
    /// The bytes of the queries in all batches.
    private(set) var byteCount = 0

    mutating func append(_ command: UnsafeRawBufferPointer, for client: ClientID, now: Instant) {
        // A read must not join a batch that has already asked for its index. That index could be older than a write
        // that was acknowledged before the read came.
        if self.batches.last?.isGathering != true { self.beginBatch(now: now) }
        self.add(command, for: client)
    }

    /// Adds a guest's reads, in a batch of their own.
    mutating func append(_ commands: [[UInt8]], for visitor: Visitor, ticket: UInt64, now: Instant) {
        self.beginBatch(now: now)
        self.batches[self.batches.count - 1].guest = (visitor, ticket)
        for command in commands { command.withUnsafeBytes { self.add($0, for: 0) } }
    }

    /// Moves the reads of this node's own clients from `other` into this queue, to be asked anew. Guests' reads in
    /// `other` are dropped.
    mutating func takeOwn(of other: inout ReadQueue) {
        // A guest asks again by itself, in its next visit.
        for batch in other.batches where batch.guest == nil {
            for (item, command) in zip(batch.items[batch.next...], batch.unanswered) {
                command.withUnsafeBytes { self.append($0, for: item.client, now: batch.created) }
            }
        }
        other = ReadQueue()
    }

    /// Removes the oldest read, which another node has answered, and returns its client. Returns nil if the reads with
    /// that ticket were given up.
    mutating func removeNext(under ticket: UInt64) -> ClientID? {
        guard ticket != 0, self.batches.first?.ticket == ticket else { return nil }
        let client = self.batches[0].items[self.batches[0].next].client
        self.batches[0].next += 1
        self.count -= 1
        if self.batches[0].next == self.batches[0].items.count { self.removeFirst() }
        return client
    }

    private mutating func beginBatch(now: Instant) {
        let batch = self.spare.popLast() ?? Batch()
        batch.created = now
        self.batches.append(batch)
    }

    private mutating func add(_ command: UnsafeRawBufferPointer, for client: ClientID) {
        self.batches[self.batches.count - 1].add(command, for: client)
        self.count += 1
        self.byteCount += command.count
    }

    /// The number of batches that have asked for an index and wait for it.
    var asked: Int {
        var asked = 0
        for batch in self.batches where batch.ticket != 0 && batch.index == nil { asked += 1 }
        return asked
    }

    /// Position of the first batch that has asked for no index.
    var unasked: Int? { self.batches.firstIndex { $0.ticket == 0 && $0.index == nil } }

    mutating func answer(_ ticket: UInt64, _ index: LogIndex) {
        for batch in self.batches where batch.ticket == ticket { batch.index = index }
    }

    /// The request with this ticket brought no index, so its batches will ask again.
    mutating func fail(_ ticket: UInt64) {
        for batch in self.batches where batch.ticket == ticket && batch.index == nil {
            batch.ticket = 0
        }
    }

    /// A batch that has its index keeps it, since a confirmed index stays valid under any later leader.
    mutating func failAll() {
        for batch in self.batches where batch.index == nil { batch.ticket = 0 }
    }

    mutating func answered(_ count: Int) { self.count -= count }

    /// Gives up the oldest batch, and returns the client of each of its unanswered reads.
    mutating func abandonFirst() -> [ClientID] {
        let clients = self.batches[0].items[self.batches[0].next...].map(\.client)
        self.count -= clients.count
        self.removeFirst()
        return clients
    }

    mutating func removeFirst() {
        let batch = self.batches.removeFirst()
        self.byteCount -= batch.bytes.count - Batch.lengthBytes * batch.items.count
        // Only a few small batches are kept for reuse, so that one burst does not hold its memory for ever.
        if self.spare.count < 4, batch.bytes.capacity <= 1 << 20 {
            batch.removeAll()
            self.spare.append(batch)
        }
    }
}
