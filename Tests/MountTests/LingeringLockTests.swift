import CFuse
import Files
import Glibc
import Replication
import Testing

@testable import Mount

/// Mount `a` has a lock on `f`, and uncommitted data in `data`, when its machine is paused.
struct LingeringLockTests {
    let store = LocalStore(version: Feature.lingeringLocks.version)
    let a: OpenFile
    let data: OpenFile
    let other: Kernel

    init() throws {
        let one = Kernel(self.store)
        self.other = Kernel(self.store)
        for name in ["f", "data"] { try one.put(name, [0]) }
        self.a = try OpenFile("f", in: one)
        self.data = try OpenFile("data", in: one)
        try self.a.lock(F_WRLCK)
        try self.data.write([1])
        self.store.pass(seconds: 42)
    }

    private func expectNothingIsLost() throws {
        try self.data.sync()
        #expect(try self.other.contents("data") == [1])
    }

    private func expectAllIsFenced() throws {
        #expect(throws: PosixError(EIO)) { try self.data.sync() }
        #expect(throws: PosixError(EIO)) { try self.a.kernel.put("new", [1]) }
        #expect(try self.other.contents("data") == [0])
    }

    @Test(arguments: [false, true]) func aLockThatNobodyWantedIsKept(restarts: Bool) throws {
        let b = try OpenFile("f", in: self.other)
        try b.lock(F_WRLCK, 100...199)
        if restarts { try self.store.restart() }
        try self.expectNothingIsLost()
        #expect(throws: PosixError(EAGAIN)) { try b.lock(F_RDLCK) }
        try self.a.close()
        try b.lock(F_RDLCK)
    }

    @Test func anyKindOfCallResumesTheLease() throws {
        try OpenFile("data", in: self.a.kernel).close()
        self.store.pass(seconds: 42)
        try self.data.lock(F_WRLCK)
        self.store.pass(seconds: 42)
        try self.a.kernel.put("new", [1])
        try self.expectNothingIsLost()
    }

    @Test func aRenameOfTheLockedFileLosesNothing() throws {
        try self.other.rename("f", to: "g")
        try self.expectNothingIsLost()
        #expect(throws: PosixError(EAGAIN)) { try OpenFile("g", in: self.other).lock(F_RDLCK) }
    }

    @Test func aLockThatWasTakenFencesTheMountAlsoAfterItsRelease() throws {
        let b = try OpenFile("f", in: self.other)
        try b.lock(F_RDLCK)
        try b.close()
        try self.expectAllIsFenced()
    }

    @Test func aRequestThatALiveLockRefusesTakesNothing() throws {
        try OpenFile("f", in: Kernel(self.store)).lock(F_WRLCK, 100...199)
        #expect(throws: PosixError(EAGAIN)) { try OpenFile("f", in: self.other).lock(F_WRLCK, 0...199) }
        try self.expectNothingIsLost()
    }

    @Test func locksLingerForADay() throws {
        self.store.skip(seconds: 86_000)
        try self.a.kernel.put("new", [1])
        self.store.pass(seconds: 42)
        self.store.skip(seconds: 86_400)
        #expect(throws: PosixError(EIO)) { try self.data.sync() }
        #expect(self.store.machine.nextChange == nil)
    }

    @Test(arguments: ["f", "data"]) func noDeletedFileIsHeld(name: String) throws {
        let key = Array(name.utf8)
        let address = InodeAddress(try (name == "f" ? self.a : self.data).stat().ino, key: key, route: [])
        _ = self.store.enter(.remove([key], .none))
        #expect(self.store.ask(.inode(.status(address, byName: false))) == .refused(.changed))
        if name == "f" { try self.expectAllIsFenced() } else { try self.a.kernel.put("new", [1]) }
    }

    @Test func openFilesAreHeldAgain() throws {
        try self.data.sync()
        self.a.kernel.files.writeBack()
        for _ in 0..<9 { self.a.kernel.files.keeper.tick() }
        _ = self.store.enter(.remove([Array("data".utf8)], .none))
        for _ in 0..<9 {
            self.a.kernel.files.catchUp()
            self.a.kernel.files.keeper.tick()
        }
        #expect(try self.data.read() == [1])
    }

    @Test func itTakesNoPlaceAmongTheLeases() {
        let replies = (1...4097 as ClosedRange<UInt64>).map { self.store.enter(.leased($0, .beginLease)) }
        #expect(replies.firstIndex(of: .refused(.limitReached)) == 4096)
    }
}
