package import Replication

/// Which node a proxy uses, and when it leaves one. It is pure, and knows no protocol.
///
/// The shell asks each node several times a second whether it serves, and reports what comes back.
package struct NodeChoice<Node: Equatable> {
    private struct Watch {
        let node: Node
        /// Since its last sign of life. Only time counts in which the proxy itself ran.
        var silence: Nanoseconds = 0
        /// The longest recent silence that an answer has ended.
        var longestGap: Nanoseconds = 0
        var hasServed = false
        /// Its last connection has ended, or could not be made.
        var hasFailed = false
        /// It has announced a planned stop, and has not served since.
        var isStopping = false
        var deaths = 0
        var signs = 0

        var isSuspected: Bool { self.hasFailed || self.silence > Limits.patience(afterGap: self.longestGap) }
        var isWell: Bool { self.hasServed && !self.isSuspected }
    }

    /// What a `RequestTrail` needs to know of a node.
    struct Vitals {
        /// How often its connection has ended without notice while it served.
        let deaths: Int
        /// How often it has shown that it is alive.
        let signs: Int
        /// It has stopped as planned, or has been silent for long.
        let isAbsent: Bool
    }

    private var watches: [Watch]
    private var lastTick: Instant?
    /// The node for new links. It stays until it is suspected and another is well, or another is preferred.
    package private(set) var current: Node

    /// - Precondition: there is at least one node.
    package init(_ nodes: [Node]) {
        self.watches = nodes.map { Watch(node: $0) }
        self.current = nodes[0]
    }

    package var wellCount: Int { self.watches.count { $0.isWell } }

    /// It has said lately that it serves.
    package func isWell(_ node: Node) -> Bool { self.watch(of: node)?.isWell ?? false }

    /// - Precondition: there is at least one node.
    package mutating func replaceNodes(by nodes: [Node]) {
        self.watches = nodes.map { node in self.watch(of: node) ?? Watch(node: node) }
        if !nodes.contains(self.current) { self.current = nodes[0] }
        self.review()
    }

    package mutating func tick(now: Instant) {
        let elapsed = min(now - (self.lastTick ?? now), Limits.longestTick)
        self.lastTick = now
        for at in self.watches.indices { self.watches[at].silence += elapsed }
        self.review()
    }

    package mutating func noteServing(_ node: Node) {
        self.change(node) { watch in
            let faded = watch.longestGap - watch.longestGap / 32
            watch.longestGap = watch.hasFailed ? faded : max(faded, min(watch.silence, Limits.longestPatience))
            watch.silence = 0
            watch.signs += 1
            watch.hasServed = true
            watch.hasFailed = false
            watch.isStopping = false
        }
    }

    /// - Parameter isAlive: the node itself has refused or closed the connection.
    package mutating func noteFailure(of node: Node, isAlive: Bool) {
        self.change(node) { watch in
            watch.hasFailed = true
            guard isAlive else { return }
            watch.silence = 0
            watch.signs += 1
        }
    }

    /// Its connection has ended without notice, as when its process is killed or crashes.
    package mutating func noteEnd(of node: Node) {
        self.change(node) { watch in
            if watch.hasServed, !watch.hasFailed { watch.deaths += 1 }
            watch.hasFailed = true
            watch.silence = 0
        }
    }

    /// Makes it the current node, if it is well.
    package mutating func prefer(_ node: Node) { if self.isWell(node) { self.current = node } }

    func vitals(of node: Node) -> Vitals? {
        self.watch(of: node).map {
            Vitals(deaths: $0.deaths, signs: $0.signs, isAbsent: $0.isStopping || $0.silence > Limits.longestSilence)
        }
    }

    /// The node takes no new links, but answers what it has been asked.
    package mutating func noteStopping(_ node: Node) {
        self.change(node) { watch in
            watch.hasFailed = true
            watch.isStopping = true
            watch.silence = 0
        }
    }

    /// A client of such a node moves as soon as it is between two requests.
    package func isStopping(_ node: Node) -> Bool { self.watch(of: node)?.isStopping ?? false }

    /// The node for a client's next link.
    ///
    /// - Parameter last: the node of its last link, which has ended. It may serve other spaces, and yet not this client's.
    /// - Parameter leader: the node that leads the client's space, if that is known.
    /// - Parameter isEligible: false for a node that has no listener for the client's protocol.
    /// - Returns: nil if no node is eligible.
    package func node(after last: Node?, preferring leader: Node? = nil, where isEligible: (Node) -> Bool) -> Node? {
        let candidates = self.nodesInTurn(after: last).filter(isEligible)
        if let leader, leader != last, candidates.contains(leader), self.isWell(leader) { return leader }
        return candidates.first(where: self.isWell) ?? candidates.first
    }

    /// The node for the next link of a client that any node can serve.
    package func node(after last: Node?, preferring leader: Node? = nil) -> Node {
        self.node(after: last, preferring: leader) { _ in true } ?? self.current
    }

    /// All nodes, ending with `last`. Without that, they begin with the current one.
    private func nodesInTurn(after last: Node?) -> [Node] {
        let nodes = self.watches.map(\.node)
        let afterLast = last.flatMap(nodes.firstIndex).map { $0 + 1 }
        let start = afterLast ?? nodes.firstIndex(of: self.current) ?? 0
        return Array(nodes[start...] + nodes[..<start])
    }

    /// Whether the links to a node are to be closed. If all nodes seem slow, the fault is more likely here.
    package func shouldLeave(_ node: Node) -> Bool {
        guard let watch = self.watch(of: node), watch.isSuspected else { return false }
        if watch.isStopping, watch.silence <= Limits.longestPatience { return false }
        return self.wellCount > 0 || watch.silence > Limits.longestSilence
    }

    private func watch(of node: Node) -> Watch? { self.watches.first { $0.node == node } }

    private mutating func change(_ node: Node, _ body: (inout Watch) -> Void) {
        guard let at = self.watches.firstIndex(where: { $0.node == node }) else { return }
        body(&self.watches[at])
        self.review()
    }

    private mutating func review() {
        guard self.watch(of: self.current)?.isSuspected == true, let well = self.watches.first(where: \.isWell) else {
            return
        }
        self.current = well.node
    }
}

private enum Limits {
    /// Of a longer time between two ticks, the proxy has slept through the rest.
    static let longestTick = Nanoseconds.milliseconds(100)
    static let shortestPatience = Nanoseconds.milliseconds(400)
    static let longestPatience = Nanoseconds.seconds(3)
    /// After so long, a node is left even if no other is well.
    static let longestSilence = Nanoseconds.seconds(10)

    static func patience(afterGap gap: Nanoseconds) -> Nanoseconds {
        min(max(2 * gap, Self.shortestPatience), Self.longestPatience)
    }
}
