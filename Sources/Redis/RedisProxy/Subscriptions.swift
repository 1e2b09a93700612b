import Cache
import Replication

/// What a client listens to, as of the last request that was answered, and how far it has heard.
struct Subscriptions {
    /// A restoration names at most so many channels in one request.
    private static let namesPerRequest = 1000

    private var names: [ChannelKind: Set<[UInt8]>] = [:]
    private(set) var positions: [MessagePosition] = []
    /// About what the names take in memory.
    private(set) var heldBytes = 0

    var isEmpty: Bool { self.names.values.allSatisfy(\.isEmpty) }

    /// Subscribes a new connection to the same. No message reaches it before `ProxyRequest.resume`.
    var restoration: [RequestWords] {
        guard !self.isEmpty else { return [] }
        var requests = [ProxyRequest.hold.words]
        for kind in ChannelKind.allCases {
            var rest = self.names[kind, default: []].sorted { $0.lexicographicallyPrecedes($1) }[...]
            while !rest.isEmpty {
                requests.append([Array(Self.command(for: kind).utf8)] + rest.prefix(Self.namesPerRequest))
                rest = rest.dropFirst(Self.namesPerRequest)
            }
        }
        return requests
    }

    mutating func add(_ names: RequestWords, of kind: ChannelKind) {
        for name in names where self.names[kind, default: []].insert(name).inserted {
            self.heldBytes += [name].heldBytes
        }
    }

    /// Without names, it ends all subscriptions of the kind.
    mutating func remove(_ names: RequestWords, of kind: ChannelKind) {
        let ended = names.isEmpty ? Array(self.names[kind, default: []]) : names
        for name in ended where self.names[kind]?.remove(name) != nil { self.heldBytes -= [name].heldBytes }
        if self.isEmpty { self.positions = [] }
    }

    mutating func note(_ position: MessagePosition) {
        self.positions.removeAll { $0.shard == position.shard }
        self.positions.append(position)
    }

    private static func command(for kind: ChannelKind) -> String {
        switch kind {
        case .channel: "SUBSCRIBE"
        case .pattern: "PSUBSCRIBE"
        case .shard: "SSUBSCRIBE"
        }
    }
}
