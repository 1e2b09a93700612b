import Replication

/// Commands whose work has no small bound (many keys, a whole keyspace, a transaction) pause when the budget is spent, and go
/// on where they were with the next call of `apply` or `read`. Nothing else is applied or read meanwhile, so nobody sees
/// half of one; and where they pause changes nothing of what they do or answer.
struct LongCommand {
    /// Of what is under way. Of a transaction: of the command in it.
    var step = 0
    var count: Int64 = 0
    var phase = 0
    /// Where its reply begins.
    var start = 0
    /// Of LCS.
    var table: [UInt32] = []
    /// Of what makes one value of several.
    var result: Aggregate?
    /// It has begun.
    var isBegun = false
    /// It has paused before a step, which it takes when it resumes, whatever the budget.
    var owesStep = false
    /// In this turn it pauses once the budget is down to this.
    var budgetFloor = 0
    /// When its key was last written before it. Only once it has stored a part of its changes.
    var modifiedBefore: LogIndex?
    /// Of a transaction: its next command, or the one under way.
    var transaction: CommandReader.Position?
    /// The script under way; what is above is then of the command that it has called.
    var script: ScriptRun?

    // What the machine had when it paused.
    var isRead = false
    var reply: [UInt8] = []
    var readClock: UInt64 = 0
    var randomBits: UInt64 = 0

    /// Nothing of a command that is done is left.
    var isFresh: Bool {
        self.step == 0 && self.count == 0 && self.phase == 0 && !self.isBegun && self.transaction == nil
            && self.script == nil
    }

    /// The command in the transaction is done.
    mutating func beginNext() {
        self.step = 0
        self.count = 0
        self.phase = 0
        self.table = []
        self.owesStep = false
        self.modifiedBefore = nil
        self.isBegun = false
    }
}

/// What work costs, in bytes that are copied and hashed: about a nanosecond each.
///
/// What a command takes from the budget decides where a script that calls it is ended. So it may depend only on the replicated
/// state, and a change of it needs a new `Feature`.
enum Work {
    /// To find a key among many: a few waits for memory.
    static let key = 256
    /// To look at a record when walking over all.
    static let visit = 256
    /// To pass a shard, even an empty one.
    static let shard = 4
    /// A flush is charged for the shards of so many areas.
    static let flushedAreas = 19
}

extension CacheMachine {
    /// One reply may have 64 MiB. A command whose reply would be larger fails with an error.
    ///
    /// The limit also covers the values that `SORT` names with `BY` or `GET`, and the entries that `XCLAIM` names,
    /// because a short command can name one long value any number of times. `XAUTOCLAIM` does not fail: it stops after
    /// the entry that passes the limit, and returns a cursor.
    package static let maxReplyBytes = 64 << 20
    /// Before version 10, the bytes of the reply of a transaction or script that writes, or of a pop.
    package static let earlierWriteReplyBytes = 16 << 20
    /// What a transaction is expected to answer at most. A node sends such a one alone (`OriginStream.maxReplyBytes`).
    private static let largeReplyBytes = 16 << 20

    /// How large the reply of a command that enters the log may be, as far as the state of now tells; 0 where it is small.
    /// O(keys), or O(1) for a transaction of many commands.
    package func expectedReplyBytes(_ command: UnsafeRawBufferPointer) -> Int {
        guard CommandTable.repliesWithValues(command), var reader = CommandReader(command) else { return 0 }
        self.select(reader.database)
        // Nobody knows before.
        guard ![.eval, .evalsha, .fcall, .function].contains(reader.id) else { return 0 }
        guard reader.id == .exec else {
            return self.expectedBytes(&reader)
        }
        guard let head = reader.next(), head.count == 4 else { return 0 }
        for _ in 0..<UInt32(littleEndian: head.loadUnaligned(as: UInt32.self)) where reader.next() == nil { return 0 }
        var bytes = 0
        var looked = 0
        while let inner = reader.next(), var words = CommandReader(inner) {
            if words.id != nil { self.select(words.database) }
            switch words.id {
            case .get, .set, .getset, .getdel, .getex, .mget, .getrange, .substr:
                while looked < 256, let word = words.next() {
                    bytes += self.valueLength(word)
                    looked += 1
                }
            case .keys, .scan, .hgetall, .hvals, .hkeys, .smembers, .sunion, .sinter, .sdiff, .lrange, .zrange, .xrange,
                .xrevrange,
                .xread:
                bytes = Self.largeReplyBytes
            case let id? where CommandTable.repliesWithValues(inner) && id != .exec:
                bytes += self.expectedBytes(&words)
                looked += 1
            default: looked += 1
            }
            guard looked < 256, bytes < Self.largeReplyBytes else { return Self.largeReplyBytes }
        }
        return bytes
    }

