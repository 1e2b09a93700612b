import Replication

/// Consumer groups. Texts and corner cases as in Redis 7.4.
extension CacheMachine {
    /// Redis puts names into its errors up to their first zero byte.
    static func error(_ parts: [[UInt8]]) -> CommandError {
        CommandError(parts.flatMap { $0.prefix { $0 != 0 } })
    }

    func noGroup(key: Int, group: Int, _ end: String = "") -> CommandError {
        Self.error([
            Array("NOGROUP No such key '".utf8), Array(self.arguments[key]), Array("' or consumer group '".utf8),
            Array(self.arguments[group]), Array("'\(end)".utf8),
        ])
    }

    /// The stream at the first word, and its group at the second.
    func streamAndGroup() throws(CommandError) -> (Aggregate, ConsumerGroup)? {
        guard let stream = try self.aggregate(self.arguments[0], .stream),
            let group = stream.group(self.arguments[1])
        else { return nil }
        return (stream, group)
    }

    private func activity(isActive: Bool) -> Consumer.Activity {
        self.isBeforeVersion9 ? .unrecorded : isActive ? .at(Int64(clamping: self.nowMilliseconds)) : .unchanged
    }

    /// A consumer reads or claims. It is created if it is new.
    @discardableResult
    func see(
        _ name: UnsafeRawBufferPointer, of group: ConsumerGroup, in stream: inout Aggregate, key: Int, isActive: Bool
    ) -> Consumer {
        let (consumer, isNew) = stream.consumer(
            name, of: group, now: self.nowMilliseconds, self.activity(isActive: isActive), self.nodes)
        if isNew { self.note(.stream, "xgroup-createconsumer", self.arguments[key]) }
        return consumer
    }

    /// A consumer has got nothing from the stream. No client is told: one that waits would wake itself for ever.
    func noteEmptyPoll(by name: UnsafeRawBufferPointer, of groupName: UnsafeRawBufferPointer, key: Int) {
        guard !self.isBeforeVersion9, var stream = try? self.aggregate(self.arguments[key], .stream),
            let group = stream.group(groupName)
        else { return }
        self.see(name, of: group, in: &stream, key: key, isActive: false)
        self.set(
            self.arguments[key], valueLength: stream.recordBytes, expiry: stream.expiry, form: .stream,
            keepsTrees: true, wakes: false, invalidates: false, fill: stream.write)
    }

    // MARK: XGROUP

    func xgroup(_ reply: inout ReplyBuffer) throws(CommandError) {
        if self.isWord(at: 0, "help") { return reply.lines(Self.groupHelp) }
        let unknown = Self.error([
            Array("ERR unknown subcommand or wrong number of arguments for '".utf8),
            Array(self.arguments[0].prefix(128)),
            Array("'. Try XGROUP HELP.".utf8),
        ])
        guard self.arguments.count >= 3 else { throw unknown }
        let isCreate = self.isWord(at: 0, "create")
        let isSet = self.isWord(at: 0, "setid")
        var makesStream = false
        var read: Int64?
        var at = 4
        while at < self.arguments.count {
            if isCreate, self.isWord(at: at, "mkstream") {
                makesStream = true
            } else if isCreate || isSet, self.isWord(at: at, "entriesread"), at + 1 < self.arguments.count {
                let number = try self.number(at: at + 1)
                guard number >= -1 else { throw CommandError("ERR value for ENTRIESREAD must be positive or -1") }
                read = number == -1 ? nil : number
                at += 1
            } else {
                throw unknown
            }
            at += 1
        }
        let (key, name) = (self.arguments[1], self.arguments[2])
        let old = try self.aggregate(key, .stream)
        guard old != nil || makesStream else {
            throw CommandError(
                "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically."
            )
        }
        var stream = old ?? Aggregate(.stream)
        let group = stream.group(name)
        let isDestroy = self.isWord(at: 0, "destroy")
        if group == nil, !isCreate, !isDestroy {
            throw Self.error([
                Array("NOGROUP No such consumer group '".utf8), Array(name), Array("' for key name '".utf8), Array(key),
                Array("'".utf8),
            ])
        }
        if isCreate || isSet {
            guard self.arguments.count >= 4 else { throw unknown }
            let isLast = self.arguments[3].elementsEqual([0x24])
            let id = isLast ? stream.head.last : isSet ? try self.intervalID(at: 3) : try self.id(at: 3)
            if isCreate {
                guard group == nil else { throw CommandError("BUSYGROUP Consumer Group name already exists") }
                var head = stream.head
                stream.set(ConsumerGroup(number: head.nextNumber, last: id, read: read), named: name, self.nodes)
                head.nextNumber &+= 1
                stream.setHead(head, self.nodes)
            } else if var group {
                group.last = id
                group.read = read
                stream.set(group, named: name, self.nodes)
            }
            reply.ok()
        } else if isDestroy {
            guard let group else { return reply.integer(0) }
            for kind in 2...5 as ClosedRange<UInt8> {
                stream.second.remove(stream.second.range(of: StreamKey.prefix(kind, group.number)), self.nodes)
            }
            stream.second.remove(StreamKey.group(name), self.nodes)
            reply.integer(1)
        } else {
            guard self.arguments.count == 4, var group else { throw unknown }
            if self.isWord(at: 0, "createconsumer") {
                guard stream.consumer(self.arguments[3], of: group) == nil else { return reply.integer(0) }
                _ = stream.consumer(
                    self.arguments[3], of: group, now: self.nowMilliseconds, self.activity(isActive: false), self.nodes)
                reply.integer(1)
            } else if self.isWord(at: 0, "delconsumer") {
                guard let consumer = stream.consumer(self.arguments[3], of: group) else { return reply.integer(0) }
                self.delete(consumer, named: self.arguments[3], of: &group, in: &stream)
                stream.set(group, named: name, self.nodes)
                reply.integer(Int64(clamping: consumer.pending))
            } else {
                throw unknown
            }
        }
        self.store(stream, at: key, wakes: isCreate || isSet || isDestroy)
    }

