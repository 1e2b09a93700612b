extension RedisFile.Value {
    /// Gives reads that together cover every element of the value. The last one asks for the key's expiry.
    ///
    /// They leave out when a stream's consumers were last seen, and when its pending entries were delivered.
    package func forEachProbe(_ body: (RedisProbe) throws -> Void) throws {
        guard self.omitted.isEmpty else { return try self.withoutOmitted { try $0.forEachProbe(body) } }
        switch self.kind.type {
        case .string: try self.forEachStringProbe(body)
        case .list: try self.forEachListProbe(body)
        case .set: try self.forEachSetProbe(body)
        case .hash where self.kind.hasExpiringFields: return try self.forEachFieldProbe(body)
        case .hash: try self.forEachPairProbe(reading: "HMGET", counting: "HLEN", body) { .words($0) }
        case .sortedSet: try self.forEachPairProbe(reading: "ZMSCORE", counting: "ZCARD", body) { .scores($0) }
        case .stream: try self.forEachStreamProbe(body)
        }
        try body(self.probe("PEXPIRETIME", is: self.expiry.map { "\($0)" } ?? "-1"))
    }

    private func probe(_ name: String, _ arguments: [[UInt8]], _ expectation: RedisProbe.Expectation) -> RedisProbe {
        RedisProbe(command: [Self.word(name), self.key] + arguments, expectation: expectation)
    }

    private func probe(_ name: String, is number: String) -> RedisProbe {
        self.probe(name, [], .words([Self.word(number)]))
    }

    /// The arguments for `count` positions.
    private static func range(from start: Int, count: Int) -> [[UInt8]] {
        [Self.word("\(start)"), Self.word("\(start + count - 1)")]
    }

    private func forEachStringProbe(_ body: (RedisProbe) throws -> Void) throws {
        var reader = RedisDump.Reader(value: self.bytes)
        let value = reader.string() ?? []
        guard value.count > Self.partBytes else { return try body(self.probe("GET", [], .words([value]))) }
        for start in stride(from: 0, to: value.count, by: Self.partBytes) {
            let part = Array(value[start..<min(value.count, start + Self.partBytes)])
            try body(self.probe("GETRANGE", Self.range(from: start, count: part.count), .words([part])))
        }
        try body(self.probe("STRLEN", is: "\(value.count)"))
    }

    private func forEachListProbe(_ body: (RedisProbe) throws -> Void) throws {
        var count = 0
        try self.forEachPage { elements in
            try body(self.probe("LRANGE", Self.range(from: count, count: elements.count), .words(elements)))
            count += elements.count
        }
        try body(self.probe("LLEN", is: "\(count)"))
    }

    private func forEachSetProbe(_ body: (RedisProbe) throws -> Void) throws {
        var count = 0
        try self.forEachPage { members in
            try body(self.probe("SMISMEMBER", members, .words(members.map { _ in Self.word("1") })))
            count += members.count
        }
        try body(self.probe("SCARD", is: "\(count)"))
    }

    private func forEachPairProbe(
        reading read: String, counting size: String, _ body: (RedisProbe) throws -> Void,
        expecting expectation: ([[UInt8]]) -> RedisProbe.Expectation
    ) throws {
        var count = 0
        try self.forEachPage { words in
            let pairs = stride(from: 0, to: words.count - 1, by: 2)
            try body(self.probe(read, pairs.map { words[$0] }, expectation(pairs.map { words[$0 + 1] })))
            count += words.count / 2
        }
        try body(self.probe(size, is: "\(count)"))
    }

    private func forEachFieldProbe(_ body: (RedisProbe) throws -> Void) throws {
        func ask(_ probe: RedisProbe, until expiry: UInt64) throws {
            var probe = probe
            probe.expiry = expiry
            try body(probe)
        }
        var count = 0
        var span = FieldExpiries.Span(first: .max, last: 0)
        try self.forEachFieldPage { fields, expiry in
            let (names, end) = (fields.map(\.name), expiry ?? .max)
            let time = Self.word(expiry.map { "\($0)" } ?? "-1")
            let named = [Self.word("FIELDS"), Self.word("\(names.count)")] + names
            try ask(self.probe("HMGET", names, .words(fields.map(\.value))), until: end)
            try ask(self.probe("HPEXPIRETIME", named, .words(names.map { _ in time })), until: end)
            count += fields.count
            span = FieldExpiries.Span(first: min(span.first, end), last: max(span.last, end))
        }
        try ask(self.probe("HLEN", is: "\(count)"), until: span.first)
        try ask(self.probe("PEXPIRETIME", is: self.expiry.map { "\($0)" } ?? "-1"), until: span.last)
    }

    private func forEachStreamProbe(_ body: (RedisProbe) throws -> Void) throws {
        var reader = RedisDump.Reader(value: self.bytes)
        var page: [[UInt8]] = []
        var pageBytes = 0
        var count = 0
        var failure: (any Error)?
        func endPage(at last: StreamID) {
            guard let first = page.first, failure == nil else { return }
            do { try body(self.probe("XRANGE", [first, last.text], .words(page))) } catch { failure = error }
            page = []
            pageBytes = 0
        }
        let tail = reader.stream(self.kind) { id, fields in
            guard failure == nil else { return }
            page += [id.text] + fields
            pageBytes += fields.reduce(0) { $0 + $1.count }
            count += 1
            if pageBytes >= Self.partBytes || page.count >= Self.partWords { endPage(at: id) }
        }
        if let tail { endPage(at: tail.head.last) }
        if let failure { throw failure }
        guard let tail else { return }
        let facts: KeyValuePairs<String, [UInt8]?> = [
            "length": Self.word("\(count)"), "radix-tree-keys": nil, "radix-tree-nodes": nil,
            "last-generated-id": tail.head.last.text, "max-deleted-entry-id": tail.head.highestDeleted.text,
            "entries-added": Self.word("\(tail.head.added)"),
        ]
        try body(self.information("STREAM", .beginning(Self.words(of: facts))))
        try self.forEachGroupProbe(self.imported(tail.groups), body)
    }

    /// A large stream loses the pending entries that were deleted.
    private func imported(_ groups: [RedisStreamTail.Group]) -> [RedisStreamTail.Group] {
        var deleted = Set(groups.flatMap(\.consumers).flatMap(\.pending).map(\.id))
        guard self.isLarge, !deleted.isEmpty else { return groups }
        var reader = RedisDump.Reader(value: self.bytes)
        _ = reader.stream(self.kind) { id, _ in deleted.remove(id) }
        return groups.map { group in
            var group = group
            for at in group.consumers.indices { group.consumers[at].pending.removeAll { deleted.contains($0.id) } }
            return group
        }
    }

    private func forEachGroupProbe(_ groups: [RedisStreamTail.Group], _ body: (RedisProbe) throws -> Void) throws {
        let described = groups.sorted { $0.name.lexicographicallyPrecedes($1.name) }.flatMap { group in
            Self.words(of: [
                "name": group.name, "consumers": Self.word("\(group.consumers.count)"),
                "pending": Self.word("\(group.consumers.reduce(0) { $0 + $1.pending.count })"),
                "last-delivered-id": group.last.text, "entries-read": group.read.map { Self.word("\($0)") }, "lag": nil,
            ])
        }
        try body(self.information("GROUPS", .words(described)))
        for group in groups {
            for consumer in group.consumers {
                let pending = consumer.pending.sorted { $0.id < $1.id }
                for start in stride(from: 0, to: pending.count, by: Self.partWords) {
                    let page = pending[start...].prefix(Self.partWords)
                    let range = [pending[start].id.text, Self.word("+"), Self.word("\(page.count)")]
                    let rows = page.flatMap { entry -> [[UInt8]?] in
                        [entry.id.text, consumer.name, nil, Self.word("\(entry.deliveries)")]
                    }
                    try body(self.probe("XPENDING", [group.name] + range + [consumer.name], .words(rows)))
                }
            }
        }
    }

    private func information(_ subject: String, _ expectation: RedisProbe.Expectation) -> RedisProbe {
        RedisProbe(command: [Self.word("XINFO"), Self.word(subject), self.key], expectation: expectation)
    }

    private static func words(of facts: KeyValuePairs<String, [UInt8]?>) -> [[UInt8]?] {
        facts.flatMap { fact -> [[UInt8]?] in [Self.word(fact.key), fact.value] }
    }
}
