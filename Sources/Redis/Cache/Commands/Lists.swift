import Replication

extension CommandTable {
    static let lists: [CommandSpec] = [
        CommandSpec(.rpush, "rpush", -3, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.lpush, "lpush", -3, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.rpushx, "rpushx", -3, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.lpushx, "lpushx", -3, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.linsert, "linsert", 5, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.rpop, "rpop", -2, .write, keys: (1, 1, 1)),
        CommandSpec(.lpop, "lpop", -2, .write, keys: (1, 1, 1)),
        CommandSpec(.lmpop, "lmpop", -4, .write, keyCount: 1),
        CommandSpec(.llen, "llen", 2, .read, keys: (1, 1, 1)),
        CommandSpec(.lindex, "lindex", 3, .read, keys: (1, 1, 1)),
        CommandSpec(.lset, "lset", 4, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.lrange, "lrange", 4, .read, keys: (1, 1, 1)),
        CommandSpec(.ltrim, "ltrim", 4, .write, keys: (1, 1, 1)),
        CommandSpec(.lpos, "lpos", -3, .read, keys: (1, 1, 1)),
        CommandSpec(.lrem, "lrem", 4, .write, keys: (1, 1, 1)),
        CommandSpec(.rpoplpush, "rpoplpush", 3, .write, grows: true, keys: (1, 2, 1)),
        CommandSpec(.lmove, "lmove", 5, .write, grows: true, keys: (1, 2, 1)),
    ]
}

/// Lists. Texts and corner cases as in Redis 7.0.15.
extension CacheMachine {
    enum ListEnd { case left, right }

    private func end(at position: Int) throws(CommandError) -> ListEnd {
        if self.isWord(at: position, "left") { return .left }
        if self.isWord(at: position, "right") { return .right }
        throw .syntax
    }

    private func push(_ element: UnsafeRawBufferPointer, to list: inout Aggregate, _ end: ListEnd) {
        self.budget -= Work.key + element.count
        list.first.insert(.empty, element, at: end == .left ? 0 : list.count, self.nodes)
    }

    func push(_ end: ListEnd, onlyIfPresent: Bool, _ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let key = self.arguments[0]
        let old = try self.aggregate(key, .list)
        if old == nil, onlyIfPresent {
            reply.integer(0)
            return true
        }
        var list = old ?? Aggregate(.list)
        let isDone = self.forEachArgument(from: 1) { at in
            self.push(self.arguments[at], to: &list, end)
            return true
        }
        self.store(list, at: key, isDone: isDone)
        if isDone { reply.integer(Int64(list.count)) }
        return isDone
    }

    // MARK: Pops

    /// Takes `count` elements from an end, with the array of them as reply.
    private func pop(
        _ count: Int, from list: inout Aggregate, _ end: ListEnd, _ reply: inout ReplyBuffer
    ) throws(CommandError) {
        let number = min(count, list.count)
        let range = end == .left ? 0..<number : list.count - number..<list.count
        reply.array(number)
        let write = { (element: TreeElement, _: Int) -> Bool in
            reply.bulk(element.value)
            return reply.bytes.count - self.long.start <= self.maxWriteReplyBytes
        }
        if end == .left { list.first.walk(range, write) } else { list.first.walkBackwards(range, write) }
        try self.mustKeep(reply, count: number)
        self.budget -= reply.bytes.count - self.long.start + number * 32
        list.first.remove(range, self.nodes)
    }

    func pop(_ end: ListEnd, name: StaticString, _ reply: inout ReplyBuffer) throws(CommandError) {
        let key = self.arguments[0]
        guard self.arguments.count <= 2 else {
            throw CommandError("ERR wrong number of arguments for '\(name)' command")
        }
        let count = self.arguments.count == 2 ? try self.count(at: 1) : nil
        guard var list = try self.aggregate(key, .list) else {
            return count == nil ? reply.null() : reply.nullArray()
        }
        guard let count else {
            let position = end == .left ? 0 : list.count - 1
            reply.bulk(list.first[position].value)
            try self.mustKeep(reply)
            list.first.remove(at: position, self.nodes)
            return self.store(list, at: key)
        }
        guard count > 0 else { return reply.array(0) }
        try self.pop(count, from: &list, end, &reply)
        self.store(list, at: key)
    }

