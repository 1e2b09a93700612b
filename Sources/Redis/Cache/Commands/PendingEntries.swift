import Replication

/// XACK, XPENDING, XCLAIM and XAUTOCLAIM: what consumers were given and have not acknowledged.
extension CacheMachine {
    func xack(_ reply: inout ReplyBuffer) throws(CommandError) {
        guard var (stream, group) = try self.streamAndGroup() else { return reply.integer(0) }
        for at in 2..<self.arguments.count { _ = try self.id(at: at) }
        var number: Int64 = 0
        for at in 2..<self.arguments.count {
            self.budget -= 2 * Work.key
            if stream.acknowledge(try self.id(at: at), of: &group, self.nodes) { number += 1 }
        }
        if number > 0 {
            stream.set(group, named: self.arguments[1], self.nodes)
            self.store(stream, at: self.arguments[0], wakes: false)
        }
        reply.integer(number)
    }

    func xpending(_ reply: inout ReplyBuffer) throws(CommandError) {
        let words = self.arguments.count
        guard words == 2 || (5...8).contains(words) else { throw .syntax }
        var idle: Int64 = 0
        var at = 2
        var interval: (first: StreamID, last: StreamID, count: Int64)?
        if words > 2 {
            if self.isWord(at: 2, "idle") {
                idle = try self.number(at: 3)
                guard words >= 7 else { throw .syntax }
                at = 4
            }
            let count = max(0, try self.number(at: at + 2))
            let first = try self.intervalID(at: at, isEnd: false)
            interval = (first, try self.intervalID(at: at + 1, isEnd: true), count)
        }
        guard let (stream, group) = try self.streamAndGroup() else { throw self.noGroup(key: 0, group: 1) }
        guard let interval else { return self.summarize(stream, group, &reply) }
        var prefix = StreamKey.prefix(4, group.number)
        if at + 3 < words {
            guard let consumer = stream.consumer(self.arguments[at + 3], of: group) else { return reply.array(0) }
            prefix = StreamKey.prefix(5, group.number, consumer.number)
        }
        func position(_ id: StreamID) -> Int {
            var key = StreamBytes()
            prefix.withUnsafeBytes { key.put($0) }
            key.put(id)
            return key.bytes.withUnsafeBytes { stream.second.find($0).position }
        }
        let end = interval.last.next.map(position) ?? stream.second.range(of: prefix).upperBound
        let start = position(interval.first)
        let now = self.readMilliseconds
        var found = ReplyBuffer()
        var number: Int64 = 0
        stream.second.walk(start..<max(start, end)) { element, _ in
            guard number < interval.count else { return false }
            self.budget -= Work.key
            let id = Aggregate.pendingID(element.key)
            guard let entry = stream.pending(id, of: group) else { return true }
            let age = Int64(clamping: now) - Int64(clamping: entry.time)
            guard idle == 0 || age >= idle else { return true }
            found.array(4)
            found.bulk(id.text)
            found.bulk(stream.name(of: entry.consumer, in: group))
            found.integer(max(0, age))
            found.integer(Int64(clamping: entry.deliveries))
            number += 1
            return !self.exceedsReplyLimit(found.bytes.count)
        }
        guard !self.exceedsReplyLimit(found.bytes.count) else { return self.refuseReply(&reply) }
        reply.array(Int(number))
        reply.bytes += found.bytes
    }

    private func summarize(_ stream: Aggregate, _ group: ConsumerGroup, _ reply: inout ReplyBuffer) {
        reply.array(4)
        reply.integer(Int64(clamping: group.pending))
        let range = stream.second.range(of: StreamKey.prefix(4, group.number))
        guard !range.isEmpty else {
            reply.null()
            reply.null()
            return reply.nullArray()
        }
        reply.bulk(Aggregate.pendingID(stream.second[range.lowerBound].key).text)
        reply.bulk(Aggregate.pendingID(stream.second[range.upperBound - 1].key).text)
        var consumers = ReplyBuffer()
        var number = 0
        stream.second.walk(stream.second.range(of: StreamKey.prefix(2, group.number))) { element, _ in
            let consumer = Aggregate.consumer(element.value)
            guard consumer.pending > 0 else { return true }
            consumers.array(2)
            consumers.bulk(UnsafeRawBufferPointer(rebasing: element.key.dropFirst(5)))
            consumers.bulk(Int64(clamping: consumer.pending))
            number += 1
            return true
        }
        reply.array(number)
        reply.bytes += consumers.bytes
    }

