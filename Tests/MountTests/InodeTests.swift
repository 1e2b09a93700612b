import CFuse
import Files
import Fuzzing
import Glibc
import Replication
import Testing

@testable import Mount

/// Two mounts of a cluster that has inodes.
struct InodeTests {
    let store: LocalStore
    let (one, other): (Kernel, Kernel)

    init() throws { try self.init(version: Feature.inodes.version) }

    private init(version: UInt16) throws {
        self.store = LocalStore(version: version)
        (self.one, self.other) = (Kernel(self.store), Kernel(self.store))
        try self.one.put("f", [1])
    }

    /// As S3 has it.
    private func pieces(_ key: String, snapshot: UInt64 = 0) -> [[UInt8]] {
        guard
            case .object(_, _, _, let pieces) = self.store.ask(
                .object(key: Array(key.utf8), snapshot: snapshot, .all, limit: .max)
            ).withoutNotes
        else { return [] }
        return pieces.map { if case .bytes(let bytes) = $0 { bytes } else { [] } }
    }

    @Test func anOpenFileOutlivesItsNames() throws {
        try self.one.put("g", in: self.one.mkdir("d"), [1])
        let file = try OpenFile("d/g", in: self.one)
        try self.other.rename("d", to: "e", into: self.other.mkdir("up"))
        try file.append([2])
        try file.sync()
        #expect(try self.other.contents("up/e/g") == [1, 2])
        try self.other.rename("f", to: "g", into: self.other.find("up/e").nodeid)
        try file.append([3])
        try file.sync()
        #expect(try file.read() == [1, 2, 3] && file.stat().nlink == 0)
        #expect(try self.other.contents("up/e/g") == [1])
        #expect(throws: PosixError(ESTALE)) { try self.one.open(file.node, O_RDONLY) }
    }

    @Test func aTruncationDoesNotEraseLaterWrites() throws {
        let node = try self.one.find("f").nodeid
        let handle = try self.one.open(node, O_WRONLY | O_TRUNC).fh
        let file = try OpenFile("f", in: self.other)
        try file.append([2])
        try file.close()
        try self.one.close(node, handle)
        #expect(self.pieces("f") == [[2]])
    }

    @Test func aFileThatIsReplacedTwiceCanBeOpened() throws {
        func replace(by byte: UInt8) throws {
            try self.one.put("new", [byte])
            try self.one.rename("new", to: "f")
            for _ in 0..<2 { self.one.files.keeper.tick() }
        }
        func asReader<Value>(_ body: () throws -> Value) throws -> Value {
            try Caller.$thread.withValue(.max, operation: body)
        }
        let first = try self.other.find("f").nodeid
        try replace(by: 2)
        #expect(throws: PosixError(ESTALE)) { try asReader { try self.other.open(first, O_RDONLY) } }
        let second = try asReader { try self.other.find("f").nodeid }
        try replace(by: 3)
        self.other.files.keeper.tick()
        let handle = try asReader { try self.other.open(second, O_RDONLY).fh }
        #expect(try self.other.read(second, handle, 0, 9) == [2])
    }

    @Test func writesAreCommittedWithoutASync() throws {
        try OpenFile("f", in: self.one).write([2])
        #expect(self.pieces("f") == [[1]])
        for _ in 0..<MountedSpace.writeBackRounds { self.one.files.writeBack() }
        #expect(self.pieces("f") == [[2]])
    }