    /// Of a command that answers with values: the whole string, or the elements asked for, of which one is about as long as
    /// the next.
    private func expectedBytes(_ command: inout CommandReader) -> Int {
        let id = command.id
        var words: [UnsafeRawBufferPointer] = []
        while words.count < 16, let word = command.next() { words.append(word) }
        let key: Int?
        var count: Int64 = 1
        switch id {
        case .lmpop, .zmpop: key = 1
        case .xreadgroup:
            key = CommandSpec.place(ofStreamOption: "streams", words.count) { words[$0] }.map { $0 + 1 }
            count = .max
        case .hgetex, .hgetdel: (key, count) = (0, Int64(words.count + command.remainingArguments.count))
        case .xclaim: (key, count) = (0, Int64(words.count))
        case .xautoclaim: (key, count) = (0, 100)
        default:
            key = 0
            if words.count == 2 { count = integer(words[1]) ?? 1 }
        }
        if let at = words.firstIndex(where: { spells($0, "count") }), at + 1 < words.count {
            count = integer(words[at + 1]) ?? 1
        }
        guard let key, key < words.count else { return 0 }
        let hash = self.hash(words[key])
        let shard = self.shardIndex(hash)
        guard let record = self.shards[shard].find(words[key], hash: hash).map({ self.shards[shard].record(at: $0)! })
        else { return 0 }
        guard record.form.treeCount > 0 else { return record.valueLength }
        let elements = self.aggregate(record).first
        // Any number may be asked for, negative ones too.
        return max(0, min(Int(clamping: count), elements.count)) * elements.elementBytes
    }

    func valueLength(_ key: UnsafeRawBufferPointer) -> Int {
        let hash = self.hash(key)
        let shard = self.shardIndex(hash)
        return self.shards[shard].find(key, hash: hash).map { self.shards[shard].record(at: $0)!.valueLength } ?? 0
    }

    /// Whether a command goes on at once.
    @inline(__always)
    var mayGoOn: Bool { self.budget > self.long.budgetFloor }

    /// Asked before a step. False where the command has to pause.
    @inline(__always)
    func beginStep() -> Bool {
        self.long.owesStep = !self.long.owesStep && !self.mayGoOn
        return !self.long.owesStep
    }

    /// The command looks up so many keys or fields again each time that it resumes. Where that could take most of a turn, it does
    /// as much new work before it pauses. Otherwise a union of 10,000 sets would take a turn for each member.
    func repeatsLookups(_ count: Int) {
        if count > 256 { self.long.budgetFloor = min(0, self.budget - count * Work.key) }
    }

    /// For the commands whose replies had no limit before version 9.
    func exceedsReplyLimit(_ bytes: Int) -> Bool { bytes > Self.maxReplyBytes && !self.isBeforeVersion9 }

    /// In place of a reply that is too large.
    func refuseReply(_ reply: inout ReplyBuffer) {
        self.chargeScript(Self.maxReplyBytes)
        reply.bytes.removeSubrange(self.long.start...)
        reply.error(self.exceed(.longReply).text)
    }

    /// Walks over the arguments; false where it pauses.
    func forEachArgument(from first: Int = 0, by stride: Int = 1, _ body: (Int) -> Bool) -> Bool {
        self.long.step = max(self.long.step, first)
        while self.long.step < self.arguments.count {
            guard self.beginStep() else { return false }
            guard body(self.long.step) else { return true }
            self.long.step += stride
        }
        return true
    }

