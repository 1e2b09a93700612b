/// What files of Redis 8 and Valkey 9 may hold beyond the types of Redis 7.0.
extension RedisFile {
    /// - Parameter reader: at the value.
    static func lackingType(_ type: UInt8, _ origin: Origin?, _ reader: inout RedisDump.Reader) -> String {
        switch (type, origin) {
        case (6, _), (7, _):
            // Nine characters of six bits, then a version of ten.
            let alphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_")
            let id = reader.number() ?? 0
            return "of a module's type (\(String((0..<9).map { alphabet[Int(id >> UInt64(58 - 6 * $0) & 63)] })))"
        case (22...23, .redis): return "a hash of a release candidate of Redis 7.4"
        case (28, .redis): return "an array (ARSET)"
        default: return "of an unknown type (\(type))"
        }
    }

    static func lackingSection(_ mark: UInt8, _ origin: Origin?) -> String {
        switch (mark, origin) {
        case (243, .redis): "a module's metadata of a key"
        case (243, .valkey): "an unfinished import of slots"
        case (246, _): "functions of a release candidate of Redis 7.0"
        default: "a section of an unknown type (\(mark))"
        }
    }
}

extension RedisDump.Reader {
    enum NewerStream {
        /// Without the bytes at `omitted` and those from `end` on, it is a stream of Redis 7.2.
        case plain(end: Int, omitted: [Int])
        case lacking(String)
        case damaged
    }

    /// Redis 8.6 appends the state of idempotent producers. Redis 8.8 also lists, after each group, the entries that XNACK released.
    mutating func streamOfRedis8(hasReleasedEntries: Bool) -> NewerStream {
        var omitted: [Int] = []
        var hasReleased = false
        func afterGroup(_ reader: inout Self, _ areOwned: Bool) -> Bool {
            guard hasReleasedEntries else { return areOwned }
            omitted.append(reader.offset)
            guard let count = reader.byte() else { return false }
            hasReleased = count != 0
            return areOwned && !hasReleased
        }
        guard self.stream(.newestStream, afterGroup: afterGroup, { _, _ in }) != nil else {
            return hasReleased ? .lacking("a stream with released entries (XNACK)") : .damaged
        }
        let end = self.offset
        // For how long and how many IDs are remembered, the producers, and two counters.
        guard self.number() != nil, self.number() != nil, let producers = self.number() else { return .damaged }
        guard producers == 0 else { return .lacking("a stream with idempotent producers (XADD IDMP)") }
        return self.number() != nil && self.number() != nil ? .plain(end: end, omitted: omitted) : .damaged
    }

    /// The module's ID, then tagged values up to the tag 0.
    mutating func skipModuleData() -> Bool {
        guard self.number() != nil else { return false }
        while let tag = self.number() {
            switch tag {
            case 0: return true
            case 1, 2: guard self.number() != nil else { return false }
            case 3, 4: guard self.take(tag == 3 ? 4 : 8) != nil else { return false }
            case 5: guard self.skipString() != nil else { return false }
            default: return false
            }
        }
        return false
    }
}
