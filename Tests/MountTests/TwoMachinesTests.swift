import CFuse
import Files
import Glibc
import Replication
import Synchronization
import Testing

@testable import Mount

/// One file that two mounts have open.
struct TwoMachinesTests {
    let store = LocalStore(version: Feature.lingeringLocks.version)
    let a: OpenFile
    let b: OpenFile

    init() throws {
        let one = Kernel(self.store)
        try one.put("f", [0, 0])
        self.a = try OpenFile("f", in: one)
        self.b = try OpenFile("f", in: Kernel(self.store))
    }

    private func stored() throws -> [UInt8] { try Kernel(self.store).contents("f") }

    @Test func appendedBytesThatWereReadKeepTheirOffset() throws {
        try self.a.append([1])
        let seen = try self.a.read()
        try self.b.append([2])
        for file in [self.b, self.a] { try file.sync() }
        #expect(try seen == [0, 0, 1] && self.stored() == [0, 0, 1, 2])
    }

    @Test func aReaderBesideAnAppenderBypassesTheCacheAndStillFindsTheEnd() throws {
        let kernel = self.a.kernel
        func readsDirectly() throws -> Bool {
            try kernel.open(self.a.node, O_RDONLY).open_flags & UInt32(FOPEN_DIRECT_IO) != 0
        }
        kernel.files.appendsDirectly.store(true, ordering: .relaxed)
        let appender = try OpenFile("f", in: kernel, flags: O_WRONLY | O_APPEND)
        let reader = try OpenFile("f", in: kernel, flags: O_RDONLY)
        #expect(try readsDirectly())
        try appender.close()
        #expect(try !readsDirectly())
        try self.b.append([1])
        try self.b.sync()
        kernel.clock.pass(.seconds(2))
        #expect(try kernel.read(reader.node, reader.handle, 2, 10) == [1])
    }

    @Test func anOpenDropsPagesWithHolesOnlyOnceTheirWriterHasGone() throws {
        let (kernel, node) = (self.a.kernel, self.a.node)
        func keepsPages() throws -> Bool {
            let opened = try kernel.open(node, O_RDONLY)
            try kernel.close(node, opened.fh)
            return opened.open_flags & UInt32(FOPEN_KEEP_CACHE) != 0
        }
        try self.a.write([1], at: 1)
        try self.a.sync()
        #expect(try keepsPages())
        try self.a.close()
        #expect(try [keepsPages(), keepsPages()] == [false, true])
    }

    @Test func readingOlderBytesCommitsNothing() throws {
        try self.a.append([1])
        #expect(try self.a.kernel.read(self.a.node, self.a.handle, 0, 2) == [0, 0])
        #expect(try self.stored() == [0, 0])
    }

    @Test func theSecondMappingUnderASharedLockIsRefusedUntilTheFirstIsClosed() throws {
        for file in [self.a, self.b] { try file.lock(F_RDLCK) }
        try self.a.writeBack([1, 0])
        #expect(throws: PosixError(EIO)) { try self.b.writeBack([0, 2]) }
        for file in [self.a, self.b] { try file.close() }
        #expect(try self.stored() == [1, 0])
        let again = try OpenFile("f", in: self.b.kernel)
        try again.lock(F_RDLCK)
        try again.writeBack([1, 2])
        try again.close()
        #expect(try self.stored() == [1, 2])
    }

    @Test func anotherMachinesWriteIsNotTakenForATruncationThatFailed() throws {
        _ = try self.a.read()
        try self.a.writeBack([1, 0])
        try self.b.append([2])
        try self.b.sync()
        // The first attempt meets the other machine's write, and the second one fails.
        self.store.beforeStore = { [store] in
            store.beforeStore = { store.failure = PosixError(ENOSPC) }
        }
        #expect(throws: PosixError(ENOSPC)) { try self.a.kernel.resize(self.a.node, 1, handle: self.a.handle) }
        self.store.failure = nil
        try self.b.append([3])
        try self.b.sync()
        #expect(throws: PosixError.self) { try self.a.sync() }
        #expect(try self.stored() == [0, 0, 2, 3])
    }

    @Test func aProgramThatHasJustClosedTheFileIsWaitedFor() throws {
        for file in [self.a, self.b] { try file.lock(F_RDLCK) }
        try self.a.writeBack([1, 0])
        try self.a.kernel.flush(self.a.node, self.a.handle)
        self.store.afterAnswer = { [a] in try? a.kernel.release(a.node, a.handle) }
        try self.b.writeBack([1, 2])
        try self.b.close()
        #expect(try self.b.kernel.clock.now > 0 && self.stored() == [1, 2])
    }

    /// Leaves the file marked as shared memory, and closed on A.
    private func useAsSharedMemoryOnA() throws {
        try self.a.lock(F_RDLCK)
        try self.a.writeBack([1, 0])
        try self.a.close()
    }