    /// XGROUP SETID takes `-` and `+` as well.
    private func intervalID(at position: Int) throws(CommandError) -> StreamID {
        if self.arguments[position].elementsEqual([0x2d]) { return .zero }
        if self.arguments[position].elementsEqual([0x2b]) { return .highest }
        return try self.id(at: position)
    }

    private func delete(
        _ consumer: Consumer, named name: UnsafeRawBufferPointer, of group: inout ConsumerGroup,
        in stream: inout Aggregate
    ) {
        let own = stream.second.range(of: StreamKey.prefix(5, group.number, consumer.number))
        var ids: [StreamID] = []
        stream.second.walk(own) { element, _ in
            ids.append(Aggregate.pendingID(element.key))
            return true
        }
        for id in ids { stream.second.remove(StreamKey.pending(group.number, id), self.nodes) }
        self.budget -= ids.count * Work.key
        stream.second.remove(stream.second.range(of: StreamKey.prefix(5, group.number, consumer.number)), self.nodes)
        stream.second.remove(StreamKey.name(group.number, consumer.number), self.nodes)
        stream.second.remove(StreamKey.consumer(group.number, name), self.nodes)
        group.pending &-= UInt64(ids.count)
    }

    private static let groupHelp: [StaticString] = [
        "XGROUP <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", "CREATE <key> <groupname> <id|$> [option]",
        "    Create a new consumer group. Options are:", "    * MKSTREAM",
        "      Create the empty stream if it does not exist.", "    * ENTRIESREAD entries_read",
        "      Set the group's entries_read counter (internal use).", "CREATECONSUMER <key> <groupname> <consumer>",
        "    Create a new consumer in the specified group.", "DELCONSUMER <key> <groupname> <consumer>",
        "    Remove the specified consumer.", "DESTROY <key> <groupname>", "    Remove the specified group.",
        "SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]",
        "    Set the current group ID and entries_read counter.", "HELP", "    Prints this help.",
    ]

    // MARK: XREADGROUP

