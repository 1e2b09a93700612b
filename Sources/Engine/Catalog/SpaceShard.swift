package import Replication

/// Makes a `Space` one part of a sharded cache (docs/decisions/0049-sharded-caches.md).
package struct SpaceShard: Equatable, Sendable {
    package static let maxCount = 64
    private static let slotCount = 16384

    /// The first shard's group.
    package let parent: GroupID
    package let slots: Range<Int>

    /// - Parameter position: from 0.
    init(_ position: Int, of count: Int, parent: GroupID) {
        self.parent = parent
        self.slots = position * Self.slotCount / count..<(position + 1) * Self.slotCount / count
    }

    /// u64 parent, u16 first slot, u16 end of the slots.
    func encode(into out: inout FieldWriter) {
        out.put(self.parent.rawValue)
        out.put(UInt16(self.slots.lowerBound))
        out.put(UInt16(self.slots.upperBound))
    }

    init?(_ reader: inout FieldReader) {
        guard let parent = reader.take(UInt64.self), let first = reader.take(UInt16.self),
            let end = reader.take(UInt16.self),
            first < end, end <= Self.slotCount
        else { return nil }
        self.parent = GroupID(rawValue: parent)
        self.slots = Int(first)..<Int(end)
    }
}
