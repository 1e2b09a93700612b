/// Streams as Redis has them in files and dumps: entries by the hundred, each hundred a listpack; then what is known of the
/// stream as a whole; then its groups, with what is pending.

/// Writes one from the elements of its trees (`StreamKey`).
struct RedisStreamWriter {
    /// `stream-node-max-entries`.
    private static let nodeEntries = 100
    private static let hasFieldsOfFirst: Int64 = 2

    private var count = 0
    private var written = 0
    private var first = StreamID.zero
    /// The listpack under way, with the ID and the fields of its first entry.
    private var node = Listpack()
    private var nodeID = StreamID.zero
    private var fields: [[UInt8]] = []
    private var head = StreamHead()
    private var groups: [Group] = []
    /// Where the group of a number is in `groups`, and which consumer of it has a number.
    private var places: [UInt32: Int] = [:]

    private struct Group {
        var name: [UInt8]
        var group: ConsumerGroup
        var consumers: [(name: [UInt8], consumer: Consumer)] = []
        var pending: [(id: StreamID, entry: PendingEntry)] = []
        /// By the consumer's number.
        var own: [UInt32: [StreamID]] = [:]
    }

    mutating func begin(tree: Int, count: Int, into dump: inout RedisDump) {
        guard tree == 0 else { return }
        self.count = count
        dump.put(length: (count + Self.nodeEntries - 1) / Self.nodeEntries)
    }

    mutating func put(_ element: TreeElement, ofTree tree: Int, into dump: inout RedisDump) {
        guard tree == 0 else { return self.take(element) }
        let id = Aggregate.id(of: element)
        var reader = StreamReader(element.value)
        let words = min(Int(reader.number(UInt32.self)), element.value.count) & ~1
        var (fields, values): ([[UInt8]], [UnsafeRawBufferPointer]) = ([], [])
        for _ in 0..<words / 2 {
            fields.append(Array(reader.counted()))
            values.append(reader.counted())
        }
        if self.written == 0 { self.first = id }
        if self.written % Self.nodeEntries == 0 {
            self.node = Listpack()
            self.nodeID = id
            self.fields = fields
            self.node.put(Int64(min(Self.nodeEntries, self.count - self.written)))
            self.node.put(0)
            self.node.put(Int64(fields.count))
            for field in fields { field.withUnsafeBytes { self.node.put($0) } }
            self.node.put(0)
        }
        let isAlike = fields == self.fields
        self.node.put(isAlike ? Self.hasFieldsOfFirst : 0)
        self.node.put(Int64(bitPattern: id.milliseconds &- self.nodeID.milliseconds))
        self.node.put(Int64(bitPattern: id.sequence &- self.nodeID.sequence))
        if !isAlike { self.node.put(Int64(fields.count)) }
        for (field, value) in zip(fields, values) {
            if !isAlike { field.withUnsafeBytes { self.node.put($0) } }
            self.node.put(value)
        }
        self.node.put(Int64(isAlike ? fields.count + 3 : 2 * fields.count + 4))
        self.written += 1
        if self.written % Self.nodeEntries == 0 || self.written == self.count {
            var key = StreamBytes()
            key.put(self.nodeID)
            dump.put(string: key.bytes)
            dump.put(string: self.node.sealed())
        }
    }

    /// Of the second tree: in the order of their keys, so that a group comes before what is its own.
    private mutating func take(_ element: TreeElement) {
        var key = StreamReader(element.key)
        let kind = key.number(UInt8.self)
        if element.key.isEmpty {
            self.head = StreamHead(element.value)
        } else if kind == 1 {
            let group = Aggregate.group(element.value)
            self.places[group.number] = self.groups.count
            self.groups.append(Group(name: Array(element.key.dropFirst()), group: group))
        } else if let at = self.places[key.number(UInt32.self)] {
            switch kind {
            case 2:
                let name = Array(element.key.dropFirst(5))
                self.groups[at].consumers.append((name, Aggregate.consumer(element.value)))
            case 4: self.groups[at].pending.append((key.id(), Aggregate.pending(element.value)))
            case 5: self.groups[at].own[key.number(UInt32.self), default: []].append(key.id())
            default: break
            }
        }
    }