    @Test func appendsOfTwoMountsLandOnceAndAreCompacted() throws {
        let files = try [self.one, self.other].map { try OpenFile("f", in: $0) }
        for byte: UInt8 in 2...100 {
            let file = files[Int(byte % 2)]
            try file.append([byte])
            self.store.losesAnswer = byte == 50
            if byte == 50 { #expect(throws: PosixError(EIO)) { try file.sync() } } else { try file.sync() }
        }
        #expect(Array(self.pieces("f").joined()) == Array(1...100) && self.pieces("f").count <= 33)
    }

    @Test func compactionYieldsToAnotherWriter() throws {
        let (a, b) = try (OpenFile("f", in: self.one), OpenFile("f", in: self.other))
        for at in 1...40 { try a.write([1], at: 2 * at) }
        try b.write([9])
        self.store.beforeStore = { self.store.beforeStore = { try? b.sync() } }
        try a.sync()
        #expect(try self.store.beforeStore == nil && Kernel(self.store).contents("f").prefix(3) == [9, 0, 1])
    }

    @Test func holesTakeNoSpace() throws {
        let file = try OpenFile("f", in: self.one)
        try file.write([7], at: 1 << 40)
        try file.sync()
        #expect(try self.one.read(file.node, file.handle, 1 << 40 - 2, 9) == [0, 0, 7])
        #expect(try file.stat().blocks <= 2 && self.store.machine.usedMemory < 100_000)
    }

    @Test func extendedAttributesBelongToTheInode() throws {
        try self.one.link("f", as: "g")
        let file = try OpenFile("f", in: self.one)
        try file.write([2])
        try self.other.setxattr("g", "user.a:b", [0, 10, 255])
        try file.close()
        #expect(try self.one.getxattr("f", "user.a:b") == [0, 10, 255])
        #expect(throws: PosixError(EEXIST)) { try self.one.setxattr("f", "user.a:b", [], flags: 1) }
        #expect(throws: PosixError(ENODATA)) { try self.one.getxattr("f", "user.a") }
        #expect(throws: PosixError(EOPNOTSUPP)) { try self.one.setxattr("f", "system.posix_acl_access", []) }
        #expect(throws: PosixError(ENOSPC)) {
            try self.one.setxattr("f", "user.large", [UInt8](repeating: 1, count: 40_000))
        }
    }

    @Test func aDirectoryChangesWithItsNamesOnly() throws {
        let directory = try self.one.mkdir("d")
        try self.one.put("g", in: directory, [1])
        let before = try self.other.find("d").attr
        self.store.pass(seconds: 2)
        try self.one.put("g", in: directory, [2])
        #expect(try self.other.find("d").attr.mtime == before.mtime)
        _ = try self.one.mkdir("e", in: directory)
        let after = try self.other.find("d").attr
        #expect(after.mtime > before.mtime && after.ctime > before.ctime && before.nlink == 2 && after.nlink == 3)
    }

    @Test func eachOpeningLeavesOneVersionOfEachName() throws {
        try self.one.link("f", as: "g")
        _ = self.store.enter(.configure(.versioning, Versioning.enabled.encoded))
        let file = try OpenFile("f", in: self.one)
        for _ in 0..<5 {
            try file.append([2])
            try file.sync()
        }
        var sizes: [UInt64] = []
        if case .versions(let page) = self.store.ask(.versions(.init(), after: nil)) {
            sizes = page.versions.map(\.file.size)
        }
        #expect(sizes == [6, 1, 6, 1])
    }

    @Test func anOlderMountWritesToAllNames() throws {
        try self.one.link("f", as: "g")
        let old = try OpenFile("f", in: Kernel(self.store, isOld: true))
        try old.append([2])
        try old.close()
        #expect(try self.other.contents("g") == [1, 2] && self.other.find("f").attr.nlink == 2)
    }

    @Test(arguments: 0..<10)
    func linksAndSnapshotsMatchAModelAndLeakNothing(seed: UInt64) throws {
        var random = SplitMix(state: seed)
        try self.one.unlink("f")
        self.store.pass(seconds: 40)
        let empty = self.store.machine.usedMemory
        var names: [String: Int] = [:]
        var contents: [Int: [UInt8]] = [:]
        var snapshots: [(SnapshotDescription, [String: [UInt8]?])] = []
        for step in 0..<80 {
            let (kernel, name, target) = (
                [self.one, self.other][random.below(2)], "\(random.below(4))", "\(random.below(4))"
            )
            switch (random.below(9), names[name]) {
            case (0, _), (_, nil):
                (names[name], contents[step]) = (step, [UInt8](repeating: 200, count: 20))
                _ = self.store.enter(
                    .write(.bytes(contents[step]!), to: .object(key: Array(name.utf8), .none), .none, metadata: []))
            case (1...2, let inode) where names[target] != inode:
                if names[target] != nil { try kernel.unlink(target) }
                try kernel.link(name, as: target)
                names[target] = inode
            case (3, let inode) where names[target] != inode:
                try kernel.rename(name, to: target)
                (names[name], names[target]) = (nil, inode)
            case (4, _):
                if case .snapshots(let taken) = self.store.enter(.snapshot(label: "s\(step)")) {
                    snapshots.append((taken[0], names.mapValues { contents[$0] }))
                }
                if snapshots.count > 2 {
                    _ = self.store.enter(.dropSnapshot(label: snapshots.remove(at: random.below(3)).0.label))
                }
            case (5, _): kernel.files.keeper.tick()
            case (_, let inode?):
                let (file, at) = (try OpenFile(name, in: kernel), random.below(18))
                try file.write([UInt8(step), 1, 2], at: at)
                try file.close()
                contents[inode]?.replaceSubrange(at..<at + 3, with: [UInt8(step), 1, 2])
            }
            for (name, inode) in names {
                let links = names.values.count { $0 == inode }
                #expect(Array(self.pieces(name).joined()) == contents[inode])
                #expect(try kernel.stat(name).nlink == UInt32(links))
            }
            for (snapshot, files) in snapshots {
                for (name, bytes) in files {
                    #expect(Array(self.pieces(name, snapshot: snapshot.number).joined()) == bytes)
                }
            }
        }
        for (snapshot, _) in snapshots { _ = self.store.enter(.dropSnapshot(label: snapshot.label)) }
        _ = self.store.enter(.remove(names.keys.map { Array($0.utf8) }, .none))
        self.store.pass(seconds: 40)
        #expect(self.store.machine.usedMemory == empty)
    }

