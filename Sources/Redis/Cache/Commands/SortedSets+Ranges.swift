import Replication

/// Ranges of sorted sets by rank, score or member; and what is made of several sets.
extension CacheMachine {
    enum RangeKind { case rank, score, member }

    /// Where two words of a command lead in a set: from the first position to the one after the last.
    private enum Bounds {
        case ranks(Int64, Int64)
        case scores(from: (Double, isOpen: Bool), to: (Double, isOpen: Bool))
        case members(from: MemberBound, to: MemberBound)
    }

    private enum MemberBound {
        case lowest
        case highest
        case member(UnsafeRawBufferPointer, isOpen: Bool)
    }

    private func bounds(_ kind: RangeKind, from first: Int, to last: Int) throws(CommandError) -> Bounds {
        switch kind {
        case .rank: return .ranks(try self.number(at: first), try self.number(at: last))
        case .score:
            return .scores(from: try self.scoreBound(at: first), to: try self.scoreBound(at: last))
        case .member: return .members(from: try self.memberBound(at: first), to: try self.memberBound(at: last))
        }
    }

    private func scoreBound(at position: Int) throws(CommandError) -> (Double, isOpen: Bool) {
        let word = self.arguments[position]
        let isOpen = word.first == 0x28
        let text = isOpen ? UnsafeRawBufferPointer(rebasing: word.dropFirst()) : word
        guard let score = Score.parse(text, isLenient: true) else {
            throw CommandError("ERR min or max is not a float")
        }
        return (score, isOpen)
    }

    private func memberBound(at position: Int) throws(CommandError) -> MemberBound {
        let word = self.arguments[position]
        let isAlone = word.count == 1 || word.count > 1 && word[1] == 0
        switch word.first {
        case 0x2d where isAlone: return .lowest
        case 0x2b where isAlone: return .highest
        case 0x28, 0x5b:
            return .member(UnsafeRawBufferPointer(rebasing: word.dropFirst()), isOpen: word.first == 0x28)
        default: throw CommandError("ERR min or max not valid string range item")
        }
    }

    /// Positions in the set, whose end may come before its beginning.
    private func positions(_ bounds: Bounds, in set: Aggregate) -> (from: Int, to: Int) {
        /// The first position with this score or a higher one; with `isAfter`, with a higher one.
        func position(_ score: Double, isAfter: Bool) -> Int {
            let word = Score.word(score) + (isAfter ? 1 : 0)
            return withUnsafeBytes(of: word.bigEndian) { set.first.find($0).position }
        }
        func position(_ bound: MemberBound, isEnd: Bool) -> Int {
            switch bound {
            case .lowest: return 0
            case .highest: return set.count
            case .member(let member, let isOpen):
                guard !set.first.isEmpty else { return 0 }
                let (position, isFound) = self.find(member, in: set)
                return isFound && isOpen != isEnd ? position + 1 : position
            }
        }
        self.budget -= 2 * Work.key
        switch bounds {
        case .ranks(let first, let last):
            let range = self.range(first, last, of: set.count)
            return (range.lowerBound, range.upperBound)
        case .scores(let from, let to):
            return (position(from.0, isAfter: from.isOpen), position(to.0, isAfter: !to.isOpen))
        case .members(let from, let to): return (position(from, isEnd: false), position(to, isEnd: true))
        }
    }

    /// The first position whose member is not less, in a set that is not empty. Its members have to be in the order of its scores, as
    /// where all have the same; else what comes out is nobody's business, as Redis says too. O(log n); O(log² n) with several scores.
    private func find(_ member: UnsafeRawBufferPointer, in set: Aggregate) -> (position: Int, isFound: Bool) {
        let lowest = Score.read(set.first[0].key)
        guard lowest != Score.read(set.first[set.count - 1].key), !self.isBeforeVersion5 else {
            return set.first.find(self.key(lowest, member))
        }
        var (low, high) = (0, set.count)
        while low < high {
            let middle = (low + high) / 2
            let order = PackedTree.compare(self.member(of: set.first[middle]), member)
            if order == 0 { return (middle, true) }
            if order < 0 { low = middle + 1 } else { high = middle }
        }
        return (low, false)
    }

    // MARK: ZRANGE and its kin

    private struct RangeOptions {
        var kind: RangeKind?
        var isReversed: Bool?
        var hasScores = false
        var offset: Int64 = 0
        var limit: Int64 = -1
    }

