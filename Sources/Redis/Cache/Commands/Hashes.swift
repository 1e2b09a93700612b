import Replication

extension CommandTable {
    static let hashes: [CommandSpec] = [
        CommandSpec(.hset, "hset", -4, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.hsetnx, "hsetnx", 4, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.hget, "hget", 3, .read, keys: (1, 1, 1)),
        CommandSpec(.hmset, "hmset", -4, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.hmget, "hmget", -3, .read, keys: (1, 1, 1)),
        CommandSpec(.hincrby, "hincrby", 4, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.hincrbyfloat, "hincrbyfloat", 4, .write, grows: true, keys: (1, 1, 1)),
        CommandSpec(.hdel, "hdel", -3, .write, keys: (1, 1, 1)),
        CommandSpec(.hlen, "hlen", 2, .read, keys: (1, 1, 1)),
        CommandSpec(.hstrlen, "hstrlen", 3, .read, keys: (1, 1, 1)),
        CommandSpec(.hkeys, "hkeys", 2, .read, keys: (1, 1, 1)),
        CommandSpec(.hvals, "hvals", 2, .read, keys: (1, 1, 1)),
        CommandSpec(.hgetall, "hgetall", 2, .read, keys: (1, 1, 1)),
        CommandSpec(.hexists, "hexists", 3, .read, keys: (1, 1, 1)),
        CommandSpec(.hrandfield, "hrandfield", -2, .read, keys: (1, 1, 1)),
        CommandSpec(.hscan, "hscan", -3, .read, keys: (1, 1, 1)),
    ]
}

/// Hashes: fields and their values. Texts and corner cases as in Redis 7.0.15.
///
/// While they are few and short, fields stand in the order in which they came, as in Redis; then in that of their hashes.
/// A field that has expired reads as absent at once, and stays in the tree until it is freed (`FieldExpiry.swift`).
extension CacheMachine {
    /// Redis's `hash-max-listpack-entries` and `-value`.
    private static let maxPackedFields = 512
    private static let maxPackedBytes = 64

    func field(of element: TreeElement, in form: Record.Form) -> UnsafeRawBufferPointer {
        form == .packedHash ? element.key : UnsafeRawBufferPointer(rebasing: element.key[Self.hashBytes...])
    }

    func find(_ field: UnsafeRawBufferPointer, in hash: Aggregate) -> Int? {
        guard hash.form == .packedHash else {
            let key = self.hashed(field)
            let (position, isFound) = hash.first.find(key)
            return isFound && self.isAlive(key, in: hash) ? position : nil
        }
        var found: Int?
        hash.first.walk(0..<hash.count) { element, position in
            if element.key.count == field.count, PackedTree.compare(element.key, field) == 0 { found = position }
            return found == nil
        }
        return found
    }

    func value(of field: UnsafeRawBufferPointer, in hash: Aggregate) -> UnsafeRawBufferPointer? {
        self.budget -= Work.key
        return self.find(field, in: hash).map { hash.first[$0].value }
    }

    /// Whether the field is new.
    func put(
        _ field: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, keepsExpiry: Bool = false,
        into hash: inout Aggregate
    ) -> Bool {
        self.budget -= Work.key + field.count + value.count
        if let expiry = self.expiry(of: field, in: hash) {
            let isOver = self.isOver(expiry)
            if isOver || !keepsExpiry { self.setExpiry(of: field, to: nil, in: &hash) }
            return hash.first.set(self.hashed(field), value, self.nodes) || isOver
        }
        if hash.form == .packedHash, max(field.count, value.count) > Self.maxPackedBytes { self.unpack(&hash) }
        guard hash.form == .packedHash else { return hash.first.set(self.hashed(field), value, self.nodes) }
        if let position = self.find(field, in: hash) {
            hash.first.replace(field, value, at: position, self.nodes)
            return false
        }
        hash.first.append(field, value, self.nodes)
        if hash.count > Self.maxPackedFields { self.unpack(&hash) }
        return true
    }

    /// Whether it was there.
    func remove(_ field: UnsafeRawBufferPointer, from hash: inout Aggregate) -> Bool {
        self.budget -= Work.key
        guard let position = self.find(field, in: hash) else { return false }
        hash.first.remove(at: position, self.nodes)
        self.setExpiry(of: field, to: nil, in: &hash)
        return true
    }

