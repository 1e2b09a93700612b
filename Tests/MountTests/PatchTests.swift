import CFuse
import Files
import Glibc
import Replication
import Synchronization
import Testing

@testable import Mount

/// What one mount has not yet committed, while requests fail and another mount changes the file.
struct PatchTests {
    let store = LocalStore(version: Feature.mountFeed.version)
    let a: OpenFile
    let b: OpenFile

    init() throws {
        let (one, other) = (Kernel(self.store), Kernel(self.store))
        try one.put("f", [1])
        self.a = try OpenFile("f", in: one)
        self.b = try OpenFile("f", in: other)
    }

    private func contents() throws -> [UInt8] { try Kernel(self.store).contents("f") }

    private func loseAnswerToSync() {
        self.store.losesAnswer = true
        #expect(throws: PosixError(EIO)) { try self.a.sync() }
    }

    /// The mounts take turns, and neither looks at the file.
    @Test(arguments: 0..<20)
    func changesMatchAModelThoughAnswersAreLost(seed: UInt64) throws {
        var random = SplitMix(state: seed)
        var model: [UInt8] = [1]
        for byte: UInt8 in 2...20 {
            let file = random.below(2) == 0 ? self.a : self.b
            for _ in 0...random.below(3) {
                let offset = random.below(model.count)
                switch random.below(5) {
                case 0, 1:
                    try file.append([byte])
                    model.append(byte)
                case 2, 3:
                    try file.write([byte], at: offset)
                    model[offset] = byte
                default:
                    try file.write([byte])
                    try file.truncate(to: offset + 1)
                    model = [byte] + model.dropFirst().prefix(offset)
                }
            }
            self.store.losesAnswer = random.below(3) == 0
            try? file.sync()
            self.store.losesAnswer = false
            try #require(try self.contents() == model)
        }
    }

    @Test func anOpenThatLostItsAnswerTruncatesOnce() throws {
        self.store.losesAnswer = true
        let file = try OpenFile("f", in: self.a.kernel, flags: O_WRONLY | O_TRUNC)
        try self.b.append([2])
        try self.b.sync()
        #expect(try OpenFile("f", in: self.a.kernel).read() == [2])
        try file.close()
        #expect(try self.contents() == [2])
    }

    @Test func aCommitWhoseReplyIsForgottenIsNotRepeated() throws {
        self.store.keepsReplies = false
        try self.a.append([2])
        self.store.failure = PosixError(EIO)
        #expect(throws: PosixError(EIO)) { try self.a.sync() }
        self.store.failure = nil
        self.loseAnswerToSync()
        try self.a.append([3])
        self.loseAnswerToSync()
        try self.b.append([4])
        try self.b.sync()
        #expect(throws: PosixError(EIO)) { try self.a.sync() }
        #expect(try self.contents() == [1, 2, 3, 4])
    }

    @Test func refusedCallsChangeNothing() throws {
        let record = [UInt8](repeating: 2, count: MountedSpace.partBytes / 4)
        self.store.failure = PosixError(ENOSPC)
        let accepted = (0..<6).count { _ in (try? self.a.append(record)) != nil }
        #expect(throws: PosixError(ENOSPC)) { try self.a.truncate(to: 0) }
        #expect(throws: PosixError(ENOSPC)) { try self.a.chmod(0o666) }
        self.store.failure = nil
        try self.a.sync()
        let stored = try Kernel(self.store).stat("f")
        #expect(accepted < 6 && stored.mode == 0o100640)
        #expect(Int(stored.size) == 1 + accepted * record.count)
    }

    @Test(arguments: [false, true], [EIO, ENOSPC])
    func aTruncationThatFailedIsNotSentAgain(byOpen: Bool, code: Int32) throws {
        try self.a.append([3])
        self.store.beforeStore = { [store] in store.failure = PosixError(code) }
        #expect(throws: PosixError(code)) {
            if byOpen {
                _ = try self.a.kernel.open(self.a.node, O_WRONLY | O_TRUNC)
            } else {
                try self.a.truncate(to: 0)
            }
        }
        self.store.failure = nil
        try self.b.append([2])
        try self.b.sync()
        try self.a.sync()
        #expect(try self.contents() == [1, 2, 3])
    }

    @Test func aTruncationThatFailedMayProveToBeApplied() throws {
        try self.a.append([2])
        self.store.losesAnswer = true
        self.store.afterAnswer = { [store] in store.failure = PosixError(EIO) }
        #expect(throws: PosixError(EIO)) { try self.a.truncate(to: 0) }
        self.store.failure = nil
        try self.a.append([3])
        try self.a.sync()
        #expect(try self.contents() == [3])
    }

    @Test func aFileThatFilledTheBucketCanBeTruncated() throws {
        self.store.isFull = true
        for _ in 0..<5 { try self.a.append([UInt8](repeating: 2, count: MountedSpace.partBytes / 4)) }
        try self.a.truncate(to: 0)
        #expect(try self.contents().isEmpty)
    }

    @Test func aSynchronousAppendIsCommittedAtOnceOrNever() throws {
        self.a.kernel.files.appendsDirectly.store(true, ordering: .relaxed)
        let file = try OpenFile("f", in: self.a.kernel, flags: O_WRONLY | O_APPEND)
        func append(_ byte: UInt8) throws {
            try file.kernel.write(file.node, file.handle, 1, [byte], flags: O_APPEND | O_DSYNC)
        }
        self.store.isFull = true
        #expect(throws: PosixError(ENOSPC)) { try append(2) }
        self.store.isFull = false
        try append(3)
        #expect(try self.contents() == [1, 3])
    }

    @Test func aCallThatChangedNothingLeavesNoFence() throws {
        try self.a.lock(F_WRLCK)
        let within = fuse_fallocate_in(fh: self.a.handle, offset: 0, length: 1, mode: 0, padding: 0)
        _ = try self.a.kernel.call(FUSE_FALLOCATE, self.a.node, [UInt8](value: within))
        try self.a.lock(F_UNLCK)
        self.store.pass(seconds: 40)
        try self.a.append([2])
        try self.a.sync()
        #expect(try self.contents() == [1, 2])
    }

    @Test func permissionsDoNotWaitForData() throws {
        try self.a.write([2])
        try self.a.chmod(0o666)
        #expect(try Kernel(self.store).stat("f").mode == 0o100666)
        try self.a.write([3])
        try self.b.chmod(0o600)
        self.a.kernel.clock.pass(.seconds(2))
        #expect(try self.a.stat().mode == 0o100600)
        try self.a.close()
        #expect(try Kernel(self.store).stat("f").mode == 0o100600)
    }
}

extension OpenFile {
    fileprivate func truncate(to size: Int) throws { try self.kernel.resize(self.node, size, handle: self.handle) }

    fileprivate func chmod(_ mode: UInt32) throws {
        var change = fuse_setattr_in()
        (change.valid, change.mode) = (UInt32(FATTR_MODE), mode)
        _ = try self.kernel.call(FUSE_SETATTR, self.node, [UInt8](value: change))
    }
}
