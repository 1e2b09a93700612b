/// Whether a client's unanswered requests may go to a further node.
package enum ResendVerdict: Sendable {
    case allowed
    /// Two nodes have had them, and at least one of those has yet to show whether it is alive.
    case undecided
    /// Two nodes have died while they had them.
    case forbidden
}

/// The nodes that have had one client's unanswered requests.
///
/// 1. A read crashes its node. The proxy cannot tell that from a kill, and sends it to the next node, which crashes too.
/// 2. Unless the proxy stops there, one request ends all nodes within milliseconds.
package struct RequestTrail<Node: Equatable> {
    private struct Visit {
        let node: Node
        /// The node's count of deaths when the link was opened.
        let deaths: Int
        /// The node's count of signs of life when the link ended.
        var signs = 0
        /// The number of the last request that it had.
        var lastRequest: UInt64 = 0
    }

    private static var maxDeaths: Int { 2 }

    private var current: Visit?
    /// At most one for each node.
    private var suspects: [Visit] = []

    package init() {}

    package mutating func noteLink(to node: Node, by choice: NodeChoice<Node>) {
        self.current = choice.vitals(of: node).map { Visit(node: node, deaths: $0.deaths) }
    }

    /// - Parameter lastRequest: the number of the last request that was under way; nil if there was none.
    package mutating func noteEnd(carrying lastRequest: UInt64?, by choice: NodeChoice<Node>) {
        guard var visit = self.current.take(), let lastRequest, let vitals = choice.vitals(of: visit.node) else {
            return
        }
        visit.signs = vitals.signs
        visit.lastRequest = lastRequest
        let hasKilledItBefore = self.suspects.contains { $0.node == visit.node && $0.deaths < vitals.deaths }
        guard !hasKilledItBefore else { return }
        self.suspects.removeAll { $0.node == visit.node }
        self.suspects.append(visit)
    }

    /// To be asked when a link has ended, and at each tick.
    ///
    /// - Parameter firstAwaited: the number of the client's oldest request without a reply.
    package mutating func verdict(firstAwaited: UInt64?, by choice: NodeChoice<Node>) -> ResendVerdict {
        self.suspects.removeAll { $0.lastRequest < firstAwaited ?? .max || Self.isCleared($0, by: choice) }
        guard self.suspects.count >= Self.maxDeaths else { return .allowed }
        let deaths = self.suspects.count { choice.vitals(of: $0.node)?.deaths != $0.deaths }
        return deaths >= Self.maxDeaths ? .forbidden : .undecided
    }

    /// One sign may have left the node before the request arrived, so it takes two. A node that stays silent has lost its
    /// power or its network, because a crash would have closed its connections.
    private static func isCleared(_ visit: Visit, by choice: NodeChoice<Node>) -> Bool {
        guard let vitals = choice.vitals(of: visit.node) else { return true }
        guard vitals.deaths == visit.deaths else { return false }
        return vitals.signs >= visit.signs + 2 || vitals.isAbsent
    }
}
