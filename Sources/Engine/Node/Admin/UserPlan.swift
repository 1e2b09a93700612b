import Accounts
import AdminAPI
import ByteText
import Catalog
import Digests

/// What a request changes in the accounts, and what its caller is told afterwards. Pure.
struct UserPlan {
    var change: AccountChange
    var response: AdminResponse
}

extension UserPlan {
    init(_ request: UserRequest, in table: AccountTable, using random: inout some RandomNumberGenerator)
        throws(AccountRefusal)
    {
        switch request {
        case .list, .export: throw AccountRefusal("this request changes no user")
        case .add(let name, let spaces, let can, let password):
            guard table[name] == nil else { throw AccountRefusal("the user '\(name)' exists already") }
            var account = Account(name: name, salt: Secret.bytes(16, using: &random))
            try Self.grant(can, in: spaces, to: &account)
            try self.init(adding: password, to: account, using: &random)
        case .grant(let name, let spaces, let can):
            var account = try Self.account(name, in: table)
            try Self.grant(can, in: spaces, to: &account)
            try self.init(storing: account)
        case .setPassword(let name, let password, let keepsOld):
            var account = try Self.account(name, in: table)
            if !keepsOld { account.credentials = [] }
            try self.init(adding: password, to: account, using: &random)
        case .dropOldPassword(let name):
            var account = try Self.account(name, in: table)
            account.credentials = account.credentials.suffix(1)
            try self.init(storing: account)
        case .setRules(let name, let space, let rules):
            var account = table[name] ?? Account(name: name, salt: Secret.bytes(16, using: &random))
            if table[name] == nil {
                account.isEnabled = false
                account.redis = .nothing
            }
            // What a new or reset user has in the selected space, unless rules name spaces. A reset raises no right.
            let implied: Right? = table[name] == nil ? .write : account.right(in: space).map { min($0, .write) }
            try account.apply(rules, using: &random)
            let sinceReset: [String] = rules.reversed().map { $0.lowercased() }.prefix { $0 != "reset" }
            let named: [String] = sinceReset.compactMap { rule in
                rule.hasPrefix("space:") ? rule.split(separator: ":").dropFirst().first.map { String($0) } : nil
            }
            if named.isEmpty, table[name] == nil || sinceReset.count < rules.count { account.grant(implied, in: space) }
            try Self.checkGrants(of: account, in: named)
            try self.init(storing: account)
        case .remove(let names, let skipsUnknown):
            for name in names where !skipsUnknown || name == Account.defaultName {
                _ = try Self.account(name, in: table)
            }
            let wanted = Set(names)
            let removed = table.accounts.filter { wanted.contains($0.name) }
            self.init(change: AccountChange(removed: removed.map(\.name)), response: Self.listing(removed))
        case .import(let blob, let replaces):
            guard let backup = Base64.decode(blob).flatMap(AccountChange.init(exported:)) else {
                throw AccountRefusal("the exported users are corrupt, or of a later version")
            }
            self.init(
                change: try table.change(importing: backup, replaces: replaces), response: Self.listing(backup.stored))
        }
    }

    private init(storing account: Account) throws(AccountRefusal) {
        try account.validate()
        self.init(change: AccountChange(stored: [account]), response: Self.listing([account]))
    }

    private init(adding chosen: String?, to account: Account, using random: inout some RandomNumberGenerator)
        throws(AccountRefusal)
    {
        let password = chosen ?? Secret.text(using: &random)
        guard account.credential(for: Array(password.utf8)) == nil else {
            throw AccountRefusal("the user has this password already")
        }
        var account = account
        let credential = try Credential(password: password, salt: account.salt, using: &random)
        account.credentials.append(credential)
        try self.init(storing: account)
        self.response = .userSecrets(
            UserSecrets(
                user: account.name, password: chosen == nil ? password : nil, access_key: credential.s3.id,
                secret_key: credential.s3.secret))
    }

    private static func account(_ name: String, in table: AccountTable) throws(AccountRefusal) -> Account {
        guard name != Account.defaultName else { throw .defaultUser }
        guard Account.isName(name) else { throw .badName }
        guard let account = table[name] else { throw AccountRefusal("there is no user '\(name)'") }
        return account
    }

    private static func grant(_ can: String, in spaces: [String], to account: inout Account) throws(AccountRefusal) {
        let right = Right(name: can)
        guard right != nil || can == "none" else {
            throw AccountRefusal("a right is connect, read, write, admin or none")
        }
        guard (1...Account.maxGrants).contains(spaces.count) else {
            throw AccountRefusal("name 1 to \(Account.maxGrants) spaces")
        }
        for space in spaces { account.grant(right, in: space) }
        try Self.checkGrants(of: account, in: spaces)
    }

    /// Refuses a change that would appear to restrict, and would not.
    private static func checkGrants(of account: Account, in spaces: [String]) throws(AccountRefusal) {
        for space in spaces where account.right(in: space) != account.grants.first(where: { $0.space == space })?.right
        {
            throw AccountRefusal("the user's right in all spaces (*) would still hold in '\(space)': lower that first")
        }
    }

    private static func listing(_ accounts: [Account]) -> AdminResponse {
        .users(UserList(users: accounts.map(UserInfo.init)))
    }
}

extension UserRequest {
    /// The passwords that it may set.
    var passwords: [String] {
        switch self {
        case .add(_, _, _, let password), .setPassword(_, let password, _): password.map { [$0] } ?? []
        case .setRules(_, _, let rules): rules.compactMap { $0.removing(prefix: ">") }
        case .list, .export, .grant, .dropOldPassword, .remove, .import: []
        }
    }
}

extension Account {
    /// Lets the credential of `password` accept its prepared form too.
    mutating func accept(_ prepared: [UInt8], for password: String) {
        guard let at = self.credential(for: Array(password.utf8)).flatMap(self.credentials.firstIndex) else { return }
        self.credentials[at].preparedScram = ScramVerifier(password: prepared, salt: self.salt)
    }

    /// Nodes without `Feature.postgresRoles` could not store it.
    var needsPostgresRoles: Bool {
        self.grants.contains { $0.right == .connect } || self.credentials.contains { $0.preparedScram != nil }
    }
}

extension UserInfo {
    init(_ account: Account) {
        self.init(
            user: account.name, enabled: account.isEnabled, administrator: account.isAdministrator,
            rights: Dictionary(account.grants.map { ($0.space, "\($0.right)") }) { $1 },
            passwords: account.credentials.count, access_keys: account.credentials.map(\.s3.id))
    }
}
