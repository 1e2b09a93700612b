import CKintsugi
import Replication

extension CommandTable {
    static let sortedSets: [CommandSpec] = [
        CommandSpec(.zadd, "zadd", -4, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.zincrby, "zincrby", 4, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.zrem, "zrem", -3, .write, keys: (1, 1, 1)),
        CommandSpec(.zremrangebyscore, "zremrangebyscore", 4, .write, keys: (1, 1, 1)),
        CommandSpec(.zremrangebyrank, "zremrangebyrank", 4, .write, keys: (1, 1, 1)),
        CommandSpec(.zremrangebylex, "zremrangebylex", 4, .write, keys: (1, 1, 1)),
        CommandSpec(.zunionstore, "zunionstore", -4, .write, grows: true, keys: (1, 1, 1), keyCount: 2),
        CommandSpec(.zinterstore, "zinterstore", -4, .write, grows: true, keys: (1, 1, 1), keyCount: 2),
        CommandSpec(.zdiffstore, "zdiffstore", -4, .write, grows: true, keys: (1, 1, 1), keyCount: 2),
        CommandSpec(.zunion, "zunion", -3, .read, keyCount: 1),
        CommandSpec(.zinter, "zinter", -3, .read, keyCount: 1),
        CommandSpec(.zintercard, "zintercard", -3, .read, keyCount: 1),
        CommandSpec(.zdiff, "zdiff", -3, .read, keyCount: 1),
        CommandSpec(.zrange, "zrange", -4, .read, keys: (1, 1, 1)),
        CommandSpec(.zrangestore, "zrangestore", -5, .write, grows: true, keys: (1, 2, 1)),
        CommandSpec(.zrangebyscore, "zrangebyscore", -4, .read, keys: (1, 1, 1)),
        CommandSpec(.zrevrangebyscore, "zrevrangebyscore", -4, .read, keys: (1, 1, 1)),
        CommandSpec(.zrangebylex, "zrangebylex", -4, .read, keys: (1, 1, 1)),
        CommandSpec(.zrevrangebylex, "zrevrangebylex", -4, .read, keys: (1, 1, 1)),
        CommandSpec(.zcount, "zcount", 4, .read, keys: (1, 1, 1)),
        CommandSpec(.zlexcount, "zlexcount", 4, .read, keys: (1, 1, 1)),
        CommandSpec(.zrevrange, "zrevrange", -4, .read, keys: (1, 1, 1)),
        CommandSpec(.zcard, "zcard", 2, .read, keys: (1, 1, 1)),
        CommandSpec(.zscore, "zscore", 3, .read, keys: (1, 1, 1)),
        CommandSpec(.zmscore, "zmscore", -3, .read, keys: (1, 1, 1)),
        CommandSpec(.zrank, "zrank", -3, .read, keys: (1, 1, 1)),
        CommandSpec(.zrevrank, "zrevrank", -3, .read, keys: (1, 1, 1)),
        CommandSpec(.zscan, "zscan", -3, .read, keys: (1, 1, 1)),
        CommandSpec(.zpopmin, "zpopmin", -2, .write, keys: (1, 1, 1)),
        CommandSpec(.zpopmax, "zpopmax", -2, .write, keys: (1, 1, 1)),
        CommandSpec(.zmpop, "zmpop", -4, .write, keyCount: 1),
        CommandSpec(.zrandmember, "zrandmember", -2, .read, keys: (1, 1, 1)),
    ]
}

/// A score as it stands before its member in a key: in the numbers' order. Minus zero is zero.
enum Score {
    static let bytes = 8

    static func word(_ score: Double) -> UInt64 {
        let bits = (score == 0 ? 0 : score).bitPattern
        return bits >> 63 == 1 ? ~bits : bits | 1 << 63
    }

    static func value(_ word: UInt64) -> Double {
        Double(bitPattern: word >> 63 == 1 ? word ^ 1 << 63 : ~word)
    }

    static func read(_ bytes: UnsafeRawBufferPointer) -> Double {
        self.value(UInt64(bigEndian: bytes.loadUnaligned(as: UInt64.self)))
    }