    func lmpop(_ reply: inout ReplyBuffer) throws(CommandError) {
        let numbers = try self.numberedKeys(at: 0)
        let end = try self.end(at: numbers.upperBound)
        let count = try self.popCount(at: numbers.upperBound + 1)
        for at in numbers {
            guard var list = try self.aggregate(self.arguments[at], .list) else { continue }
            reply.array(2)
            reply.bulk(self.arguments[at])
            try self.pop(count, from: &list, end, &reply)
            return self.store(list, at: self.arguments[at])
        }
        reply.nullArray()
    }

    /// The keys of LMPOP, ZMPOP: a number, then as many.
    func numberedKeys(at position: Int) throws(CommandError) -> Range<Int> {
        let number = try self.number(at: position, from: 1, "ERR numkeys should be greater than 0")
        guard number < Int64(self.arguments.count - position - 1) else { throw .syntax }
        return position + 1..<position + 1 + Int(number)
    }

    /// Their `COUNT`, which is all that may stand at the end.
    func popCount(at position: Int) throws(CommandError) -> Int {
        guard position < self.arguments.count else { return 1 }
        guard self.isWord(at: position, "count"), position + 1 < self.arguments.count else { throw .syntax }
        let count = try self.number(at: position + 1, from: 1, "ERR count should be greater than 0")
        guard position + 2 == self.arguments.count else { throw .syntax }
        return Int(count)
    }

    func lmove(from: ListEnd, to: ListEnd, _ reply: inout ReplyBuffer) throws(CommandError) {
        let (source, target) = (self.arguments[0], self.arguments[1])
        guard var list = try self.aggregate(source, .list) else { return reply.null() }
        let other = try self.aggregate(target, .list)
        let position = from == .left ? 0 : list.count - 1
        let element = Array(list.first[position].value)
        reply.bulk(element)
        try self.mustKeep(reply)
        list.first.remove(at: position, self.nodes)
        if source.elementsEqual(target) {
            element.withUnsafeBytes { self.push($0, to: &list, to) }
            return self.store(list, at: source)
        }
        self.store(list, at: source)
        var receiver = other ?? Aggregate(.list)
        element.withUnsafeBytes { self.push($0, to: &receiver, to) }
        self.store(receiver, at: target)
    }

    func lmove(_ reply: inout ReplyBuffer) throws(CommandError) {
        try self.lmove(from: self.end(at: 2), to: self.end(at: 3), &reply)
    }

    // MARK: Places

    func llen(_ reply: inout ReplyBuffer) throws(CommandError) {
        reply.integer(Int64(try self.aggregate(self.arguments[0], .list)?.count ?? 0))
    }

    /// Where an index points to.
    private func position(_ index: Int64, in list: Aggregate) -> Int? {
        let position = index < 0 ? index + Int64(list.count) : index
        return position >= 0 && position < Int64(list.count) ? Int(position) : nil
    }

    func lindex(_ reply: inout ReplyBuffer) throws(CommandError) {
        guard let list = try self.aggregate(self.arguments[0], .list) else { return reply.null() }
        guard let position = self.position(try self.number(at: 1), in: list) else { return reply.null() }
        reply.bulk(list.first[position].value)
    }

    func lset(_ reply: inout ReplyBuffer) throws(CommandError) {
        guard var list = try self.aggregate(self.arguments[0], .list) else { throw .noSuchKey }
        guard let position = self.position(try self.number(at: 1), in: list) else { throw .indexOutOfRange }
        list.first.replace(.empty, self.arguments[2], at: position, self.nodes)
        self.store(list, at: self.arguments[0])
        reply.ok()
    }

    func lrange(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let (start, end) = (try self.number(at: 1), try self.number(at: 2))
        let list = try self.aggregate(self.arguments[0], .list) ?? Aggregate(.list)
        let range = self.range(start, end, of: list.count)
        return self.answer(list.first, range, &reply) {
            $0.array(range.count)
        } element: {
            $0.bulk($1.value)
        }
    }

