extension RedisFile.Value {
    /// Bytes of a value that RESTORE takes at once: a node does so without a pause.
    private static let atOnce = 256 << 10
    /// What else is there of a stream than its entries is only to be had as a whole: when consumers were seen, what is pending of
    /// entries that are deleted.
    private static let streamAtOnce = 4 << 20
    /// Of a command that writes a part.
    private static let partBytes = 1 << 20
    private static let partWords = 10_000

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

    /// Gives the commands that make the key where there is none. Each may be done again, also after those that follow it, and
    /// changes nothing then: so they may be sent anew where nobody knows what became of them.
    package func forEachCommand(_ body: ([[UInt8]]) throws -> Void) throws {
        guard self.omitted.isEmpty else {
            let kept = zip([-1] + self.omitted, self.omitted + [self.bytes.count]).flatMap { self.bytes[$0 + 1..<$1] }
            return try kept.withUnsafeBytes {
                try Self(database: self.database, key: self.key, expiry: self.expiry, kind: self.kind, bytes: $0)
                    .forEachCommand(body)
            }
        }
        var reader = RedisDump.Reader(value: self.bytes)
        if self.isAtOnce {
            var dump = RedisDump()
            dump.put(self.kind.rawValue)
            dump.put(self.bytes)
            return try body([
                Self.word("RESTORE"), self.key, Self.word("\(self.expiry ?? 0)"), dump.sealed(), Self.word("REPLACE"),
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
        case .list, .set, .hash, .sortedSet: try self.forEachPart(&reader, body)
        }
        if let expiry { try body([Self.word("PEXPIREAT"), self.key, Self.word("\(expiry)")]) }
    }

    private func forEachPart(_ reader: inout RedisDump.Reader, _ body: ([[UInt8]]) throws -> Void) throws {
        let type = self.kind.type
        var (words, size, sent): ([[UInt8]], Int, Int) = ([], 0, 0)
        var failure: (any Error)?
        func send() {
            guard !words.isEmpty, failure == nil else { return }
            let head =
                switch type {
                case .list:
                    [Self.word("EVAL"), Self.word(Self.appending), Self.word("1"), self.key, Self.word("\(sent)")]
                case .set: [Self.word("SADD"), self.key]
                case .hash: [Self.word("HSET"), self.key]
                default: [Self.word("ZADD"), self.key]
                }
            do { try body(head + words) } catch { failure = error }
            sent += words.count
            (words, size) = ([], 0)
        }
        _ = reader.words(of: self.kind) { word in
            words.append(word)
            size += word.count
            // Fields and values, members and scores go together.
            guard type == .list || type == .set || words.count % 2 == 0 else { return }
            if type == .sortedSet { words.swapAt(words.count - 1, words.count - 2) }
            if size >= Self.partBytes || words.count >= Self.partWords { send() }
        }
        send()
        if let failure { throw failure }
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

    private static func word(_ text: String) -> [UInt8] { Array(text.utf8) }
}
