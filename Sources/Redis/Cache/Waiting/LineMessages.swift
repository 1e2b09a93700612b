/// What the clients of one line compete for at their key.
package enum ElementSource: Hashable, Sendable {
    case list
    case sortedSet
    /// The entries of a stream that the consumer group with this name has not delivered.
    case group([UInt8])

    init?(_ bytes: UnsafeRawBufferPointer) {
        switch bytes.first {
        case 0: self = .list
        case 1: self = .sortedSet
        case 2: self = .group(Array(bytes.dropFirst()))
        default: return nil
        }
    }

    var encoded: [UInt8] {
        switch self {
        case .list: [0]
        case .sortedSet: [1]
        case .group(let name): [2] + name
        }
    }
}

package struct LineName: Hashable, Sendable {
    package var key: DatabaseKey
    package var source: ElementSource

    package init(key: DatabaseKey, source: ElementSource) {
        self.key = key
        self.source = source
    }

    init?(_ bytes: UnsafeRawBufferPointer) {
        var fields = LineFields(bytes)
        guard let database = fields.next(UInt8.self), let length = fields.next(UInt32.self),
            let source = fields.next(bytes: Int(length)).flatMap({ ElementSource($0) })
        else { return nil }
        self.init(key: DatabaseKey(database: Int(database), key: Array(fields.rest)), source: source)
    }

    /// u8 database, u32 length of the source, the source, the key.
    package var encoded: [UInt8] {
        let source = self.source.encoded
        var out = [UInt8(self.key.database)]
        LineFields.put(UInt32(source.count), into: &out)
        return out + source + self.key.key
    }
}

/// The state's reply to a command with a claim that has taken nothing. No client sees it.
///
/// It is `:`, then the place and the held keys as decimal numbers with spaces between them. No blocking command has an
/// integer as its own reply.
package struct StandingReply: Equatable, Sendable {
    package let place: UInt64
    /// The keys, counted from 0 in the command's order, whose elements are kept for clients that came earlier.
    package let heldKeys: [Int]

    init(place: UInt64, heldKeys: [Int]) {
        self.place = place
        self.heldKeys = heldKeys
    }

    /// Nil for any other reply.
    package init?(_ reply: UnsafeRawBufferPointer) {
        guard reply.first == UInt8(ascii: ":") else { return nil }
        let words = reply.dropFirst().dropLast(2).split(separator: UInt8(ascii: " "))
        let numbers = words.compactMap { UInt64(String(decoding: $0, as: UTF8.self)) }
        guard let place = numbers.first else { return nil }
        self.init(place: place, heldKeys: numbers.dropFirst().map { Int(clamping: $0) })
    }

    var encoded: [UInt8] {
        let words = [String(self.place)] + self.heldKeys.map { String($0) }
        return Array(":\(words.joined(separator: " "))\r\n".utf8)
    }
}

/// What a line tells the nodes whose clients stand in it.
package enum LineNotice: Equatable, Sendable {
    /// It is this client's turn. Its node is to ask for it, or to say that it has left.
    case called(WaitingTicket, LineName)
    /// This run has left a turn unused, and its clients are out of the line. If it is alive, they are to ask again.
    case passedOver(Listener, LineName)

    init?(_ bytes: UnsafeRawBufferPointer) {
        var fields = LineFields(bytes)
        switch fields.next(UInt8.self) {
        case 0:
            guard let ticket = WaitingTicket(&fields), let line = LineName(fields.rest) else { return nil }
            self = .called(ticket, line)
        case 1:
            guard let node = fields.next(UInt32.self), let run = fields.next(UInt64.self),
                let line = LineName(fields.rest)
            else { return nil }
            self = .passedOver(Listener(node: node, run: run), line)
        default: return nil
        }
    }

    /// u8 0, the ticket and the line; or u8 1, u32 node, u64 run and the line.
    var encoded: [UInt8] {
        switch self {
        case .called(let ticket, let line):
            return [0] + ticket.encoded + line.encoded
        case .passedOver(let listener, let line):
            var out: [UInt8] = [1]
            LineFields.put(listener.node, into: &out)
            LineFields.put(listener.run, into: &out)
            return out + line.encoded
        }
    }
}

extension CommandCoding {
    /// The command `stand`, which renews or ends a claim, and takes nothing.
    ///
    /// - Parameter keys: of one database, and at least one.
    package static func stand(_ claim: WaitingClaim, for source: ElementSource, at keys: [DatabaseKey]) -> [UInt8] {
        self.encode(.stand, database: keys[0].database, [claim.encoded, source.encoded] + keys.map(\.key))
    }
}