    @Test func aLockOnSharedMemoryClaimsItBeforeAnyPageIsWritten() throws {
        try self.useAsSharedMemoryOnA()
        try self.b.lock(F_RDLCK)
        let again = try OpenFile("f", in: self.a.kernel)
        #expect(throws: PosixError(EBUSY)) { try again.lock(F_RDLCK) }
    }

    @Test func theFilesBesideSharedMemoryChangeHandsWithIt() throws {
        try self.a.kernel.put("log", [1])
        let (written, read) = (try OpenFile("log", in: self.a.kernel), try OpenFile("log", in: self.b.kernel))
        #expect(try read.read() == [1])
        try written.write([2])
        try self.useAsSharedMemoryOnA()
        try self.b.lock(F_RDLCK)
        #expect(try read.read() == [2])
    }

    @Test func aPageUnderAnotherProgramsExclusiveLockClaimsNothing() throws {
        try self.a.lock(F_WRLCK, 0...9, owner: 1)
        try self.a.lock(F_WRLCK, 10...19, owner: 2)
        self.a.kernel.dirtyFirstPage = { [a] in try? a.writeBack([1, 0]) }
        try self.a.lock(F_UNLCK, 10...19, owner: 2)
        try self.b.lock(F_WRLCK, 10...19)
    }

    @Test func mappingsWithoutLocksClaimNothing() throws {
        for (turn, kernel) in [self.a.kernel, self.b.kernel, self.a.kernel].enumerated() {
            // A page that was not read again would undo the other machine's byte, and be refused.
            let file = try OpenFile("f", in: kernel)
            _ = try file.read()
            try file.writeBack([UInt8(turn), 0])
            try file.sync()
        }
        try self.b.lock(F_WRLCK)
        #expect(try self.stored() == [2, 0])
    }

    @Test func mappingsTakeTurnsUnderALock() throws {
        for (turn, file) in [self.a, self.b, self.a, self.b].enumerated() {
            try file.lock(F_WRLCK)
            // The lock has dropped the kernel's page, so the program's first access reads it.
            _ = try file.read()
            try file.writeBack([UInt8(turn), 0])
            try file.lock(F_UNLCK)
        }
        #expect(try self.stored() == [3, 0])
    }

    @Test(arguments: [F_UNLCK, F_RDLCK]) func aLockDoesNotPassOnMemoryThatWasNotSynced(weaker: Int32) throws {
        try self.a.lock(F_WRLCK)
        self.a.kernel.dirtyFirstPage = { [a] in try? a.writeBack([1, 0]) }
        try self.a.lock(weaker)
        #expect(throws: PosixError(EBUSY)) { try self.b.lock(F_RDLCK) }
        let reader = try OpenFile("f", in: Kernel(self.store), flags: O_RDONLY)
        try reader.lock(F_RDLCK)
        try reader.close()
        try self.a.lock(F_WRLCK)
        try self.a.close()
        try self.b.lock(F_WRLCK)
    }

    @Test func ordinaryWritesGoOnBesideAMapping() throws {
        try self.a.lock(F_RDLCK)
        try self.a.writeBack([1])
        try self.b.write([2], at: 1)
        for file in [self.a, self.b] { try file.sync() }
        try self.a.writeBack([3])
        try self.a.sync()
        #expect(try self.stored() == [3, 2])
    }

    private static func giveRootAway(in kernel: Kernel) throws -> fuse_attr {
        var change = fuse_setattr_in()
        change.valid = UInt32(FATTR_MODE | FATTR_UID)
        change.mode = 0o700
        change.uid = 1000
        _ = try kernel.call(FUSE_SETATTR, 1, [UInt8](value: change))
        return try Self.root(in: kernel)
    }

    private static func root(in kernel: Kernel) throws -> fuse_attr {
        kernel.clock.pass(.seconds(2))
        return try kernel.call(FUSE_GETATTR, 1, as: fuse_attr_out.self).attr
    }

    @Test func theRootKeepsItsOwnerAndMode() throws {
        _ = try Self.root(in: self.b.kernel)
        let own = try Self.giveRootAway(in: self.a.kernel)
        let other = try Self.root(in: self.b.kernel)
        try self.store.restart()
        for root in [own, other, try Self.root(in: Kernel(self.store))] {
            #expect(root.mode == 0o40700 && root.uid == 1000 && root.gid == 20)
        }
    }

    @Test func beforeVersion10TheRootsOwnerLastsAsLongAsTheMount() throws {
        let store = LocalStore(version: 9)
        #expect(try Self.giveRootAway(in: Kernel(store)).uid == 1000)
        #expect(try Self.root(in: Kernel(store)).uid == 10)
    }
}