    /// `source`: the place of the key that is read; with one before it, the key to store at.
    func zrange(
        source: Int = 0, kind: RangeKind? = nil, isReversed: Bool? = nil, _ reply: inout ReplyBuffer
    ) throws(CommandError) -> Bool {
        let options = try self.rangeOptions(
            from: source + 3, RangeOptions(kind: kind, isReversed: isReversed), stores: source > 0)
        let isReversed = options.isReversed ?? false
        let kind = options.kind ?? .rank
        if options.limit != -1, kind == .rank {
            throw CommandError(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
        }
        if options.hasScores, kind == .member {
            throw CommandError("ERR syntax error, WITHSCORES not supported in combination with BYLEX")
        }
        // Of scores and members the greater end comes first where the order is reversed.
        let isTurned = isReversed && kind != .rank
        let bounds = try self.bounds(kind, from: source + (isTurned ? 2 : 1), to: source + (isTurned ? 1 : 2))
        let set = try self.aggregate(self.arguments[source], .sortedSet) ?? Aggregate(.packedSortedSet)
        var (from, to) = self.positions(bounds, in: set)
        if kind == .rank, isReversed { (from, to) = (set.count - to, set.count - from) }
        let count = Int64(max(0, to - from))
        if kind == .rank {
            // What a LIMIT without an end says does not count.
        } else if options.offset < 0 || options.offset >= count {
            to = from
        } else {
            let taken = Int(options.limit < 0 ? count - options.offset : min(options.limit, count - options.offset))
            if isReversed { to -= Int(options.offset) } else { from += Int(options.offset) }
            if isReversed { from = to - taken } else { to = from + taken }
        }
        let range = from..<max(from, to)
        if source > 0 {
            self.storeRange(range, of: set, &reply)
            return true
        }
        return self.answer(set.first, range, isReversed: isReversed, &reply) { reply in
            if options.hasScores { reply.pairs(range.count) } else { reply.array(range.count) }
        } element: { reply, element in
            if options.hasScores { reply.pair() }
            reply.bulk(self.member(of: element))
            if options.hasScores { reply.double(Score.read(element.key)) }
        }
    }

    private func rangeOptions(
        from first: Int, _ given: RangeOptions, stores: Bool
    ) throws(CommandError) -> RangeOptions {
        var options = given
        var at = first
        while at < self.arguments.count {
            if !stores, self.isWord(at: at, "withscores") {
                options.hasScores = true
            } else if self.isWord(at: at, "limit"), at + 2 < self.arguments.count {
                options.offset = try self.number(at: at + 1)
                options.limit = try self.number(at: at + 2)
                at += 2
            } else if options.isReversed == nil, self.isWord(at: at, "rev") {
                options.isReversed = true
            } else if options.kind == nil, self.isWord(at: at, "bylex") {
                options.kind = .member
            } else if options.kind == nil, self.isWord(at: at, "byscore") {
                options.kind = .score
            } else {
                throw .syntax
            }
            at += 1
        }
        return options
    }

    private func storeRange(_ range: Range<Int>, of set: Aggregate, _ reply: inout ReplyBuffer) {
        var result = Aggregate(.packedSortedSet)
        set.first.walk(range) { element, _ in
            self.put(self.member(of: element), Score.read(element.key), old: nil, into: &result)
            return true
        }
        self.store(result, at: self.arguments[0])
        reply.integer(Int64(result.count))
    }

    /// ZCOUNT, ZLEXCOUNT.
    func zcount(_ kind: RangeKind, _ reply: inout ReplyBuffer) throws(CommandError) {
        let bounds = try self.bounds(kind, from: 1, to: 2)
        guard let set = try self.aggregate(self.arguments[0], .sortedSet) else { return reply.integer(0) }
        let (from, to) = self.positions(bounds, in: set)
        reply.integer(Int64(max(0, to - from)))
    }

    /// ZREMRANGEBYRANK, -SCORE, -LEX.
    func zremrange(_ kind: RangeKind, _ reply: inout ReplyBuffer) throws(CommandError) {
        let bounds = try self.bounds(kind, from: 1, to: 2)
        guard var set = try self.aggregate(self.arguments[0], .sortedSet) else { return reply.integer(0) }
        let (from, to) = self.positions(bounds, in: set)
        guard from < to else { return reply.integer(0) }
        self.remove(from..<to, from: &set)
        self.store(set, at: self.arguments[0])
        reply.integer(Int64(to - from))
    }

    // MARK: Several sets

    private enum Aggregation { case sum, least, greatest }

    private struct Combination {
        var sources: [(set: Aggregate?, weight: Double)] = []
        var aggregation = Aggregation.sum
        var hasScores = false
        var limit = 0
    }

    /// What is asked for after the number of keys at `first`.
    private func combination(
        _ operation: SetOperation, at first: Int, name: StaticString, stores: Bool, counts: Bool
    ) throws(CommandError) -> Combination {
        let number = try self.number(at: first)
        guard number >= 1 else { throw CommandError("ERR at least 1 input key is needed for '\(name)' command") }
        guard number <= Int64(self.arguments.count - first - 1) else { throw .syntax }
        var combination = Combination()
        var at = first + 1
        for key in self.arguments[at..<at + Int(number)] {
            let record = self.lookup(key)
            guard record == nil || [.set, .sortedSet].contains(record!.form.type) else { throw .wrongType }
            combination.sources.append((record.map(self.aggregate), 1))
        }
        at += Int(number)
        let isWeighted = operation != .difference && !counts
        while at < self.arguments.count {
            let left = self.arguments.count - at
            if isWeighted, left > Int(number), self.isWord(at: at, "weights") {
                for source in combination.sources.indices {
                    guard let weight = Score.parse(self.arguments[at + 1 + source]) else {
                        throw CommandError("ERR weight value is not a float")
                    }
                    combination.sources[source].weight = weight
                }
                at += 1 + Int(number)
            } else if isWeighted, left >= 2, self.isWord(at: at, "aggregate") {
                if self.isWord(at: at + 1, "sum") {
                    combination.aggregation = .sum
                } else if self.isWord(at: at + 1, "min") {
                    combination.aggregation = .least
                } else if self.isWord(at: at + 1, "max") {
                    combination.aggregation = .greatest
                } else {
                    throw .syntax
                }
                at += 2
            } else if !stores, !counts, self.isWord(at: at, "withscores") {
                combination.hasScores = true
                at += 1
            } else if counts, left >= 2, self.isWord(at: at, "limit") {
                combination.limit = Int(try self.number(at: at + 1, from: 0, "ERR LIMIT can't be negative"))
                at += 2
            } else {
                throw .syntax
            }
        }
        return combination
    }

    private func combined(_ a: Double, _ b: Double, _ aggregation: Aggregation) -> Double {
        switch aggregation {
        case .sum: (a + b).isNaN ? 0 : a + b
        case .least: min(a, b)
        case .greatest: max(a, b)
        }
    }

    /// ZUNION, ZINTER, ZDIFF, their forms that store, and ZINTERCARD: the result is built as a sorted set, then given, kept
    /// or counted.
    func zcombine(
        _ operation: SetOperation, name: StaticString, stores: Bool = false, counts: Bool = false,
        _ reply: inout ReplyBuffer
    ) throws(CommandError) -> Bool {
        let combination = try self.combination(
            operation, at: stores ? 1 : 0, name: name, stores: stores, counts: counts)
        self.repeatsLookups(combination.sources.count)
        if self.long.phase < 2 {
            guard self.build(operation, combination) else { return false }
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
        if counts {
            reply.integer(Int64(result.count))
            self.dropResult()
            return true
        }
        if self.long.phase == 2 {
            self.long.phase = 3
            if combination.hasScores { reply.pairs(result.count) } else { reply.array(result.count) }
        }
        let isDone = self.answer(result.first, 0..<result.count, &reply) { _ in
        } element: { reply, element in
            if combination.hasScores { reply.pair() }
            reply.bulk(self.member(of: element))
            if combination.hasScores { reply.double(Score.read(element.key)) }
        }
        if isDone { self.dropResult() }
        return isDone
    }

    /// Calls `body` with an element's member and score: a plain set's members have 1.
    private func withMember(
        of element: TreeElement, in set: Aggregate, _ body: (UnsafeRawBufferPointer, Double) -> Void
    ) {
        if set.form.type == .set {
            self.withMember(of: element, in: set.form) { body($0, 1) }
        } else {
            body(self.member(of: element), Score.read(element.key))
        }
    }

    private func scoreOrOne(of member: UnsafeRawBufferPointer, in set: Aggregate) -> Double? {
        set.form.type == .set ? (self.contains(member, in: set) ? 1 : nil) : self.score(of: member, in: set)
    }

    /// Makes the result in `long.result`; false where it pauses.
    private func build(_ operation: SetOperation, _ combination: Combination) -> Bool {
        var result = self.long.result ?? Aggregate(.packedSortedSet)
        defer { self.long.result = result }
        var sources = combination.sources
        // From the smallest to the largest, as Redis does: the order of sums shows in their last digits.
        if operation != .difference {
            let order = sources.indices.sorted {
                let (a, b) = (sources[$0].set?.count ?? 0, sources[$1].set?.count ?? 0)
                return a != b ? a < b : $0 < $1
            }
            sources = order.map { sources[$0] }
        }
        if operation != .union, sources[0].set == nil { return true }
        let walked = operation == .union ? sources : [sources[0]]
        let others = operation == .union ? [] : Array(sources.dropFirst())
        let limit = combination.limit == 0 ? Int.max : combination.limit
        var start = 0
        for source in walked {
            guard let set = source.set else { continue }
            let from = min(set.count, max(0, self.long.step - start))
            set.first.walk(from..<set.count) { element, _ in
                self.withMember(of: element, in: set) { member, score in
                    var sum = score * source.weight
                    if sum.isNaN { sum = 0 }
                    var old: Double?
                    switch operation {
                    case .union:
                        old = self.score(of: member, in: result)
                        if let old { sum = self.combined(old, sum, combination.aggregation) }
                    case .intersection:
                        for other in others {
                            guard let score = self.scoreOrOne(of: member, in: other.set!) else { return }
                            sum = self.combined(sum, score * other.weight, combination.aggregation)
                        }
                    case .difference:
                        sum = score
                        for case (let set?, _) in others where self.scoreOrOne(of: member, in: set) != nil { return }
                    }
                    self.put(member, sum, old: old, into: &result)
                }
                self.long.step += 1
                return result.count < limit && self.mayGoOn
            }
            if result.count >= limit { return true }
            start += set.count
            guard self.long.step >= start else { return false }
        }
        return true
    }
}
