import PostgresFailover
import Replication

/// Stops a primary's growth while its disk is down to the reserve. The `GrowthGuard` of each session refuses new statements. This
/// cancels those that are under way, or that write from within a function.
struct GrowthBrake {
    /// For this long after the last cancellation, a cancelled statement is taken for one of these.
    private static let echo = Nanoseconds.seconds(5)
    private static let checkpointInterval = Nanoseconds.seconds(30)
    private static let writers = """
        SELECT pid, left(query, 1000), extract(epoch FROM query_start) FROM pg_stat_activity
        WHERE backend_xid IS NOT NULL AND state = 'active' AND backend_type = 'client backend'
          AND usename <> '\(Role.superuser)'
        """

    private var cancelledAt: Instant?
    private var checkpointDue = Instant(nanoseconds: 0)

    mutating func apply(to server: ServerRun, in directory: CopyDirectory, isNeeded: Bool, isCritical: Bool) throws {
        guard let gate = server.gate, let sql = server.sql else { return }
        gate.setGrowth(isRefused: isNeeded, hasCancelled: self.cancelledAt.map { .now - $0 < Self.echo } ?? false)
        guard isNeeded else { return }
        let tolerated = isCritical ? StatementEffect.frees : .reclaims
        for row in try sql.rows(of: Self.writers) where row.count == 3 {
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
        // Old WAL goes only at a checkpoint.
        guard .now >= self.checkpointDue else { return }
        self.checkpointDue = .now + Self.checkpointInterval
        try? AdminSession(directory.connect()).begin("CHECKPOINT")
    }
}
