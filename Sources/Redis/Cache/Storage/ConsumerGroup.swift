import Replication

/// A consumer group of a stream, as it stands in the stream's second tree (`StreamKey`).
struct ConsumerGroup {
    var number: UInt32
    /// The last entry that was given to a consumer.
    var last = StreamID.zero
    /// Entries that the group has read of all there ever were; nil: not known.
    var read: Int64?
    var pending: UInt64 = 0
}

struct Consumer {
    var number: UInt32
    /// When it last tried to read or claim. Before version 9, when it last succeeded.
    var seen: UInt64
    var pending: UInt64 = 0
    /// When an entry last became pending for it, or `never`. Nil until a command of version 9 has seen it.
    var active: Int64?

    static let never: Int64 = -1

    var activeTime: Int64 { self.active ?? Int64(clamping: self.seen) }

    /// What a command records in `active`.
    enum Activity {
        case unrecorded, unchanged
        case at(Int64)
    }
}

/// An entry that was given to a consumer, who has not acknowledged it.
struct PendingEntry {
    var consumer: UInt32
    var time: UInt64
    var deliveries: UInt64
}

/// Groups, consumers and what is pending, in the second tree.
extension Aggregate {
    func group(_ name: UnsafeRawBufferPointer) -> ConsumerGroup? {
        self.second.value(of: StreamKey.group(name)).map(Self.group)
    }

    static func group(_ value: UnsafeRawBufferPointer) -> ConsumerGroup {
        var reader = StreamReader(value)
        var group = ConsumerGroup(number: reader.number(UInt32.self))
        group.last = reader.id()
        let read = reader.number(Int64.self)
        group.read = read == -1 ? nil : read
        group.pending = reader.number(UInt64.self)
        return group
    }

    mutating func set(_ group: ConsumerGroup, named name: UnsafeRawBufferPointer, _ nodes: TreeNodes) {
        var value = StreamBytes()
        value.put(group.number)
        value.put(group.last)
        value.put(group.read ?? -1)
        value.put(group.pending)
        self.second.set(StreamKey.group(name), value.bytes, nodes)
    }

    func consumer(_ name: UnsafeRawBufferPointer, of group: ConsumerGroup) -> Consumer? {
        self.second.value(of: StreamKey.consumer(group.number, name)).map(Self.consumer)
    }

    static func consumer(_ value: UnsafeRawBufferPointer) -> Consumer {
        var reader = StreamReader(value)
        var consumer = Consumer(number: reader.number(UInt32.self), seen: reader.number(UInt64.self))
        consumer.pending = reader.number(UInt64.self)
        if !reader.isAtEnd { consumer.active = reader.number(Int64.self) }
        return consumer
    }

    mutating func set(
        _ consumer: Consumer, named name: UnsafeRawBufferPointer, of group: ConsumerGroup, _ nodes: TreeNodes
    ) {
        var value = StreamBytes()
        value.put(consumer.number)
        value.put(consumer.seen)
        value.put(consumer.pending)
        if let active = consumer.active { value.put(active) }
        self.second.set(StreamKey.consumer(group.number, name), value.bytes, nodes)
    }

    /// The consumer of this name, seen now; a new one where there is none.
    mutating func consumer(
        _ name: UnsafeRawBufferPointer, of group: ConsumerGroup, now: UInt64, _ activity: Consumer.Activity,
        _ nodes: TreeNodes
    ) -> (Consumer, isNew: Bool) {
        let old = self.consumer(name, of: group)
        var consumer = old ?? Consumer(number: 0, seen: now)
        if old == nil {
            var head = self.head
            consumer.number = head.nextNumber
            head.nextNumber &+= 1
            self.setHead(head, nodes)
            self.second.set(StreamKey.name(group.number, consumer.number), Array(name), nodes)
        }
        switch activity {
        case .unrecorded: break
        case .unchanged: consumer.active = old?.activeTime ?? Consumer.never
        case .at(let time): consumer.active = time
        }
        consumer.seen = now
        self.set(consumer, named: name, of: group, nodes)
        return (consumer, old == nil)
    }

