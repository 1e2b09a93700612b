import Formats

extension InodeCommand {
    /// The first byte of a `FilesCommand.leased`.
    enum Kind: UInt8 {
        case beginLease = 30
        case renewLease, endLease, open, release, lock, create, patch, link, unlink, rename, beginReportingLease, report
        case keepLocks, resumeLease, describeRoot

        /// These are bounded or free memory, so a full space can still be read and emptied.
        var isTakenWhenFull: Bool {
            switch self {
            case .beginLease, .renewLease, .endLease, .open, .release, .lock, .unlink, .beginReportingLease, .report:
                true
            case .keepLocks, .resumeLease, .describeRoot: true
            case .create, .patch, .link, .rename: false
            }
        }
    }

    func encode(lease: UInt64, into out: inout [UInt8]) {
        func begin(_ kind: Kind) {
            out.append(kind.rawValue)
            out.append(littleEndian: lease)
        }
        switch self {
        case .beginLease: begin(.beginLease)
        case .beginReportingLease: begin(.beginReportingLease)
        case .renewLease: begin(.renewLease)
        case .report(let mark, let claims):
            begin(.report)
            out.append(littleEndian: mark)
            out.append(all: claims) { out, claim in
                out.append(address: claim.address)
                out.append(littleEndian: claim.serial)
            }
        case .endLease: begin(.endLease)
        case .keepLocks: begin(.keepLocks)
        case .resumeLease: begin(.resumeLease)
        case .describeRoot(let lines):
            begin(.describeRoot)
            out.append(lines: lines)
        case .open(let address, let serial, let byName):
            begin(.open)
            out.append(address: address)
            out.append(littleEndian: serial)
            out.append(byName ? 1 : 0)
        case .release(let holds):
            begin(.release)
            out.append(all: holds) { $0 += [UInt8](words: $1.inode, $1.serial) }
        case .lock(let inode, let lock):
            begin(.lock)
            out.append(littleEndian: inode)
            out.append(lock: lock)
        case .create(let key, let tag, let metadata, let contents, let serial, let directory):
            begin(.create)
            out.append(key: key, in: directory)
            out.append(tag)
            for string in [metadata, contents] { out.append(string: string) }
            out.append(littleEndian: serial)
        case .patch(let patch):
            begin(.patch)
            out.append(patch: patch)
        case .link(let address, let key, let directory):
            begin(.link)
            out.append(address: address)
            out.append(key: key, in: directory)
        case .unlink(let key, let directory):
            begin(.unlink)
            out.append(key: key, in: directory)
        case .rename(let key, let newKey, let mayReplace, let directory, let newDirectory):
            begin(.rename)
            out.append(key: key, in: directory)
            out.append(key: newKey, in: newDirectory)
            out.append(mayReplace ? 1 : 0)
        }
    }

    init(_ kind: Kind, _ reader: inout ByteReader) throws(MalformedBytes) {
        switch kind {
        case .beginLease: self = .beginLease
        case .beginReportingLease: self = .beginReportingLease
        case .renewLease: self = .renewLease
        case .report:
            let mark = try reader.word()
            let claims = try reader.all { reader throws(MalformedBytes) in
                try Claim(reader.inodeAddress(), serial: reader.word())
            }
            self = .report(seen: mark, claims)
        case .endLease: self = .endLease
        case .keepLocks: self = .keepLocks
        case .resumeLease: self = .resumeLease
        case .describeRoot: self = .describeRoot(try reader.lines())
        case .open: self = try .open(reader.inodeAddress(), serial: reader.word(), byName: reader.flag())
        case .release:
            self = .release(
                try reader.all { reader throws(MalformedBytes) in try Hold(reader.word(), serial: reader.word()) })
        case .lock: self = try .lock(inode: reader.word(), reader.lock())
        case .create:
            let (key, directory) = try reader.keyInDirectory()
            self = try .create(
                key: key, reader.tag(), metadata: reader.string(), contents: reader.string(), serial: reader.word(),
                directory: directory)
        case .patch: self = .patch(try reader.patch())
        case .link:
            let address = try reader.inodeAddress()
            let (key, directory) = try reader.keyInDirectory()
            self = .link(address, to: key, directory: directory)
        case .unlink:
            let (key, directory) = try reader.keyInDirectory()
            self = .unlink(key: key, directory: directory)
        case .rename:
            let (key, directory) = try reader.keyInDirectory()
            let (newKey, newDirectory) = try reader.keyInDirectory()
            self = .rename(
                key: key, to: newKey, mayReplace: try reader.flag(), directory: directory, newDirectory: newDirectory)
        }
    }
}