    func del(_ reply: inout ReplyBuffer) -> Bool {
        let isDone = self.forEachArgument { at in
            if self.remove(self.arguments[at]) { self.long.count += 1 }
            return true
        }
        if isDone { reply.integer(self.long.count) }
        return isDone
    }

    /// EXISTS, and TOUCH, which counts as a use.
    func exists(touches: Bool, _ reply: inout ReplyBuffer) -> Bool {
        let isDone = self.forEachArgument { at in
            if self.lookup(self.arguments[at], touches: touches) != nil { self.long.count += 1 }
            return true
        }
        if isDone { reply.integer(self.long.count) }
        return isDone
    }

    func mget(_ reply: inout ReplyBuffer) -> Bool {
        if self.long.phase == 0 {
            self.long.phase = 1
            reply.array(self.arguments.count)
        }
        var isTooLarge = false
        let isDone = self.forEachArgument { at in
            if let record = self.lookup(self.arguments[at]), record.form.type == .string {
                reply.bulk(record.value)
                self.budget -= record.valueLength
            } else {
                reply.null()
            }
            isTooLarge = reply.bytes.count - self.long.start > Self.maxReplyBytes
            return !isTooLarge
        }
        if isTooLarge { self.refuseReply(&reply) }
        return isDone
    }

    func mset(onlyIfNone: Bool, _ reply: inout ReplyBuffer) -> Bool {
        guard self.arguments.count % 2 == 0 else {
            reply.error("ERR wrong number of arguments for '\(onlyIfNone ? "msetnx" : "mset")' command")
            return true
        }
        if onlyIfNone, self.long.phase == 0 {
            var isTaken = false
            let isDone = self.forEachArgument(by: 2) { at in
                isTaken = self.lookup(self.arguments[at]) != nil
                return !isTaken
            }
            guard isDone else { return false }
            if isTaken {
                reply.integer(0)
                return true
            }
            self.long.phase = 1
            self.long.step = 0
        }
        let isDone = self.forEachArgument(by: 2) { at in
            self.set(self.arguments[at], self.arguments[at + 1], expiry: nil)
            return true
        }
        guard isDone else { return false }
        if onlyIfNone { reply.integer(1) } else { reply.ok() }
        return true
    }

    /// O(keys).
    func keys(_ reply: inout ReplyBuffer) -> Bool {
        let pattern = self.arguments[0]
        while self.long.step < self.shardCount {
            guard self.mayGoOn else { return false }
            self.forEachAlive(in: self.long.step) { record in
                guard globMatches(pattern, record.key) else { return }
                self.long.count += 1
                self.budget -= record.keyLength
                if reply.bytes.count - self.long.start <= Self.maxReplyBytes { reply.bulk(record.key) }
            }
            self.long.step += 1
            guard reply.bytes.count - self.long.start <= Self.maxReplyBytes else {
                self.refuseReply(&reply)
                return true
            }
        }
        reply.array(Int(self.long.count), before: self.long.start)
        return true
    }

    /// FLUSHDB, FLUSHALL. O(keys).
    func flush(all: Bool, _ reply: inout ReplyBuffer) -> Bool {
        if self.arguments.count > 1 {
            reply.error(Text.syntax)
            return true
        }
        if let mode = self.arguments.first, !spells(mode, "async"), !spells(mode, "sync") {
            reply.error(Text.syntax)
            return true
        }
        let shards = self.shards(ofAll: all)
        // The slabs cannot go as a whole while an undo log keeps records in them.
        if self.long.phase == 0 { self.long.phase = !self.undo.isOpen && self.holdsOnly(shards) ? 1 : 2 }
        while self.long.step < shards.count {
            guard self.mayGoOn else { return false }
            self.flush(shard: shards.lowerBound + self.long.step, withAllOthers: self.long.phase == 1)
            self.long.step += 1
        }
        if self.long.phase == 1 { self.endFlush() }
        self.chargeScript(Work.flushedAreas * self.shardCount * Work.shard)
        self.noteFlush(ofAll: all)
        self.tracking.noteAllChanged()
        reply.ok()
        return true
    }
}
