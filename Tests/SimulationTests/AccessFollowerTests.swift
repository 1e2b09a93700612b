import Accounts
import Catalog
import NodeCore
import Replication
import Testing

/// What a follower asks for, and when. The simulator's invariants see only what would be unsafe.
@Suite final class AccessFollowerTests {
    private static let member = MemberID(node: NodeID(1), incarnation: Incarnation(high: 1, low: 1))
    private static let oldKey = [UInt8](repeating: 1, count: 32)
    private static let event = AuditEvent(time: 0, node: 1, user: "", address: "", action: "", outcome: .done)

    private let catalog = CatalogMachine(
        hashKey: HashKey(ClusterID(high: 1, low: 2)), strategy: .consensus, founders: [AccessFollowerTests.member])
    private var follower = AccessFollower(node: NodeID(1), keys: KeyRing(key: AccessFollowerTests.oldKey))
    private let register = NodeRegister(founders: [AccessFollowerTests.member])
    private var table: AccountTable { self.catalog.accounts.table }

    init() { self.apply(.raise(to: 7)) }

    private func apply(_ command: CatalogCommand) {
        var call = Call()
        _ = command.encoded().withUnsafeBytes { self.catalog.apply($0, &call) }
    }

    private func addUser() {
        let change = AccountChange(stored: [Account(name: "ada", salt: [])])
        self.apply(.accounts(.change(change, basedOn: self.table.generation, Self.event)))
    }

    private func time(_ milliseconds: UInt64) -> Instant { Instant(nanoseconds: .milliseconds(milliseconds)) }

    private func steps(at milliseconds: UInt64) -> [AccessFollower.Step] {
        self.follower.steps(self.catalog.accounts, self.register, now: self.time(milliseconds))
    }

    private func confirm(generation: UInt64, keyVersion: UInt64 = 0) -> AccessFollower.Step {
        .confirm(.init(node: NodeID(1), generation: generation, keyVersion: keyVersion))
    }

    @Test func aClusterWithoutUsersSendsNothing() {
        #expect(self.steps(at: 1) == [.publish(self.table, leaseEnd: self.time(0)), .reviewLogins])
        #expect(self.steps(at: 60_000) == [])
    }

    @Test func aLeaseCountsFromWhenItsReadBegan() {
        self.addUser()
        #expect(self.steps(at: 100) == [.publish(self.table, leaseEnd: self.time(0)), .reviewLogins, .readCatalog])
        #expect(self.steps(at: 200) == [], "one read at a time, and no confirmation without a lease")
        self.follower.catalogRead(self.table)
        let leased = AccessFollower.Step.publish(self.table, leaseEnd: self.time(5100))
        #expect(self.steps(at: 900) == [leased, .reviewLogins, self.confirm(generation: 1)])
        #expect(self.steps(at: 1099) == [])
        #expect(self.steps(at: 1100) == [.readCatalog])
        self.follower.catalogRead(nil)
        #expect(self.steps(at: 5099) == [.readCatalog])
        #expect(self.steps(at: 5100) == [leased, .reviewLogins], "the lease has ended")
    }

    @Test func aCatalogThatGoesBackDoesNotBringOldUsersBack() {
        self.addUser()
        let old = self.catalog.accounts
        self.addUser()
        _ = self.steps(at: 100)
        self.follower.catalogRead(self.table)
        let steps = self.follower.steps(old, self.register, now: self.time(200))
        #expect(steps.first == .publish(self.table, leaseEnd: self.time(5100)))
    }

    @Test func aKeyIsConfirmedOnlyOnceItIsSaved() {
        _ = self.steps(at: 1)
        let ring = KeyRing(version: 1, key: Self.oldKey, otherKey: [UInt8](repeating: 2, count: 32))
        let masterKey = S3Key(id: "a", secret: "b")
        self.apply(.accounts(.rotateKey(old: ring.key, new: ring.otherKey, masterKey: masterKey, Self.event)))
        #expect(self.steps(at: 100).suffix(3) == [.useKeys(ring), .saveKeys(ring), self.confirm(generation: 1)])
        self.apply(.accounts(.confirm(.init(node: NodeID(1), generation: 1))))
        self.follower.confirmationEnded()
        self.follower.keysSaved(isDurable: false, now: self.time(200))
        #expect(self.follower.keys.isFailing)
        #expect(self.steps(at: 1199) == [])
        #expect(self.steps(at: 1200) == [.saveKeys(ring)])
        self.follower.keysSaved(isDurable: true, now: self.time(1300))
        #expect(self.steps(at: 1300) == [self.confirm(generation: 1, keyVersion: 1)])
    }
}
