import Glibc
import Locking
import PostgresAccess
import PostgresFailover
import Replication

/// Watches one copy's disk, and stops a primary's growth at the reserve, or at its `max-disk`. The `GrowthGuard` of
/// each session refuses new statements. This cancels those that are under way, or that write within a function.
///
/// It has a thread of its own, which never waits for the disk: a statement that fills one also makes it slow.
final class GrowthBrake {
    private static let interval = Nanoseconds.milliseconds(200)
    /// Within `nearBytes` of the reserve, which a fast writer could otherwise cross unseen.
    private static let nearInterval = Nanoseconds.milliseconds(20)
    private static let nearBytes = 256 << 20
    /// For this long after the last cancellation, a cancelled statement is taken for one of these.
    private static let echo = Nanoseconds.seconds(5)
    private static let checkpointInterval = Nanoseconds.seconds(5)
    /// Between two looks. More than commits and the removal of tables write.
    private static let floodBytes: LSN = 256 << 10
    private static let statements = """
        SELECT pid, left(query, 1000), extract(epoch FROM query_start), backend_xid IS NOT NULL FROM pg_stat_activity
        WHERE state = 'active' AND backend_type IN ('client backend', 'autovacuum worker')
          AND usename IS DISTINCT FROM '\(Role.superuser)'
        """

    private let space: PostgresSpace
    private var session: (term: Int, sql: AdminSession)?
    private var cancelledAt: Instant?
    private var walEnd: LSN?
    private var checkpointDue = Instant(nanoseconds: 0)

    init(_ space: PostgresSpace) { self.space = space }

    func run() {
        while case let shared = self.space.shared.value, !shared.isEnded {
            let budget = shared.record.keeps(self.space.node.me) ? self.space.directory.budget : .unlimited
            let room = budget.room(after: shared.room)
            self.space.shared.quietly { $0.room = room }
            let isNear = shared.gate != nil && budget.free < budget.reserve + Self.nearBytes
            if let gate = shared.gate {
                let isAtQuota = shared.tableBytes >= shared.view.diskQuota ?? .max
                let isNeeded = isAtQuota || shared.record.refusesGrowth(primaryRoom: room)
                gate.setGrowth(isRefused: isNeeded, hasCancelled: self.hasLatelyCancelled)
                do {
                    // A login may take too long once the reserve is reached.
                    if isNear || isNeeded { try self.connect(to: gate) }
                    if isNeeded { try self.stopWriters(at: gate, isCritical: budget.isCritical) }
                    if let lag = budget.toleratedLag { try self.dropStragglers(at: gate, beyond: lag) }
                } catch { self.session = nil }
            } else {
                self.session = nil
            }
            usleep(UInt32((isNear ? Self.nearInterval : Self.interval) / 1000))
        }
    }

    private var hasLatelyCancelled: Bool { self.cancelledAt.map { .now - $0 < Self.echo } ?? false }

    private func connect(to gate: CommitGate) throws {
        guard self.session?.term != gate.term else { return }
        self.session = (gate.term, try AdminSession(self.space.directory.connect()))
    }

    private func stopWriters(at gate: CommitGate, isCritical: Bool) throws {
        guard let sql = self.session?.sql else { return }
        let tolerated = isCritical ? StatementEffect.frees : .reclaims
        // A read writes WAL too, when it is the first of new rows. It gets further each time that it is repeated.
        let stopsReaders = try self.isFlooding(sql) && isCritical
        for row in try sql.rows(of: Self.statements) where row.count == 4 && (row[3] == "t" || stopsReaders) {
            guard StatementEffect(sql: Array(row[1].utf8)[...]) > tolerated, let process = Int32(row[0]),
                Double(row[2]) != nil
            else { continue }
            self.cancelledAt = .now
            gate.setGrowth(isRefused: true, hasCancelled: true)
            // The session may have gone on to another statement.
            try sql.run(
                """
                SELECT pg_cancel_backend(pid) FROM pg_stat_activity
                WHERE pid = \(process) AND extract(epoch FROM query_start) = \(row[2])
                """)
        }
        try self.requestCheckpoint()
    }

    private func isFlooding(_ sql: AdminSession) throws -> Bool {
        let before = self.walEnd
        self.walEnd = try sql.run("SELECT pg_current_wal_insert_lsn()").first.flatMap { LSN(postgres: $0) }
        guard let before, let end = self.walEnd else { return false }
        return end > before + Self.floodBytes
    }

    private func dropStragglers(at gate: CommitGate, beyond lag: LSN) throws {
        if gate.dropStragglers(beyond: lag).isEmpty { return }
        try self.requestCheckpoint()
    }

    /// Old WAL goes only at a checkpoint. But one that cannot write its files ends the server.
    private func requestCheckpoint() throws {
        guard .now >= self.checkpointDue, self.space.directory.budget.free >= CopyDirectory.segmentBytes else { return }
        self.checkpointDue = .now + Self.checkpointInterval
        try AdminSession(self.space.directory.connect()).begin("CHECKPOINT")
    }
}
