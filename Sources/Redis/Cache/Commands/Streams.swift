import Replication

extension CommandTable {
    static let streams: [CommandSpec] = [
        CommandSpec(.xadd, "xadd", -5, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.xrange, "xrange", -4, .read, keys: (1, 1, 1)),
        CommandSpec(.xrevrange, "xrevrange", -4, .read, keys: (1, 1, 1)),
        CommandSpec(.xlen, "xlen", 2, .read, keys: (1, 1, 1)),
        CommandSpec(.xread, "xread", -4, .read),
        CommandSpec(.xreadgroup, "xreadgroup", -7, .write),
        CommandSpec(.xgroup, "xgroup", -2, .write, grows: true, keys: (2, 2, 1)),
        CommandSpec(.xsetid, "xsetid", -3, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.xack, "xack", -4, .write, keys: (1, 1, 1)),
        CommandSpec(.xpending, "xpending", -3, .read, keys: (1, 1, 1)),
        CommandSpec(.xclaim, "xclaim", -6, .write, keys: (1, 1, 1)),
        CommandSpec(.xautoclaim, "xautoclaim", -6, .write, keys: (1, 1, 1)),
        CommandSpec(.xinfo, "xinfo", -2, .read, keys: (2, 2, 1)),
        CommandSpec(.xdel, "xdel", -3, .write, keys: (1, 1, 1)),
        CommandSpec(.xtrim, "xtrim", -4, .write, keys: (1, 1, 1)),
    ]
}

/// Streams. Texts and corner cases as in Redis 7.0.15; consumer groups have a file of their own.
extension CacheMachine {
    private static let invalidID = CommandError("ERR Invalid stream ID specified as stream command argument")

    // MARK: IDs

    private func number(_ text: UnsafeRawBufferPointer) -> UInt64? {
        if let value = integer(text) { return value < 0 ? nil : UInt64(value) }
        return text.isEmpty || text.first == 0 && !self.isBeforeVersion5 ? nil : self.cursor(text)
    }

    /// An ID, and whether its sequence was given. `missing`: the sequence where there is none. `isOpen`: `ms-*` is allowed.
    private func parseID(
        _ text: UnsafeRawBufferPointer, missing: UInt64 = 0, isOpen: Bool = false
    ) throws(CommandError) -> (StreamID, hasSequence: Bool) {
        guard text.count < 128 else { throw Self.invalidID }
        guard let dash = text.firstIndex(of: 0x2d) else {
            guard let milliseconds = self.number(text) else { throw Self.invalidID }
            return (StreamID(milliseconds: milliseconds, sequence: missing), true)
        }
        let sequence = UnsafeRawBufferPointer(rebasing: text[(dash + 1)...])
        guard text.count > 1, let milliseconds = self.number(UnsafeRawBufferPointer(rebasing: text[..<dash])) else {
            throw Self.invalidID
        }
        if isOpen, sequence.elementsEqual([0x2a]) { return (StreamID(milliseconds: milliseconds), false) }
        guard let sequence = self.number(sequence) else { throw Self.invalidID }
        return (StreamID(milliseconds: milliseconds, sequence: sequence), true)
    }

    func id(at position: Int) throws(CommandError) -> StreamID { try self.parseID(self.arguments[position]).0 }

    /// An end of an interval: `-` and `+` are its widest, `(` leaves the ID itself out.
    func intervalID(at position: Int, isEnd: Bool) throws(CommandError) -> StreamID {
        let text = self.arguments[position]
        if text.elementsEqual([0x2d]) { return .zero }
        if text.elementsEqual([0x2b]) { return .highest }
        let isOut = text.count > 1 && text[0] == 0x28
        let id = try self.parseID(
            isOut ? UnsafeRawBufferPointer(rebasing: text.dropFirst()) : text, missing: isEnd ? .max : 0
        ).0
        guard isOut else { return id }
        guard let other = isEnd ? id.previous : id.next else {
            throw CommandError("ERR invalid \(isEnd ? "end" : "start") ID for the interval")
        }
        return other
    }

    // MARK: Replies

    func write(_ stream: Aggregate, at position: Int, to reply: inout ReplyBuffer) {
        stream.first.walk(position..<position + 1) { entry, _ in
            self.write(entry, to: &reply)
            return true
        }
    }

    func write(_ entry: TreeElement, to reply: inout ReplyBuffer) {
        reply.array(2)
        reply.bulk(Aggregate.id(of: entry).text)
        var reader = StreamReader(entry.value)
        let words = Int(reader.number(UInt32.self))
        reply.array(words)
        for _ in 0..<words { reply.bulk(reader.counted()) }
    }

