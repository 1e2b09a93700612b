import PostgresFailover
import Replication

/// The continuous archive takes WAL from whoever takes itself for the primary. No failover may take that WAL back.
extension FailoverWorld {
    /// Seeds below it are on record, and keep their schedules: asking for WAL changes when a quorum changes.
    static let firstSeedWithArchive: UInt64 = 1000

    /// Tries the ends of all copies, the longest first.
    mutating func archive(from node: Int) throws(Violation) {
        guard self.archives, let wal = self.copies[node].wal else { return }
        let ends = self.copies.compactMap { $0.wal?.count }.filter { $0 <= wal.count }.sorted(by: >)
        guard let end = ends.first(where: { self.mayArchive(LSN($0), at: node) }) else { return }
        let common = min(end, self.archived.count)
        guard common == 0 || wal[common - 1] == self.archived[common - 1] else {
            throw Violation(description: "a primary lacks WAL that is archived")
        }
        if end > common { self.archived = Array(wal[..<end]) }
    }

    private mutating func mayArchive(_ lsn: LSN, at node: Int) -> Bool {
        guard self.bug != .archivesWithLag else { return self.copies[node].primacy?.release(lsn) == true }
        return self.copies[node].primacy?.mayArchive(lsn) == true
    }
}
