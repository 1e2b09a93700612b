import Replication

extension CommandTable {
    static let sets: [CommandSpec] = [
        CommandSpec(.sadd, "sadd", -3, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.srem, "srem", -3, .write, keys: (1, 1, 1)),
        CommandSpec(.smove, "smove", 4, .write, keys: (1, 2, 1)),
        CommandSpec(.sismember, "sismember", 3, .read, keys: (1, 1, 1)),
        CommandSpec(.smismember, "smismember", -3, .read, keys: (1, 1, 1)),
        CommandSpec(.scard, "scard", 2, .read, keys: (1, 1, 1)),
        CommandSpec(.spop, "spop", -2, .write, keys: (1, 1, 1)),
        CommandSpec(.srandmember, "srandmember", -2, .read, keys: (1, 1, 1)),
        CommandSpec(.sinter, "sinter", -2, .read, keys: (1, -1, 1)),
        CommandSpec(.sintercard, "sintercard", -3, .read, keyCount: 1),
        CommandSpec(.sinterstore, "sinterstore", -3, .write, grows: true, keys: (1, -1, 1)),
        CommandSpec(.sunion, "sunion", -2, .read, keys: (1, -1, 1)),
        CommandSpec(.sunionstore, "sunionstore", -3, .write, grows: true, keys: (1, -1, 1)),
        CommandSpec(.sdiff, "sdiff", -2, .read, keys: (1, -1, 1)),
        CommandSpec(.sdiffstore, "sdiffstore", -3, .write, grows: true, keys: (1, -1, 1)),
        CommandSpec(.smembers, "smembers", 2, .read, keys: (1, 1, 1)),
        CommandSpec(.sscan, "sscan", -3, .read, keys: (1, 1, 1)),
    ]
}

/// Sets. Texts and corner cases as in Redis 7.0.15.
///
/// Integers alone, while they are few, are kept as numbers and in their order; else members are in that of their hashes.
extension CacheMachine {
    /// Redis's `set-max-intset-entries`.
    private static let maxIntegers = 512

    /// An integer as a key: in the numbers' order.
    private func key(_ integer: Int64) -> UnsafeRawBufferPointer {
        self.scratch.fill(8) {
            $0.storeBytes(of: (UInt64(bitPattern: integer) ^ 1 << 63).bigEndian, as: UInt64.self)
        }
    }

    /// The key that a member would have in this set; nil where it cannot be in it.
    private func key(_ member: UnsafeRawBufferPointer, in form: Record.Form) -> UnsafeRawBufferPointer? {
        form == .set ? self.hashed(member) : integer(member).map { self.key($0) }
    }

    /// Calls `body` with an element's member.
    func withMember<Result>(
        of element: TreeElement, in form: Record.Form, _ body: (UnsafeRawBufferPointer) -> Result
    ) -> Result {
        if form == .set { return body(UnsafeRawBufferPointer(rebasing: element.key[Self.hashBytes...])) }
        var digits = DecimalText(Self.integerMember(ofKey: element.key))
        return digits.withBytes(body)
    }

    static func integerMember(ofKey key: UnsafeRawBufferPointer) -> Int64 {
        Int64(bitPattern: UInt64(bigEndian: key.loadUnaligned(as: UInt64.self)) ^ 1 << 63)
    }

    func contains(_ member: UnsafeRawBufferPointer, in set: Aggregate) -> Bool {
        self.budget -= Work.key
        return self.key(member, in: set.form).map { set.first.find($0).isFound } ?? false
    }

    /// Whether the member is new.
    func add(_ member: UnsafeRawBufferPointer, to set: inout Aggregate) -> Bool {
        self.budget -= Work.key + member.count
        if set.form == .integerSet {
            if let number = integer(member) {
                let (position, isFound) = set.first.find(self.key(number))
                guard !isFound else { return false }
                set.first.insert(self.key(number), .empty, at: position, self.nodes)
                if set.count > Self.maxIntegers { self.unpackIntegers(&set) }
                return true
            }
            self.unpackIntegers(&set)
        }
        let key = self.hashed(member)
        let (position, isFound) = set.first.find(key)
        if !isFound { set.first.insert(key, .empty, at: position, self.nodes) }
        return !isFound
    }

    private func unpackIntegers(_ set: inout Aggregate) {
        var tree = PackedTree()
        set.first.forEach { element in
            self.withMember(of: element, in: .integerSet) { _ = tree.set(self.hashed($0), .empty, self.nodes) }
        }
        set.first.drop(self.nodes)
        set.first = tree
        set.form = .set
    }

    private func removeMember(_ member: UnsafeRawBufferPointer, from set: inout Aggregate) -> Bool {
        self.budget -= Work.key
        return self.key(member, in: set.form).map { set.first.remove($0, self.nodes) } ?? false
    }