    // MARK: Writes

    private enum Trimming {
        case none
        case length(Int64)
        case from(StreamID)
    }

    private struct TrimOptions {
        var trimming = Trimming.none
        var isApproximate = false
        var limit: Int64?
        var makesNone = false
        /// Where the options end: for XADD, the ID.
        var end = 1
    }

    /// The options of XADD and XTRIM; `isAdd`: up to the ID.
    private func trimOptions(isAdd: Bool) throws(CommandError) -> TrimOptions {
        var options = TrimOptions()
        loop: while options.end < self.arguments.count {
            let hasMore = options.end + 1 < self.arguments.count
            if isAdd, self.arguments[options.end].elementsEqual([0x2a]) {
                break
            } else if hasMore, self.isWord(at: options.end, "maxlen") || self.isWord(at: options.end, "minid") {
                try self.readTrimming(&options)
            } else if hasMore, self.isWord(at: options.end, "limit") {
                let limit = try self.number(at: options.end + 1)
                guard limit >= 0 else { throw CommandError("ERR The LIMIT argument must be >= 0.") }
                options.limit = limit
                options.end += 1
            } else if isAdd, self.isWord(at: options.end, "nomkstream") {
                options.makesNone = true
            } else if isAdd {
                _ = try self.parseID(self.arguments[options.end], isOpen: true)
                break loop
            } else {
                throw .syntax
            }
            options.end += 1
        }
        if case .none = options.trimming {
            if let limit = options.limit, limit > 0 {
                throw CommandError("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
            }
            if !isAdd { throw CommandError("ERR syntax error, XTRIM must be called with a trimming strategy") }
        }
        if options.limit != nil, !options.isApproximate {
            throw CommandError("ERR syntax error, LIMIT cannot be used without the special ~ option")
        }
        return options
    }

    private func readTrimming(_ options: inout TrimOptions) throws(CommandError) {
        guard case .none = options.trimming else {
            throw CommandError(
                "ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
        }
        let isLength = self.isWord(at: options.end, "maxlen")
        if options.end + 2 < self.arguments.count {
            let mark = self.arguments[options.end + 1]
            options.isApproximate = mark.elementsEqual([0x7e])
            if options.isApproximate || mark.elementsEqual([0x3d]) { options.end += 1 }
        }
        if isLength {
            let length = try self.number(at: options.end + 1)
            guard length >= 0 else { throw CommandError("ERR The MAXLEN argument must be >= 0.") }
            options.trimming = .length(length)
        } else {
            options.trimming = .from(try self.id(at: options.end + 1))
        }
        options.end += 1
    }

    /// Removes the oldest entries; how many. Where "about" is enough, whole hundreds go, counted from the first that there ever
    /// was, as Redis removes whole nodes of its tree. The last node need not be full.
    private func trim(_ stream: inout Aggregate, _ options: TrimOptions) -> Int {
        var number: Int
        switch options.trimming {
        case .none: return 0
        case .length(let length): number = max(0, stream.count - Int(length))
        case .from(let id): number = stream.position(from: id)
        }
        if options.isApproximate {
            let node = self.streamNodeEntries == 0 ? 100 : min(self.streamNodeEntries, 1 << 32)
            let limit = options.limit ?? Int64(node * 100)
            if limit > 0 { number = min(number, Int(limit)) }
            // XSETID may have set any number.
            let gone = Int(
                truncatingIfNeeded: UInt64(bitPattern: stream.head.added &- Int64(stream.count)) % UInt64(node))
            if number < stream.count || self.isBeforeVersion8 { number = max(0, (gone + number) / node * node - gone) }
        }
        stream.first.remove(0..<number, self.nodes)
        return number
    }

    func xadd(_ reply: inout ReplyBuffer) throws(CommandError) {
        let options = try self.trimOptions(isAdd: true)
        let key = self.arguments[0]
        let fields = self.arguments.dropFirst(options.end + 1)
        guard fields.count >= 2, fields.count % 2 == 0 else {
            throw CommandError("ERR wrong number of arguments for 'xadd' command")
        }
        let word = self.arguments[options.end]
        let given = word.elementsEqual([0x2a]) ? nil : try self.parseID(word, isOpen: true)
        if let given, given.hasSequence, given.0 == .zero {
            throw CommandError("ERR The ID specified in XADD must be greater than 0-0")
        }
        let old = try self.aggregate(key, .stream)
        if old == nil, options.makesNone { return reply.null() }
        var stream = old ?? Aggregate(.stream)
        var head = stream.head
        guard let next = head.last.next else {
            throw CommandError("ERR The stream has exhausted the last possible ID, unable to add more items")
        }
        let id: StreamID
        if let given {
            let follows = !given.hasSequence && given.0.milliseconds == head.last.milliseconds
            id = follows ? next : given.0
            guard id > head.last, given.hasSequence || id.milliseconds == given.0.milliseconds else {
                throw CommandError(
                    "ERR The ID specified in XADD is equal or smaller than the target stream top item")
            }
        } else {
            // By the cache's clock, which is the same on every replica. IDs go on rising after it was set back.
            let now = StreamID(milliseconds: self.nowAsDate)
            id = now.milliseconds > head.last.milliseconds ? now : next
        }
        var value = StreamBytes()
        value.put(UInt32(fields.count))
        for field in fields { value.putCounted(field) }
        var entry = StreamBytes()
        entry.put(id)
        self.budget -= Work.key + value.bytes.count
        entry.bytes.withUnsafeBytes { key in
            value.bytes.withUnsafeBytes { stream.first.appendEntry(key, $0, self.nodes) }
        }
        head.last = id
        head.added &+= 1
        stream.setHead(head, self.nodes)
        let trimmed = self.trim(&stream, options)
        self.store(stream, at: key)
        if trimmed > 0 { self.note(.stream, "xtrim", key) }
        reply.bulk(id.text)
    }

    func xtrim(_ reply: inout ReplyBuffer) throws(CommandError) {
        let options = try self.trimOptions(isAdd: false)
        guard var stream = try self.aggregate(self.arguments[0], .stream) else { return reply.integer(0) }
        let number = self.trim(&stream, options)
        if number > 0 { self.store(stream, at: self.arguments[0]) }
        reply.integer(Int64(number))
    }

    func xdel(_ reply: inout ReplyBuffer) throws(CommandError) {
        guard var stream = try self.aggregate(self.arguments[0], .stream) else { return reply.integer(0) }
        // All or nothing.
        for at in 1..<self.arguments.count { _ = try self.id(at: at) }
        var head = stream.head
        var number: Int64 = 0
        for at in 1..<self.arguments.count {
            let id = try self.id(at: at)
            self.budget -= Work.key
            guard let position = stream.position(of: id) else { continue }
            stream.first.remove(at: position, self.nodes)
            head.highestDeleted = max(head.highestDeleted, id)
            number += 1
        }
        if number > 0 {
            stream.setHead(head, self.nodes)
            self.store(stream, at: self.arguments[0])
        }
        reply.integer(number)
    }

    func xsetid(_ reply: inout ReplyBuffer) throws(CommandError) {
        let id = try self.id(at: 1)
        var added: Int64?
        var deleted = StreamID.zero
        var at = 2
        while at < self.arguments.count {
            guard at + 1 < self.arguments.count else { throw .syntax }
            if self.isWord(at: at, "entriesadded") {
                let number = try self.number(at: at + 1)
                guard number >= 0 else { throw CommandError("ERR entries_added must be positive") }
                added = number
            } else if self.isWord(at: at, "maxdeletedid") {
                deleted = try self.id(at: at + 1)
                guard id >= deleted else {
                    throw CommandError(
                        "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
                }
            } else {
                throw .syntax
            }
            at += 2
        }
        guard var stream = try self.aggregate(self.arguments[0], .stream) else { throw .noSuchKey }
        guard self.isBeforeVersion9 || id >= stream.head.highestDeleted else {
            throw CommandError("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id")
        }
        if stream.count > 0 {
            guard id >= stream.id(at: stream.count - 1) else {
                throw CommandError("ERR The ID specified in XSETID is smaller than the target stream top item")
            }
            if let added, added < stream.count {
                throw CommandError(
                    "ERR The entries_added specified in XSETID is smaller than the target stream length")
            }
        }
        var head = stream.head
        head.last = id
        if let added { head.added = added }
        if deleted != .zero { head.highestDeleted = deleted }
        stream.setHead(head, self.nodes)
        self.store(stream, at: self.arguments[0])
        reply.ok()
    }

    // MARK: Reads

    func xlen(_ reply: inout ReplyBuffer) throws(CommandError) {
        reply.integer(Int64(try self.aggregate(self.arguments[0], .stream)?.count ?? 0))
    }

    func xrange(isReversed: Bool, _ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let first = try self.intervalID(at: isReversed ? 2 : 1, isEnd: false)
        let last = try self.intervalID(at: isReversed ? 1 : 2, isEnd: true)
        var limit = Int64.max
        var at = 3
        while at < self.arguments.count {
            guard self.isWord(at: at, "count"), at + 1 < self.arguments.count else { throw .syntax }
            limit = max(0, try self.number(at: at + 1))
            at += 2
        }
        guard let stream = try self.aggregate(self.arguments[0], .stream) else {
            reply.array(0)
            return true
        }
        guard limit > 0 else {
            reply.nullArray()
            return true
        }
        var range = first <= last ? stream.positions(first, last) : 0..<0
        let count = Int(min(limit, Int64(range.count)))
        range = isReversed ? range.upperBound - count..<range.upperBound : range.lowerBound..<range.lowerBound + count
        return self.answer(stream.first, range, isReversed: isReversed, &reply) {
            $0.array(range.count)
        } element: {
            self.write($1, to: &$0)
        }
    }

    /// What XREAD and XREADGROUP have before their keys.
    struct ReadOptions {
        var count = Int.max
        var group: (name: UnsafeRawBufferPointer, consumer: UnsafeRawBufferPointer)?
        var isAcknowledged = false
        /// The keys; as many IDs follow.
        var keys = 0..<0
    }

    func readOptions(isGroup: Bool) throws(CommandError) -> ReadOptions {
        var options = ReadOptions()
        var at = 0
        loop: while at < self.arguments.count {
            let left = self.arguments.count - at - 1
            if self.isWord(at: at, "block"), left > 0 {
                // Whoever holds the client waits; here nothing does.
                at += 1
                guard let timeout = integer(self.arguments[at]) else {
                    throw CommandError("ERR timeout is not an integer or out of range")
                }
                guard timeout >= 0 else { throw CommandError("ERR timeout is negative") }
            } else if self.isWord(at: at, "count"), left > 0 {
                at += 1
                let count = try self.number(at: at)
                options.count = count <= 0 ? .max : Int(count)
            } else if self.isWord(at: at, "streams"), left > 0 {
                guard left % 2 == 0 else {
                    let (name, id) =
                        self.isBeforeVersion9 ? ("XREAD", "$") : isGroup ? ("'xreadgroup'", ">") : ("'xread'", "$")
                    let text =
                        "ERR Unbalanced \(name) list of streams: for each stream key an ID or '\(id)' must be specified."
                    throw CommandError(Array(text.utf8))
                }
                options.keys = at + 1..<at + 1 + left / 2
                break loop
            } else if self.isWord(at: at, "group"), left > 1 {
                guard isGroup else {
                    throw CommandError(
                        "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.")
                }
                options.group = (self.arguments[at + 1], self.arguments[at + 2])
                at += 2
            } else if self.isWord(at: at, "noack") {
                guard isGroup else {
                    throw CommandError(
                        "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.")
                }
                options.isAcknowledged = true
            } else {
                throw .syntax
            }
            at += 1
        }
        guard !options.keys.isEmpty else { throw .syntax }
        if isGroup, options.group == nil { throw CommandError("ERR Missing GROUP option for XREADGROUP") }
        return options
    }

    func xread(_ reply: inout ReplyBuffer) throws(CommandError) {
        let options = try self.readOptions(isGroup: false)
        var found: [(key: Int, stream: Aggregate, range: Range<Int>)] = []
        for key in options.keys {
            let word = self.arguments[key + options.keys.count]
            let stream = try self.aggregate(self.arguments[key], .stream)
            if word.elementsEqual([0x3e]) {
                throw CommandError(
                    "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option."
                )
            }
            if word.elementsEqual([0x24]) { continue }
            if word.elementsEqual("+".utf8), !self.isBeforeVersion8 {
                if let stream, stream.count > 0 { found.append((key, stream, stream.count - 1..<stream.count)) }
                continue
            }
            let after = try self.parseID(word).0.next
            guard let stream, let after else { continue }
            let first = stream.position(from: after)
            let count = min(options.count, stream.count - first)
            if count > 0 { found.append((key, stream, first..<first + count)) }
        }
        guard !found.isEmpty else { return reply.nullArray() }
        reply.entries(found.count)
        var isTooLarge = false
        for (key, stream, range) in found where !isTooLarge {
            reply.entry()
            reply.bulk(self.arguments[key])
            reply.array(range.count)
            stream.first.walk(range) { entry, _ in
                self.write(entry, to: &reply)
                isTooLarge = reply.bytes.count - self.long.start > Self.maxReplyBytes
                return !isTooLarge
            }
        }
        self.budget -= reply.bytes.count - self.long.start
        if isTooLarge { self.refuseReply(&reply) }
    }
}
