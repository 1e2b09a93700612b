import Formats
import Replication

/// A value that each node keeps telling the others, and the latest that this node has heard from each.
struct Bulletin<Value: Equatable> {
    /// An unchanged value is repeated, because a message can be lost.
    private static var interval: Nanoseconds { .seconds(2) }

    private var heard: [NodeID: (run: Run, value: Value)] = [:]
    private var told: (value: Value, at: Instant)?

    mutating func hear(_ value: Value, from peer: Peer) { self.heard[peer.member.node] = (peer.run, value) }

    /// The peer's latest value. Nil unless the peer is reachable, and its present run has sent one.
    func value(of peer: Peer) -> Value? {
        guard peer.isConnected, !peer.isUnreachable, let heard = self.heard[peer.member.node] else { return nil }
        return heard.run == peer.run ? heard.value : nil
    }

    mutating func tell(_ value: Value, as message: (Value) -> GuestMessage.Body, to roster: NodeRoster) {
        let now = roster.turn.now
        if let told, told.value == value, now - told.at < Self.interval {
            // A peer that has connected since has not heard the value, and is told without waiting.
            let hasNewPeer = roster.peers.contains { $0.connectedAt > told.at }
            guard hasNewPeer else { return }
        }
        self.told = (value, now)
        self.heard = self.heard.filter { roster.isKnown($0.key) }
        // An older program does not know the message.
        for peer in roster.peers where peer.version >= Feature.clientService.version {
            roster.send(message(value), of: .system, to: peer.member.node)
        }
    }
}
