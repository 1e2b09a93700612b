import Replication

/// XINFO. Texts and corner cases as in Redis 7.4; the numbers of its radix tree are those of a fresh stream.
extension CacheMachine {
    func xinfo(_ reply: inout ReplyBuffer) throws(CommandError) {
        if self.isWord(at: 0, "help") { return reply.lines(Self.streamHelp) }
        let unknown = CommandError(
            Array("ERR unknown subcommand or wrong number of arguments for '".utf8)
                + self.arguments[0].prefix(128).prefix { $0 != 0 } + Array("'. Try XINFO HELP.".utf8))
        guard self.arguments.count >= 2 else { throw unknown }
        guard let stream = try self.aggregate(self.arguments[1], .stream) else { throw .noSuchKey }
        if self.isWord(at: 0, "consumers"), self.arguments.count == 3 {
            guard let group = stream.group(self.arguments[2]) else {
                throw CommandError(
                    Array("NOGROUP No such consumer group '".utf8) + self.arguments[2].prefix { $0 != 0 }
                        + Array("' for key name '".utf8) + self.arguments[1].prefix { $0 != 0 } + Array("'".utf8))
            }
            self.describeConsumers(of: group, stream, &reply)
        } else if self.isWord(at: 0, "groups"), self.arguments.count == 2 {
            let groups = stream.second.range(of: StreamKey.prefix(1))
            reply.array(groups.count)
            stream.second.walk(groups) { element, _ in
                self.describe(element, stream, &reply)
                return true
            }
        } else if self.isWord(at: 0, "stream") {
            try self.describe(stream, unknown, &reply)
        } else {
            throw unknown
        }
    }

    private func describeConsumers(of group: ConsumerGroup, _ stream: Aggregate, _ reply: inout ReplyBuffer) {
        let consumers = stream.second.range(of: StreamKey.prefix(2, group.number))
        let now = Int64(clamping: self.readMilliseconds)
        reply.array(consumers.count)
        stream.second.walk(consumers) { element, _ in
            let consumer = Aggregate.consumer(element.value)
            reply.map(self.isBeforeVersion9 ? 3 : 4)
            reply.bulk("name")
            reply.bulk(UnsafeRawBufferPointer(rebasing: element.key.dropFirst(5)))
            reply.bulk("pending")
            reply.integer(Int64(clamping: consumer.pending))
            reply.bulk("idle")
            reply.integer(max(0, now - Int64(clamping: consumer.seen)))
            if !self.isBeforeVersion9 {
                reply.bulk("inactive")
                reply.integer(consumer.activeTime < 0 ? Consumer.never : max(0, now - consumer.activeTime))
            }
            return true
        }
    }

    private func describe(_ element: TreeElement, _ stream: Aggregate, _ reply: inout ReplyBuffer) {
        let group = Aggregate.group(element.value)
        reply.map(6)
        reply.bulk("name")
        reply.bulk(UnsafeRawBufferPointer(rebasing: element.key.dropFirst()))
        reply.bulk("consumers")
        reply.integer(Int64(stream.second.range(of: StreamKey.prefix(2, group.number)).count))
        reply.bulk("pending")
        reply.integer(Int64(clamping: group.pending))
        self.describeProgress(of: group, stream, &reply)
    }

    private func describeProgress(of group: ConsumerGroup, _ stream: Aggregate, _ reply: inout ReplyBuffer) {
        let head = stream.head
        reply.bulk("last-delivered-id")
        reply.bulk(group.last.text)
        reply.bulk("entries-read")
        if let read = group.read { reply.integer(read) } else { reply.null() }
        reply.bulk("lag")
        let isKnown = group.read != nil && !stream.hasGaps(from: group.last, head)
        if head.added == 0 {
            reply.integer(0)
        } else if let read = isKnown ? group.read : stream.estimatedRead(to: group.last, head) {
            reply.integer(head.added &- read)
        } else {
            reply.null()
        }
    }