    // MARK: Members

    func sadd(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let key = self.arguments[0]
        var set = try self.aggregate(key, .set) ?? Aggregate(.integerSet)
        var isChanged = false
        let isDone = self.forEachArgument(from: 1) { at in
            if self.add(self.arguments[at], to: &set) {
                self.long.count += 1
                isChanged = true
            }
            return true
        }
        if isChanged { self.store(set, at: key, isDone: isDone) }
        if isDone { reply.integer(self.long.count) }
        return isDone
    }

    func srem(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let key = self.arguments[0]
        guard var set = try self.aggregate(key, .set) else {
            reply.integer(self.long.count)
            return true
        }
        let before = set.count
        let isDone = self.forEachArgument(from: 1) { at in
            _ = self.removeMember(self.arguments[at], from: &set)
            return !set.first.isEmpty
        }
        self.long.count += Int64(before - set.count)
        if set.count < before { self.store(set, at: key, isDone: isDone) }
        if isDone { reply.integer(self.long.count) }
        return isDone
    }

    func smove(_ reply: inout ReplyBuffer) throws(CommandError) {
        let (source, target, member) = (self.arguments[0], self.arguments[1], self.arguments[2])
        let other: Aggregate?
        guard let record = self.lookup(source) else { return reply.integer(0) }
        guard record.form.type == .set else { throw .wrongType }
        var set = self.aggregate(record)
        other = try self.aggregate(target, .set)
        if source.elementsEqual(target) { return reply.integer(self.contains(member, in: set) ? 1 : 0) }
        guard self.removeMember(member, from: &set) else { return reply.integer(0) }
        self.store(set, at: source)
        var receiver = other ?? Aggregate(.integerSet)
        if self.add(member, to: &receiver) { self.store(receiver, at: target) }
        reply.integer(1)
    }

    func sismember(_ reply: inout ReplyBuffer) throws(CommandError) {
        let set = try self.aggregate(self.arguments[0], .set)
        reply.integer(set.map { self.contains(self.arguments[1], in: $0) } ?? false ? 1 : 0)
    }

    func smismember(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let set = try self.aggregate(self.arguments[0], .set)
        if self.long.phase == 0 {
            self.long.phase = 1
            reply.array(self.arguments.count - 1)
        }
        return self.forEachArgument(from: 1) { at in
            reply.integer(set.map { self.contains(self.arguments[at], in: $0) } ?? false ? 1 : 0)
            return true
        }
    }

    func scard(_ reply: inout ReplyBuffer) throws(CommandError) {
        reply.integer(Int64(try self.aggregate(self.arguments[0], .set)?.count ?? 0))
    }

    func smembers(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let set = try self.aggregate(self.arguments[0], .set) ?? Aggregate(.integerSet)
        return self.answer(set.first, 0..<set.count, &reply) {
            $0.set(set.count)
        } element: { reply, element in
            self.withMember(of: element, in: set.form) { reply.bulk($0) }
        }
    }

    func sscan(_ reply: inout ReplyBuffer) throws(CommandError) {
        var walk = try self.walk()
        guard let set = try self.aggregate(self.arguments[0], .set) else { return reply.emptyWalk() }
        try self.readOptions(of: &walk)
        self.answer(walk, over: set.first, isHashed: set.form == .set, &reply) { element in
            self.withMember(of: element, in: set.form) { member in
                set.form == .set ? member : self.scratch.fill(member.count) { $0.copyMemory(from: member) }
            }
        } write: { reply, element in
            self.withMember(of: element, in: set.form) { reply.bulk($0) }
            return 1
        }
    }

    // MARK: By chance

    func spop(_ reply: inout ReplyBuffer) throws(CommandError) {
        let key = self.arguments[0]
        guard self.arguments.count <= 2 else { throw .syntax }
        let count = self.arguments.count == 2 ? try self.count(at: 1) : nil
        guard var set = try self.aggregate(key, .set) else { return count == nil ? reply.null() : reply.set(0) }
        guard let count else {
            let position = self.random(below: set.count)
            self.withMember(of: set.first[position], in: set.form) { reply.bulk($0) }
            try self.mustKeep(reply)
            set.first.remove(at: position, self.nodes)
            return self.store(set, at: key)
        }
        guard count > 0 else { return reply.set(0) }
        let number = min(count, set.count)
        reply.set(number)
        if number == set.count {
            set.first.walk(0..<number) { element, _ in
                self.withMember(of: element, in: set.form) { reply.bulk($0) }
                return reply.bytes.count - self.long.start <= self.maxWriteReplyBytes
            }
            try self.mustKeep(reply, count: number)
            set.first.drop(self.nodes)
        } else {
            let positions = self.randomPositions(number, below: set.count).sorted(by: >)
            for position in positions {
                self.withMember(of: set.first[position], in: set.form) { reply.bulk($0) }
                try self.mustKeep(reply, count: number)
            }
            for position in positions { set.first.remove(at: position, self.nodes) }
        }
        self.budget -= number * Work.key
        self.store(set, at: key)
    }

