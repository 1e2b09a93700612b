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

        var isSuspected: Bool { self.hasFailed || self.silence > Limits.patience(afterGap: self.longestGap) }
        var isWell: Bool { self.hasServed && !self.isSuspected }
    }

    private var watches: [Watch]
    private var lastTick: Instant?
    /// The node for new links. It stays until it is suspected and another is well.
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
            watch.hasServed = true
            watch.hasFailed = false
        }
    }

    /// - Parameter isAlive: the node itself has refused or closed the connection.
    package mutating func noteFailure(of node: Node, isAlive: Bool) {
        self.change(node) { watch in
            watch.hasFailed = true
            if isAlive { watch.silence = 0 }
        }
    }

    /// The node for a client's next link.
    ///
    /// - Parameter last: the node of its last link, which has ended. It may serve other spaces, and yet not this client's.
    package func node(after last: Node?) -> Node {
        guard let last, let at = self.watches.firstIndex(where: { $0.node == last }) else { return self.current }
        let others = self.watches[(at + 1)...] + self.watches[..<at]
        if let well = others.first(where: \.isWell) { return well.node }
        return self.watches[at].isWell ? last : others.first?.node ?? last
    }

    /// Whether the links to a node are to be closed. If all nodes seem slow, the fault is more likely here.
    package func shouldLeave(_ node: Node) -> Bool {
        guard let watch = self.watch(of: node), watch.isSuspected else { return false }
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