    func end(_ timescale: Timescale, into dump: inout RedisDump) {
        dump.put(length: self.count)
        dump.put(self.head.last)
        dump.put(self.first)
        dump.put(self.head.highestDeleted)
        dump.put(number: UInt64(bitPattern: self.head.added))
        dump.put(length: self.groups.count)
        func put(_ id: StreamID) {
            var bytes = StreamBytes()
            bytes.put(id)
            for byte in bytes.bytes { dump.put(byte) }
        }
        for group in self.groups {
            dump.put(string: group.name)
            dump.put(group.group.last)
            dump.put(number: UInt64(bitPattern: group.group.read ?? -1))
            dump.put(length: group.pending.count)
            for (id, entry) in group.pending {
                put(id)
                dump.put(word: timescale.date(ofSteadyTime: entry.time))
                dump.put(number: entry.deliveries)
            }
            dump.put(length: group.consumers.count)
            for (name, consumer) in group.consumers {
                dump.put(string: name)
                dump.put(word: timescale.date(ofSteadyTime: consumer.seen))
                let own = group.own[consumer.number] ?? []
                dump.put(length: own.count)
                for id in own { put(id) }
            }
        }
    }
}

/// What a stream's bytes hold behind its entries.
struct RedisStreamTail {
    var head = StreamHead()
    var groups: [Group] = []

    struct Group {
        var name: [UInt8]
        var last: StreamID
        /// Nil: not known.
        var read: Int64?
        var consumers: [Consumer] = []
    }

    struct Consumer {
        var name: [UInt8]
        var seen: UInt64
        var active: Int64
        var pending: [(id: StreamID, time: UInt64, deliveries: UInt64)] = []
    }
}

extension RedisDump.Reader {
    /// Gives each entry with its fields and values, in the order of their IDs. Nil where the bytes are something else.
    /// - Parameter afterGroup: reads what a newer form has after each consumer group, and judges whether all its pending entries are
    ///   some consumer's.
    mutating func stream(
        _ kind: RedisKind, afterGroup: (inout Self, _ areOwned: Bool) -> Bool = { $1 },
        _ body: (StreamID, [[UInt8]]) -> Void
    ) -> RedisStreamTail? {
        guard let nodes = self.length() else { return nil }
        var (last, count) = (StreamID.zero, 0)
        for _ in 0..<nodes {
            guard let key = self.string(), key.count == StreamID.bytes,
                let words = self.string().flatMap(RedisDump.elements(ofListpack:)),
                var node = RedisStreamNode(key, words)
            else { return nil }
            while !node.isAtEnd {
                guard let (id, fields, isDeleted) = node.next() else { return nil }
                if isDeleted { continue }
                guard id > last else { return nil }
                last = id
                count = count + 1
                body(id, fields)
            }
        }
        return self.streamTail(kind, last, count, afterGroup)
    }

    private mutating func streamTail(
        _ kind: RedisKind, _ last: StreamID, _ count: Int, _ afterGroup: (inout Self, Bool) -> Bool
    ) -> RedisStreamTail? {
        var tail = RedisStreamTail()
        guard self.length() == count, let top = self.id(), top >= last else { return nil }
        tail.head.last = top
        tail.head.added = Int64(count)
        if kind != .oldestStream {
            guard self.id() != nil, let deleted = self.id(), let added = self.number(), Int64(exactly: added) != nil
            else {
                return nil
            }
            tail.head.highestDeleted = deleted
            tail.head.added = Int64(added)
        }
        guard let groups = self.length() else { return nil }
        for _ in 0..<groups {
            guard let (group, areOwned) = self.streamGroup(kind), afterGroup(&self, areOwned) else { return nil }
            tail.groups.append(group)
        }
        return tail
    }

    private mutating func streamGroup(_ kind: RedisKind) -> (RedisStreamTail.Group, areOwned: Bool)? {
        guard let name = self.string(), let last = self.id() else { return nil }
        var group = RedisStreamTail.Group(name: name, last: last)
        if kind != .oldestStream {
            guard let read = self.number() else { return nil }
            group.read = read == .max ? nil : Int64(clamping: read)
        }
        guard let count = self.length() else { return nil }
        var pending: [StreamID: (UInt64, UInt64)] = [:]
        for _ in 0..<count {
            guard let id = self.rawID(), let time = self.word(), let deliveries = self.number() else { return nil }
            pending[id] = (time, deliveries)
        }
        guard let consumers = self.length() else { return nil }
        for _ in 0..<consumers {
            guard let name = self.string(), let seen = self.word(),
                let active = kind == .newestStream ? self.word() : seen,
                let own = self.length()
            else { return nil }
            var consumer = RedisStreamTail.Consumer(name: name, seen: seen, active: Int64(bitPattern: active))
            for _ in 0..<own {
                guard let id = self.rawID(), let (time, deliveries) = pending.removeValue(forKey: id) else {
                    return nil
                }
                consumer.pending.append((id, time, deliveries))
            }
            group.consumers.append(consumer)
        }
        return (group, pending.isEmpty)
    }

