import CFuse
import Files
import Glibc
import Replication
import Synchronization
import Testing

@testable import Mount

/// The kernel of `one` acts on a name and a size that `other` changes. Callers have no thread unless a test gives one.
struct PathTests {
    let store = LocalStore(version: Feature.boundMounts.version)
    let one: Kernel
    let other: Kernel
    let file: UInt64

    init() throws {
        self.one = Kernel(self.store)
        self.other = Kernel(self.store)
        try self.one.put("f", [1])
        self.file = try self.one.find("f").nodeid
        for _ in 0..<3 { self.one.files.keeper.tick() }
    }

    private func rotate(to name: String, _ byte: UInt8) throws {
        try self.other.rename("f", to: name)
        try self.other.put("f", [byte])
    }

    private func chmod(_ id: UInt64, _ mode: UInt32, in kernel: Kernel) throws {
        var change = fuse_setattr_in()
        (change.valid, change.mode) = (UInt32(FATTR_MODE), mode)
        _ = try kernel.call(FUSE_SETATTR, id, [UInt8](value: change))
    }

    @Test func everyOpenByALostNameIsRefused() throws {
        try self.other.unlink("f")
        for _ in 0..<3 {
            #expect(throws: PosixError(ESTALE)) { try self.one.open(self.file, O_WRONLY) }
            #expect(throws: PosixError(ENOENT)) { try self.one.find("f") }
        }
    }

    @Test func removingTheSuccessorDoesNotAdmitAMisledOpen() throws {
        try self.rotate(to: "old", 2)
        try self.one.unlink("f")
        #expect(throws: PosixError(ESTALE)) { try self.one.open(self.file, O_WRONLY) }
    }

    @Test(arguments: [false, true])
    func anOpenThatOvertakesARemovalDoesNotMissTheSuccessor(renames: Bool) throws {
        if renames { try self.one.rename("f", to: "old") } else { try self.one.unlink("f") }
        try self.other.put("f", [2])
        #expect(throws: PosixError(ESTALE)) { try self.one.open(self.file, O_WRONLY) }
        #expect(try self.one.find("f").entry_valid == 0)
    }

    @Test func aRotationWithinTheMountKeepsTheInode() throws {
        try self.one.rename("f", to: "old")
        #expect(throws: PosixError(ENOENT)) { try self.one.find("f") }
        try self.one.put("f", [2])
        #expect(try OpenFile("old", in: self.one).node == self.file)
    }

    @Test func aFileThatWasRenamedElsewhereIsAnotherInodeWithTheSameNumber() throws {
        let before = try self.one.find("f")
        try self.other.rename("f", to: "taken")
        let after = try self.one.find("taken")
        #expect(after.nodeid != before.nodeid && after.attr.ino == before.attr.ino)
        #expect(throws: PosixError(ENOENT)) { try self.one.rename("f", to: "taken") }
    }

    @Test func theMountsOwnChangesKeepTheInode() throws {
        for name in ["g", "h"] { try self.one.link("f", as: name) }
        try self.one.unlink("f")
        try self.one.put("new", [2])
        try self.one.rename("new", to: "h")
        try self.one.rename("g", to: "i")
        #expect(try self.one.find("i").nodeid == self.file)
        _ = try self.one.open(self.file, O_RDONLY)
    }

