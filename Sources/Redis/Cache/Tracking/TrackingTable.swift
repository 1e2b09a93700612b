import DequeModule

/// Which of a node's clients may remember which keys of one cache. Pure.
///
/// A key is entered when its read is *asked*. So no change between the read and its reply is missed, and `InvalidationQueue`
/// keeps the invalidation behind that reply.
package struct TrackingTable {
    package typealias Client = UInt64

    private struct Entry {
        var clients: Set<Client> = []
        /// Tells it from an earlier entry of the same key.
        let number: UInt64
    }

    /// About what the table takes for a key beside its name, and for each of its clients.
    private static let bytesPerKey = 192
    private static let bytesPerClient = 16

    private var entries: [[UInt8]: Entry] = [:]
    /// The oldest first. Those that have gone since are skipped.
    private var order: Deque<(key: [UInt8], number: UInt64)> = []
    private var lastNumber: UInt64 = 0
    /// Of the keys in `order` that have gone.
    private var goneBytes = 0
    /// Pairs of a key and a client.
    package private(set) var items = 0
    package private(set) var bytes = 0

    package init() {}

    package var count: Int { self.entries.count }

    package mutating func add(_ key: [UInt8], for client: Client) {
        if self.entries[key] == nil {
            self.lastNumber += 1
            self.entries[key] = Entry(number: self.lastNumber)
            self.order.append((key, self.lastNumber))
            self.bytes += Self.bytesPerKey + key.count
        }
        guard self.entries[key]!.clients.insert(client).inserted else { return }
        self.items += 1
        self.bytes += Self.bytesPerClient
    }

    /// Returns the clients that are to be told, in ascending order.
    package mutating func remove(_ key: [UInt8]) -> [Client] {
        guard let entry = self.entries.removeValue(forKey: key) else { return [] }
        self.items -= entry.clients.count
        self.bytes -= Self.bytesPerKey + key.count + entry.clients.count * Self.bytesPerClient
        self.goneBytes += Self.bytesPerKey + key.count
        if self.goneBytes > self.bytes {
            let entries = self.entries
            self.order.removeAll { entries[$0.key]?.number != $0.number }
            self.goneBytes = 0
        }
        return entry.clients.sorted()
    }

    /// The key that has been here the longest.
    package var oldest: [UInt8]? {
        mutating get {
            while let first = self.order.first, self.entries[first.key]?.number != first.number {
                self.order.removeFirst()
                self.goneBytes -= Self.bytesPerKey + first.key.count
            }
            return self.order.first?.key
        }
    }
}
