package import Accounts
import ByteText

/// The roles that the node itself makes.
package enum Role {
    package static let superuser = "kintsugi_admin"
    /// Owns the database, and what writers create.
    package static let owner = "kintsugi_owner"
    package static let reader = "kintsugi_reader"
    /// Like `reader`, but nobody logs in as it, or takes its settings.
    package static let viewer = "kintsugi_viewer"
    /// Has the powers of the cluster's administrators, who are its members. It is a member of all other users' roles.
    package static let operators = "kintsugi_operator"
    /// Of change streams. No other role of a client has `REPLICATION`.
    package static let decoder = "kintsugi_decoder"
    /// Runs a dump, and exists only meanwhile.
    package static let restorer = "kintsugi_restorer"
    /// Meanwhile it lets every role be given an object.
    package static let restoreGroup = "kintsugi_restore_group"

    /// The predefined roles that reach nothing outside the space. A restore or an import keeps membership only in these.
    package static let safePredefined = [
        "pg_read_all_data", "pg_write_all_data", "pg_monitor", "pg_read_all_settings", "pg_read_all_stats",
        "pg_stat_scan_tables", "pg_signal_backend", "pg_checkpoint", "pg_maintain",
    ]

    /// A user of such a name has no role of its own.
    package static func isReserved(_ name: String) -> Bool {
        ["kintsugi_", "pg_"].contains { name.removing(prefix: $0) != nil } || ["public", "none"].contains(name)
    }

    /// For logins without a role of their own. Nil for the right `connect`, which none stands for.
    package static func shared(by right: Right) -> String? {
        switch right {
        case .connect: nil
        case .read: Self.reader
        case .write, .admin: Self.owner
        }
    }
}
