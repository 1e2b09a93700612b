import CFuse
import Files
import Glibc
import Replication
import Synchronization
import Testing

@testable import Mount

/// Two mounts that follow the change feed. Costs are counted in requests and entries.
struct FeedTests {
    let store = LocalStore(version: Feature.mountFeed.version)
    let one: Kernel
    let other: Kernel
    /// As `one` knows them.
    let directory: UInt64
    let file: UInt64

    init() throws {
        self.one = Kernel(self.store)
        self.other = Kernel(self.store)
        self.directory = try self.one.mkdir("d")
        try self.one.put("f", in: self.directory, [1])
        self.file = try self.one.find("d/f").nodeid
        for _ in 0..<3 { self.one.files.keeper.tick() }
    }

    private func stat(_ node: UInt64) throws -> fuse_attr_out {
        try self.one.call(FUSE_GETATTR, node, as: fuse_attr_out.self)
    }

    private func putByS3(_ key: String, _ bytes: [UInt8]) {
        _ = self.store.enter(.write(.bytes(bytes), to: .object(key: Array(key.utf8), .none), .none, metadata: []))
    }

    /// Until each mount has reported what it has seen, and released what it has closed.
    private func passReports() {
        for _ in 0..<6 {
            for kernel in [self.one, self.other] {
                kernel.files.catchUp()
                kernel.files.keeper.tick()
            }
            self.store.pass(seconds: 1)
        }
    }

    private func takeExpiredNames() -> [String] {
        let notices = self.one.notices.all.withLock { notices in exchange(&notices, with: []) }
        return notices.flatMap { notice -> [String] in
            guard case .names(let names) = notice else { return [] }
            return names.map { String(decoding: $0.name, as: UTF8.self) }
        }
    }

    // MARK: Names and attributes

    @Test func attributesComeFromMemoryForWhatIsLeftOfASecond() throws {
        self.one.files.catchUp()
        self.one.clock.pass(.milliseconds(400))
        let fresh = try self.store.cost {
            for node in [self.file, self.directory] {
                let answer = try self.stat(node)
                #expect(answer.attr_valid == 0 && answer.attr_valid_nsec == 600_000_000)
            }
        }
        self.one.clock.pass(.milliseconds(600))
        let old = try self.store.cost { for node in [self.file, self.directory] { _ = try self.stat(node) } }
        #expect(fresh.requests == 0 && old.requests == 1)
    }

    @Test func aChangeBringsItsDirectoryAndItsFile() throws {
        let before = try self.stat(self.directory).attr
        self.store.pass(seconds: 2)
        let cost = try self.store.cost {
            let (node, handle) = try self.one.create("g", in: self.directory)
            #expect(try self.stat(self.directory).attr.mtime > before.mtime)
            try self.one.write(node, handle, 0, [1, 2])
            try self.one.close(node, handle)
            #expect(try self.stat(node).attr.size == 2)
            try self.one.rename("g", in: self.directory, to: "h", into: self.directory)
            try self.one.unlink("h", in: self.directory)
            _ = try self.stat(self.directory)
        }
        #expect(cost == (4, 4))
    }

    @Test func aLookupAlwaysAsks() throws {
        try self.other.unlink("f", in: self.other.find("d").nodeid)
        #expect(throws: PosixError(ENOENT)) { try self.one.lookup("f", in: self.directory) }
        self.putByS3("d/f", [2, 2])
        #expect(try self.one.lookup("f", in: self.directory).attr.size == 2)
    }

    @Test func theKernelKeepsANameUntilItLeadsToAnotherFile() throws {
        #expect(try self.one.find("d/f").entry_valid > 60 && self.one.find("d").entry_valid == 1)
        let writer = try OpenFile("d/f", in: self.other)
        try writer.append([2])
        try writer.close()
        self.one.files.catchUp()
        #expect(try self.takeExpiredNames() == [] && self.stat(self.file).attr.size == 2)
        self.putByS3("d/f", [3])
        self.one.files.catchUp()
        #expect(self.takeExpiredNames() == ["f"])
        self.one.files.catchUp()
        #expect(self.takeExpiredNames() == ["f"])
        #expect(throws: PosixError(ESTALE)) { try self.stat(self.file) }
    }