    func unpack(_ hash: inout Aggregate) {
        var tree = PackedTree()
        hash.first.forEach { tree.set(self.hashed($0.key), $0.value, self.nodes) }
        hash.first.drop(self.nodes)
        hash.first = tree
        hash.form = .hash
    }

    // MARK: Writes

    func hset(isOld: Bool, _ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        guard self.arguments.count % 2 == 1 else {
            throw CommandError("ERR wrong number of arguments for '\(isOld ? "hmset" : "hset")' command")
        }
        let key = self.arguments[0]
        var hash = try self.aggregate(key, .hash) ?? Aggregate(.packedHash)
        // One that is too long decides for all, before the first is set.
        if hash.form == .packedHash, self.arguments.dropFirst().contains(where: { $0.count > Self.maxPackedBytes }) {
            self.unpack(&hash)
        }
        let isDone = self.forEachArgument(from: 1, by: 2) { at in
            if self.put(self.arguments[at], self.arguments[at + 1], into: &hash) { self.long.count += 1 }
            return true
        }
        self.store(hash, at: key, isDone: isDone)
        if isDone { if isOld { reply.ok() } else { reply.integer(self.long.count) } }
        return isDone
    }

    func hsetnx(_ reply: inout ReplyBuffer) throws(CommandError) {
        var hash = try self.aggregate(self.arguments[0], .hash) ?? Aggregate(.packedHash)
        guard self.find(self.arguments[1], in: hash) == nil else { return reply.integer(0) }
        _ = self.put(self.arguments[1], self.arguments[2], into: &hash)
        self.store(hash, at: self.arguments[0])
        reply.integer(1)
    }

    func hdel(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let key = self.arguments[0]
        guard var hash = try self.aggregate(key, .hash) else {
            reply.integer(self.long.count)
            return true
        }
        let before = hash.count
        let isDone = self.forEachArgument(from: 1) { at in
            _ = self.remove(self.arguments[at], from: &hash)
            return !hash.first.isEmpty
        }
        self.long.count += Int64(before - hash.count)
        if hash.count < before { self.store(hash, at: key, isDone: isDone) }
        if isDone { reply.integer(self.long.count) }
        return isDone
    }

    func hincrby(_ reply: inout ReplyBuffer) throws(CommandError) {
        let delta = try self.number(at: 2)
        var hash = try self.aggregate(self.arguments[0], .hash) ?? Aggregate(.packedHash)
        var value: Int64 = 0
        if let old = self.value(of: self.arguments[1], in: hash) {
            guard let number = integer(old) else { throw CommandError("ERR hash value is not an integer") }
            value = number
        }
        let (sum, overflow) = value.addingReportingOverflow(delta)
        guard !overflow else { throw CommandError("ERR increment or decrement would overflow") }
        var digits = DecimalText(sum)
        digits.withBytes { _ = self.put(self.arguments[1], $0, keepsExpiry: true, into: &hash) }
        self.store(hash, at: self.arguments[0])
        reply.integer(sum)
    }

    func hincrbyfloat(_ reply: inout ReplyBuffer) throws(CommandError) {
        let delta = self.arguments[2]
        let zero: [UInt8] = [0x30]
        var text = [UInt8](repeating: 0, count: 5120)
        func add(_ old: UnsafeRawBufferPointer) -> Int {
            text.withUnsafeMutableBytes { self.addFloats(old, delta, into: $0) }
        }
        // First what is wrong with the increment itself.
        switch zero.withUnsafeBytes(add) {
        case 0: throw CommandError("ERR value is NaN or Infinity")
        case ..<0: throw .notFloat
        default: break
        }
        var hash = try self.aggregate(self.arguments[0], .hash) ?? Aggregate(.packedHash)
        let length = self.value(of: self.arguments[1], in: hash).map(add) ?? zero.withUnsafeBytes(add)
        guard length >= 0 else { throw CommandError("ERR hash value is not a float") }
        guard length > 0 else { throw CommandError("ERR increment would produce NaN or Infinity") }
        text.removeSubrange(length...)
        text.withUnsafeBytes { _ = self.put(self.arguments[1], $0, keepsExpiry: true, into: &hash) }
        self.store(hash, at: self.arguments[0])
        reply.bulk(text)
    }

