import Replication

/// How a bucket's chunks lie on the voters, as far as a plan can know: evenly.
struct ChunkShares {
    /// The bytes of one copy of all chunks.
    let bytes: Int
    var copies: Int
    var voters: [NodeID]

    private func bytes(at node: NodeID) -> Int {
        // A node keeps at most one copy of a chunk. The test for a voter also keeps an empty list from dividing by
        // zero.
        self.voters.contains(node) ? self.bytes / self.voters.count * min(self.copies, self.voters.count) : 0
    }

    /// Counts what each node would get with `next`. Returns a clause about the first that lacks the room.
    func charge(for next: ChunkShares, to budgets: inout [NodeID: NodeBudget]) -> String? {
        // A node that would hold less frees nothing yet, because its chunks go only after others have them.
        let receivers = next.voters.filter { next.bytes(at: $0) > self.bytes(at: $0) }
        for node in receivers { budgets[node]?.add(Footprint(disk: next.bytes(at: node) - self.bytes(at: node))) }
        return receivers.compactMap { budgets[$0]?.diskShortage }.first
    }
}
