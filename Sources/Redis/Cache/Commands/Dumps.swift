import Replication

extension CommandTable {
    static let dumps: [CommandSpec] = [
        CommandSpec(.dump, "dump", 2, .read, keys: (1, 1, 1)),
        CommandSpec(.restore, "restore", -4, .write, grows: true, keys: (1, 1, 1)),
    ]
}

/// DUMP and RESTORE: what one writes the other, and Redis, reads. What Redis 2.6 to 8.8 and Valkey write is read as well.
extension CacheMachine {
    func dump(_ reply: inout ReplyBuffer) throws(CommandError) {
        guard let record = self.lookup(self.arguments[0], touches: false) else { return reply.null() }
        var dump = RedisDump()
        let kind = RedisKind(record.form)
        dump.put(kind.rawValue)
        guard record.form.treeCount > 0 else {
            dump.put(string: record.value)
            return reply.bulk(dump.sealed())
        }
        let value = self.aggregate(record)
        self.budget -= value.count * 64
        if value.form == .expiringHash { _ = self.fieldCount(value) }
        var writer = RedisValueWriter(record.form)
        for (at, tree) in [value.first, value.second].prefix(record.form.treeCount).enumerated() {
            writer.begin(tree: at, count: tree.count, into: &dump)
            tree.forEach { writer.put($0, ofTree: at, into: &dump) }
        }
        writer.end(at: self.nowAsDate, self.timescale, into: &dump)
        reply.bulk(dump.sealed(version: kind.version))
    }

    /// Nil if its checksum is wrong, or the entry's version does not know the payload's.
    func payload(_ bytes: UnsafeRawBufferPointer) -> RedisDump.Reader? {
        RedisDump.Reader(bytes).flatMap { $0.origin != nil && self.isBeforeVersion8 ? nil : $0 }
    }

    func restore(_ reply: inout ReplyBuffer) throws(CommandError) {
        var (replaces, isAbsolute) = (false, false)
        var at = 3
        while at < self.arguments.count {
            if self.isWord(at: at, "replace") {
                replaces = true
            } else if self.isWord(at: at, "absttl") {
                isAbsolute = true
            } else if self.isWord(at: at, "idletime"), at + 1 < self.arguments.count {
                guard try self.number(at: at + 1) >= 0 else {
                    throw CommandError("ERR Invalid IDLETIME value, must be >= 0")
                }
                at += 1
            } else if self.isWord(at: at, "freq"), at + 1 < self.arguments.count {
                guard (0...255).contains(try self.number(at: at + 1)) else {
                    throw CommandError("ERR Invalid FREQ value, must be >= 0 and <= 255")
                }
                at += 1
            } else {
                throw .syntax
            }
            at += 1
        }
        let key = self.arguments[0]
        if !replaces, self.lookup(key) != nil { throw CommandError("BUSYKEY Target key name already exists.") }
        let time = try self.number(at: 1)
        guard time >= 0 else { throw CommandError("ERR Invalid TTL value, must be >= 0") }
        guard var dump = self.payload(self.arguments[2]) else {
            throw CommandError("ERR DUMP payload version or checksum are wrong")
        }
        let (expiry, isOver) = self.restoredExpiry(time, isAbsolute: isAbsolute)
        guard let type = dump.byte() else { throw CommandError("ERR Bad data format") }
        let kind = RedisKind(type, from: dump.origin)
        if kind == .string {
            guard let value = dump.string(), dump.isAtEnd else { throw CommandError("ERR Bad data format") }
            value.withUnsafeBytes { self.set(key, $0, expiry: expiry) }
        } else {
            let found = if let kind { self.value(kind, &dump) } else { try self.newerValue(ofType: type, &dump) }
            guard var value = found else { throw CommandError("ERR Bad data format") }
            guard dump.isAtEnd, !value.first.isEmpty || value.form == .stream else {
                value.drop(self.nodes)
                throw CommandError("ERR Bad data format")
            }
            value.expiry = expiry
            self.store(value, at: key)
        }
        if isOver { self.remove(key) }
        reply.ok()
    }

    /// As in Redis, a time to live that overflows is over already.
    private func restoredExpiry(_ time: Int64, isAbsolute: Bool) -> (expiry: UInt64?, isOver: Bool) {
        guard time > 0 else { return (nil, false) }
        if isAbsolute { return (self.expiry(atDate: UInt64(time)), time <= self.nowAsDate) }
        let (deadline, overflows) = time.addingReportingOverflow(Int64(self.nowMilliseconds))
        return (UInt64(overflows ? Int64.max : deadline), overflows)
    }

    /// Nil where the bytes are no such value.
    private func value(_ kind: RedisKind, _ dump: inout RedisDump.Reader) -> Aggregate? {
        if kind.type == .stream { return self.stream(kind, &dump) }
        if kind.hasExpiringFields { return self.expiringHash(kind, &dump) }
        var words: [[UInt8]] = []
        guard dump.words(of: kind, { words.append($0) }) else { return nil }
        var value: Aggregate
        switch kind.type {
        case .list: value = Aggregate(.list)
        case .set: value = Aggregate(.integerSet)
        case .hash: value = Aggregate(.packedHash)
        default: value = Aggregate(.packedSortedSet)
        }
        self.fill(&value, with: words)
        return value
    }

    /// Of a kind that is read as an older one, without its additions. Throws what it has that is lacking here.
    private func newerValue(ofType type: UInt8, _ dump: inout RedisDump.Reader) throws(CommandError) -> Aggregate? {
        guard let origin = dump.origin else { return nil }
        let newer: RedisFile.Value
        do {
            newer = try RedisFile.value(ofType: type, from: origin, key: Array(self.arguments[0]), &dump)
        } catch {
            throw CommandError("ERR Bad data format: \(error.description)")
        }
        var value: Aggregate?
        try? newer.withoutOmitted { plain in
            var reader = RedisDump.Reader(value: plain.bytes)
            value = self.value(plain.kind, &reader)
        }
        return value
    }

    private func expiringHash(_ kind: RedisKind, _ dump: inout RedisDump.Reader) -> Aggregate? {
        var fields: [RedisField] = []
        guard dump.fields(of: kind, { fields.append($0) }) else { return nil }
        var hash = Aggregate(.packedHash)
        for field in fields {
            field.name.withUnsafeBytes { name in
                field.value.withUnsafeBytes { _ = self.put(name, $0, into: &hash) }
                self.setExpiry(of: name, to: field.expiry.map(self.expiry(atDate:)), in: &hash)
            }
        }
        return hash
    }

    private func fill(_ value: inout Aggregate, with words: [[UInt8]]) {
        switch value.form.type {
        case .list: for word in words { word.withUnsafeBytes { value.first.append(.empty, $0, self.nodes) } }
        case .set: for word in words { word.withUnsafeBytes { _ = self.add($0, to: &value) } }
        default:
            for at in stride(from: 0, to: words.count - 1, by: 2) {
                words[at].withUnsafeBytes { name in
                    words[at + 1].withUnsafeBytes { second in
                        guard value.form.type == .sortedSet else {
                            _ = self.put(name, second, into: &value)
                            return
                        }
                        let old = self.score(of: name, in: value)
                        self.put(name, Score.parse(second) ?? 0, old: old, into: &value)
                    }
                }
            }
        }
    }
}
