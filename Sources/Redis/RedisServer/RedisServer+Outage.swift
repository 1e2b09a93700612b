import Cache
import DequeModule
import NIOCore
import Replication

extension RedisServer {
    /// Closes the connections that have used a space which this node cannot serve, once their requests are answered. Connections
    /// that only administer the node, or check its health, stay.
    func turnClientsAway() {
        let now = NIODeadline.now()
        for connection in self.connections.values where !connection.isClosing {
            let isListening = connection.subscriptions.contains { self.outage.affects($0.space) }
            let isTracking =
                connection.state.tracking?.spaces.contains { $0.value && self.outage.affects($0.key) } ?? false
            guard isListening || isTracking || connection.usedSpace.map(self.outage.affects) ?? false else { continue }
            _ = self.unblock(connection.id, .cutOff)
            // A pipeline that never pauses is cut short: what it has sent beyond that was never run.
            let deadline = connection.turnedAwayBy ?? now + .seconds(1)
            connection.turnedAwayBy = deadline
            guard connection.replies.owed.isEmpty && connection.intake.heldBytes == 0 || now >= deadline else {
                continue
            }
            connection.closeAfterReplies()
        }
    }
}