    func ltrim(_ reply: inout ReplyBuffer) throws(CommandError) {
        let (start, end) = (try self.number(at: 1), try self.number(at: 2))
        reply.ok()
        guard var list = try self.aggregate(self.arguments[0], .list) else { return }
        let range = self.range(start, end, of: list.count)
        list.first.remove(range.upperBound..<list.count, self.nodes)
        list.first.remove(0..<range.lowerBound, self.nodes)
        self.store(list, at: self.arguments[0])
    }

    // MARK: By value

    /// Positions of an element from one end on, until `body` says false.
    private func find(
        _ element: UnsafeRawBufferPointer, in list: Aggregate, fromEnd: Bool, limit: Int, _ body: (Int) -> Bool
    ) {
        let look = { (candidate: TreeElement, position: Int) -> Bool in
            self.budget -= 16
            guard candidate.value.count == element.count, PackedTree.compare(candidate.value, element) == 0 else {
                return true
            }
            return body(position)
        }
        if fromEnd {
            list.first.walkBackwards(max(0, list.count - limit)..<list.count, look)
        } else {
            list.first.walk(0..<min(limit, list.count), look)
        }
    }

    func linsert(_ reply: inout ReplyBuffer) throws(CommandError) {
        let isAfter = self.isWord(at: 1, "after")
        guard isAfter || self.isWord(at: 1, "before") else { throw .syntax }
        guard var list = try self.aggregate(self.arguments[0], .list) else { return reply.integer(0) }
        var pivot: Int?
        self.find(self.arguments[2], in: list, fromEnd: false, limit: .max) {
            pivot = $0
            return false
        }
        guard let pivot else { return reply.integer(-1) }
        list.first.insert(.empty, self.arguments[3], at: isAfter ? pivot + 1 : pivot, self.nodes)
        self.store(list, at: self.arguments[0])
        reply.integer(Int64(list.count))
    }

    func lrem(_ reply: inout ReplyBuffer) throws(CommandError) {
        let count = try self.number(at: 1)
        guard var list = try self.aggregate(self.arguments[0], .list) else { return reply.integer(0) }
        var positions: [Int] = []
        self.find(self.arguments[2], in: list, fromEnd: count < 0, limit: .max) {
            positions.append($0)
            return count == 0 || positions.count < Int(clamping: count.magnitude)
        }
        // From the end, so that those to come stay where they are.
        for position in count < 0 ? positions : positions.reversed() { list.first.remove(at: position, self.nodes) }
        self.chargeScript(positions.count * Work.key)
        if !positions.isEmpty { self.store(list, at: self.arguments[0]) }
        reply.integer(Int64(positions.count))
    }

    func lpos(_ reply: inout ReplyBuffer) throws(CommandError) {
        var rank: Int64 = 1
        var count: Int64?
        var limit: Int64 = 0
        var at = 2
        while at < self.arguments.count {
            guard at + 1 < self.arguments.count else { throw .syntax }
            if self.isWord(at: at, "rank") {
                rank = try self.number(at: at + 1)
                guard rank != .min || self.isBeforeVersion9 else {
                    throw CommandError(
                        "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
                }
                guard rank != 0 else {
                    throw CommandError(
                        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list"
                    )
                }
            } else if self.isWord(at: at, "count") {
                count = try self.number(at: at + 1, from: 0, "ERR COUNT can't be negative")
            } else if self.isWord(at: at, "maxlen") {
                limit = try self.number(at: at + 1, from: 0, "ERR MAXLEN can't be negative")
            } else {
                throw .syntax
            }
            at += 2
        }
        var found: [Int] = []
        if let list = try self.aggregate(self.arguments[0], .list) {
            let wanted = count ?? 1
            var matches: UInt64 = 0
            self.find(self.arguments[1], in: list, fromEnd: rank < 0, limit: limit == 0 ? .max : Int(limit)) {
                matches += 1
                if matches >= rank.magnitude { found.append($0) }
                return wanted == 0 || found.count < wanted
            }
        }
        guard count != nil else { return found.first.map { reply.integer(Int64($0)) } ?? reply.null() }
        reply.array(found.count)
        for position in found { reply.integer(Int64(position)) }
    }
}
