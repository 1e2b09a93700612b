import Catalog
import Formats
package import Replication

/// What the states take, against `max-memory`.
extension NodeCore {
    /// Where nodes keep different spaces, this node's own memory does not tell of the others':
    ///
    /// 1. Node 3 keeps the spaces `a` and `b`. Node 1 keeps `a` alone, and node 5 `b`.
    /// 2. Clients of 1 and 5 fill each to `max-memory`. Node 3 has to take both.
    func hasRoom(for bytes: Int, in entrance: Entrance) -> Bool {
        guard (entrance.copy.map({ self.memory.states(with: $0) }) ?? 0) + bytes <= self.configuration.maxMemory else {
            return false
        }
        guard self.hasPlacedSpaces else { return true }
        for at in self.peers.indices where self.peers[at].isFull && self.peers[at].isConnected {
            let placement = entrance.copy?.placement ?? self.guests[entrance.id]?.placement
            if placement?.admits(self.peers[at].member.node) ?? true { return false }
        }
        return true
    }

    package var peakMemory: Int { self.memory.peak }

    /// What `max-memory` is compared with, the group's state being the one that changes.
    package func usedMemory(with id: GroupID) -> Int {
        self.wake(id).map({ self.memory.states(with: $0) }) ?? self.memory.states
    }

    func countMemory() {
        for group in self.groups where self.hasAdvanced(group) {
            group.countedMemory = group.machine.usedMemory
            if group.id != .system { group.countedLog = group.replica.logBytes }
        }
        let wasFull = self.memory.isFull
        self.memory.count(self.groups, limit: self.hasPlacedSpaces ? self.configuration.maxMemory : nil)
        let isFull = self.memory.isFull
        guard isFull != wasFull else { return }
        for peer in self.peers { self.send(.isFull(isFull), of: .system, to: peer.member.node) }
    }
}