    @Test func aChangeThroughAnotherLinkIsSeen() throws {
        try self.other.link("d/f", as: "g")
        _ = try self.one.find("d/f")
        try self.other.setxattr("g", "user.a", [1])
        self.one.files.catchUp()
        _ = try self.stat(self.file)
        let question = [UInt8](value: fuse_getxattr_in(size: 9, padding: 0)) + Kernel.name("user.a")
        #expect(try self.one.call(FUSE_GETXATTR, self.file, question) == [1])
    }

    @Test func aGapDropsEverything() throws {
        try self.other.resize(self.other.find("d/f").nodeid, 5)
        try self.store.restart()
        self.one.files.catchUp()
        #expect(try self.takeExpiredNames() == ["f"] && self.stat(self.file).attr.size == 5)
    }

    @Test func aChangeWithoutAnAnswerEndsTheTrustInTheCache() throws {
        self.store.losesAnswer = true
        #expect(throws: PosixError(EIO)) { try self.one.mkdir("e", in: self.directory) }
        #expect(try self.stat(self.directory).attr.nlink == 3)
    }

    @Test func aDirectoryIsListedOnceAndCaughtUpWhenOpened() throws {
        for number in 0..<1100 { self.putByS3("d/\(number)", []) }
        #expect(try self.one.list("d", room: 1 << 16).count == 1101)
        // One lookup and one opening.
        #expect(try self.store.cost { _ = try self.one.list("d", room: 1 << 16) }.requests == 2)
        self.putByS3("d/new", [])
        #expect(try self.one.list("d", room: 1 << 16).contains("new"))
    }

    // MARK: Open files

    @Test func readingASmallFileIsOneQuestion() throws {
        self.putByS3("d/g", [7, 8])
        let node = try self.one.find("d/g").nodeid
        let cost = try self.store.cost {
            let handle = try self.one.open(node, O_RDONLY).fh
            #expect(try self.one.read(node, handle, 1, 9) == [8])
            try self.one.close(node, handle)
        }
        #expect(cost == (1, 0))
    }

    @Test func aSmallCopyNeedsNoUpload() throws {
        let source = try OpenFile("d/f", in: self.one)
        let (node, handle) = try self.one.create("copy")
        var range = fuse_copy_file_range_in()
        range.nodeid_out = node
        range.len = 1 << 20
        let cost = try self.store.cost {
            _ = try self.one.call(FUSE_COPY_FILE_RANGE, source.node, [UInt8](value: range))
            try self.one.close(node, handle)
        }
        #expect(try cost.entries == 1 && self.other.contents("copy") == [1])
    }

    @Test func anOrphanStaysWhileItIsOpenAndThenGoes() throws {
        self.putByS3("d/large", [UInt8](repeating: 7, count: 50_000))
        let reader = try OpenFile("d/large", in: self.one)
        _ = self.store.enter(.remove([Array("d/large".utf8)], .none))
        self.passReports()
        try reader.write([9])
        try reader.sync()
        #expect(try reader.read().prefix(2) == [9, 7] && reader.stat().nlink == 0)
        try reader.close()
        self.passReports()
        #expect(self.store.machine.usedMemory < 40_000)
    }

    @Test func anOrphanWaitsForALeaseOnlyWhileThatLives() throws {
        self.putByS3("d/large", [UInt8](repeating: 7, count: 50_000))
        _ = self.store.enter(.remove([Array("d/large".utf8)], .none))
        self.store.pass(seconds: 20)
        #expect(self.store.machine.usedMemory > 50_000)
        self.store.pass(seconds: 20)
        #expect(self.store.machine.usedMemory < 40_000)
    }