    @Test func allOfItHoldsWithTheChangeFeed() throws {
        let tests = [
            Self.anOpenFileOutlivesItsNames, Self.aTruncationDoesNotEraseLaterWrites,
            Self.aFileThatIsReplacedTwiceCanBeOpened, Self.writesAreCommittedWithoutASync,
            Self.appendsOfTwoMountsLandOnceAndAreCompacted, Self.compactionYieldsToAnotherWriter, Self.holesTakeNoSpace,
            Self.extendedAttributesBelongToTheInode, Self.aDirectoryChangesWithItsNamesOnly,
            Self.eachOpeningLeavesOneVersionOfEachName, Self.anOlderMountWritesToAllNames,
        ]
        for test in tests { try test(Self(version: Feature.mountFeed.version))() }
        for seed: UInt64 in 0..<5 {
            try Self(version: Feature.mountFeed.version).linksAndSnapshotsMatchAModelAndLeakNothing(seed: seed)
        }
    }

    @Test func aClosedVersionStaysWhileAReaderHasTheFile() throws {
        _ = self.store.enter(.configure(.versioning, Versioning.enabled.encoded))
        let node = try self.one.find("f").nodeid
        _ = try self.one.open(node, O_RDONLY)
        let writer = try OpenFile("f", in: self.one)
        try writer.append([2, 3])
        try writer.close()
        for size in [2, 0] { try self.one.resize(node, size) }
        guard case .versions(let page) = self.store.ask(.versions(.init(), after: nil)) else { throw PosixError(EIO) }
        #expect(page.versions.map(\.file.size) == [0, 2, 3, 1])
    }

    @Test func damagedCommandsDoNotTrap() throws {
        for var fuzzer in FuzzInputs("sessions of 100 inode commands", quick: 30) {
            let store = LocalStore(version: Feature.mountFeed.version)
            let address = InodeAddress(2, key: [97], route: [])
            var patch = FilePatch(address)
            (patch.data, patch.truncation) = (.bytes([1, 2, 3]), 7)
            patch.sources = [.zeros(9), .inode(address, offset: 0, length: 1)]
            patch.writes = [.init(at: 1, from: 0, length: 2), .init(at: nil, from: 2, length: 11)]
            var lock = FileLock(.init(1, isFlock: false), .shared, 3...9)
            lock.lease = 1
            let commands: [InodeCommand] = [
                .beginLease, .create(key: [97], .none, metadata: [], contents: [1], serial: 1), .patch(patch),
                .link(address, to: [98]),
                .lock(inode: 2, lock), .rename(key: [98], to: [99], mayReplace: true), .unlink(key: [99]),
                .release([Hold(2, serial: 1)]),
                .open(address, serial: 1, byName: false), .report(seen: 3, [Claim(address, serial: 2)]),
                .link(address, to: [100], directory: 1),
            ]
            for command in commands { _ = try Space.checked(store.enter(.leased(1, command))) }
            #expect(LocalStore(version: 6).enter(.leased(1, .beginLease)) == .refused(.malformed))
            for _ in 0..<100 {
                var bytes = FilesCommand.leased(1, fuzzer.pick(commands)).encoded
                for _ in 0..<fuzzer.below(3) {
                    bytes[fuzzer.below(bytes.count)] = fuzzer.pick([0, 1, 0x2f, 0x7f, 0xff])
                }
                if let command = bytes.withUnsafeBytes({ try? FilesCommand($0) }) { _ = store.enter(command) }
            }
            store.pass(seconds: 40)
            #expect(store.machine.nextChange == nil)
        }
    }
}