    /// First the reply is made, then, if it can be kept, what it gives becomes pending.
    func xreadgroup(_ reply: inout ReplyBuffer) throws(CommandError) {
        let options = try self.readOptions(isGroup: true)
        let (name, consumer) = options.group!
        var found: [(key: Int, ids: [StreamID], isNew: Bool)] = []
        var empty: [Int] = []
        var parts = ReplyBuffer()
        for key in options.keys {
            let word = self.arguments[key + options.keys.count]
            guard let stream = try self.aggregate(self.arguments[key], .stream), let group = stream.group(name) else {
                throw Self.error([
                    Array("NOGROUP No such key '".utf8), Array(self.arguments[key]),
                    Array("' or consumer group '".utf8),
                    Array(name), Array("' in XREADGROUP with GROUP option".utf8),
                ])
            }
            if word.elementsEqual([0x24]) {
                throw CommandError(
                    "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set."
                )
            }
            // The highest ID of all means the same to Redis.
            let given: StreamID = word.elementsEqual([0x3e]) ? .highest : try self.id(at: key + options.keys.count)
            let isNew = given == .highest
            let after = isNew ? group.last : given
            let isTwice =
                isNew && found.contains { $0.isNew && self.arguments[$0.key].elementsEqual(self.arguments[key]) }
            guard !isTwice else { continue }
            let ids = self.deliver(
                stream, group, to: consumer, after: after, isNew: isNew, options.count, &parts, key: key)
            if !isNew || !ids.isEmpty { found.append((key, ids, isNew)) } else { empty.append(key) }
            try self.mustKeep(parts, count: 2)
        }
        for key in empty { self.noteEmptyPoll(by: consumer, of: name, key: key) }
        guard !found.isEmpty else { return reply.nullArray() }
        reply.entries(found.count)
        reply.bytes += parts.bytes
        try self.mustKeep(reply, count: 2)
        for (key, ids, isNew) in found {
            self.noteDelivery(of: ids, isNew: isNew, isAcknowledged: options.isAcknowledged, key: key, name, consumer)
        }
    }

    /// Writes the entries that a consumer gets of one stream: new ones, or its own pending ones, of which some may have been
    /// deleted.
    private func deliver(
        _ stream: Aggregate, _ group: ConsumerGroup, to consumer: UnsafeRawBufferPointer, after: StreamID, isNew: Bool,
        _ limit: Int, _ reply: inout ReplyBuffer, key: Int
    ) -> [StreamID] {
        var ids: [StreamID] = []
        var entries = ReplyBuffer()
        let first = after.next
        if isNew {
            let position = first.map { stream.position(from: $0) } ?? stream.count
            stream.first.walk(position..<position + min(limit, stream.count - position)) { entry, _ in
                ids.append(Aggregate.id(of: entry))
                self.write(entry, to: &entries)
                return entries.bytes.count <= self.maxWriteReplyBytes
            }
            if ids.isEmpty { return [] }
        } else if let first, let consumer = stream.consumer(consumer, of: group) {
            let all = stream.second.range(of: StreamKey.prefix(5, group.number, consumer.number))
            let start = StreamKey.pending(group.number, consumer.number, first).withUnsafeBytes {
                stream.second.find($0).position
            }
            stream.second.walk(start..<start + min(limit, all.upperBound - start)) { element, _ in
                let id = Aggregate.pendingID(element.key)
                ids.append(id)
                if let position = stream.position(of: id) {
                    self.write(stream, at: position, to: &entries)
                } else {
                    entries.array(2)
                    entries.bulk(id.text)
                    entries.nullArray()
                }
                return entries.bytes.count <= self.maxWriteReplyBytes
            }
        }
        reply.entry()
        reply.bulk(self.arguments[key])
        reply.array(ids.count)
        reply.bytes += entries.bytes
        return ids
    }

    private func noteDelivery(
        of ids: [StreamID], isNew: Bool, isAcknowledged: Bool, key: Int, _ name: UnsafeRawBufferPointer,
        _ consumerName: UnsafeRawBufferPointer
    ) {
        guard let record = self.lookup(self.arguments[key]) else { return }
        var stream = self.aggregate(record)
        guard var group = stream.group(name) else { return }
        let now = self.nowMilliseconds
        let consumer = self.see(consumerName, of: group, in: &stream, key: key, isActive: isNew && !isAcknowledged)
        let head = stream.head
        for id in ids {
            self.budget -= 2 * Work.key
            if isNew {
                if let read = group.read, !stream.hasGaps(from: id, head) {
                    group.read = read &+ 1
                } else if head.added > 0 {
                    group.read = stream.estimatedRead(to: id, head)
                }
                group.last = id
                guard !isAcknowledged else { continue }
                let entry = PendingEntry(consumer: consumer.number, time: now, deliveries: 1)
                stream.set(entry, id, old: stream.pending(id, of: group), of: &group, self.nodes)
            } else if let old = stream.pending(id, of: group), stream.position(of: id) != nil {
                let entry = PendingEntry(consumer: old.consumer, time: now, deliveries: old.deliveries &+ 1)
                stream.set(entry, id, old: old, of: &group, self.nodes)
            }
        }
        stream.set(group, named: name, self.nodes)
        self.store(stream, at: self.arguments[key], wakes: group.last < head.last)
    }
}
