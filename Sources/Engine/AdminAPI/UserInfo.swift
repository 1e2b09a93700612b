package enum UserRequest: Codable, Equatable, Sendable {
    case list
    /// `can` is connect, read, write or admin, and a space may be `*`. Without a password the node makes one.
    case add(name: String, spaces: [String], can: String, password: String?)
    /// `can` may also be none.
    case grant(name: String, spaces: [String], can: String)
    /// `keepsOld`: the password before it stays valid.
    case setPassword(name: String, password: String?, keepsOld: Bool)
    case dropOldPassword(name: String)
    /// `ACL SETUSER`. A new user may write to `space`.
    case setRules(name: String, space: String, rules: [String])
    /// `ACL DELUSER` skips names that no user has.
    case remove(names: [String], skipsUnknown: Bool)
    /// All users and the S3 master key, for a backup.
    case export
    /// Adds the users of an export. `replaces`: also overwrites users that differ, and a master key that was replaced.
    case `import`(blob: String, replaces: Bool)
}

package struct UserInfo: Codable, Equatable, Sendable {
    package var user: String
    package var enabled: Bool
    package var administrator: Bool
    /// By the space's name, or `*`.
    package var rights: [String: String]
    package var passwords: Int
    package var access_keys: [String]

    package init(
        user: String, enabled: Bool, administrator: Bool, rights: [String: String], passwords: Int,
        access_keys: [String]
    ) {
        self.user = user
        self.enabled = enabled
        self.administrator = administrator
        self.rights = rights
        self.passwords = passwords
        self.access_keys = access_keys
    }
}

package struct UserList: Codable, Equatable, Sendable {
    package var users: [UserInfo]

    package init(users: [UserInfo]) { self.users = users }
}

package struct UserSecrets: Codable, Equatable, Sendable {
    package var user: String
    /// Absent if the caller chose it.
    package var password: String?
    package var access_key: String
    package var secret_key: String

    package init(user: String, password: String?, access_key: String, secret_key: String) {
        self.user = user
        self.password = password
        self.access_key = access_key
        self.secret_key = secret_key
    }
}

package struct UserExport: Codable, Equatable, Sendable {
    /// Opaque ASCII text. It holds secrets.
    package var blob: String
    package var users: Int

    package init(blob: String, users: Int) {
        self.blob = blob
        self.users = users
    }
}

package struct KeyRotation: Codable, Equatable, Sendable {
    /// How often the cluster's key has been replaced.
    package var rotations: Int

    package init(rotations: Int) { self.rotations = rotations }
}

package struct AuditList: Codable, Equatable, Sendable {
    package struct Event: Codable, Equatable, Sendable {
        /// Milliseconds since 1970.
        package var time_ms: UInt64
        package var node: Int
        package var user: String
        package var address: String
        package var action: String
        /// done, failed or denied.
        package var outcome: String
        package var count: Int

        package init(
            time_ms: UInt64, node: Int, user: String, address: String, action: String, outcome: String, count: Int
        ) {
            self.time_ms = time_ms
            self.node = node
            self.user = user
            self.address = address
            self.action = action
            self.outcome = outcome
            self.count = count
        }
    }

    /// Oldest first.
    package var events: [Event]

    package init(events: [Event]) { self.events = events }
}
