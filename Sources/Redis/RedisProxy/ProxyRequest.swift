/// The words of one Redis request, beginning with the command's name.
package typealias RequestWords = [[UInt8]]

/// What a proxy says to a node besides its client's requests: `KINTSUGI.PROXY`, a word, and its arguments.
package enum ProxyRequest: Equatable, Sendable {
    /// Comes first, before the login. From then on the node closes the connection instead of giving an error that another
    /// node might not give.
    case greeting
    /// The reply is the selected cache's `SpaceMark`.
    case space
    /// The reply is OK if the node serves. From then on the node sends `stoppingNotice` before a planned stop.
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
    package static let stoppingNotice = Array("+STOPPING\r\n".utf8)

    package var words: RequestWords {
        switch self {
        case .greeting: Self.words("greeting", [])
        case .space: Self.words("space", [])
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
        let numbers = arguments.compactMap { UInt64(String(decoding: $0, as: UTF8.self)) }
        guard numbers.count == arguments.count else { return nil }
        switch (String(decoding: words[1], as: UTF8.self), numbers.count) {
        case ("greeting", 0): self = .greeting
        case ("space", 0): self = .space
        case ("health", 0): self = .health
        case ("survey", 0): self = .survey
        case ("attach", 3): self = .attach(lane: numbers[0], epoch: numbers[1], resumedEpoch: numbers[2])
        case ("announce", 3):
            self = .announce(Announcement(number: numbers[0], firstAwaited: numbers[1], waitedMilliseconds: numbers[2]))
        default: return nil
        }
    }

    private static let nameBytes = Array("\(Self.name)".utf8)

    private static func words(_ verb: String, _ numbers: [UInt64]) -> RequestWords {
        [Self.nameBytes, Array(verb.utf8)] + numbers.map { Array(String($0).utf8) }
    }
}
