import ByteText

/// What the specification means for each server.
extension Specification {
    package static let nodeSlotPrefix = "kintsugi_node_"
    /// The setting that limits the WAL that a slot holds back. On a primary the node enforces it, because PostgreSQL
    /// would also apply it to the standbys' slots, and so cut off standbys that commits need.
    package static let slotLimit = "max_slot_wal_keep_size"

    /// How many connections are reserved for administrators.
    package static let reservedConnections = 2

    /// From this version on, `CREATEROLE` gives only what its holder has.
    private static let versionWithSafeRoles = 16
    private static let versionWithReservedConnections = 16
    private static let versionWithSlotSync = 17

    /// Whether the owner may create roles. Nil leaves the owner as it is, which on older versions is without that
    /// right.
    package var rolesRule: Bool? { self.allowsRoles ?? (self.version >= Self.versionWithSafeRoles ? true : nil) }
    /// Whether the standbys copy the failover slots. For that, each standby needs a permanent slot of its own.
    package var syncsSlots: Bool { self.decodes == true && self.version >= Self.versionWithSlotSync }

    /// The operator's settings, with those that the specification implies.
    ///
    /// - Parameters:
    ///   - limits: from the `DiskBudget`.
    ///   - follower: the node, if its server follows a primary.
    package func serverSettings(database: String, limits: [String: String], follower: Int?) -> [String: String] {
        // Later sources win: the operator's settings override the defaults, and the disk's limits override both.
        var all = self.defaults(database: database).merging(self.settings) { $1 }.merging(limits) { $1 }
        if self.decodes == true { all["wal_level"] = "logical" }
        guard self.syncsSlots, let follower else {
            all[Self.slotLimit] = nil
            return all
        }
        // PostgreSQL copies failover slots to a standby only if it has all three of these settings.
        all["primary_slot_name"] = Self.nodeSlotPrefix + "\(follower)"
        all["hot_standby_feedback"] = "on"
        all["sync_replication_slots"] = "on"
        return all
    }

    private func defaults(database: String) -> [String: String] {
        var defaults: [String: String] = [:]
        // The owner can then give objects to the roles that it creates, and still use them.
        if self.version >= Self.versionWithSafeRoles { defaults["createrole_self_grant"] = "set, inherit" }
        if self.version >= Self.versionWithReservedConnections {
            defaults["reserved_connections"] = "\(Self.reservedConnections)"
        }
        if self.settings["shared_preload_libraries"]?.fields(",").map(\.trimmed).contains("pg_cron") == true {
            defaults["cron.database_name"] = database
            defaults["cron.use_background_workers"] = "on"
        }
        return defaults
    }
}