    private mutating func rawID() -> StreamID? {
        self.take(StreamID.bytes).map {
            var reader = StreamReader($0)
            return reader.id()
        }
    }
}

/// The words of one of a stream's listpacks.
private struct RedisStreamNode {
    private let id: StreamID
    private let words: [[UInt8]]
    private var at = 0
    private var fields: ArraySlice<[UInt8]> = []

    init?(_ key: [UInt8], _ words: [[UInt8]]) {
        self.id = key.withUnsafeBytes {
            var reader = StreamReader($0)
            return reader.id()
        }
        self.words = words
        guard self.number() != nil, self.number() != nil, let count = self.number(),
            let fields = self.take(count), self.number() == 0
        else { return nil }
        self.fields = fields
    }

    var isAtEnd: Bool { self.at == self.words.count }

    mutating func next() -> (StreamID, [[UInt8]], isDeleted: Bool)? {
        guard let flags = self.number(), let milliseconds = self.number(), let sequence = self.number() else {
            return nil
        }
        let id = StreamID(
            milliseconds: self.id.milliseconds &+ UInt64(bitPattern: milliseconds),
            sequence: self.id.sequence &+ UInt64(bitPattern: sequence))
        var entry: [[UInt8]] = []
        if flags & 2 != 0 {
            guard let values = self.take(Int64(self.fields.count)) else { return nil }
            for (field, value) in zip(self.fields, values) { entry += [field, value] }
        } else {
            guard let count = self.number(), count < 1 << 32, let words = self.take(2 * count) else { return nil }
            entry = Array(words)
        }
        return self.number() == nil ? nil : (id, entry, flags & 1 != 0)
    }

    private mutating func number() -> Int64? {
        guard self.at < self.words.count else { return nil }
        defer { self.at += 1 }
        return self.words[self.at].withUnsafeBytes { integer($0) }
    }

    private mutating func take(_ count: Int64) -> ArraySlice<[UInt8]>? {
        guard count >= 0, count <= Int64(self.words.count - self.at) else { return nil }
        defer { self.at += Int(count) }
        return self.words[self.at..<self.at + Int(count)]
    }
}

extension CacheMachine {
    /// A stream of its own from what Redis has of it. Nil where the bytes are something else.
    func stream(_ kind: RedisKind, _ dump: inout RedisDump.Reader) -> Aggregate? {
        var stream = Aggregate(.stream)
        let tail = dump.stream(kind) { id, fields in
            var (key, value) = (StreamBytes(), StreamBytes())
            key.put(id)
            value.put(UInt32(fields.count))
            for field in fields { field.withUnsafeBytes { value.putCounted($0) } }
            key.bytes.withUnsafeBytes { key in
                value.bytes.withUnsafeBytes { stream.first.appendEntry(key, $0, self.nodes) }
            }
        }
        guard let tail else {
            stream.drop(self.nodes)
            return nil
        }
        stream.setHead(tail.head, self.nodes)
        for group in tail.groups { self.put(group, kind, into: &stream) }
        return stream
    }

    private func put(_ said: RedisStreamTail.Group, _ kind: RedisKind, into stream: inout Aggregate) {
        var head = stream.head
        var group = ConsumerGroup(number: head.nextNumber, last: said.last, read: said.read)
        if kind == .oldestStream { group.read = stream.estimatedRead(to: said.last, head) }
        head.nextNumber &+= 1
        stream.setHead(head, self.nodes)
        for consumer in said.consumers {
            let seen = self.timescale.steadyTime(ofDate: consumer.seen)
            let active = self.timescale.steadyTime(ofSignedDate: consumer.active)
            let activity: Consumer.Activity = self.isBeforeVersion9 ? .unrecorded : .at(active)
            let number = consumer.name.withUnsafeBytes {
                stream.consumer($0, of: group, now: seen, activity, self.nodes).0.number
            }
            for (id, date, deliveries) in consumer.pending {
                let time = self.timescale.steadyTime(ofDate: date)
                let entry = PendingEntry(consumer: number, time: time, deliveries: deliveries)
                stream.set(entry, id, old: nil, of: &group, self.nodes)
            }
        }
        said.name.withUnsafeBytes { stream.set(group, named: $0, self.nodes) }
    }
}
