import Locking
import Platform
import PostgresAccess
import Replication

/// Ends a backup's `pg_dump` when its locks keep an application waiting. The backup then copies the space again,
/// with its `BusyTablesFirst`.
///
/// 1. A migration waits for the lock that the dump has on its table.
/// 2. Every reader of that table queues behind the migration, for as long as the dump takes.
///
/// A client that waits alone, such as a job that truncates its own table, is not worth the backup's moment. It ends the
/// dump only if that stands still, because the backup is busy with another space or waits for its target.
final class YieldingDump: Sendable {
    /// What the client is told.
    struct GaveWay: Error, CustomStringConvertible {
        let description = "the dump has given way to a statement that needed its tables"
    }

    private struct State {
        var progressedAt = Instant.now
        var hasGivenWay = false
        var isOver = false
    }

    private static let interval = Nanoseconds.milliseconds(500)
    /// So long a client may queue behind one that waits for the dump.
    private static let patienceOfQueue = "1 s"
    private static let standstill = Nanoseconds.seconds(4)

    /// The dump's `application_name`.
    let name = "pg_dump \(UInt64.random(in: 0 ... .max))"
    private let state = Locked(State())

    func noteProgress() { self.state.quietly { $0.progressedAt = Instant.now } }

    /// Watches on a thread of its own, because `dump` blocks while the backup does not read.
    func run(in space: PostgresSpace, _ dump: () throws -> Void) throws {
        let thread = JoinableThread()
        thread.start(name: "pg-dump-watch") { self.watch(space) }
        thread.detach()
        defer { self.state.change { $0.isOver = true } }
        do { try dump() } catch {
            throw self.state.value.hasGivenWay ? GaveWay() : error
        }
    }

    private func watch(_ space: PostgresSpace) {
        var session: AdminSession?
        while self.state.wait(atMost: Self.interval, for: { $0.isOver ? true : nil }) == nil {
            do {
                let sql = try session ?? AdminSession(space.directory.connect(), in: space)
                session = sql
                try self.giveWayIfNeeded(sql, in: space)
            } catch {
                // The next look has a new session.
                session = nil
            }
        }
    }

    private func giveWayIfNeeded(_ sql: AdminSession, in space: PostgresSpace) throws {
        let isStill = Instant.now - self.state.value.progressedAt >= Self.standstill
        let backend =
            "FROM pg_stat_activity d WHERE usename = '\(Role.superuser)' AND application_name = '\(self.name)'"
        let isInTheWay = """
            WITH waits AS MATERIALIZED (SELECT pid, waitstart, pg_blocking_pids(pid) AS blockers FROM pg_locks WHERE NOT granted)
            SELECT 1 \(backend) AND EXISTS (SELECT FROM waits head WHERE d.pid = ANY (head.blockers)
              AND (\(isStill) OR EXISTS (SELECT FROM waits queued WHERE head.pid = ANY (queued.blockers)
                AND queued.waitstart < clock_timestamp() - interval '\(Self.patienceOfQueue)')))
            """
        guard try !sql.run(isInTheWay).isEmpty else { return }
        try self.noteQuietTables(sql, in: space)
        self.state.quietly { $0.hasGivenWay = true }
        try sql.run("SELECT pg_terminate_backend(pid) \(backend)")
    }

    /// The waiting transaction may go on to truncate or replace other tables. Those then no longer equal the ones noted.
    private func noteQuietTables(_ sql: AdminSession, in space: PostgresSpace) throws {
        let wanted = Set(try sql.rows(of: "SELECT relation FROM pg_locks WHERE mode = 'AccessExclusiveLock'").joined())
        let quiet = Set(try DumpTable.all(in: sql).filter { !wanted.contains($0.oid) })
        space.shared.quietly { $0.quietTables = quiet.intersection($0.quietTables ?? quiet) }
    }
}
