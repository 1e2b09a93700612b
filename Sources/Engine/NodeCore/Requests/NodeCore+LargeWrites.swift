import DequeModule
import Formats
import Replication

/// Large writes of this node's clients take turns, so that a small one waits for a few megabytes, not for all of them:
///
/// 1. Four clients set a value of 13 MB each.
/// 2. All four go into the stream and the log at once. What comes after them, be it of a few bytes, waits until 52 MB are on the
///    disks of a majority.
///
/// Whose turn it is not waits at its client, with what that client sent behind it.
extension NodeCore {
    /// Of large writes under way; one goes alone, whatever it has.
    private static let maxLargeBytes = 4 << 20

    /// Whether a write may go into the stream beside the large ones there.
    func hasTurn(_ bytes: Int, in group: Entrance) -> Bool {
        guard bytes >= OriginStream.maxBlockBytes else { return true }
        let others = group.origin.largeBytes
        return others == 0 || others + bytes <= Self.maxLargeBytes
    }

    /// The client's first held request is a large write. It has as long as it would have had in the stream.
    func awaitTurn(of client: ClientID, in group: Entrance) {
        guard !group.largeWrites.contains(where: { $0.client == client }) else { return }
        let until = self.now + self.configuration.requestTimeout
        let bytes = group.origin.outstandingBytes + self.clients.held.bytes
        group.largeWrites.append((client, until + UInt64(bytes) * OriginStream.allowancePerByte))
    }

    /// After anything that may have ended one.
    func giveTurns(in group: Entrance) {
        while let first = group.largeWrites.first {
            if let bytes = self.clients[first.client]?.held.firstBytes, !self.hasTurn(bytes, in: group) { return }
            group.largeWrites.removeFirst()
            self.release(first.client)
        }
    }

    func expireTurns(of group: Entrance, isLeaderLost: Bool) {
        while let first = group.largeWrites.first, isLeaderLost || self.now >= first.until {
            // Replies come in the order sent.
            if let client = self.clients[first.client], client.writes > 0 || client.reads > 0 { return }
            group.largeWrites.removeFirst()
            self.refuseFirstHeld(of: first.client)
            self.release(first.client)
        }
    }
}