    // MARK: Reads

    func hget(_ reply: inout ReplyBuffer) throws(CommandError) {
        guard let hash = try self.aggregate(self.arguments[0], .hash),
            let value = self.value(of: self.arguments[1], in: hash)
        else { return reply.null() }
        reply.bulk(value)
    }

    func hmget(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let hash = try self.aggregate(self.arguments[0], .hash)
        if self.long.phase == 0 {
            self.long.phase = 1
            reply.array(self.arguments.count - 1)
        }
        var isTooLarge = false
        let isDone = self.forEachArgument(from: 1) { at in
            if let hash, let value = self.value(of: self.arguments[at], in: hash) {
                reply.bulk(value)
            } else {
                reply.null()
            }
            isTooLarge = reply.bytes.count - self.long.start > Self.maxReplyBytes
            return !isTooLarge
        }
        if isTooLarge { self.refuseReply(&reply) }
        return isDone
    }

    func hlen(_ reply: inout ReplyBuffer) throws(CommandError) {
        reply.integer(Int64(try self.aggregate(self.arguments[0], .hash).map(self.fieldCount) ?? 0))
    }

    func hexists(_ reply: inout ReplyBuffer) throws(CommandError) {
        let hash = try self.aggregate(self.arguments[0], .hash)
        reply.integer(hash.flatMap { self.find(self.arguments[1], in: $0) } == nil ? 0 : 1)
    }

    func hstrlen(_ reply: inout ReplyBuffer) throws(CommandError) {
        let hash = try self.aggregate(self.arguments[0], .hash)
        reply.integer(Int64(hash.flatMap { self.value(of: self.arguments[1], in: $0) }?.count ?? 0))
    }

    /// HGETALL, HKEYS, HVALS.
    func hgetall(keys: Bool, values: Bool, _ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        let hash = try self.aggregate(self.arguments[0], .hash) ?? Aggregate(.packedHash)
        let count = self.fieldCount(hash)
        return self.answer(hash.first, 0..<hash.count, &reply) { reply in
            if keys, values { reply.map(count) } else { reply.array(count) }
        } element: { reply, element in
            guard count == hash.count || self.isAlive(element.key, in: hash) else { return }
            if keys { reply.bulk(self.field(of: element, in: hash.form)) }
            if values { reply.bulk(element.value) }
        }
    }

    func hrandfield(_ reply: inout ReplyBuffer) throws(CommandError) -> Bool {
        guard self.arguments.count > 1 else {
            if let hash = try self.aggregate(self.arguments[0], .hash) {
                let gaps = self.gaps(in: hash)
                let position = gaps.position(of: self.random(below: hash.count - gaps.count))
                reply.bulk(self.field(of: hash.first[position], in: hash.form))
            } else {
                reply.null()
            }
            return true
        }
        let isDoubled = self.arguments.count > 2
        // In Redis's order: the number, then the word, then the number's range.
        _ = try self.choice(at: 1)
        if isDoubled, self.arguments.count > 3 || !self.isWord(at: 2, "withvalues") { throw .syntax }
        let count = try self.choice(at: 1, isDoubled: isDoubled)
        guard let hash = try self.aggregate(self.arguments[0], .hash) else {
            reply.array(0)
            return true
        }
        return self.answer(chosen: count, of: hash.first, without: self.gaps(in: hash), inPairs: isDoubled, &reply) {
            reply, element in
            reply.bulk(self.field(of: element, in: hash.form))
            if isDoubled { reply.bulk(element.value) }
        }
    }

    func hscan(_ reply: inout ReplyBuffer) throws(CommandError) {
        var walk = try self.walk()
        guard let hash = try self.aggregate(self.arguments[0], .hash) else { return reply.emptyWalk() }
        try self.readOptions(of: &walk, isOfHash: true)
        self.answer(walk, over: hash.first, isHashed: hash.form != .packedHash, &reply) {
            self.field(of: $0, in: hash.form)
        } write: { reply, element in
            guard self.isAlive(element.key, in: hash) else { return 0 }
            reply.bulk(self.field(of: element, in: hash.form))
            guard walk.hasValues else { return 1 }
            reply.bulk(element.value)
            return 2
        }
    }
}