extension InodeQuery {
    func encode(into out: inout [UInt8]) {
        switch self {
        case .status(let address, let byName):
            out.append(1)
            out.append(address: address)
            out.append(byName ? 1 : 0)
        case .find(let directory, let name):
            out.append(2)
            for string in [directory, name] { out.append(string: string) }
        case .directory(let key, let after, let limit):
            out.append(3)
            for string in [key, after] { out.append(string: string) }
            out.append(littleEndian: limit)
        case .conflict(let inode, let lock):
            out.append(4)
            out.append(littleEndian: inode)
            out.append(lock: lock)
        }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 1: self = try .status(reader.inodeAddress(), byName: reader.flag())
        case 2: self = try .find(directory: reader.string(), name: reader.string())
        case 3: self = try .directory(key: reader.string(), after: reader.string(), limit: reader.read(UInt32.self))
        case 4: self = try .conflict(inode: reader.word(), reader.lock())
        default: throw MalformedBytes("an unknown query")
        }
    }
}

extension InodeReply {
    func encode(into out: inout [UInt8]) {
        switch self {
        case .patched(let file, let previous, let crowded):
            out.append(1)
            out.append(file)
            out.append(previous)
            out.append(optional: crowded)
        case .conflict(let lock):
            out += [2, lock == nil ? 0 : 1]
            if let lock { out.append(lock: lock) }
        case .capacity(let free, let total): out += [3] + [UInt8](words: free, total)
        }
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 1: self = try .patched(reader.file(), previous: reader.tag(), crowded: reader.optional(UInt64.self))
        case 2: self = .conflict(try reader.flag() ? try reader.lock() : nil)
        case 3: self = try .capacity(free: reader.word(), total: reader.word())
        default: throw MalformedBytes("an unknown reply")
        }
    }
}

extension LockTable {
    init(_ bytes: [UInt8]) {
        self.init()
        self.locks = bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            var locks: [FileLock] = []
            while reader.remaining > 0, let lock = try? reader.lock() { locks.append(lock) }
            return locks
        }
    }

    /// Nil if there are no locks.
    var encoded: [UInt8]? { self.locks.isEmpty ? nil : self.locks.reduce(into: [UInt8]()) { $0.append(lock: $1) } }
}

extension InodeStatus {
    /// In the size of an encoded `FileDescription`: a status follows. Only those who asked for one get it.
    static let mark: UInt64 = 1 << 63

    var encoded: [UInt8] { [UInt8](words: self.inode, self.links, self.changed, self.touched, self.holeBytes) }
}

/// In the length of an encoded key: the numbers of directories follow it. Before version 8 such a key is malformed.
private let numbersFollow: UInt32 = 1 << 31

extension [UInt8] {
    mutating func append(address: InodeAddress) {
        self.append(littleEndian: address.inode)
        self.append(key: address.key, numbers: address.route)
    }

    fileprivate mutating func append(key: [UInt8], in directory: UInt64?) {
        self.append(key: key, numbers: directory.map { [$0] })
    }

    private mutating func append(key: [UInt8], numbers: [UInt64]?) {
        guard let numbers else { return self.append(string: key) }
        self.append(littleEndian: UInt32(key.count) | numbersFollow)
        self += key
        self.append(all: numbers) { $0.append(littleEndian: $1) }
    }

    fileprivate mutating func append(lock: FileLock) {
        self += [UInt8](words: lock.lease, lock.owner.number, lock.range.lowerBound, lock.range.upperBound)
        self += [lock.owner.isFlock ? 1 : 0, lock.mode.rawValue]
        self.append(littleEndian: lock.process)
    }