    @Test func anIdleMountEndsItsLeaseAndWritesNothing() throws {
        for _ in 0..<2 { self.passReports() }
        #expect(self.store.cost(of: self.passReports).entries == 0 && self.store.machine.nextChange == nil)
    }

    @Test func anOpenAfterAPauseBeginsAnotherLease() throws {
        self.store.pass(seconds: 40)
        let reader = try OpenFile("d/f", in: self.one)
        self.putByS3("d/f", [2])
        self.one.files.catchUp()
        #expect(try reader.stat().nlink == 0 && reader.read() == [1])
    }

    @Test func manyOpenFilesAreClaimedInSeveralEntries() throws {
        let keys = (0..<300).map { "d/\($0)" }
        for key in keys { self.putByS3(key, [1]) }
        let readers = try keys.map { try OpenFile($0, in: self.one) }
        _ = self.store.enter(.remove(keys.map { Array($0.utf8) }, .none))
        self.passReports()
        #expect(try readers.allSatisfy { try $0.stat().nlink == 0 })
    }

    @Test func aChangeByNameDoesNotReachAReplacedFile() throws {
        self.putByS3("d/f", [2])
        var change = fuse_setattr_in()
        change.valid = UInt32(FATTR_MODE)
        #expect(throws: PosixError(ESTALE)) { try self.one.call(FUSE_SETATTR, self.file, [UInt8](value: change)) }
    }

    // MARK: Renamed directories

    private func swapDirectory() throws {
        try self.other.rename("d", to: "old")
        try self.other.put("f", in: self.other.mkdir("d"), [2])
    }

    @Test func aProgramGoesOnInADirectoryThatWasRenamed() throws {
        let inner = try self.one.mkdir("inner", in: self.directory)
        try self.swapDirectory()
        self.one.clock.pass(.seconds(2))
        try self.one.put("g", in: inner, [3])
        try self.one.unlink("f", in: self.directory)
        #expect(try self.other.contents("old/inner/g") == [3] && self.other.list("old") == ["inner"])
        #expect(try self.other.contents("d/f") == [2])
    }

    @Test func aPathThatTheKernelRemembersIsLookedUpAgain() throws {
        try self.swapDirectory()
        #expect(throws: PosixError(ESTALE)) { try self.one.open(self.file, O_RDONLY) }
        #expect(try self.one.contents("d/f") == [2])
    }

    @Test func aRepeatedCallMeansTheDirectoryItself() throws {
        try self.swapDirectory()
        #expect(throws: PosixError(ESTALE)) { try self.one.unlink("f", in: self.directory) }
        try self.one.unlink("f", in: self.directory)
        #expect(try self.other.list("old") == [] && self.other.list("d") == ["f"] && self.one.clock.now >= .seconds(1))
    }

    // MARK: Versions

    @Test func anEarlierVersionRefusesNumberedDirectories() {
        let old = LocalStore(version: Feature.inodes.version)
        guard case .session(let id) = old.enter(.openSession(nonce: 1)) else { return #expect(Bool(false)) }
        var session = MountSession(id)
        let create = InodeCommand.create(key: [97], .none, metadata: [], contents: [], serial: 0, directory: 1)
        for command in [create, .beginReportingLease, .patch(FilePatch(InodeAddress(2, key: [97], route: [])))] {
            #expect(old.enter(.numbered(session.begin(), .leased(1, command))) == .refused(.malformed))
        }
        #expect(!Kernel(old).files.feed.isFollowing)
    }

    @Test func aQuestionAboutNoDirectoryIsRefused() throws {
        let wants: [FeedWant] = [.listing(directory: ~1, after: []), .name(directory: ~1, [])]
        #expect(try self.one.files.feed.ask(wants) == [.refused(.malformed), .refused(.malformed)])
    }
}
