import Accounts
import Testing

@Suite struct AccountTests {
    private static func account(_ name: String = "shop", _ rules: String...) throws -> Account {
        var random = SystemRandomNumberGenerator()
        var account = Account(name: name, salt: [1, 2, 3])
        try account.apply(rules, using: &random)
        return account
    }

    private static func table(_ accounts: Account...) throws -> AccountTable {
        var table = AccountTable()
        try table.apply(AccountChange(stored: accounts))
        return table
    }

    @Test func theHighestGrantHoldsAndOnlyAdminEverywhereAdministers() throws {
        let account = try Self.account("shop", "space:*:read", "space:orders:admin")
        #expect(account.right(in: "orders") == .admin && account.right(in: "other") == .read)
        #expect(!account.isAdministrator && !account.has(.write, in: "other"))
        #expect(try Self.account("root", "space:*:admin").isAdministrator)
        #expect(try Self.account("shop", "space:a:write", "space:a:none").right(in: "a") == nil)
    }

    @Test func eitherOfTwoPasswordsLogsIn() throws {
        let table = try Self.table(Self.account("shop", ">one", ">two"))
        let logins = ["one", "two", "three", ""].map { table.login("shop", password: Array($0.utf8)) }
        #expect(logins.map { $0 != nil } == [true, true, false, false])
        #expect(table.login(accessKey: try #require(logins[1]).credential.s3.id) == logins[1])
        #expect(table.login("Shop", password: Array("one".utf8)) == nil)
    }

    @Test(arguments: [
        ("space:a:admin", true), ("space:b:read", true), (">two", true), ("space:a:read", false),
        ("space:a:none", false),
        ("off", false), ("<one", false), ("-get", false), ("resetkeys", false), ("resetchannels", false),
    ])
    func aLoginEndsWhenItLosesAnything(rule: String, survives: Bool) throws {
        var account = try Self.account("shop", ">one", "space:a:write")
        let login = try #require(try Self.table(account).login("shop", password: Array("one".utf8)))
        var random = SystemRandomNumberGenerator()
        try account.apply([rule], using: &random)
        #expect((try Self.table(account).renewed(login) != nil) == survives)
        #expect(AccountTable().renewed(login) == nil)
    }

    @Test func theDefaultUserIsNeitherReplacedNorRemoved() {
        var table = AccountTable()
        let changes = [
            AccountChange(removed: ["default"]), AccountChange(stored: [Account(name: "default", salt: [])]),
        ]
        for change in changes { #expect(throws: AccountRefusal.defaultUser) { try table.apply(change) } }
        #expect(table == AccountTable())
    }

    @Test(arguments: [
        "hunter2", "#hunter2", "<hunter2", "%hunter2", "%W~hunter2", "(hunter2)", "space:hunter2", "~hunter2",
    ])
    func aRefusedRuleIsNotQuoted(rule: String) {
        let refusal = #expect(throws: AccountRefusal.self) { try Self.account("shop", rule) }
        #expect(refusal?.reason.contains("hunter2") == false)
    }

    @Test func anImportOverwritesOnlyWhenAskedTo() throws {
        var table = try Self.table(Self.account("shop", ">one"))
        table.masterKey = S3Key(id: "own", secret: "")
        let backup = AccountChange(stored: [try Self.account("shop", ">two")], masterKey: S3Key(id: "old", secret: ""))
        #expect(throws: AccountRefusal.self) { try table.change(importing: backup, replaces: false) }
        #expect(try table.change(importing: backup, replaces: true) == backup)
        #expect(try AccountTable().change(importing: backup, replaces: false) == backup)
        #expect(
            try table.change(importing: AccountChange(masterKey: backup.masterKey), replaces: false).masterKey == nil)
    }

    @Test func denialsAreCountedAndNeverPushOutAChange() {
        func event(_ address: Int, _ outcome: AuditEvent.Outcome) -> AuditEvent {
            AuditEvent(time: 0, node: 1, user: "", address: "\(address)", action: "x", outcome: outcome)
        }
        var log = AuditLog()
        log.append(event(0, .done), limit: 2)
        for address in [1, 2, 3, 3] { log.append(event(address, .denied), limit: 2) }
        #expect(log.events.map(\.address) == ["0", "2", "3"] && log.events.map(\.count) == [1, 1, 2])
    }

    @Test func readsOfKeysNeverPushOutAChange() {
        var log = AuditLog()
        for action in ["USER REMOVE a", "FILES ENV", "USER EXPORT", "FILES ENV"] {
            log.append(AuditEvent(time: 0, node: 1, user: "", address: "", action: action, outcome: .done), limit: 2)
        }
        #expect(log.events.map(\.action) == ["USER REMOVE a", "USER EXPORT", "FILES ENV"])
    }

    @Test func nodesOneStepApartAcceptEachOther() {
        var rings = [KeyRing(key: [1])]
        for new: UInt8 in [2, 3] {
            rings.append(rings.last!.rotating(from: rings.last!.key, to: [new]))
            while rings.last!.isRotating { rings.append(rings.last!.advanced) }
            #expect(rings.last!.accepted == [[new]])
        }
        #expect(rings.map(\.version) == Array(0...6))
        for (before, after) in zip(rings, rings.dropFirst()) {
            #expect(before.accepted.contains(after.key) && after.accepted.contains(before.key))
            #expect(after.succeeds(before) && !before.succeeds(after))
        }
        #expect(!rings[3].succeeds(KeyRing(key: [9])))
    }
}
