/// Objects that are transferred at once, and so are in memory together.
package enum Wave {
    package static let maxObjects = 32
    /// A larger object is a wave by itself.
    package static let maxBytes = 32 << 20

    /// Keeps the order.
    package static func split<Item>(_ items: [Item], bytes: (Item) -> Int) -> [[Item]] {
        var waves: [[Item]] = []
        var room = 0
        for item in items {
            if waves.last?.count ?? Self.maxObjects == Self.maxObjects || bytes(item) > room {
                waves.append([])
                room = Self.maxBytes
            }
            waves[waves.count - 1].append(item)
            room -= bytes(item)
        }
        return waves
    }
}