    func srandmember(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        guard self.arguments.count <= 2 else { throw .syntax }
        let count = self.arguments.count == 2 ? try self.choice(at: 1) : nil
        guard let set = try self.aggregate(self.arguments[0], .set) else {
            if count == nil { reply.null() } else { reply.array(0) }
            return true
        }
        guard let count else {
            self.withMember(of: set.first[self.random(below: set.count)], in: set.form) { reply.bulk($0) }
            return true
        }
        return self.answer(chosen: count, of: set.first, inPairs: false, &reply) { reply, element in
            self.withMember(of: element, in: set.form) { reply.bulk($0) }
        }
    }

    // MARK: Several sets

    enum SetOperation { case intersection, union, difference }

    /// SINTER, SUNION, SDIFF and their forms that store: the result is built as a set, then given or kept.
    func combine(_ operation: SetOperation, stores: Bool, _ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        if self.long.phase < 2 {
            var sets: [Aggregate?] = []
            for key in self.arguments.dropFirst(stores ? 1 : 0) { sets.append(try self.aggregate(key, .set)) }
            guard self.build(operation, sets, limit: .max) else { return false }
            self.long.phase = 2
            self.long.step = 0
        }
        let result = self.long.result!
        if stores {
            self.long.result = nil
            self.store(result, at: self.arguments[0])
            reply.integer(Int64(result.count))
            return true
        }
        if self.long.phase == 2 {
            self.long.phase = 3
            reply.set(result.count)
        }
        let isDone = self.answer(result.first, 0..<result.count, &reply) { _ in
        } element: { reply, element in
            self.withMember(of: element, in: result.form) { reply.bulk($0) }
        }
        if isDone { self.dropResult() }
        return isDone
    }

    func sintercard(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let number = try self.number(at: 0, from: 1, "ERR numkeys should be greater than 0")
        guard number <= Int64(self.arguments.count - 1) else {
            throw CommandError("ERR Number of keys can't be greater than number of args")
        }
        var limit: Int64 = 0
        var at = 1 + Int(number)
        while at < self.arguments.count {
            guard self.isWord(at: at, "limit"), at + 1 < self.arguments.count else { throw .syntax }
            limit = try self.number(at: at + 1, from: 0, "ERR LIMIT can't be negative")
            at += 2
        }
        var sets: [Aggregate?] = []
        for key in self.arguments[1...Int(number)] { sets.append(try self.aggregate(key, .set)) }
        guard self.build(.intersection, sets, limit: limit == 0 ? .max : Int(limit)) else { return false }
        reply.integer(Int64(self.long.result!.count))
        self.dropResult()
        return true
    }

    func dropResult() {
        self.long.result?.drop(self.nodes)
        self.long.result = nil
    }

    /// Makes the result in `long.result`, up to `limit` members; false where it pauses. The sets are the same when it goes
    /// on: nothing else runs meanwhile.
    private func build(_ operation: SetOperation, _ sets: [Aggregate?], limit: Int) -> Bool {
        self.repeatsLookups(sets.count)
        var result = self.long.result ?? Aggregate(.integerSet)
        defer { self.long.result = result }
        var sources = sets.compactMap { $0 }
        var others: [Aggregate] = []
        switch operation {
        case .union: break
        case .difference:
            guard let first = sets[0] else { return true }
            (sources, others) = ([first], Array(sources.dropFirst()))
        case .intersection:
            guard sources.count == sets.count else { return true }
            // The smallest is walked over, the others are asked.
            sources.sort { $0.count < $1.count }
            (sources, others) = ([sources[0]], Array(sources.dropFirst()))
        }
        // `step` counts through all sources.
        var start = 0
        for source in sources {
            let from = min(source.count, max(0, self.long.step - start))
            source.first.walk(from..<source.count) { element, _ in
                self.withMember(of: element, in: source.form) { member in
                    let isIn =
                        switch operation {
                        case .union: true
                        case .intersection: others.allSatisfy { self.contains(member, in: $0) }
                        case .difference: !others.contains { self.contains(member, in: $0) }
                        }
                    if isIn { _ = self.add(member, to: &result) }
                }
                self.long.step += 1
                return result.count < limit && self.mayGoOn
            }
            if result.count >= limit { return true }
            start += source.count
            guard self.long.step >= start else { return false }
        }
        return true
    }
}
