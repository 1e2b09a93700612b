import CFuse
import Files
import Glibc
import Replication
import Synchronization
import Testing

@testable import Mount

private func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

extension LocalStore {
    fileprivate func put(_ key: String, _ text: String) {
        _ = self.enter(
            .write(
                .bytes(bytes(text)), to: .object(key: bytes(key), .none), EntityTag(md5: Hash128(low: 1, high: 1)),
                metadata: []))
    }

    /// As S3 has it.
    fileprivate func object(_ key: String) -> String? {
        guard case .object(_, _, _, let pieces) = self.ask(.object(key: bytes(key), .all, limit: .max)) else {
            return nil
        }
        return String(
            decoding: pieces.flatMap { piece -> [UInt8] in if case .bytes(let bytes) = piece { bytes } else { [] } },
            as: UTF8.self)
    }
}

/// A file system without a kernel or a cluster.
struct MountedSpaceTests {
    let store = LocalStore()

    @Test("shows what S3 wrote, and S3 what it wrote")
    func bothWays() throws {
        let kernel = Kernel(self.store)
        self.store.put("a/b/c", "deep")
        self.store.put("top", "high")
        #expect(try kernel.list() == ["a", "top"])
        #expect(try kernel.contents("a/b/c") == bytes("deep"))
        #expect(try kernel.find("a").attr.mode == 0o040755)
        #expect(try kernel.find("top").attr.uid == 10)
        try kernel.put("new", in: try kernel.find("a/b").nodeid, bytes("from the mount"))
        #expect(self.store.object("a/b/new") == "from the mount")
        let file = try kernel.find("a/b/new").attr
        #expect(file.mode == 0o100640 && file.uid == 1000 && file.gid == 1001 && file.size == 14)
        #expect(file.mtime == 1_700_000_000 && file.mtimensec == 123_456_789)
        #expect(throws: PosixError(ENOENT)) { try kernel.lookup("none") }
    }

    @Test("a name that S3 allows and no file system does can be read by another")
    func names() throws {
        let kernel = Kernel(self.store)
        for key in ["foo", "foo/bar", "x//y", "./z", "../w", "n\0ul"] { self.store.put(key, key) }
        let names = try kernel.list()
        #expect(Set(names) == ["foo", "foo\u{F02F}", "x", "\u{F02E}", "\u{F02E}\u{F02E}", "n\u{F000}ul"])
        #expect(try kernel.contents("foo\u{F02F}") == bytes("foo"))
        #expect(try kernel.contents("foo/bar") == bytes("foo/bar"))
        #expect(try kernel.contents("x/\u{F02F}/y") == bytes("x//y"))
        #expect(try kernel.contents("\u{F02E}/z") == bytes("./z"))
        #expect(try kernel.contents("n\u{F000}ul") == bytes("n\0ul"))
        try kernel.unlink("foo\u{F02F}")
        #expect(self.store.object("foo") == nil && self.store.object("foo/bar") != nil)
    }

    @Test(arguments: [3, Feature.mountFeed.version])
    func aTwinsNameNeedsItsDirectory(version: UInt16) throws {
        let store = LocalStore(version: version)
        let kernel = Kernel(store)
        for key in ["report", "new", "twin", "twin/below"] { store.put(key, key) }
        #expect(throws: PosixError(EINVAL)) { try kernel.rename("new", to: "report\u{F02F}") }
        #expect(throws: PosixError(EINVAL)) { _ = try kernel.create("other\u{F02F}") }
        #expect(throws: PosixError(EINVAL)) { _ = try kernel.mkdir("twin\u{F02F}") }
        #expect(try kernel.contents("report") == bytes("report"))
    }

