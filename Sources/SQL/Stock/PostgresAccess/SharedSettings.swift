package import Accounts
import ByteText
import SQLText

/// What a user's session takes from the shared role of its right. PostgreSQL applies only the settings of the role that logs
/// in, so these go into the startup message.
package struct SharedSettings: Equatable, Sendable {
    /// The options may have 8,000 bytes, because a startup message has at most 10,000. If a shared role's settings need
    /// more, the logins of its users are refused.
    package static let maxBytes = 8000

    /// For the parameter `options`, before the client's own.
    package let options: String

    /// Each row says whether the setting is the user's own, and has its `name=value`. Later rows override earlier ones. A
    /// startup message cannot have what only a superuser may set.
    package static func query(for user: String, sharing role: String) -> String {
        """
        SELECT setrole <> '\(role)'::regrole, item FROM pg_db_role_setting, unnest(setconfig) item
        WHERE setrole = to_regrole(\(literal(quoted(user)))) OR setrole = '\(role)'::regrole AND NOT EXISTS
          (SELECT FROM pg_settings WHERE lower(name) = lower(split_part(item, '=', 1)) AND context <> 'user')
        ORDER BY setdatabase
        """
    }

    /// A writer acts as the common owner, so that what it creates belongs to all writers.
    package init(for right: Right, rows: [[String]]) {
        func name(_ setting: String) -> String { setting.cut(at: "=")?.before.lowercased() ?? "" }
        let own = Set(rows.filter { $0.first == "t" }.compactMap(\.last).map(name))
        let shared =
            (right >= .write ? ["role=\(Role.owner)"] : []) + rows.filter { $0.first == "f" }.compactMap(\.last)
        let taken = shared.filter { !own.contains(name($0)) && name($0) != "session_authorization" }
        self.options = taken.map { "-c " + Self.escaped($0) }.joined(separator: " ")
    }

    private static func escaped(_ setting: String) -> String {
        let backslash = UInt8(ascii: "\\")
        return String(
            decoding: setting.utf8.flatMap { $0.isBlank || $0 == backslash ? [backslash, $0] : [$0] }, as: UTF8.self)
    }
}
