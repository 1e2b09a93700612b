package import Replication

extension ChunkStore {
    /// A node that is cut off stops waiting for the other holders. Its uploads then fail at their next question to the
    /// space, so their clients leave as early as all others.
    package func outageChanged(_ outage: Outage) {
        guard outage.lacksMajority else { return }
        for peer in self.withState({ Array($0.peers.values) }) { peer.close() }
    }
}