    @Test func modesAreSharedWithRcloneAndS3fs() {
        func read(_ text: String, kind: UInt32 = Attributes.file) -> Attributes {
            Attributes(
                bytes("x-amz-meta-mode:\(text)\n"), standard: Attributes(mode: kind, user: 0, group: 0, modified: 0))
        }
        for text in ["100750", "0100750", "33256"] { #expect(read(text).mode == 0o100750) }
        for text in ["40755", "040755", "16877"] { #expect(read(text, kind: Attributes.directory).mode == 0o40755) }
        #expect(read("41471").mode == 0o120777)
        #expect(read("33256").lines(of: [.mode])[0].encoded == bytes("x-amz-meta-mode:0100750\n"))
    }

    @Test("a directory stays when its last file goes, and goes only when it is empty")
    func directories() throws {
        let kernel = Kernel(self.store)
        self.store.put("a/b", "x")
        let directory = try kernel.find("a").nodeid
        #expect(throws: PosixError(ENOTEMPTY)) { try kernel.rmdir("a") }
        try kernel.unlink("b", in: directory)
        #expect(try kernel.list() == ["a"])
        try kernel.rmdir("a")
        #expect(try kernel.list() == [])
        let made = try kernel.mkdir("d")
        #expect(throws: PosixError(EEXIST)) { _ = try kernel.mkdir("d") }
        try kernel.put("f", in: made, bytes("f"))
        let other = try kernel.mkdir("e")
        try kernel.rename("d", to: "g", into: other)
        #expect(self.store.object("e/g/f") == "f" && self.store.object("d/f") == nil)
        // The kernel knows it by the same number still.
        try kernel.put("h", in: made, bytes("h"))
        #expect(self.store.object("e/g/h") == "h")
        #expect(throws: PosixError(EINVAL)) { try kernel.rename("e", to: "x", into: made) }
    }

    @Test("who has a file open goes on with it when its name goes")
    func unlinked() throws {
        let kernel = Kernel(self.store)
        try kernel.put("f", bytes("contents"))
        try kernel.put("g", bytes("others"))
        let node = try kernel.find("f").nodeid
        let handle = try kernel.open(node, O_RDWR).fh
        try kernel.unlink("f")
        #expect(try kernel.read(node, handle, 0, 100) == bytes("contents"))
        try kernel.write(node, handle, 8, bytes("!"))
        #expect(try kernel.read(node, handle, 4, 100) == bytes("ents!"))
        try kernel.close(node, handle)
        #expect(self.store.object("f") == nil)
        // The same where another file takes the name.
        let old = try kernel.find("g").nodeid
        let reader = try kernel.open(old, O_RDONLY).fh
        try kernel.put("new", bytes("new"))
        try kernel.rename("new", to: "g")
        #expect(try kernel.read(old, reader, 0, 100) == bytes("others"))
        #expect(try kernel.contents("g") == bytes("new"))
        try kernel.close(old, reader)
        guard
            case .uploads(let uploads, _) = self.store.ask(
                .uploads(prefix: [], afterKey: [], afterUpload: 0, limit: 10))
        else { return #expect(Bool(false)) }
        #expect(uploads.isEmpty)
    }

    @Test("what was closed in one mount is in the next open of another")
    func closeToOpen() throws {
        let (one, other) = (Kernel(self.store), Kernel(self.store))
        try one.put("f", bytes("first"))
        #expect(try other.contents("f") == bytes("first"))
        let node = try other.find("f")
        try one.put("f", bytes("second, and longer"))
        let opened = try other.open(node.nodeid, O_RDONLY)
        // The kernel is told before the open is answered, and keeps nothing.
        #expect(opened.open_flags & UInt32(FOPEN_KEEP_CACHE) == 0)
        #expect(other.notices.all.withLock { $0.last } == .attributes(node: node.nodeid))
        #expect(try other.read(node.nodeid, opened.fh, 0, 100) == bytes("second, and longer"))
        #expect(try other.find("f").attr.ino == one.find("f").attr.ino)
        try other.close(node.nodeid, opened.fh)
        #expect(try other.open(node.nodeid, O_RDONLY).open_flags & UInt32(FOPEN_KEEP_CACHE) != 0)
        // Another file of the name is another file.
        self.store.put("f", "by S3")
        #expect(throws: PosixError(ESTALE)) { _ = try other.open(node.nodeid, O_RDONLY) }
        #expect(try other.find("f").nodeid != node.nodeid)
    }

    @Test("two who write to different places of one file both find what they wrote")
    func bothWrite() throws {
        let (one, other) = (Kernel(self.store), Kernel(self.store))
        try one.put("f", [UInt8](repeating: UInt8(ascii: "-"), count: 10))
        let (a, b) = (try one.find("f").nodeid, try other.find("f").nodeid)
        let (first, second) = (try one.open(a, O_RDWR).fh, try other.open(b, O_RDWR).fh)
        try one.write(a, first, 0, bytes("11"))
        try other.write(b, second, 8, bytes("2222"))
        try one.close(a, first)
        try other.close(b, second)
        #expect(self.store.object("f") == "11------2222")
    }

    @Test("lines that several machines add to one file are all kept", arguments: [0, 1, 200])
    func bothAppend(before: Int) throws {
        let kernels = [Kernel(self.store), Kernel(self.store)]
        self.store.put("log", String(repeating: "-\n", count: before))
        let nodes = try kernels.map { try $0.find("log").nodeid }
        var lines = (0..<before).map { _ in "-" }
        for turn in 0..<100 {
            // Both have it open before either closes; the kernel thinks that it is as long as it was.
            let handles = try zip(kernels, nodes).map { try $0.open($1, O_WRONLY | O_APPEND).fh }
            for (at, kernel) in kernels.enumerated() {
                lines.append("\(at) \(turn)")
                try kernel.write(nodes[at], handles[at], 0, bytes("\(at) \(turn)\n"), flags: O_APPEND)
            }
            for (at, kernel) in kernels.enumerated() { try kernel.close(nodes[at], handles[at]) }
        }
        let log = String(decoding: try Kernel(self.store).contents("log"), as: UTF8.self)
        #expect(log.split(separator: "\n").map(String.init) == lines)
    }

    @Test("a directory for a group gives its group to all that is made below")
    func setGroupID() throws {
        let kernel = Kernel(self.store)
        let team = try kernel.mkdir("team")
        var change = fuse_setattr_in()
        (change.valid, change.mode, change.gid) = (UInt32(FATTR_MODE | FATTR_GID), 0o2775, 77)
        _ = try kernel.call(FUSE_SETATTR, team, [UInt8](value: change))
        let below = try kernel.mkdir("below", in: team)
        _ = try kernel.create("file", in: below)
        #expect(try kernel.find("team/below").attr.mode & S_ISGID != 0)
        #expect(try kernel.find("team/below/file").attr.gid == 77)
    }

    @Test("an error of the cluster is the program's, and what could not be written is tried again")
    func errors() throws {
        let kernel = Kernel(self.store)
        let (node, handle) = try kernel.create("f")
        try kernel.write(node, handle, 0, bytes("x"))
        self.store.failure = PosixError(EIO)
        #expect(throws: PosixError(EIO)) { try kernel.flush(node, handle) }
        #expect(throws: PosixError(EIO)) { _ = try kernel.lookup("other") }
        self.store.failure = nil
        try kernel.flush(node, handle)
        #expect(self.store.object("f") == "x")
        let reader = Kernel(self.store, isReadOnly: true)
        #expect(throws: PosixError(EROFS)) { _ = try reader.create("g") }
        #expect(throws: PosixError(EROFS)) { _ = try reader.open(try reader.find("f").nodeid, O_WRONLY) }
        #expect(try reader.contents("f") == bytes("x"))
    }

    @Test("a hole of gigabytes is named, not written, and a large file goes to the cluster in parts")
    func large() throws {
        let kernel = Kernel(self.store)
        let (node, handle) = try kernel.create("f")
        let piece = (0..<(1 << 20)).map { UInt8(truncatingIfNeeded: $0 * 31 >> 3) }
        for at in 0..<11 { try kernel.write(node, handle, at * piece.count, piece) }
        #expect(try kernel.read(node, handle, 5 * piece.count, 1000) == Array(piece[..<1000]))
        try kernel.resize(node, 2 << 30, handle: handle)
        try kernel.write(node, handle, (2 << 30) - 1, [7])
        try kernel.close(node, handle)
        let reader = try kernel.open(node, O_RDONLY).fh
        #expect(try kernel.find("f").attr.size == 2 << 30)
        for at in 0..<11 { #expect(try kernel.read(node, reader, at * piece.count, piece.count) == piece) }
        #expect(try kernel.read(node, reader, 11 * piece.count, 100) == [UInt8](repeating: 0, count: 100))
        #expect(try kernel.read(node, reader, (2 << 30) - 2, 100) == [0, 7])
        #expect(self.store.machine.usedMemory < 40 << 20)
    }

    /// Whatever programs do, the space has what a plain dictionary would; whether or not requests are repeated.
    @Test("holds what a plain model holds", arguments: 0..<16)
    func model(seed: UInt64) throws {
        var random = SplitMix(state: seed)
        let store = LocalStore(version: seed % 4 == 0 ? 7 : 3)
        store.repeats = seed % 2 == 0 ? 0 : 30
        let kernels = [Kernel(store), Kernel(store)]
        let directories = ["", "a", "b"]
        for directory in directories.dropFirst() { _ = try kernels[0].mkdir(directory) }
        var model: [String: [UInt8]] = [:]
        func path() -> (directory: String, name: String, whole: String) {
            let (directory, name) = (directories[random.below(3)], "f\(random.below(4))")
            return (directory, name, directory.isEmpty ? name : "\(directory)/\(name)")
        }
        for _ in 0..<60 {
            let kernel = kernels[random.below(2)]
            let file = path()
            let parent = try kernel.find(file.directory).nodeid
            switch random.below(6) {
            case 0, 1:
                let new = (0..<random.below(200)).map { _ in UInt8(random.below(256)) }
                try kernel.put(file.name, in: parent, new)
                model[file.whole] = new
            case 2:
                guard var old = model[file.whole] else { break }
                let node = try kernel.lookup(file.name, in: parent).nodeid
                let handle = try kernel.open(node, O_RDWR).fh
                for _ in 0..<3 {
                    let at = random.below(old.count + 20)
                    let new = (0..<(1 + random.below(30))).map { _ in UInt8(random.below(256)) }
                    try kernel.write(node, handle, at, new)
                    old += [UInt8](repeating: 0, count: max(0, at + new.count - old.count))
                    old.replaceSubrange(at..<at + new.count, with: new)
                }
                if random.below(3) == 0 {
                    let size = random.below(300)
                    try kernel.resize(node, size, handle: handle)
                    old = Array(old.prefix(size)) + [UInt8](repeating: 0, count: max(0, size - old.count))
                }
                try kernel.close(node, handle)
                model[file.whole] = old
            case 3:
                let other = path()
                guard let moved = model[file.whole], file.whole != other.whole else { break }
                _ = try? kernel.lookup(other.name, in: try kernel.find(other.directory).nodeid)
                try kernel.rename(file.name, in: parent, to: other.name, into: try kernel.find(other.directory).nodeid)
                model[file.whole] = nil
                model[other.whole] = moved
            case 4:
                guard model[file.whole] != nil else {
                    // Who was answered the second time only cannot tell who took it away.
                    guard store.repeats == 0 else { break }
                    #expect(throws: PosixError(ENOENT)) { try kernel.unlink(file.name, in: parent) }
                    break
                }
                try kernel.unlink(file.name, in: parent)
                model[file.whole] = nil
            default:
                guard model[file.whole] != nil else { break }
                let size = random.below(300)
                try kernel.resize(try kernel.lookup(file.name, in: parent).nodeid, size)
                model[file.whole] =
                    Array(model[file.whole]!.prefix(size))
                    + [UInt8](repeating: 0, count: max(0, size - model[file.whole]!.count))
            }
            let reader = kernels[random.below(2)]
            for (path, contents) in model { #expect(try reader.contents(path) == contents, "\(path)") }
            for directory in directories {
                let names = try reader.list(directory, withAttributes: random.below(2) == 0)
                let expected = Set(
                    model.keys.filter { directory.isEmpty ? !$0.contains("/") : $0.hasPrefix(directory + "/") }
                        .map { String($0.split(separator: "/").last!) })
                #expect(
                    Set(names) == expected.union(directory.isEmpty ? ["a", "b"] : []) && names.count == Set(names).count
                )
            }
        }
    }

    /// Requests that were bent, cut or made up.
    @Test("no bytes stop it", arguments: 0..<40)
    func hostile(seed: UInt64) throws {
        var random = SplitMix(state: seed)
        let kernel = Kernel(self.store)
        self.store.put("a/b", "x")
        let (node, handle) = try kernel.create("f")
        let bodies: [[UInt8]] = [
            Kernel.name("f"), Kernel.name("a"), [UInt8](value: fuse_setattr_in()),
            [UInt8](value: fuse_rename2_in(newdir: 1, flags: 0, padding: 0)) + Kernel.name("f") + Kernel.name("g"),
            [UInt8](
                value: fuse_write_in(
                    fh: handle, offset: 0, size: 3, write_flags: 0, lock_owner: 0, flags: 0, padding: 0))
                + [1, 2, 3],
            [UInt8](
                value: fuse_read_in(fh: handle, offset: 0, size: 30, read_flags: 0, lock_owner: 0, flags: 0, padding: 0)
            ),
        ]
        for _ in 0..<2000 {
            var body = bodies[random.below(bodies.count)]
            for _ in 0..<random.below(4) where !body.isEmpty {
                body[random.below(body.count)] = [0, 1, 0x7f, 0xff][random.below(4)]
            }
            if random.below(4) == 0 { body.removeLast(random.below(body.count + 1)) }
            let opcode = fuse_opcode(UInt32(1 + random.below(55)))
            let request = Kernel.request(opcode, [1, node, 2, .max][random.below(4)], body)
            request.withUnsafeBytes { bytes in
                if let request = FuseRequest(bytes) { _ = kernel.files.answer(request) }
                #expect(FuseRequest(UnsafeRawBufferPointer(rebasing: bytes.dropLast())) == nil)
            }
        }
        #expect(try kernel.list("a").count <= 2000)
    }
}