    fileprivate mutating func append(patch: FilePatch) {
        self.append(address: patch.address)
        self.append(patch.tag == nil ? 0 : 1)
        if let tag = patch.tag { self.append(tag) }
        for number in [patch.base, patch.truncation, patch.changed] { self.append(optional: number) }
        self.append(littleEndian: patch.minimumSize)
        FilesCommand.encode(patch.data, into: &self)
        self.append(all: patch.sources) { FilesCommand.encode($1, into: &$0) }
        self.append(all: patch.writes) { out, write in
            out.append(optional: write.offset)
            out += [UInt8](words: write.from, write.length)
        }
        self.append(lines: patch.lines)
    }

    fileprivate mutating func append(lines: [MetadataLine]) {
        self.append(all: lines) { out, line in
            out.append(string: line.name)
            out.append(line.value == nil ? 0 : 1)
            if let value = line.value { out.append(string: value) }
        }
    }
}

extension ByteReader {
    mutating func word() throws(MalformedBytes) -> UInt64 { try self.read(UInt64.self) }

    mutating func inodeAddress() throws(MalformedBytes) -> InodeAddress {
        let inode = try self.word()
        let (key, route) = try self.keyAndNumbers()
        return InodeAddress(inode, key: key, route: route)
    }

    fileprivate mutating func keyInDirectory() throws(MalformedBytes) -> (key: [UInt8], directory: UInt64?) {
        let (key, numbers) = try self.keyAndNumbers()
        guard numbers == nil || numbers?.count == 1 else { throw MalformedBytes("a name in several directories") }
        return (key, numbers?.first)
    }

    private mutating func keyAndNumbers() throws(MalformedBytes) -> (key: [UInt8], numbers: [UInt64]?) {
        let length = try self.read(UInt32.self)
        let key = Array(try self.take(Int(length & ~numbersFollow)))
        guard length & numbersFollow != 0 else { return (key, nil) }
        return (key, try self.all { reader throws(MalformedBytes) in try reader.word() })
    }

    mutating func inodeStatus() throws(MalformedBytes) -> InodeStatus {
        try InodeStatus(
            inode: self.word(), links: self.word(), changed: self.word(), touched: self.word(), holeBytes: self.word())
    }

    fileprivate mutating func lock() throws(MalformedBytes) -> FileLock {
        let (lease, number, first, last) = try (self.word(), self.word(), self.word(), self.word())
        let owner = FileLock.Owner(number, isFlock: try self.flag())
        guard let mode = FileLock.Mode(rawValue: try self.read(UInt8.self)), first <= last else {
            throw MalformedBytes("an invalid lock")
        }
        var lock = FileLock(owner, mode, first...last, process: try self.read(UInt32.self))
        lock.lease = lease
        return lock
    }

    fileprivate mutating func patch() throws(MalformedBytes) -> FilePatch {
        var patch = FilePatch(try self.inodeAddress())
        if try self.flag() { patch.tag = try self.tag() }
        patch.base = try self.optional(UInt64.self)
        patch.truncation = try self.optional(UInt64.self)
        patch.changed = try self.optional(UInt64.self)
        patch.minimumSize = try self.word()
        patch.data = try FilesCommand.source(&self, isInside: true)
        patch.sources = try self.all { reader throws(MalformedBytes) in try FilesCommand.source(&reader, isInside: true)
        }
        patch.writes = try self.all { reader throws(MalformedBytes) in
            try FilePatch.Write(at: reader.optional(UInt64.self), from: reader.word(), length: reader.word())
        }
        patch.lines = try self.lines()
        guard patch.writes.count <= FilePatch.maxWrites else { throw MalformedBytes("an invalid patch") }
        return patch
    }

    fileprivate mutating func lines() throws(MalformedBytes) -> [MetadataLine] {
        let lines = try self.all { reader throws(MalformedBytes) in
            MetadataLine(name: try reader.string(), value: try reader.flag() ? try reader.string() : nil)
        }
        guard lines.count <= FilePatch.maxLines, lines.allSatisfy(\.isValid) else {
            throw MalformedBytes("invalid lines of metadata")
        }
        return lines
    }
}