    @Test func theOldPathOfAnOpenFileIsNeitherTruncatedNorLinked() throws {
        let log = try OpenFile("f", in: self.one)
        try self.rotate(to: "old", 2)
        try log.append([3])
        #expect(throws: PosixError(ESTALE)) { try self.one.resize(self.file, 0) }
        #expect(throws: PosixError(ESTALE)) {
            try self.one.call(FUSE_LINK, 1, [UInt8](value: self.file) + Kernel.name("g"))
        }
        try log.close()
        #expect(try self.other.contents("old") == [1, 3])
    }

    @Test func aSecondAttemptIsNotRefused() throws {
        try self.rotate(to: "old", 2)
        _ = try self.one.find("f")
        #expect(throws: PosixError(ESTALE)) { try self.one.open(self.file, O_RDONLY) }
        let second = try self.one.find("f")
        #expect(second.entry_valid == 0 && second.entry_valid_nsec == 0)
        try self.other.unlink("f")
        try self.chmod(second.nodeid, 0o600, in: self.one)
        #expect(try self.one.read(second.nodeid, self.one.open(second.nodeid, O_RDONLY).fh, 0, 9) == [2])
        try self.other.put("f", [3])
        self.one.clock.pass(KernelInodes.contestLength)
        #expect(try self.one.find("f").entry_valid > 0)
    }

    @Test func aDescriptorCanBeOpenedAgain() throws {
        _ = try OpenFile("f", in: self.one)
        try self.other.unlink("f")
        try Caller.$thread.withValue(.max) {
            #expect(throws: PosixError(ESTALE)) { try self.one.open(self.file, O_RDONLY) }
            _ = try self.one.open(self.file, O_RDONLY)
            #expect(throws: PosixError(ESTALE)) { try self.one.open(self.file, O_RDONLY) }
        }
    }

    @Test func aLinkIsCheckedAlthoughItsGetattrHasFailed() throws {
        try self.rotate(to: "old", 2)
        self.one.files.catchUp()
        let link = [UInt8](value: self.file) + Array("g\0".utf8)
        Caller.$thread.withValue(.max) {
            #expect(throws: PosixError(ESTALE)) { try self.one.call(FUSE_GETATTR, self.file, []) }
            #expect(throws: PosixError(ESTALE)) { try self.one.call(FUSE_LINK, 1, link) }
        }
    }

    @Test func anOpenDropsThePagesAndThenGivesTheSize() throws {
        try self.other.resize(self.other.find("f").nodeid, 5)
        _ = try self.one.open(self.file, O_RDONLY)
        let notices = self.one.notices.all.withLock { $0.suffix(2) }
        #expect(notices == [.contents(node: self.file), .end(node: self.file, offset: 4, byte: 0)])
    }

    @Test(arguments: [0, 5])
    func aSizeThatCannotBeCorrectedTakesAnotherInode(size: Int) throws {
        if size > 0 { _ = try OpenFile("f", in: self.one) }
        try self.other.resize(self.other.find("f").nodeid, size)
        #expect(throws: PosixError(ESTALE)) { try self.one.open(self.file, O_RDONLY) }
        #expect(try OpenFile("f", in: self.one).node != self.file)
    }

    @Test func aCreationThatLosesItsRaceNeedsPermission() throws {
        try self.chmod(self.other.find("f").nodeid, 0o444, in: self.other)
        #expect(throws: PosixError(ESTALE)) { try self.one.create("f", flags: O_CREAT | O_WRONLY | O_TRUNC) }
        let (id, handle) = try self.one.create("f", flags: O_CREAT | O_RDONLY)
        #expect(try self.one.read(id, handle, 0, 9) == [1])
    }

    @Test(arguments: [O_RDONLY, O_RDWR])
    func aCloseDiscardsNothingForAnotherWriter(flags: Int32) throws {
        let writer = try OpenFile("f", in: self.one)
        try writer.write([2], at: 1)
        let handle = try self.one.open(self.file, flags).fh
        self.store.failure = PosixError(ENOSPC)
        if flags == O_RDONLY { try self.one.flush(self.file, handle) }
        try self.one.release(self.file, handle)
        self.store.failure = nil
        try writer.sync()
        #expect(try self.other.contents("f") == [1, 2])
    }

    @Test(arguments: [false, true])
    func aReaderWithASharedLockDiscardsNothing(isFlock: Bool) throws {
        let (writer, reader) = try (OpenFile("f", in: self.one), OpenFile("f", in: self.one, flags: O_RDONLY))
        try reader.lock(F_RDLCK, isFlock: isFlock)
        try writer.write([2], at: 1)
        self.store.failure = PosixError(ENOSPC)
        try reader.close()
        self.store.failure = nil
        try writer.sync()
        #expect(try self.other.contents("f") == [1, 2])
        self.one.files.keeper.tick()
        try OpenFile("f", in: self.other).lock(F_WRLCK, isFlock: isFlock)
    }

    @Test func noWriteOutlivesTheExclusiveLockOfAReader() throws {
        let (writer, reader) = try (OpenFile("f", in: self.one), OpenFile("f", in: self.one, flags: O_RDONLY))
        try reader.lock(F_WRLCK, isFlock: true)
        try writer.write([2])
        self.store.failure = PosixError(ENOSPC)
        try reader.close()
        self.store.failure = nil
        #expect(throws: PosixError(EIO)) { try writer.sync() }
        #expect(try self.other.contents("f") == [1])
    }

    @Test func theKernelKeepsALinkForEachOfItsNames() throws {
        let reader = try OpenFile("f", in: self.one, flags: O_RDONLY)
        try self.one.link("f", as: "g")
        try self.one.unlink("g")
        #expect(try self.one.find("f").attr.nlink == 2 && self.one.stat("f").nlink == 1)
        try self.other.unlink("f")
        self.one.clock.pass(KernelInodes.contestLength)
        self.one.notices.all.withLock { $0 = [] }
        #expect(try reader.stat().nlink == 0)
        #expect(self.one.notices.all.withLock { $0.last } == .attributes(node: self.file))
    }

    @Test func theKernelKeepsNoLargerSizeBesideOldPages() throws {
        let reader = try OpenFile("f", in: self.one, flags: O_RDONLY)
        try self.other.resize(self.other.find("f").nodeid, 5)
        _ = try self.one.find("f")
        #expect(self.one.notices.all.withLock { $0.last } == .attributes(node: self.file))
        #expect(try reader.stat().size == 5)
        let notices = self.one.notices.all.withLock { $0.suffix(2) }
        #expect(notices == [.contents(node: self.file), .end(node: self.file, offset: 4, byte: 0)])
    }

    @Test(arguments: [O_RDONLY, O_RDWR])
    func anInodeThatTheKernelTakesForUnlinkedIsNotGivenAgain(flags: Int32) throws {
        _ = try OpenFile("f", in: self.one, flags: flags)
        try self.one.put("g", [2])
        try self.other.rename("f", to: "g")
        try self.one.rename("g", to: "f")
        #expect(try self.one.find("f").nodeid != self.file)
    }

    @Test func namesThatAFileHasInTurnDoNotShareAnInode() throws {
        try self.other.rename("f", to: "g")
        self.store.afterAnswer = { #expect(throws: Never.self) { try self.other.rename("g", to: "f") } }
        #expect(try self.one.find("g").nodeid != self.file)
    }

    @Test func anOpenThatOvertakesARemovalGetsNoOldSize() throws {
        _ = try OpenFile("f", in: self.one)
        try self.other.resize(self.other.find("f").nodeid, 5)
        try self.one.unlink("f")
        for _ in 0..<2 { #expect(throws: PosixError(ESTALE)) { try self.one.open(self.file, O_RDONLY) } }
    }

    @Test func theNamesOfAShortenedInodeExpire() throws {
        try self.other.resize(self.other.find("f").nodeid, 0)
        _ = try self.one.find("f")
        #expect(self.one.notices.all.withLock { $0.contains(.names([FuseNotice.Name(parent: 1, name: [102])])) })
    }

    @Test func onlyAnOpenThatLooksNothingUpStaysWithAShortenedInode() throws {
        try self.other.resize(self.other.find("f").nodeid, 0)
        #expect(throws: PosixError(ESTALE)) { try self.one.open(self.file, O_RDONLY) }
        _ = try self.one.find("f")
        #expect(throws: PosixError(ESTALE)) { try self.one.open(self.file, O_RDONLY) }
        _ = try self.one.open(self.file, O_RDONLY)
    }

    @Test(arguments: 1...5 as ClosedRange<UInt64>)
    func mappingsOfTwoInodesKeepEachOthersBytes(seed: UInt64) throws {
        var random = SplitMix(state: seed)
        let first = try OpenFile("f", in: self.one)
        try self.other.resize(self.other.find("f").nodeid, 16)
        let files = [first, try OpenFile("f", in: self.one)]
        var pages = try files.map { try $0.read() }
        var expected = pages[0]
        for _ in 0..<100 {
            let (place, byte) = (Int(random.below(16)), UInt8(random.below(4)))
            let side = place % 2
            if random.below(4) == 0 { pages[side] = try files[side].read() }
            (pages[side][place], expected[place]) = (byte, byte)
            try files[side].writeBack(pages[side])
            if random.below(4) == 0 { try files[side].sync() }
        }
        try first.sync()
        #expect(try self.other.contents("f") == expected)
    }

    @Test func writesThatAreTooManyToRecordAreNotUndone() {
        var unseen = UnseenWrites()
        for place in 0...UInt64(UnseenWrites.maxRanges) { unseen.add(2 * place..<2 * place + 1) }
        #expect(unseen.seenParts(of: 0..<4096) == nil)
        unseen.see(0..<4096)
        #expect(unseen.seenParts(of: 0..<4096) == [0..<4096])
    }

    @Test func theOldestNamesGoIfThereAreTooMany() throws {
        _ = try OpenFile("f", in: self.one)
        for name in ["a", "b", "c", "d"] { try self.one.put(name, [1]) }
        self.one.files.kernel.trim(to: 4)
        #expect(self.one.notices.all.withLock { $0.last } == .surplus([FuseNotice.Name(parent: 1, name: [97])]))
    }

    @Test(arguments: [Feature.mountFeed.version, Feature.boundMounts.version])
    func onlyTheNewVersionDropsChecksumsAndCountsFromTheTime(version: UInt16) throws {
        let (store, isNew) = (LocalStore(version: version), version == Feature.boundMounts.version)
        let checksum = Array("x-amz-meta-md5chksum:abc\n".utf8)
        _ = store.enter(.write(.bytes([1]), to: .object(key: [102], .none), .none, metadata: checksum))
        let kernel = Kernel(store)
        func hasChecksum() throws -> Bool? { try kernel.files.space.find([102])?.file?.metadata.starts(with: checksum) }
        let file = try OpenFile("f", in: kernel)
        try self.chmod(file.node, 0o600, in: kernel)
        #expect(try hasChecksum() == true)
        try file.append([2])
        try file.sync()
        #expect(try hasChecksum() == !isNew)
        #expect(try (file.stat().ino > 1000) == isNew)
    }
}