    private func describe(
        _ stream: Aggregate, _ unknown: CommandError, _ reply: inout ReplyBuffer
    ) throws(CommandError) {
        let isFull = self.arguments.count > 2
        var count = 10
        if isFull {
            guard self.isWord(at: 2, "full"), self.arguments.count == 3 || self.arguments.count == 5 else {
                throw unknown
            }
            if self.arguments.count == 5 {
                guard self.isWord(at: 3, "count") else { throw unknown }
                let number = try self.number(at: 4)
                count = number < 0 ? 10 : number == 0 ? .max : Int(number)
            }
        }
        let head = stream.head
        let nodes = (stream.count + 99) / 100
        reply.map(isFull ? 9 : 10)
        reply.bulk("length")
        reply.integer(Int64(stream.count))
        reply.bulk("radix-tree-keys")
        reply.integer(Int64(nodes))
        reply.bulk("radix-tree-nodes")
        reply.integer(Int64(nodes + 1))
        reply.bulk("last-generated-id")
        reply.bulk(head.last.text)
        reply.bulk("max-deleted-entry-id")
        reply.bulk(head.highestDeleted.text)
        reply.bulk("entries-added")
        reply.integer(head.added)
        reply.bulk("recorded-first-entry-id")
        reply.bulk(stream.firstID.text)
        let groups = stream.second.range(of: StreamKey.prefix(1))
        if isFull {
            reply.bulk("entries")
            reply.array(min(count, stream.count))
            stream.first.walk(0..<min(count, stream.count)) { entry, _ in
                self.write(entry, to: &reply)
                return !self.exceedsReplyLimit(reply.bytes.count - self.long.start)
            }
            reply.bulk("groups")
            reply.array(groups.count)
            stream.second.walk(groups) { element, _ in
                self.describeWhole(element, stream, limit: count, &reply)
                return !self.exceedsReplyLimit(reply.bytes.count - self.long.start)
            }
            if self.exceedsReplyLimit(reply.bytes.count - self.long.start) { self.refuseReply(&reply) }
        } else {
            reply.bulk("groups")
            reply.integer(Int64(groups.count))
            reply.bulk("first-entry")
            if stream.first.isEmpty { reply.null() } else { self.write(stream, at: 0, to: &reply) }
            reply.bulk("last-entry")
            if stream.first.isEmpty { reply.null() } else { self.write(stream, at: stream.count - 1, to: &reply) }
        }
    }

    /// A group with its pending entries and its consumers.
    private func describeWhole(_ element: TreeElement, _ stream: Aggregate, limit: Int, _ reply: inout ReplyBuffer) {
        let group = Aggregate.group(element.value)
        reply.map(7)
        reply.bulk("name")
        reply.bulk(UnsafeRawBufferPointer(rebasing: element.key.dropFirst()))
        self.describeProgress(of: group, stream, &reply)
        reply.bulk("pel-count")
        reply.integer(Int64(clamping: group.pending))
        reply.bulk("pending")
        self.describePending(StreamKey.prefix(4, group.number), of: group, stream, limit, names: true, &reply)
        reply.bulk("consumers")
        let consumers = stream.second.range(of: StreamKey.prefix(2, group.number))
        reply.array(consumers.count)
        stream.second.walk(consumers) { element, _ in
            let consumer = Aggregate.consumer(element.value)
            reply.map(self.isBeforeVersion9 ? 4 : 5)
            reply.bulk("name")
            reply.bulk(UnsafeRawBufferPointer(rebasing: element.key.dropFirst(5)))
            reply.bulk("seen-time")
            reply.integer(Int64(clamping: self.timescale.date(ofSteadyTime: consumer.seen)))
            if !self.isBeforeVersion9 {
                reply.bulk("active-time")
                let active = consumer.activeTime
                reply.integer(active < 0 ? active : Int64(self.timescale.date(ofSteadyTime: UInt64(active))))
            }
            reply.bulk("pel-count")
            reply.integer(Int64(clamping: consumer.pending))
            reply.bulk("pending")
            let own = StreamKey.prefix(5, group.number, consumer.number)
            self.describePending(own, of: group, stream, limit, names: false, &reply)
            return !self.exceedsReplyLimit(reply.bytes.count - self.long.start)
        }
    }

    private func describePending(
        _ prefix: [UInt8], of group: ConsumerGroup, _ stream: Aggregate, _ limit: Int, names: Bool,
        _ reply: inout ReplyBuffer
    ) {
        let range = stream.second.range(of: prefix)
        let count = min(limit, range.count)
        reply.array(count)
        stream.second.walk(range.lowerBound..<range.lowerBound + count) { element, _ in
            let id = Aggregate.pendingID(element.key)
            let entry = stream.pending(id, of: group) ?? PendingEntry(consumer: 0, time: 0, deliveries: 0)
            reply.array(names ? 4 : 3)
            reply.bulk(id.text)
            if names { reply.bulk(stream.name(of: entry.consumer, in: group)) }
            reply.integer(Int64(clamping: self.timescale.date(ofSteadyTime: entry.time)))
            reply.integer(Int64(clamping: entry.deliveries))
            return !self.exceedsReplyLimit(reply.bytes.count - self.long.start)
        }
    }

    private static let streamHelp: [StaticString] = [
        "XINFO <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", "CONSUMERS <key> <groupname>",
        "    Show consumers of <groupname>.", "GROUPS <key>", "    Show the stream consumer groups.",
        "STREAM <key> [FULL [COUNT <count>]", "    Show information about the stream.", "HELP",
        "    Prints this help.",
    ]
}
