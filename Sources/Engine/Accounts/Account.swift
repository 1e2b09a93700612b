/// What a user may do in a space. Each right includes those before it.
package enum Right: UInt8, CaseIterable, Comparable, Sendable {
    /// Logs in to a space of kind `postgres`, and has only what SQL grants there. It gives nothing in other kinds.
    case connect = 0
    case read = 1
    case write = 2
    /// Also changes the space's settings and snapshots.
    case admin = 3

    package init?(name: String) {
        guard let right = Self.allCases.first(where: { "\($0)" == name }) else { return nil }
        self = right
    }

    package static func < (one: Right, other: Right) -> Bool { one.rawValue < other.rawValue }
}

package struct Grant: Equatable, Sendable {
    /// Stands for every space, including future ones.
    package static let allSpaces = "*"

    /// A name, so that the grant also holds for a space that is created or restored later.
    package var space: String
    package var right: Right

    package init(space: String, right: Right) {
        self.space = space
        self.right = right
    }
}

/// Narrows what a user's rights allow over the Redis protocol, in the words of `ACL SETUSER`.
package struct RedisRules: Equatable, Sendable {
    /// Such as `+@all` or `-flushdb`, applied in this order to an empty set.
    package var commands: [String] = []
    /// Such as `~cart:*` or `%R~price:*`.
    package var keys: [String] = []
    /// Such as `&news.*`.
    package var channels: [String] = []

    package static let unrestricted = RedisRules(commands: ["+@all"], keys: ["~*"], channels: ["&*"])
    package static let nothing = RedisRules()

    package init(commands: [String] = [], keys: [String] = [], channels: [String] = []) {
        self.commands = commands
        self.keys = keys
        self.channels = channels
    }
}

/// One identity for all protocols.
package struct Account: Equatable, Sendable {
    /// The administrator whose password is each node's `password-file`. It is not in the catalog, and cannot be removed.
    package static let defaultName = "default"
    package static let maxCredentials = 2
    package static let maxGrants = 256
    package static let maxRuleBytes = 4096

    package var name: String
    package var isEnabled = true
    /// Shared by the passwords, because SCRAM names the salt before the client has chosen a password.
    package var salt: [UInt8]
    /// Oldest first.
    package var credentials: [Credential] = []
    /// Sorted by space.
    package var grants: [Grant] = []
    package var redis = RedisRules.unrestricted

    package init(name: String, salt: [UInt8]) {
        self.name = name
        self.salt = salt
    }

    package var isAdministrator: Bool { self.grants.contains(Grant(space: Grant.allSpaces, right: .admin)) }

    package func right(in space: String) -> Right? {
        self.grants.lazy.filter { $0.space == space || $0.space == Grant.allSpaces }.map(\.right).max()
    }

    package func has(_ right: Right, in space: String) -> Bool { self.right(in: space).map { $0 >= right } ?? false }

    /// Replaces the grant for that space. Nil removes it.
    package mutating func grant(_ right: Right?, in space: String) {
        self.grants.removeAll { $0.space == space }
        if let right { self.grants.append(Grant(space: space, right: right)) }
        self.grants.sort { $0.space < $1.space }
    }

    package func credential(for password: [UInt8]) -> Credential? {
        self.credentials.first { $0.matches(password, salt: self.salt) }
    }

    /// Checks the names and the limits.
    package func validate() throws(AccountRefusal) {
        guard Self.isName(self.name) else { throw .badName }
        guard self.name != Self.defaultName else { throw .defaultUser }
        guard self.credentials.count <= Self.maxCredentials else {
            throw AccountRefusal("a user has at most \(Self.maxCredentials) passwords: drop the old one first")
        }
        guard self.grants.count <= Self.maxGrants else {
            throw AccountRefusal("a user has rights in at most \(Self.maxGrants) spaces")
        }
        guard self.grants.allSatisfy({ $0.space == Grant.allSpaces || Self.isName($0.space) }) else {
            throw AccountRefusal("a space's name has 1 to 63 of a-z 0-9 . - _, or is * for all spaces")
        }
        let rules = self.redis.commands + self.redis.keys + self.redis.channels
        guard rules.reduce(0, { $0 + $1.utf8.count + 1 }) <= Self.maxRuleBytes else {
            throw AccountRefusal("a user's Redis rules have at most \(Self.maxRuleBytes) bytes")
        }
    }

    package static func isName(_ name: String) -> Bool {
        (1...63).contains(name.utf8.count)
            && name.utf8.allSatisfy { (0x61...0x7a).contains($0 | 0x20) || "0123456789.-_".utf8.contains($0) }
    }
}

/// Why accounts were not changed, in one sentence. It never quotes a password.
package struct AccountRefusal: Error, Equatable, Sendable {
    package var reason: String

    package init(_ reason: String) { self.reason = reason }

    package static let badName = AccountRefusal("a user's name has 1 to 63 of a-z A-Z 0-9 . - _")
    package static let defaultUser = AccountRefusal(
        "the user 'default' is the last administrator, and cannot be changed or removed: its password is each node's password-file"
    )
}
