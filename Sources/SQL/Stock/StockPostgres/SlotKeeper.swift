import ByteText
import Locking
import Logging
import PostgresAccess
import PostgresFailover
import PostgresRelay
import Replication
import SQLText

/// Looks after the replication slots that outlast their connections, on this node's server.
final class SlotKeeper: Sendable {
    /// For the node's report.
    struct Survey: Equatable {
        var usable: [String] = []
        var lost: [String] = []
    }

    /// The ledger's promises are the comment on this role, so the WAL replicates them, and a backup has them.
    private static let promises = "SELECT shobj_description(to_regrole('\(Role.decoder)'), 'pg_authid')"
    /// One that is being created has no position yet.
    private static let isLogical = "slot_type = 'logical' AND confirmed_flush_lsn IS NOT NULL"
    /// The column exists from version 17 on.
    private static let isSynced = "coalesce((to_jsonb(s) ->> 'synced')::bool, false)"
    private static let absence = "10 seconds"

    private let session = SharedSession()

    // MARK: Consumers

    func ledger(at space: PostgresSpace) throws -> SlotLedger { try self.session.use(at: space, Self.ledger) }

    /// Before the consumer hears the command's answer. A temporary slot is promised to nobody.
    func note(_ command: StreamCommand, at space: PostgresSpace) throws {
        try self.session.use(at: space) { sql in
            let before = try Self.ledger(in: sql, where: "NOT temporary")
            var ledger = before
            ledger.note(command)
            if ledger != before { try Self.store(ledger.promised, in: sql) }
        }
    }

    /// Those that the server lacks then count as lost.
    func promise(_ names: [String], at space: PostgresSpace) throws {
        try self.session.use(at: space) { try Self.store(Self.ledger(in: $0).promised.union(names), in: $0) }
    }

    private static func store(_ promised: Set<String>, in sql: AdminSession) throws {
        try sql.run("COMMENT ON ROLE \(Role.decoder) IS \(literal(promised.sorted().joined(separator: " ")))")
    }

    private static func ledger(in sql: AdminSession) throws -> SlotLedger { try Self.ledger(in: sql, where: "true") }

    private static func ledger(in sql: AdminSession, where condition: String) throws -> SlotLedger {
        let promised = try sql.run(Self.promises).first?.fields(" ") ?? []
        return SlotLedger(
            promised: Set(promised), present: Set(try Self.names(in: sql, where: "\(Self.isLogical) AND \(condition)")))
    }

    // MARK: Standbys

    /// Before a standby connects. Its earlier connection may still hold the slot.
    func provide(for node: Int, at space: PostgresSpace) throws {
        let name = literal(Specification.nodeSlotPrefix + "\(node)")
        _ = try self.session.use(at: space) { sql in
            try sql.run(
                """
                SELECT pg_terminate_backend(active_pid, 1000) FROM pg_replication_slots WHERE slot_name = \(name) AND active;
                SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots
                  WHERE slot_name = \(name) AND (wal_status = 'lost' OR restart_lsn IS NULL);
                SELECT pg_create_physical_replication_slot(\(name), true)
                  WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = \(name))
                """)
        }
    }

    // MARK: Upkeep

    /// Drops the slots that would fill the disk, and those of standbys that are away.
    func tendPrimary(of space: PostgresSpace, _ specification: Specification) throws -> Survey {
        let megabytes = space.directory.budget.slotLimit(
            within: specification.settings, walBytes: space.directory.walBytes)
        return try self.session.use(at: space) { sql in
            let held = "pg_current_wal_flush_lsn() - restart_lsn"
            let abandoned = try Self.drop(in: sql, where: "slot_type = 'logical' AND \(held) > \(megabytes << 20)")
            for name in abandoned {
                space.logger.warning(
                    "dropped a replication slot that held back too much WAL",
                    metadata: ["slot": "\(name)", "limit": "\(megabytes) MiB"])
            }
            let isAway =
                "slot_type = 'physical' AND NOT temporary AND inactive_since < now() - interval '\(Self.absence)'"
            let away = specification.syncsSlots ? try Self.drop(in: sql, where: isAway) : []
            // Their WAL goes only at a checkpoint.
            if !abandoned.isEmpty || !away.isEmpty && space.shared.value.room != .ample {
                try AdminSession(space.directory.connect()).begin("CHECKPOINT")
            }
            if specification.syncsSlots { try Self.hastenCopies(in: sql, space.record) }
            let ledger = try Self.ledger(in: sql, where: "NOT temporary AND wal_status <> 'lost'")
            return Survey(usable: ledger.present.sorted(), lost: ledger.lost.sorted())
        }
    }

    /// A standby's copy of a slot is ready when the consumer has passed a list of the running transactions. By itself PostgreSQL
    /// logs one only every 15 s, which is longer than a step of a rolling restart.
    private static func hastenCopies(in sql: AdminSession, _ record: FailoverRecord) throws {
        let missing = record.holders.filter(record.isInService).flatMap(record.slots(missingAt:))
        guard !missing.isEmpty else { return }
        try sql.run(
            """
            SELECT pg_log_standby_snapshot() FROM pg_replication_slots
            WHERE failover AND active AND slot_name IN (\(missing.map(literal).joined(separator: ", "))) LIMIT 1
            """)
    }

    /// Drops what it still has from a term as the primary. That would hold back WAL, and keep the primary's slots from being copied.
    func tendStandby(of space: PostgresSpace, isInService: Bool) throws -> Survey {
        try self.session.use(at: space) { sql in
            if isInService {
                try Self.drop(in: sql, where: "pg_is_in_recovery() AND NOT temporary AND NOT \(Self.isSynced)")
            }
            let isReady = "\(Self.isLogical) AND NOT temporary AND to_jsonb(s) ->> 'invalidation_reason' IS NULL"
            return Survey(usable: try Self.names(in: sql, where: "\(Self.isSynced) AND \(isReady)"))
        }
    }

    static func dropLogicalSlots(in sql: AdminSession) throws { try Self.drop(in: sql, where: "slot_type = 'logical'") }

    private static func names(in sql: AdminSession, where condition: String) throws -> [String] {
        try sql.rows(of: "SELECT slot_name FROM pg_replication_slots s WHERE \(condition) ORDER BY 1").compactMap(
            \.first)
    }

    /// Also ends their connections. Returns their names.
    @discardableResult
    private static func drop(in sql: AdminSession, where condition: String) throws -> [String] {
        let names = try Self.names(in: sql, where: condition)
        for name in names.map(literal) {
            try sql.run(
                """
                SELECT pg_terminate_backend(active_pid, 1000) FROM pg_replication_slots WHERE slot_name = \(name) AND active;
                SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = \(name)
                """)
        }
        return names
    }
}
