package import Replication

/// What a failover of PostgreSQL under `primary-backup` cost.
package struct WALLoss: Equatable, Sendable {
    /// For each space and node.
    package static let maxQuarantined = 16

    /// In which the new primary began to serve.
    package var term: Term
    package var maxBytes: UInt64
    /// Nil until the old primary has returned.
    package var bytes: UInt64?
    /// The old primary, and where in its directory it keeps the lost WAL.
    package var node: NodeID
    package var path: String

    package init(term: Term, maxBytes: UInt64, bytes: UInt64?, node: NodeID, path: String) {
        self.term = term
        self.maxBytes = maxBytes
        self.bytes = bytes
        self.node = node
        self.path = path
    }

    func quarantineJSON(space: String) -> String? {
        guard let bytes, bytes > 0 else { return nil }
        return #"{"space":"\#(space)","bytes":\#(bytes),"node":\#(self.node),"path":"\#(self.path)"}"#
    }
}

extension DiagnosedFault.Loss {
    private static let smallestCommitRecord: UInt64 = 32

    init(_ wal: WALLoss) {
        self.init(
            writes: wal.bytes == 0 ? 0 : nil, max: (wal.bytes ?? wal.maxBytes) / Self.smallestCommitRecord, wal: wal)
    }

    /// More fields of a JSON object.
    var walJSON: String {
        guard let wal else { return "" }
        return ",\"wal_bytes_lost\":\(wal.bytes.map { "\($0)" } ?? "null"),\"wal_bytes_lost_max\":\(wal.maxBytes)"
    }
}
