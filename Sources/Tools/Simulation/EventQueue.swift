import Replication

/// What is to happen, by time; of equal times what was asked for first. A binary heap: O(log n) both ways.
struct EventQueue<Event> {
    /// It names its event by a slot, as events are costly to copy.
    private struct Item {
        var time: Nanoseconds
        var order: UInt64
        var slot: Int

        @inline(__always)
        static func isBefore(_ a: Item, _ b: Item) -> Bool { a.time != b.time ? a.time < b.time : a.order < b.order }
    }

    private var items: [Item] = []
    private var slots: [Event?] = []
    private var freeSlots: [Int] = []
    private var order: UInt64 = 0

    var isEmpty: Bool { self.items.isEmpty }

    mutating func add(_ event: Event, at time: Nanoseconds) {
        let slot = self.freeSlots.popLast() ?? self.slots.count
        if slot == self.slots.count { self.slots.append(event) } else { self.slots[slot] = event }
        self.order += 1
        self.items.append(Item(time: time, order: self.order, slot: slot))
        var child = self.items.count - 1
        while child > 0 {
            let parent = (child - 1) / 2
            guard Item.isBefore(self.items[child], self.items[parent]) else { return }
            self.items.swapAt(child, parent)
            child = parent
        }
    }

    mutating func removeFirst() -> (time: Nanoseconds, event: Event)? {
        guard !self.items.isEmpty else { return nil }
        self.items.swapAt(0, self.items.count - 1)
        let first = self.items.removeLast()
        var parent = 0
        while true {
            var least = parent
            for child in 2 * parent + 1..<2 * parent + 3 where child < self.items.count {
                if Item.isBefore(self.items[child], self.items[least]) { least = child }
            }
            guard least != parent else { break }
            self.items.swapAt(parent, least)
            parent = least
        }
        self.freeSlots.append(first.slot)
        return (first.time, self.slots[first.slot].take()!)
    }
}
