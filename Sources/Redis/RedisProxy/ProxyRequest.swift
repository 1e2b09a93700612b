/// The words of one Redis request, beginning with the command's name.
package typealias RequestWords = [[UInt8]]

/// What a proxy says to a node besides its client's requests: `KINTSUGI.PROXY`, a word, and its arguments.
package enum ProxyRequest: Equatable, Sendable {
    /// Comes first, before the login. From then on the node closes the connection instead of giving an error that another
    /// node might not give.
    case greeting
    /// Makes database 0 stand for the cache of this name, and selects it.
    case home([UInt8])
    /// The reply is the selected cache's `SpaceMark`, or an error if the cache has lost an entry that the client has seen.
    case space(seen: [ShardPosition])
    /// Keeps messages from the connection while its subscriptions are restored.
    case hold
    /// Ends `hold`, beginning with the messages after these positions. A node that lacks some replies with an error, and closes.
    case resume(after: [MessagePosition])
    /// The reply is OK if the node serves, and otherwise `cutOffNotice`. From then on the node sends `stoppingNotice` before a planned stop.
    case health
    /// The reply is a `NodeSurvey`. It needs no greeting, so `kintsugi connect` can ask for it too.
    case survey
    /// See `LaneAttachment`.
    case attach(lane: UInt64, epoch: UInt64, resumedEpoch: UInt64)
    /// Describes the client's next request. It has no reply.
    case announce(Announcement)
    /// Watches keys that the client has watched at another node. They count as changed if they were ever written.
    case rewatch(keys: [[UInt8]])

    package struct Announcement: Equatable, Sendable {
        /// As `waitedMilliseconds`, it ends every wait, even one without a timeout.
        package static let longEnough = UInt64.max

        /// As in `LaneTicket`. It is 0 for a request that needs no ticket.
        package var number: UInt64
        package var firstAwaited: UInt64
        /// How long a blocking command has waited at other nodes.
        package var waitedMilliseconds: UInt64

        package init(number: UInt64, firstAwaited: UInt64, waitedMilliseconds: UInt64) {
            self.number = number
            self.firstAwaited = firstAwaited
            self.waitedMilliseconds = waitedMilliseconds
        }
    }

    package static let name: StaticString = "kintsugi.proxy"
    package static let cutOffNotice = Array("+CUTOFF\r\n".utf8)
    package static let stoppingNotice = Array("+STOPPING\r\n".utf8)

    package var words: RequestWords {
        switch self {
        case .greeting: Self.words("greeting", [])
        case .home(let name): Self.words("home", []) + [name]
        case .space(let seen): Self.words("space", seen.flatMap(\.numbers))
        case .hold: Self.words("hold", [])
        case .resume(let positions): Self.words("resume", positions.flatMap(\.numbers))
        case .health: Self.words("health", [])
        case .survey: Self.words("survey", [])
        case .attach(let lane, let epoch, let resumedEpoch): Self.words("attach", [lane, epoch, resumedEpoch])
        case .announce(let next): Self.words("announce", [next.number, next.firstAwaited, next.waitedMilliseconds])
        case .rewatch(let keys): Self.words("rewatch", []) + keys
        }
    }

    /// Nil for any other request, and for one that is malformed.
    package init?(_ words: RequestWords) {
        guard words.count >= 2, words[0].spells(Self.name) else { return nil }
        let arguments = Array(words.dropFirst(2))
        if words[1].spells("rewatch"), !arguments.isEmpty {
            self = .rewatch(keys: arguments)
            return
        }
        if words[1].spells("home"), arguments.count == 1 {
            self = .home(arguments[0])
            return
        }
        guard arguments.count <= Self.maxNumbers else { return nil }
        let numbers = arguments.compactMap { UInt64(String(decoding: $0, as: UTF8.self)) }
        guard numbers.count == arguments.count else { return nil }
        switch (String(decoding: words[1], as: UTF8.self), numbers.count) {
        case ("greeting", 0): self = .greeting
        case ("space", let count) where count.isMultiple(of: ShardPosition.numberCount):
            self = .space(seen: Self.split(numbers, by: ShardPosition.numberCount).map(ShardPosition.init(numbers:)))
        case ("hold", 0): self = .hold
        case ("resume", let count) where count.isMultiple(of: MessagePosition.numberCount):
            self = .resume(
                after: Self.split(numbers, by: MessagePosition.numberCount).map(MessagePosition.init(numbers:)))
        case ("health", 0): self = .health
        case ("survey", 0): self = .survey
        case ("attach", 3): self = .attach(lane: numbers[0], epoch: numbers[1], resumedEpoch: numbers[2])
        case ("announce", 3):
            self = .announce(Announcement(number: numbers[0], firstAwaited: numbers[1], waitedMilliseconds: numbers[2]))
        default: return nil
        }
    }

    /// Enough for the positions of a client that has used thousands of shards.
    private static let maxNumbers = 12_288
    private static let nameBytes = Array("\(Self.name)".utf8)

    private static func split(_ numbers: [UInt64], by size: Int) -> [[UInt64]] {
        stride(from: 0, to: numbers.count, by: size).map { Array(numbers[$0..<$0 + size]) }
    }

    private static func words(_ verb: String, _ numbers: [UInt64]) -> RequestWords {
        [Self.nameBytes, Array(verb.utf8)] + numbers.map { Array(String($0).utf8) }
    }
}
