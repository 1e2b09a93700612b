import ByteText

/// What the specification means for each server.
extension Specification {
    package static let nodeSlotPrefix = "kintsugi_node_"
    /// The node enforces it on a primary, where PostgreSQL would also apply it to the standbys' slots.
    package static let slotLimit = "max_slot_wal_keep_size"

    /// For administrators.
    package static let reservedConnections = 2

    /// From this version on, `CREATEROLE` gives only what its holder has.
    private static let versionWithSafeRoles = 16
    private static let versionWithReservedConnections = 16
    private static let versionWithSlotSync = 17

    /// Nil leaves the owner as it is, which on older versions is without the right.
    package var rolesRule: Bool? { self.allowsRoles ?? (self.version >= Self.versionWithSafeRoles ? true : nil) }
    /// The standbys copy the failover slots. For that each needs a slot of its own that lasts.
    package var syncsSlots: Bool { self.decodes == true && self.version >= Self.versionWithSlotSync }

    /// The operator's settings, with those that the specification implies.
    ///
    /// - Parameters:
    ///   - limits: from the `DiskBudget`.
    ///   - follower: the node, if its server follows a primary.
    package func serverSettings(database: String, limits: [String: String], follower: Int?) -> [String: String] {
        var all = self.defaults(database: database).merging(self.settings) { $1 }.merging(limits) { $1 }
        if self.decodes == true { all["wal_level"] = "logical" }
        guard self.syncsSlots, let follower else {
            all[Self.slotLimit] = nil
            return all
        }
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
