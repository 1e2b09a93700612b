package import Replication

/// What a node sends to a proxy besides plain replies. The proxy passes on only the bytes inside.
///
/// On the wire it is a bulk string with `@` for `$`. Its contents are a letter, big-endian u64s, and the client's bytes.
package enum ProxyFrame: Equatable, Sendable {
    /// The reply to one SUBSCRIBE or related command, which confirms each name by itself.
    case confirmations([UInt8])
    /// Something that answers no request and has no number, such as an invalidation.
    case push([UInt8])
    /// All that the client gets of one message, which may match several subscriptions. With it, the client has all that
    /// concerns it of the shard's messages up to the position. The bytes are empty if only the position has advanced.
    case messages([UInt8], through: MessagePosition)
    /// What follows may show the shard's log up to this entry, which a change of primary could still lose.
    case progress(ShardPosition)
    /// The `XREAD` that waits, as a command of the cache, with the ID for which each `$` stands.
    case settled([UInt8])

    static let marker = UInt8(ascii: "@")

    package var encoded: [UInt8] {
        switch self {
        case .confirmations(let bytes): Self.encode("c", [], bytes)
        case .push(let bytes): Self.encode("p", [], bytes)
        case .messages(let bytes, let position): Self.encode("m", position.numbers, bytes)
        case .progress(let position): Self.encode("l", position.numbers, [])
        case .settled(let command): Self.encode("s", [], command)
        }
    }

    /// - Parameter reply: as `ReplyScanner` has cut it.
    init?(reply: [UInt8]) {
        guard reply.first == Self.marker else { return nil }
        var contents = reply.drop { $0 != UInt8(ascii: "\n") }.dropFirst().dropLast(2)
        switch contents.popFirst().map({ Unicode.Scalar($0) }) {
        case "c": self = .confirmations(Array(contents))
        case "p": self = .push(Array(contents))
        case "s": self = .settled(Array(contents))
        case "m":
            guard let numbers = Self.take(MessagePosition.numberCount, from: &contents) else { return nil }
            self = .messages(Array(contents), through: MessagePosition(numbers: numbers))
        case "l":
            guard let numbers = Self.take(ShardPosition.numberCount, from: &contents) else { return nil }
            self = .progress(ShardPosition(numbers: numbers))
        default: return nil
        }
    }

    private static func encode(_ letter: Unicode.Scalar, _ numbers: [UInt64], _ bytes: [UInt8]) -> [UInt8] {
        var out = [Self.marker]
        out += "\(1 + 8 * numbers.count + bytes.count)\r\n".utf8
        out.append(UInt8(ascii: letter))
        for number in numbers { withUnsafeBytes(of: number.bigEndian) { out += $0 } }
        out += bytes
        out += "\r\n".utf8
        return out
    }

    private static func take(_ count: Int, from bytes: inout ArraySlice<UInt8>) -> [UInt64]? {
        guard bytes.count >= 8 * count else { return nil }
        var numbers: [UInt64] = []
        for _ in 0..<count {
            numbers.append(bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
            bytes = bytes.dropFirst(8)
        }
        return numbers
    }
}

/// A place among the messages of one shard. A cache without shards is its own only shard.
package struct MessagePosition: Equatable, Sendable {
    package var shard: GroupID
    /// How many messages the shard has numbered up to here.
    package var count: UInt64

    package init(shard: GroupID, count: UInt64) {
        self.shard = shard
        self.count = count
    }

    static let numberCount = 2
    var numbers: [UInt64] { [self.shard.rawValue, self.count] }

    /// - Precondition: there are `numberCount` numbers.
    init(numbers: [UInt64]) { self.init(shard: GroupID(rawValue: numbers[0]), count: numbers[1]) }
}

/// An entry of one shard's log.
package struct ShardPosition: Equatable, Sendable {
    package var shard: GroupID
    package var entry: LogPosition

    package init(shard: GroupID, entry: LogPosition) {
        self.shard = shard
        self.entry = entry
    }

    static let numberCount = 3
    var numbers: [UInt64] { [self.shard.rawValue, self.entry.term, self.entry.index] }

    /// - Precondition: there are `numberCount` numbers.
    init(numbers: [UInt64]) {
        self.init(shard: GroupID(rawValue: numbers[0]), entry: LogPosition(term: numbers[1], index: numbers[2]))
    }
}
