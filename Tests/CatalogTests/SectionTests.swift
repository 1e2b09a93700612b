import Accounts
import Catalog
import Replication
import Testing

/// What version 7 adds to the catalog: users, the backup record, and chosen numbers.
@Suite struct SectionTests {
    private static let member = MemberID(node: NodeID(1), incarnation: Incarnation(high: 1, low: 1))
    private static let event = AuditEvent(
        time: 1, node: 1, user: "default", address: "::1", action: "X", outcome: .done)
    private let machine = Self.empty()

    private static func empty() -> CatalogMachine {
        CatalogMachine(hashKey: HashKey(ClusterID(high: 1, low: 2)), strategy: .consensus, founders: [Self.member])
    }

    @discardableResult
    private func apply(_ command: CatalogCommand) -> [UInt8] {
        var call = Call()
        _ = command.encoded().withUnsafeBytes { self.machine.apply($0, &call) }
        return call.reply
    }

    private func commands() throws -> [CatalogCommand] {
        var random = Random(seed: 1)
        var account = Account(name: "shop", salt: [1, 2])
        account.grant(.write, in: "orders")
        account.credentials = [try Credential(password: "secret", salt: account.salt, using: &random)]
        account.grant(.connect, in: "invoices")
        account.credentials.append(try Credential(password: "5\u{b5}m", salt: account.salt, using: &random))
        account.credentials[1].preparedScram = account.credentials[0].scram
        let (old, new) = ([UInt8](repeating: 1, count: 32), [UInt8](repeating: 2, count: 32))
        return [
            .accounts(.change(AccountChange(stored: [account]), basedOn: 0, Self.event)),
            .accounts(.rotateKey(old: old, new: new, masterKey: S3Key(id: "id", secret: "key"), Self.event)),
            .accounts(.confirm(.init(node: NodeID(1), generation: 2, keyVersion: 1))),
            .backups(BackupRecord(status: [1], secrets: [2])),
        ]
    }

    @Test func sectionsSurviveASnapshotAndATruncatedOneIsRefused() throws {
        self.apply(.raise(to: 7))
        for command in try self.commands() {
            #expect(self.apply(command) == [1])
            let (snapshot, copy) = (self.machine.snapshot(), Self.empty())
            try snapshot.withUnsafeBytes { try copy.restore($0) }
            #expect(copy.accounts == self.machine.accounts)
            #expect(copy.backups == self.machine.backups)
            #expect(copy.snapshot() == snapshot)
            #expect(throws: CatalogMachine.Malformed.self) {
                try snapshot.dropLast().withUnsafeBytes { try Self.empty().restore($0) }
            }
        }
    }

    @Test func ofTwoAuthoritiesWithOneVersionTheFirstStaysAndSurvivesASnapshot() throws {
        self.apply(.raise(to: Feature.authority.version))
        func set(_ version: UInt64, _ secret: UInt8) -> Bool {
            self.apply(.accounts(.setAuthority(.init(version: version, secret: [secret]), audit: [Self.event]))) == [1]
        }
        #expect([set(2, 7), set(2, 8), set(1, 9), set(0, 9)] == [true, false, false, false])
        let copy = Self.empty()
        try self.machine.snapshot().withUnsafeBytes { try copy.restore($0) }
        #expect(copy.accounts.authority == .init(version: 2, secret: [7]))
        #expect(copy.accounts.audit.events.count == 1)
    }

    @Test func nothingChangesBeforeVersion7() throws {
        self.apply(.raise(to: 6))
        let before = self.machine.snapshot()
        for command in try self.commands() { self.apply(command) }
        #expect(self.machine.snapshot() == before)
    }

    @Test func onlyOneOfTwoClaimsWins() {
        self.apply(.raise(to: 7))
        #expect(self.apply(.backups(BackupRecord(status: [1]))) == [1])
        #expect(self.apply(.backups(BackupRecord(status: [2]))) != [1])
        #expect(self.machine.backups == BackupRecord(version: 1, status: [1]))
    }

    @Test func aChosenNumberMustBeFreeAndLaterOnesFollowIt() {
        self.apply(.raise(to: 7))
        let asked: [UInt32?] = [20, 17, 20, 3, .max, nil]
        let given = asked.enumerated().map { at, number -> UInt32? in
            var wish = SpaceTable.Wish(name: "s\(at)", kind: .cache, members: [Self.member])
            wish.number = number
            return try? CatalogCommand.space(in: self.apply(.create(wish))).number
        }
        #expect(given == [20, 17, nil, nil, nil, 21])
    }
}