    /// `isLenient`: as the end of a range.
    static func parse(_ text: UnsafeRawBufferPointer, isLenient: Bool = false) -> Double? {
        var value = 0.0
        let isNumber = kintsugi_parse_double(
            text.baseAddress?.assumingMemoryBound(to: CChar.self), text.count, isLenient ? 1 : 0, &value)
        return isNumber == 1 ? value : nil
    }
}

/// Sorted sets. Texts and corner cases as in Redis 7.0.15.
///
/// Elements are keys of score and member, in that order. Where they are more than a few, a second tree has the score of each
/// member.
extension CacheMachine {
    /// Redis's `zset-max-listpack-entries` and `-value`.
    private static let maxPackedMembers = 128
    private static let maxPackedMemberBytes = 64

    func member(of element: TreeElement) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: element.key[Score.bytes...])
    }

    /// The key of a member with this score. Good until the next one.
    func key(_ score: Double, _ member: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        self.scratch.fill(Score.bytes + member.count) { bytes in
            bytes.storeBytes(of: Score.word(score).bigEndian, as: UInt64.self)
            UnsafeMutableRawBufferPointer(rebasing: bytes[Score.bytes...]).copyMemory(from: member)
        }
    }

    func score(of member: UnsafeRawBufferPointer, in set: Aggregate) -> Double? {
        self.budget -= Work.key
        if set.form == .sortedSet { return set.second.value(of: self.hashed(member)).map(Score.read) }
        var score: Double?
        set.first.walk(0..<set.count) { element, _ in
            if element.key.count == Score.bytes + member.count,
                PackedTree.compare(self.member(of: element), member) == 0
            {
                score = Score.read(element.key)
            }
            return score == nil
        }
        return score
    }

    /// `old`: the score that the member has.
    func put(_ member: UnsafeRawBufferPointer, _ score: Double, old: Double?, into set: inout Aggregate) {
        self.budget -= Work.key + member.count
        if let old {
            set.first.remove(self.key(old, member), self.nodes)
        } else if set.form == .packedSortedSet,
            set.count >= Self.maxPackedMembers || member.count > Self.maxPackedMemberBytes
        {
            self.index(&set)
        }
        set.first.set(self.key(score, member), .empty, self.nodes)
        if set.form == .sortedSet {
            withUnsafeBytes(of: Score.word(score).bigEndian) { _ = set.second.set(self.hashed(member), $0, self.nodes) }
        }
    }

    /// Makes the second tree.
    private func index(_ set: inout Aggregate) {
        set.form = .sortedSet
        set.first.forEach { element in
            let score = UnsafeRawBufferPointer(rebasing: element.key[..<Score.bytes])
            set.second.set(self.hashed(self.member(of: element)), score, self.nodes)
        }
    }

    /// Whether it was there.
    func removeScoredMember(_ member: UnsafeRawBufferPointer, from set: inout Aggregate) -> Bool {
        guard let score = self.score(of: member, in: set) else { return false }
        set.first.remove(self.key(score, member), self.nodes)
        if set.form == .sortedSet { set.second.remove(self.hashed(member), self.nodes) }
        return true
    }

    func remove(_ range: Range<Int>, from set: inout Aggregate) {
        if set.form == .sortedSet {
            set.first.walk(range) { element, _ in
                set.second.remove(self.hashed(self.member(of: element)), self.nodes)
                self.budget -= Work.key
                return true
            }
        }
        set.first.remove(range, self.nodes)
    }

    // MARK: ZADD

    private struct AddOptions {
        var nx = false
        var xx = false
        var gt = false
        var lt = false
        var changed = false
        var increments = false
        /// Of the first score.
        var first = 1
    }

    private func addOptions() throws(CommandError) -> AddOptions {
        var options = AddOptions()
        loop: while options.first < self.arguments.count {
            let word = self.arguments[options.first]
            if spells(word, "nx") {
                options.nx = true
            } else if spells(word, "xx") {
                options.xx = true
            } else if spells(word, "ch") {
                options.changed = true
            } else if spells(word, "incr") {
                options.increments = true
            } else if spells(word, "gt") {
                options.gt = true
            } else if spells(word, "lt") {
                options.lt = true
            } else {
                break loop
            }
            options.first += 1
        }
        let words = self.arguments.count - options.first
        guard words > 0, words % 2 == 0 else { throw .syntax }
        if options.nx, options.xx { throw CommandError("ERR XX and NX options at the same time are not compatible") }
        if options.gt && options.nx || options.lt && options.nx || options.gt && options.lt {
            throw CommandError("ERR GT, LT, and/or NX options at the same time are not compatible")
        }
        if options.increments, words > 2 {
            throw CommandError("ERR INCR option supports a single increment-element pair")
        }
        return options
    }

    func zadd(increments: Bool, _ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        var options = increments && self.isBeforeVersion5 ? AddOptions(increments: true) : try self.addOptions()
        options.increments = options.increments || increments
        if self.long.phase == 0 {
            // All or nothing: no score may be found wrong when others are in.
            for at in stride(from: options.first, to: self.arguments.count, by: 2) {
                guard Score.parse(self.arguments[at]) != nil else { throw .notFloat }
            }
            self.long.phase = 1
        }
        let key = self.arguments[0]
        let old = try self.aggregate(key, .sortedSet)
        if old == nil, options.xx {
            if options.increments { reply.null() } else { reply.integer(0) }
            return true
        }
        var set = old ?? Aggregate(.packedSortedSet)
        var isChanged = false
        var result: Double?
        var isNaN = false
        let isDone = self.forEachArgument(from: options.first, by: 2) { at in
            let member = self.arguments[at + 1]
            var score = Score.parse(self.arguments[at]) ?? 0
            let current = self.score(of: member, in: set)
            if let current {
                if options.nx { return true }
                if options.increments {
                    score += current
                    isNaN = score.isNaN
                    if isNaN { return false }
                }
                if options.lt && score >= current || options.gt && score <= current { return true }
            } else if options.xx {
                return true
            }
            result = score
            guard current != score else { return true }
            self.put(member, score, old: current, into: &set)
            isChanged = true
            if current == nil || options.changed { self.long.count += 1 }
            return true
        }
        guard !isNaN else { throw CommandError("ERR resulting score is not a number (NaN)") }
        if isChanged { self.store(set, at: key, isDone: isDone) }
        guard isDone else { return false }
        if options.increments {
            if let result { reply.double(result) } else { reply.null() }
        } else {
            reply.integer(self.long.count)
        }
        return true
    }

    func zrem(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let key = self.arguments[0]
        guard var set = try self.aggregate(key, .sortedSet) else {
            reply.integer(self.long.count)
            return true
        }
        let before = set.count
        let isDone = self.forEachArgument(from: 1) { at in
            _ = self.removeScoredMember(self.arguments[at], from: &set)
            return !set.first.isEmpty
        }
        self.long.count += Int64(before - set.count)
        if set.count < before { self.store(set, at: key, isDone: isDone) }
        if isDone { reply.integer(self.long.count) }
        return isDone
    }

    // MARK: Pops

    func pop(
        _ count: Int, from set: inout Aggregate, isLargest: Bool, _ reply: inout ReplyBuffer,
        pair: (inout ReplyBuffer) -> Void
    ) throws(CommandError) {
        let number = min(count, set.count)
        let range = isLargest ? set.count - number..<set.count : 0..<number
        let write = { (element: TreeElement, _: Int) -> Bool in
            pair(&reply)
            reply.bulk(self.member(of: element))
            reply.double(Score.read(element.key))
            return reply.bytes.count - self.long.start <= self.maxWriteReplyBytes
        }
        if isLargest { set.first.walkBackwards(range, write) } else { set.first.walk(range, write) }
        try self.mustKeep(reply, count: number)
        self.remove(range, from: &set)
    }

    func zpop(isLargest: Bool, _ reply: inout ReplyBuffer) throws(CommandError) {
        guard self.arguments.count <= 2 else { throw .syntax }
        let count = self.arguments.count == 2 ? try self.count(at: 1) : nil
        guard var set = try self.aggregate(self.arguments[0], .sortedSet), count != 0 else { return reply.array(0) }
        if let count {
            reply.pairs(min(count, set.count))
            try self.pop(count, from: &set, isLargest: isLargest, &reply) { $0.pair() }
        } else {
            reply.array(2)
            try self.pop(1, from: &set, isLargest: isLargest, &reply) { _ in }
        }
        self.store(set, at: self.arguments[0])
    }

    func zmpop(_ reply: inout ReplyBuffer) throws(CommandError) {
        let numbers = try self.numberedKeys(at: 0)
        let isLargest = self.isWord(at: numbers.upperBound, "max")
        guard isLargest || self.isWord(at: numbers.upperBound, "min") else { throw .syntax }
        let count = try self.popCount(at: numbers.upperBound + 1)
        for at in numbers {
            guard var set = try self.aggregate(self.arguments[at], .sortedSet) else { continue }
            reply.array(2)
            reply.bulk(self.arguments[at])
            reply.array(min(count, set.count))
            try self.pop(count, from: &set, isLargest: isLargest, &reply) { $0.array(2) }
            return self.store(set, at: self.arguments[at])
        }
        reply.nullArray()
    }

    // MARK: Members

    func zcard(_ reply: inout ReplyBuffer) throws(CommandError) {
        reply.integer(Int64(try self.aggregate(self.arguments[0], .sortedSet)?.count ?? 0))
    }

    func zscore(_ reply: inout ReplyBuffer) throws(CommandError) {
        let set = try self.aggregate(self.arguments[0], .sortedSet)
        guard let score = set.flatMap({ self.score(of: self.arguments[1], in: $0) }) else { return reply.null() }
        reply.double(score)
    }

    func zmscore(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let set = try self.aggregate(self.arguments[0], .sortedSet)
        if self.long.phase == 0 {
            self.long.phase = 1
            reply.array(self.arguments.count - 1)
        }
        return self.forEachArgument(from: 1) { at in
            let score = set.flatMap { self.score(of: self.arguments[at], in: $0) }
            if let score { reply.double(score) } else { reply.null() }
            return true
        }
    }

    func zrank(isReversed: Bool, _ reply: inout ReplyBuffer) throws(CommandError) {
        guard self.arguments.count <= 3 else {
            throw CommandError("ERR wrong number of arguments for '\(isReversed ? "zrevrank" : "zrank")' command")
        }
        let hasScore = self.arguments.count == 3
        guard !hasScore || self.isWord(at: 2, "withscore") else { throw .syntax }
        guard let set = try self.aggregate(self.arguments[0], .sortedSet),
            let score = self.score(of: self.arguments[1], in: set)
        else { return hasScore ? reply.nullArray() : reply.null() }
        let position = set.first.find(self.key(score, self.arguments[1])).position
        if hasScore { reply.array(2) }
        reply.integer(Int64(isReversed ? set.count - 1 - position : position))
        if hasScore { reply.double(score) }
    }

    func zrandmember(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        guard self.arguments.count > 1 else {
            if let set = try self.aggregate(self.arguments[0], .sortedSet) {
                reply.bulk(self.member(of: set.first[self.random(below: set.count)]))
            } else {
                reply.null()
            }
            return true
        }
        let isDoubled = self.arguments.count > 2
        _ = try self.choice(at: 1)
        if isDoubled, self.arguments.count > 3 || !self.isWord(at: 2, "withscores") { throw .syntax }
        let count = try self.choice(at: 1, isDoubled: isDoubled)
        guard let set = try self.aggregate(self.arguments[0], .sortedSet) else {
            reply.array(0)
            return true
        }
        return self.answer(chosen: count, of: set.first, inPairs: isDoubled, &reply) { reply, element in
            reply.bulk(self.member(of: element))
            if isDoubled { reply.double(Score.read(element.key)) }
        }
    }

    func zscan(_ reply: inout ReplyBuffer) throws(CommandError) {
        var walk = try self.walk()
        guard let set = try self.aggregate(self.arguments[0], .sortedSet) else { return reply.emptyWalk() }
        try self.readOptions(of: &walk)
        let isHashed = set.form == .sortedSet
        func member(_ element: TreeElement) -> UnsafeRawBufferPointer {
            UnsafeRawBufferPointer(rebasing: element.key[(isHashed ? Self.hashBytes : Score.bytes)...])
        }
        self.answer(walk, over: isHashed ? set.second : set.first, isHashed: isHashed, &reply, member: member) {
            reply, element in
            reply.bulk(member(element))
            reply.bulk(DoubleText.bytes(Score.read(isHashed ? element.value : element.key)))
            return 2
        }
    }
}