    private struct ClaimOptions {
        var time: UInt64
        var deliveries: UInt64?
        var forces = false
        var onlyIDs = false
        var last = StreamID.zero
    }

    private func claimOptions(from first: Int) throws(CommandError) -> ClaimOptions {
        let now = self.nowMilliseconds
        var options = ClaimOptions(time: now)
        var at = first
        while at < self.arguments.count {
            let hasMore = at + 1 < self.arguments.count
            if self.isWord(at: at, "force") {
                options.forces = true
            } else if self.isWord(at: at, "justid") {
                options.onlyIDs = true
            } else if hasMore, self.isWord(at: at, "idle") || self.isWord(at: at, "time") {
                let isIdle = self.isWord(at: at, "idle")
                at += 1
                guard let number = integer(self.arguments[at]) else {
                    throw CommandError("ERR Invalid \(isIdle ? "IDLE" : "TIME") option argument for XCLAIM")
                }
                // A time that cannot be means now.
                let time =
                    isIdle
                    ? Int64(clamping: now).subtractingReportingOverflow(number).partialValue
                    : self.timescale.steadyTime(ofSignedDate: number)
                options.time = time < 0 || time > Int64(clamping: now) ? now : UInt64(time)
            } else if hasMore, self.isWord(at: at, "retrycount") {
                at += 1
                guard let number = integer(self.arguments[at]) else {
                    throw CommandError("ERR Invalid RETRYCOUNT option argument for XCLAIM")
                }
                options.deliveries = number < 0 ? nil : UInt64(number)
            } else if hasMore, self.isWord(at: at, "lastid") {
                at += 1
                options.last = try self.id(at: at)
            } else {
                throw Self.error([
                    Array("ERR Unrecognized XCLAIM option '".utf8), Array(self.arguments[at]), Array("'".utf8),
                ])
            }
            at += 1
        }
        return options
    }

    /// Hands one pending entry to a consumer, with its reply.
    private func claim(
        _ id: StreamID, at position: Int, old: PendingEntry?, _ options: ClaimOptions,
        for name: UnsafeRawBufferPointer,
        _ stream: inout Aggregate, _ group: inout ConsumerGroup, _ reply: inout ReplyBuffer
    ) {
        if options.onlyIDs { reply.bulk(id.text) } else { self.write(stream, at: position, to: &reply) }
        let consumer = self.see(name, of: group, in: &stream, key: 0, isActive: true)
        let before = old?.deliveries ?? 0
        let deliveries = options.deliveries ?? (options.onlyIDs ? before : before &+ 1)
        let new = PendingEntry(consumer: consumer.number, time: options.time, deliveries: deliveries)
        stream.set(new, id, old: old, of: &group, self.nodes)
    }

    /// Asked before any is claimed. An ID may be given many times.
    private func fitReply(_ ids: [StreamID], of stream: Aggregate) -> Bool {
        var bytes = 0
        for id in ids where !self.exceedsReplyLimit(bytes) {
            guard let position = stream.position(of: id) else { continue }
            stream.first.walk(position..<position + 1) { entry, _ in
                bytes += entry.value.count
                return true
            }
        }
        self.chargeScript(bytes)
        return !self.exceedsReplyLimit(bytes)
    }

