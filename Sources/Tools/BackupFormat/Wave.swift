/// Objects that are transferred at once, and so are in memory together.
package enum Wave {
    /// At most this many chunks, batches or packs are transferred at once.
    package static let maxObjects = 32
    /// Small ones share objects.
    package static let maxChunks = maxObjects * ChunkObject.maxMembers
    /// A larger object is a wave by itself.
    package static let maxBytes = 32 << 20

    /// Keeps the order.
    package static func split<Item>(_ items: [Item], atMost count: Int = Self.maxObjects, bytes: (Item) -> Int)
        -> [[Item]]
    {
        var waves: [[Item]] = []
        var room = 0
        for item in items {
            if waves.last?.count ?? count == count || bytes(item) > room {
                waves.append([])
                room = Self.maxBytes
            }
            waves[waves.count - 1].append(item)
            room -= bytes(item)
        }
        return waves
    }
}
