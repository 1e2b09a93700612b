package import Replication

/// What a failover of PostgreSQL cost, under `primary-backup` or after damage.
package struct WALLoss: Equatable, Sendable {
    /// Each node keeps the WAL beyond a fork for this many failovers of a space. The oldest is forgotten.
    package static let maxQuarantined = 16

    /// In which the new primary began to serve.
    package var term: Term
    package var maxBytes: UInt64
    /// Nil until the old primary has returned.
    package var bytes: UInt64?
    /// In the lost WAL, if they were counted.
    package var commits: UInt64?
    /// The node that keeps the lost WAL, and where in its directory. No path if no copy has it.
    package var node: NodeID
    package var path: String?

    package init(term: Term, maxBytes: UInt64, bytes: UInt64?, commits: UInt64?, node: NodeID, path: String?) {
        self.term = term
        self.maxBytes = maxBytes
        self.bytes = bytes
        self.commits = commits
        self.node = node
        self.path = path
    }

    func quarantineJSON(space: String) -> String? {
        guard let bytes, bytes > 0, let path else { return nil }
        return #"{"space":"\#(space)","bytes":\#(bytes),"node":\#(self.node),"path":"\#(path)"}"#
    }
}

extension Failover {
    private static let smallestCommitRecord: UInt64 = 32

    package mutating func note(_ wal: WALLoss) {
        let most = max(1, min(wal.bytes ?? .max, wal.maxBytes) / Self.smallestCommitRecord)
        // Commits beyond the bound were still waiting for their replies.
        self.loss = (wal.bytes == 0 ? 0 : wal.commits).map { .exactly(min($0, most)) } ?? .atMost(most)
        (self.maxWALBytes, self.walBytes) = (wal.maxBytes, wal.bytes)
    }
}
