/// The cluster's users, and its S3 master key.
package struct AccountTable: Equatable, Sendable {
    package static let maxAccounts = 1000

    /// Counts the changes.
    package var generation: UInt64 = 0
    /// Sorted by name.
    package private(set) var accounts: [Account] = []
    /// Nil while it is the one derived from the cluster's first key.
    package var masterKey: S3Key?

    package init() {}

    package subscript(name: String) -> Account? { self.accounts.first { $0.name.utf8.elementsEqual(name.utf8) } }

    /// Changes nothing if it throws.
    package mutating func apply(_ change: AccountChange) throws(AccountRefusal) {
        guard !change.removed.contains(Account.defaultName) else { throw .defaultUser }
        var accounts = self.accounts.filter { !change.removed.contains($0.name) }
        for account in change.stored {
            try account.validate()
            accounts.removeAll { $0.name == account.name }
            accounts.append(account)
        }
        guard accounts.count <= Self.maxAccounts else {
            throw AccountRefusal("a cluster has at most \(Self.maxAccounts) users")
        }
        let keys = accounts.flatMap(\.credentials).map(\.s3.id)
        guard Set(keys).count == keys.count else { throw AccountRefusal("two users would have the same S3 key") }
        self.accounts = accounts.sorted { $0.name < $1.name }
        self.masterKey = change.masterKey ?? self.masterKey
        self.generation += 1
    }

    /// What adds the users of a backup to this table, and keeps the other users.
    ///
    /// - Parameter replaces: overwrites users of the same names, and a master key that this cluster has replaced.
    package func change(importing backup: AccountChange, replaces: Bool) throws(AccountRefusal) -> AccountChange {
        if !replaces, let taken = backup.stored.first(where: { self[$0.name] ?? $0 != $0 }) {
            throw AccountRefusal("the user '\(taken.name)' exists, and differs from the one in the backup")
        }
        return AccountChange(
            stored: backup.stored, masterKey: replaces || self.masterKey == nil ? backup.masterKey : nil)
    }

    // MARK: Logins

    package func login(_ name: String, password: [UInt8]) -> Login? {
        guard let account = self[name], account.isEnabled else { return nil }
        return account.credential(for: password).map { Login(account, $0) }
    }

    package func login(accessKey: String) -> Login? {
        for account in self.accounts where account.isEnabled {
            if let credential = account.credentials.first(where: { $0.s3.id == accessKey }) {
                return Login(account, credential)
            }
        }
        return nil
    }

    /// The login with the rights that its user has now, or nil if it has lost its password or any right, and so must end.
    package func renewed(_ login: Login) -> Login? {
        guard let account = self[login.account.name], account.isEnabled,
            account.credentials.contains(login.credential), account.redis == login.account.redis,
            login.account.grants.allSatisfy({ account.has($0.right, in: $0.space) })
        else { return nil }
        return Login(account, login.credential)
    }
}

package struct AccountChange: Equatable, Sendable {
    /// Added, or put in the place of the users with these names.
    package var stored: [Account]
    package var removed: [String]
    package var masterKey: S3Key?

    package init(stored: [Account] = [], removed: [String] = [], masterKey: S3Key? = nil) {
        self.stored = stored
        self.removed = removed
        self.masterKey = masterKey
    }
}

/// A user who has proved a credential, with the rights of that moment. The user `default` has no `Login`.
package struct Login: Equatable, Sendable {
    package let account: Account
    package let credential: Credential

    package init(_ account: Account, _ credential: Credential) {
        self.account = account
        self.credential = credential
    }
}
