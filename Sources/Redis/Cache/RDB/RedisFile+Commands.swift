extension RedisFile.Value {
    /// Bytes of a value that RESTORE takes at once: a node does so without a pause.
    private static let atOnce = 256 << 10
    /// What else is there of a stream than its entries is only to be had as a whole: when consumers were seen, what is pending of
    /// entries that are deleted.
    private static let streamAtOnce = 4 << 20
    /// Of a command that writes a part.
    static let partBytes = 1 << 20
    static let partWords = 10_000

    /// Appends to a list that has a length, and to no other.
    private static let appending = """
        if redis.call('LLEN', KEYS[1]) ~= tonumber(ARGV[1]) then return 0 end \
        for at = 2, #ARGV do redis.call('RPUSH', KEYS[1], ARGV[at]) end return 1
        """

    private var isAtOnce: Bool {
        self.bytes.count <= (self.kind.type == .stream ? Self.streamAtOnce : Self.atOnce)
    }

    /// It takes more than one command.
    package var isLarge: Bool { !self.isAtOnce }

    /// A command that failed cannot be made up for after a later one: a stream takes no entry below its last.
    package var needsOrder: Bool { self.isLarge && self.kind.type == .stream }

    /// A short string that never expires. One MSET writes many of them.
    package var plainString: [UInt8]? {
        let maxBytes = 1024
        guard self.kind.type == .string, self.expiry == nil, self.bytes.count <= maxBytes else { return nil }
        var reader = RedisDump.Reader(value: self.bytes)
        return reader.string().flatMap { self.key.count + $0.count <= maxBytes ? $0 : nil }
    }

    /// Gives the value without the bytes that only a newer form has.
    func withoutOmitted(_ body: (Self) throws -> Void) throws {
        let kept = zip([-1] + self.omitted, self.omitted + [self.bytes.count]).flatMap { self.bytes[$0 + 1..<$1] }
        try kept.withUnsafeBytes {
            try body(Self(database: self.database, key: self.key, expiry: self.expiry, kind: self.kind, bytes: $0))
        }
    }

    /// Gives the commands that create the key. Repeating one changes nothing, also after those that follow it, so they may be
    /// sent again if their outcome is unknown. A repeated XADD or XGROUP CREATE is answered with an error.
    ///
    /// - Parameter mayRepeat: false if each runs exactly once, so that no script has to guard a list.
    package func forEachCommand(mayRepeat: Bool = true, _ body: ([[UInt8]]) throws -> Void) throws {
        guard self.omitted.isEmpty else {
            return try self.withoutOmitted { try $0.forEachCommand(mayRepeat: mayRepeat, body) }
        }
        var reader = RedisDump.Reader(value: self.bytes)
        if self.isAtOnce {
            var dump = RedisDump()
            dump.put(self.kind.rawValue)
            dump.put(self.bytes)
            return try body([
                Self.word("RESTORE"), self.key, Self.word("\(self.expiry ?? 0)"),
                dump.sealed(version: self.kind.version), Self.word("REPLACE"),
                Self.word("ABSTTL"),
            ])
        }
        switch self.kind.type {
        case .string:
            let value = reader.string() ?? []
            for start in stride(from: 0, to: value.count, by: Self.partBytes) {
                let part = value[start..<min(value.count, start + Self.partBytes)]
                try body([Self.word("SETRANGE"), self.key, Self.word("\(start)"), Array(part)])
            }
        case .stream: try self.forEachStreamCommand(&reader, body)
        case .hash where self.kind.hasExpiringFields:
            try self.forEachFieldPage { fields, expiry in
                let time = expiry.map { [Self.word("PXAT"), Self.word("\($0)")] } ?? []
                let head =
                    [Self.word("HSETEX"), self.key] + time + [Self.word("FIELDS"), Self.word("\(fields.count)")]
                try body(head + fields.flatMap { [$0.name, $0.value] })
            }
        case .list, .set, .hash, .sortedSet: try self.forEachPart(mayRepeat: mayRepeat, body)
        }
        if let expiry { try body([Self.word("PEXPIREAT"), self.key, Self.word("\(expiry)")]) }
    }

    private func forEachPart(mayRepeat: Bool, _ body: ([[UInt8]]) throws -> Void) throws {
        var sent = 0
        try self.forEachPage { page in
            var words = page
            let head: [[UInt8]]
            switch self.kind.type {
            case .list where !mayRepeat: head = [Self.word("RPUSH"), self.key]
            case .list:
                head = [Self.word("EVAL"), Self.word(Self.appending), Self.word("1"), self.key, Self.word("\(sent)")]
            case .set: head = [Self.word("SADD"), self.key]
            case .hash: head = [Self.word("HSET"), self.key]
            default:
                head = [Self.word("ZADD"), self.key]
                for at in stride(from: 1, to: words.count, by: 2) { words.swapAt(at - 1, at) }
            }
            try body(head + words)
            sent += words.count
        }
    }

    /// Gives the words of a list, set, hash or sorted set, as many at a time as fit in one command.
    func forEachPage(_ body: ([[UInt8]]) throws -> Void) throws {
        var reader = RedisDump.Reader(value: self.bytes)
        let isPaired = self.kind.type == .hash || self.kind.type == .sortedSet
        var page: [[UInt8]] = []
        var pageBytes = 0
        var failure: (any Error)?
        _ = reader.words(of: self.kind) { word in
            guard failure == nil else { return }
            page.append(word)
            pageBytes += word.count
            guard pageBytes >= Self.partBytes || page.count >= Self.partWords, !isPaired || page.count % 2 == 0
            else { return }
            do { try body(page) } catch { failure = error }
            page = []
            pageBytes = 0
        }
        if let failure { throw failure }
        if !page.isEmpty { try body(page) }
    }

    private func forEachStreamCommand(
        _ reader: inout RedisDump.Reader, _ body: ([[UInt8]]) throws -> Void
    ) throws {
        var failure: (any Error)?
        let tail = reader.stream(self.kind) { id, fields in
            guard failure == nil else { return }
            do { try body([Self.word("XADD"), self.key, id.text] + fields) } catch { failure = error }
        }
        if let failure { throw failure }
        guard let tail else { return }
        try body([
            Self.word("XSETID"), self.key, tail.head.last.text, Self.word("ENTRIESADDED"),
            Self.word("\(tail.head.added)"),
            Self.word("MAXDELETEDID"), tail.head.highestDeleted.text,
        ])
        for group in tail.groups {
            let read = group.read.map { [Self.word("ENTRIESREAD"), Self.word("\($0)")] } ?? []
            try body([Self.word("XGROUP"), Self.word("CREATE"), self.key, group.name, group.last.text] + read)
            for consumer in group.consumers {
                try body([Self.word("XGROUP"), Self.word("CREATECONSUMER"), self.key, group.name, consumer.name])
                for (id, time, deliveries) in consumer.pending {
                    try body([
                        Self.word("XCLAIM"), self.key, group.name, consumer.name, Self.word("0"), id.text,
                        Self.word("TIME"), Self.word("\(time)"), Self.word("RETRYCOUNT"), Self.word("\(deliveries)"),
                        Self.word("FORCE"), Self.word("JUSTID"),
                    ])
                }
            }
        }
    }

    static func word(_ text: String) -> [UInt8] { Array(text.utf8) }
}
