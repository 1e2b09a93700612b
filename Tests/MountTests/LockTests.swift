import Files
import Glibc
import Replication
import Synchronization
import Testing

@testable import Mount

struct LockTests {
    let store: LocalStore
    let a: OpenFile
    let b: OpenFile

    init() throws { try self.init(version: Feature.inodes.version) }

    private init(version: UInt16) throws {
        self.store = LocalStore(version: version)
        let (one, other) = (Kernel(self.store), Kernel(self.store))
        for name in ["f", "data"] { try one.put(name, [0]) }
        (self.a, self.b) = try (OpenFile("f", in: one), OpenFile("f", in: other))
    }

    @Test func allOfItHoldsWithTheChangeFeed() throws {
        let tests = [
            Self.rangesAndModesConflictAsInPOSIX, Self.aLostLockFencesEveryChangeOfItsMount,
            Self.aRenewedLeaseKeepsItsLocks, Self.withoutLocksALostLeaseLosesNoWrites,
            Self.locksOfFailedRequestsAreReleasedLater,
        ]
        for test in tests { try test(Self(version: Feature.mountFeed.version))() }
        try Self(version: Feature.mountFeed.version).theNextHolderSeesTheWrites(weaker: F_UNLCK)
    }

    @Test func rangesAndModesConflictAsInPOSIX() throws {
        try self.a.lock(F_WRLCK)
        try self.a.lock(F_UNLCK, 10...19)
        try self.a.lock(F_RDLCK, 20...29)
        try self.b.lock(F_WRLCK, 10...19)
        try self.b.lock(F_RDLCK, 20...29)
        try self.b.lock(F_WRLCK, isFlock: true)
        #expect(throws: PosixError(EAGAIN)) { try self.b.lock(F_RDLCK, 9...9) }
        #expect(throws: PosixError(EAGAIN)) { try self.b.lock(F_WRLCK, 29...29) }
        #expect(throws: PosixError(EINTR)) { try self.b.lock(F_RDLCK, 30...30, waits: true) }
        #expect(throws: PosixError(EAGAIN)) { try self.a.lock(F_RDLCK, isFlock: true) }
        try self.b.close()
        for isFlock in [false, true] { try self.a.lock(F_WRLCK, isFlock: isFlock) }
    }

    @Test(arguments: [F_UNLCK, F_RDLCK])
    func theNextHolderSeesTheWrites(weaker: Int32) throws {
        #expect(try self.b.read() == [0])
        try self.a.lock(F_WRLCK)
        try self.a.write([1, 2])
        try self.a.lock(weaker)
        try self.b.lock(F_RDLCK)
        var expected: [FuseNotice] = [.contents(node: self.b.node), .contents(node: self.b.node)]
        if self.b.kernel.files.feed.isFollowing { expected.append(.size(node: self.b.node, atLeast: 2)) }
        let notices = self.b.kernel.notices.all.withLock { $0 }
        #expect(Array(notices.suffix(expected.count)) == expected)
        #expect(try self.b.read() == [1, 2])
    }

    @Test func aLostLockFencesEveryChangeOfItsMount() throws {
        let data = try OpenFile("data", in: self.a.kernel)
        try self.a.lock(F_WRLCK)
        for file in [self.a, data] { try file.write([1]) }
        self.store.pass(seconds: 25)
        #expect(throws: PosixError(EAGAIN)) { try self.b.lock(F_WRLCK) }
        self.store.pass(seconds: 10)
        try self.b.lock(F_WRLCK)
        #expect(throws: PosixError(EIO)) { try self.a.kernel.unlink("data") }
        #expect(throws: PosixError(EIO)) { try self.a.lock(F_UNLCK) }
        for _ in 0..<2 { #expect(throws: PosixError(EIO)) { try data.sync() } }
        #expect(try self.b.read() == [0] && self.b.kernel.contents("data") == [0])
        try self.a.kernel.put("data", [3])
        #expect(try self.b.kernel.contents("data") == [3])
    }

    @Test func aLogGoesOnAfterAnotherProgramHasLostItsLock() throws {
        let log = try OpenFile("data", in: self.a.kernel, flags: O_WRONLY | O_APPEND)
        try self.a.lock(F_WRLCK)
        try log.append([1])
        self.store.pass(seconds: 25)
        #expect(throws: PosixError(EAGAIN)) { try self.b.lock(F_WRLCK) }
        self.store.pass(seconds: 10)
        try self.b.lock(F_WRLCK)
        #expect(throws: PosixError(EIO)) { try log.sync() }
        try? self.a.lock(F_UNLCK)
        try log.append([2])
        #expect(throws: PosixError(EIO)) { try log.sync() }
        #expect(try self.b.kernel.contents("data") == [0, 2])
        #expect(throws: PosixError(EIO)) { try log.kernel.flush(log.node, log.handle) }
        try log.kernel.flush(log.node, log.handle)
    }

    @Test func aRenewedLeaseKeepsItsLocks() throws {
        try self.a.lock(F_WRLCK)
        for _ in 0..<100 {
            self.store.pass(seconds: 1)
            self.a.kernel.files.keeper.tick()
        }
        #expect(throws: PosixError(EAGAIN)) { try self.b.lock(F_WRLCK) }
    }

    @Test func withoutLocksALostLeaseLosesNoWrites() throws {
        try self.a.write([1])
        self.store.pass(seconds: 40)
        try self.a.close()
        #expect(try self.b.kernel.contents("f") == [1])
    }

    @Test func locksOfFailedRequestsAreReleasedLater() throws {
        self.store.losesAnswer = true
        #expect(throws: PosixError(EIO)) { try self.a.lock(F_WRLCK) }
        self.a.kernel.files.keeper.tick()
        try self.b.lock(F_WRLCK)
        try self.b.write([1])
        self.store.failure = PosixError(EIO)
        #expect(throws: PosixError(EIO)) { try self.b.close() }
        self.store.failure = nil
        self.b.kernel.files.keeper.tick()
        try self.a.lock(F_WRLCK)
        #expect(throws: PosixError(EIO)) { try self.b.sync() }
        #expect(try self.a.kernel.contents("f") == [0])
    }
}