    func xclaim(_ reply: inout ReplyBuffer) throws(CommandError) {
        guard var (stream, group) = try self.streamAndGroup() else { throw self.noGroup(key: 0, group: 1) }
        guard let idle = integer(self.arguments[3]) else {
            throw CommandError("ERR Invalid min-idle-time argument for XCLAIM")
        }
        var ids: [StreamID] = []
        var at = 4
        while at < self.arguments.count, let id = try? self.id(at: at) {
            ids.append(id)
            at += 1
        }
        let options = try self.claimOptions(from: at)
        guard options.onlyIDs || self.fitReply(ids, of: stream) else { return self.refuseReply(&reply) }
        group.last = max(group.last, options.last)
        var entries = ReplyBuffer()
        var number = 0
        for id in ids {
            self.budget -= 4 * Work.key
            let old = stream.pending(id, of: group)
            guard let position = stream.position(of: id) else {
                _ = stream.acknowledge(id, of: &group, self.nodes)
                continue
            }
            guard old != nil || options.forces else { continue }
            if let old, idle > 0, Int64(clamping: self.nowMilliseconds) - Int64(clamping: old.time) < idle { continue }
            self.claim(id, at: position, old: old, options, for: self.arguments[2], &stream, &group, &entries)
            number += 1
        }
        reply.array(number)
        reply.bytes += entries.bytes
        stream.set(group, named: self.arguments[1], self.nodes)
        self.store(stream, at: self.arguments[0], wakes: false)
        if number == 0 { self.noteEmptyPoll(by: self.arguments[2], of: self.arguments[1], key: 0) }
    }

    func xautoclaim(_ reply: inout ReplyBuffer) throws(CommandError) {
        guard let idle = integer(self.arguments[3]) else {
            throw CommandError("ERR Invalid min-idle-time argument for XAUTOCLAIM")
        }
        let start = try self.intervalID(at: 4, isEnd: false)
        var count = 100
        var options = ClaimOptions(time: self.nowMilliseconds)
        var at = 5
        while at < self.arguments.count {
            if self.isWord(at: at, "count"), at + 1 < self.arguments.count {
                let number = try self.number(at: at + 1, from: 1, "ERR COUNT must be > 0")
                guard number <= Int64.max / 16 else { throw CommandError("ERR COUNT must be > 0") }
                count = Int(number)
                at += 1
            } else if self.isWord(at: at, "justid") {
                options.onlyIDs = true
            } else {
                throw .syntax
            }
            at += 1
        }
        guard var (stream, group) = try self.streamAndGroup() else { throw self.noGroup(key: 0, group: 1) }
        // As many are looked at as Redis looks at: ten times what is wanted.
        var attempts = count.multipliedReportingOverflow(by: 10).partialValue
        var next: StreamID? = start
        var entries = ReplyBuffer()
        var deleted: [StreamID] = []
        var number = 0
        let pending = StreamKey.prefix(4, group.number)
        func first(from id: StreamID) -> StreamID? {
            let position = StreamKey.pending(group.number, id).withUnsafeBytes { stream.second.find($0).position }
            guard position < stream.second.count else { return nil }
            let key = stream.second[position].key
            return key.starts(with: pending) ? Aggregate.pendingID(key) : nil
        }
        while let from = next, let id = first(from: from) {
            guard attempts > 0, count > 0, !self.exceedsReplyLimit(entries.bytes.count) else { break }
            attempts -= 1
            next = id.next
            self.budget -= 4 * Work.key
            guard let old = stream.pending(id, of: group) else { continue }
            guard let position = stream.position(of: id) else {
                _ = stream.acknowledge(id, of: &group, self.nodes)
                deleted.append(id)
                count -= 1
                continue
            }
            if idle > 0, Int64(clamping: self.nowMilliseconds) - Int64(clamping: old.time) < idle { continue }
            self.claim(id, at: position, old: old, options, for: self.arguments[2], &stream, &group, &entries)
            number += 1
            count -= 1
        }
        reply.array(3)
        reply.bulk((next.flatMap { first(from: $0) } ?? .zero).text)
        reply.array(number)
        reply.bytes += entries.bytes
        reply.array(deleted.count)
        for id in deleted { reply.bulk(id.text) }
        if number > 0 || !deleted.isEmpty {
            stream.set(group, named: self.arguments[1], self.nodes)
            self.store(stream, at: self.arguments[0], wakes: false)
        }
        if number == 0 { self.noteEmptyPoll(by: self.arguments[2], of: self.arguments[1], key: 0) }
    }
}