    func name(of consumer: UInt32, in group: ConsumerGroup) -> [UInt8] {
        self.second.value(of: StreamKey.name(group.number, consumer)).map { Array($0) } ?? []
    }

    func pending(_ id: StreamID, of group: ConsumerGroup) -> PendingEntry? {
        self.second.value(of: StreamKey.pending(group.number, id)).map(Self.pending)
    }

    static func pending(_ value: UnsafeRawBufferPointer) -> PendingEntry {
        var reader = StreamReader(value)
        return PendingEntry(
            consumer: reader.number(UInt32.self), time: reader.number(UInt64.self),
            deliveries: reader.number(UInt64.self))
    }

    /// The ID in a key of a pending entry, which is its end.
    static func pendingID(_ key: UnsafeRawBufferPointer) -> StreamID {
        var reader = StreamReader(UnsafeRawBufferPointer(rebasing: key.suffix(StreamID.bytes)))
        return reader.id()
    }

    /// Makes an entry pending, or hands it to another consumer; `old`: as it was.
    mutating func set(
        _ entry: PendingEntry, _ id: StreamID, old: PendingEntry?, of group: inout ConsumerGroup, _ nodes: TreeNodes
    ) {
        if let old, old.consumer != entry.consumer { self.take(id, from: old.consumer, of: group, nodes) }
        if old?.consumer != entry.consumer {
            self.second.set(StreamKey.pending(group.number, entry.consumer, id), [], nodes)
            self.count(1, of: entry.consumer, in: group, nodes)
        }
        if old == nil { group.pending &+= 1 }
        var value = StreamBytes()
        value.put(entry.consumer)
        value.put(entry.time)
        value.put(entry.deliveries)
        self.second.set(StreamKey.pending(group.number, id), value.bytes, nodes)
    }

    /// Whether the entry was pending.
    mutating func acknowledge(_ id: StreamID, of group: inout ConsumerGroup, _ nodes: TreeNodes) -> Bool {
        guard let entry = self.pending(id, of: group) else { return false }
        self.second.remove(StreamKey.pending(group.number, id), nodes)
        self.take(id, from: entry.consumer, of: group, nodes)
        group.pending &-= 1
        return true
    }

    private mutating func take(_ id: StreamID, from consumer: UInt32, of group: ConsumerGroup, _ nodes: TreeNodes) {
        self.second.remove(StreamKey.pending(group.number, consumer, id), nodes)
        self.count(-1, of: consumer, in: group, nodes)
    }

    private mutating func count(_ change: Int64, of consumer: UInt32, in group: ConsumerGroup, _ nodes: TreeNodes) {
        let name = self.name(of: consumer, in: group)
        name.withUnsafeBytes { name in
            guard var consumer = self.consumer(name, of: group) else { return }
            consumer.pending = UInt64(bitPattern: Int64(bitPattern: consumer.pending) &+ change)
            self.set(consumer, named: name, of: group, nodes)
        }
    }

    /// Entries read by whoever has read up to `id`, where that can be told.
    func estimatedRead(to id: StreamID, _ head: StreamHead) -> Int64? {
        if head.added == 0 { return 0 }
        if self.first.isEmpty, id <= head.last { return head.added }
        if id == head.last { return head.added }
        if id > head.last { return nil }
        let first = self.firstID
        guard head.highestDeleted == .zero || head.highestDeleted < first else { return nil }
        if id < first { return head.added &- Int64(self.count) }
        return id == first ? head.added &- Int64(self.count) &+ 1 : nil
    }

    /// Whether an entry from `id` on may have been deleted out of the middle.
    func hasGaps(from id: StreamID, _ head: StreamHead) -> Bool {
        !self.first.isEmpty && head.highestDeleted != .zero && self.firstID <= head.highestDeleted
            && id <= head.highestDeleted
    }
}
