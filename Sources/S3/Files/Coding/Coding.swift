package import Formats
import Replication

// Commands, queries and replies as bytes: u8 kind, then the fields in order, little-endian; byte strings after a u32 length.

extension [UInt8] {
    mutating func append(string: [UInt8]) {
        self.append(littleEndian: UInt32(string.count))
        self.append(contentsOf: string)
    }

    mutating func append(_ tag: EntityTag) {
        self.append(tag.md5)
        self.append(littleEndian: tag.parts)
    }

    mutating func append(_ handle: Handle) {
        self.append(littleEndian: handle.node)
        self.append(littleEndian: handle.run)
        self.append(littleEndian: handle.number)
    }

    mutating func append(_ placement: Placement) {
        self.append(littleEndian: placement.version)
        for members in [placement.holders, placement.next, placement.whole] {
            self.append(all: members) { $0.append($1) }
        }
    }

    mutating func append(_ position: ContentPosition) {
        self.append(position.section.rawValue)
        self.append(string: position.key)
        self.append(littleEndian: position.offset)
    }

    mutating func append(_ chunk: Chunk) {
        self.append(littleEndian: chunk.name.rawValue)
        self.append(littleEndian: chunk.length)
        self.append(chunk.check)
    }

    mutating func append(_ condition: Condition) {
        switch condition {
        case .none: self.append(0)
        case .absent: self.append(1)
        case .present: self.append(2)
        case .tag(let tag):
            self.append(3)
            self.append(tag)
        }
    }

    mutating func append(_ file: FileDescription) {
        self.append(littleEndian: file.number)
        self.append(littleEndian: file.status == nil ? file.size : file.size | InodeStatus.mark)
        self.append(littleEndian: file.modified.nanoseconds)
        self.append(file.tag)
        self.append(string: file.metadata)
        if let status = file.status { self += status.encoded }
    }

    mutating func append(_ snapshot: SnapshotDescription) {
        for word in [snapshot.number, snapshot.taken.nanoseconds, snapshot.files, snapshot.bytes] {
            self.append(littleEndian: word)
        }
        self.append(string: Array(snapshot.label.utf8))
    }

    mutating func append(optional number: (some FixedWidthInteger & BitwiseCopyable)?) {
        self.append(number == nil ? 0 : 1)
        if let number { self.append(littleEndian: number) }
    }

    mutating func append<Item>(all items: [Item], _ body: (inout [UInt8], Item) -> Void) {
        self.append(littleEndian: UInt32(items.count))
        for item in items { body(&self, item) }
    }
}

extension ByteReader {
    mutating func string() throws(MalformedBytes) -> [UInt8] {
        Array(try self.take(Int(try self.read(UInt32.self))))
    }

    mutating func tag() throws(MalformedBytes) -> EntityTag {
        let md5 = try self.hash()
        return EntityTag(md5: md5, parts: try self.read(UInt32.self))
    }

    mutating func handle() throws(MalformedBytes) -> Handle {
        let node = try self.read(UInt32.self)
        let run = try self.read(UInt64.self)
        return Handle(node: node, run: run, number: try self.read(UInt64.self))
    }

    mutating func chunkName() throws(MalformedBytes) -> ChunkName {
        guard let name = ChunkName(rawValue: try self.read(UInt64.self)) else {
            throw MalformedBytes("no chunk's name")
        }
        return name
    }

    mutating func placement() throws(MalformedBytes) -> Placement {
        let version = try self.read(UInt64.self)
        let holders = try self.all { reader throws(MalformedBytes) in try reader.member() }
        let next = try self.all { reader throws(MalformedBytes) in try reader.member() }
        let whole = try self.all { reader throws(MalformedBytes) in try reader.member() }
        return Placement(version: version, holders: holders, next: next, whole: whole)
    }

    mutating func contentPosition() throws(MalformedBytes) -> ContentPosition {
        var position = ContentPosition()
        guard let section = ContentPosition.Section(rawValue: try self.read(UInt8.self)) else {
            throw MalformedBytes("an unknown section")
        }
        position.section = section
        position.key = try self.string()
        position.offset = try self.read(UInt64.self)
        return position
    }

    mutating func chunk() throws(MalformedBytes) -> Chunk {
        let name = try self.chunkName()
        let length = try self.read(UInt32.self)
        return Chunk(name: name, length: length, check: try self.hash())
    }

    mutating func condition() throws(MalformedBytes) -> Condition {
        switch try self.read(UInt8.self) {
        case 0: .none
        case 1: .absent
        case 2: .present
        case 3: .tag(try self.tag())
        default: throw MalformedBytes("an unknown condition")
        }
    }

    mutating func file() throws(MalformedBytes) -> FileDescription {
        let number = try self.read(UInt64.self)
        let size = try self.read(UInt64.self)
        let modified = WallTime(nanoseconds: try self.read(UInt64.self))
        let tag = try self.tag()
        var file = FileDescription(
            number: number, size: size & ~InodeStatus.mark, modified: modified, tag: tag, metadata: try self.string())
        if size & InodeStatus.mark != 0 { file.status = try self.inodeStatus() }
        return file
    }

    mutating func snapshot() throws(MalformedBytes) -> SnapshotDescription {
        let number = try self.read(UInt64.self)
        let taken = WallTime(nanoseconds: try self.read(UInt64.self))
        let files = try self.read(UInt64.self)
        let bytes = try self.read(UInt64.self)
        return SnapshotDescription(
            number: number, label: String(decoding: try self.string(), as: UTF8.self), taken: taken, files: files,
            bytes: bytes)
    }

    mutating func flag() throws(MalformedBytes) -> Bool { try self.read(UInt8.self) != 0 }

    mutating func optional<Number: FixedWidthInteger & BitwiseCopyable>(_ type: Number.Type) throws(MalformedBytes)
        -> Number?
    {
        try self.flag() ? try self.read(type) : nil
    }

    /// The rest, as a message inside one of this kind. Its own kind must be lower, which bounds the nesting.
    mutating func message(inside kind: UInt8) throws(MalformedBytes) -> UnsafeRawBufferPointer {
        let inner = try self.take(self.remaining)
        guard let first = inner.first, first < kind else { throw MalformedBytes("nested too deeply") }
        return inner
    }

    /// Each element takes a byte at least: no count makes it reserve more than came.
    mutating func all<Element>(
        _ body: (inout ByteReader) throws(MalformedBytes) -> Element
    ) throws(MalformedBytes) -> [Element] {
        let count = Int(try self.read(UInt32.self))
        guard count <= self.remaining else { throw MalformedBytes("ends early") }
        var elements: [Element] = []
        elements.reserveCapacity(count)
        for _ in 0..<count { elements.append(try body(&self)) }
        return elements
    }

    func end() throws(MalformedBytes) {
        guard self.remaining == 0 else { throw MalformedBytes("goes on after its end") }
    }
}

extension FilesCommand {
    static let numberedKind: UInt8 = 21
    private static let restoreKind: UInt8 = 22
    private static let configureKind: UInt8 = 23
    static let amendKind: UInt8 = 26
    private static let pinKind: UInt8 = 27
    private static let relocateKind: UInt8 = 103

    /// The first byte of the command, or of the one inside it if it is numbered or a step.
    private static func kind(of command: UnsafeRawBufferPointer) -> UInt8? {
        var reader = ByteReader(command)
        guard let kind = try? reader.read(UInt8.self), kind == Self.numberedKind else {
            return LaneCommand.unwrapping(command).first
        }
        guard (try? reader.mountTicket()) != nil else { return nil }
        return try? reader.read(UInt8.self)
    }

    /// A mount needs a session before it can delete anything, and a proxy a lane. So those count as freeing, here and in `removes`. So do
    /// the bucket's settings, which are bounded: a full bucket can be made private, or given lifecycle rules.
    static func onlyFrees(_ command: UnsafeRawBufferPointer) -> Bool {
        switch Self.kind(of: command) {
        case 1, 2, 3, 6, 9, 11, 12, 14, 15, 16, 18, 19, 20, 23, 24, 25, 100, 101, 102, Self.relocateKind: true
        case LaneCommand.openKind, LaneCommand.recallKind: true
        case let kind: kind.flatMap(InodeCommand.Kind.init(rawValue:))?.isTakenWhenFull ?? false
        }
    }

    /// Objects, parts of an upload, or what a snapshot keeps.
    static func removes(_ command: UnsafeRawBufferPointer) -> Bool {
        switch Self.kind(of: command) {
        case 6, 9, 14, 15, 16, 19, 20, 23, 24, 25, InodeCommand.Kind.unlink.rawValue: true
        case LaneCommand.openKind, LaneCommand.recallKind: true
        default: false
        }
    }

    static func isReport(_ command: UnsafeRawBufferPointer) -> Bool {
        Self.kind(of: command) == InodeCommand.Kind.report.rawValue
    }

    /// Whether it deletes by key alone. With versioning, that adds a delete marker.
    static func deletesKeys(_ command: UnsafeRawBufferPointer) -> Bool {
        switch Self.kind(of: command) {
        case 6, 16, InodeCommand.Kind.unlink.rawValue: true
        default: false
        }
    }

    package var encoded: [UInt8] {
        var out: [UInt8] = []
        switch self {
        case .claim(let member, let run, let address):
            out.append(1)
            out.append(member)
            out.append(littleEndian: run)
            out.append(string: Array(address.utf8))
        case .settle(let node, let writer, let below):
            out.append(2)
            for word in [node, writer, below] { out.append(littleEndian: word) }
        case .pack(let packs, let placement):
            out.append(100)
            out.append(all: packs) { $0.append(pack: $1) }
            out.append(littleEndian: placement)
        case .relocate(let relocation, let placement):
            out.append(Self.relocateKind)
            out.append(relocation: relocation)
            out.append(littleEndian: placement)
        case .spread(let copies): out = [101, copies]
        case .locate(let node, let site):
            out.append(102)
            out.append(site: site, of: node)
        case .discard(let handle):
            out.append(3)
            out.append(handle)
        case .write(let source, let destination, let tag, let metadata):
            if case .bytes(let bytes) = source { out.reserveCapacity(bytes.count + metadata.count + 1200) }
            out.append(4)
            Self.encode(source, into: &out)
            Self.encode(destination, into: &out)
            out.append(tag)
            out.append(string: metadata)
        case .describe(let key, let number, let metadata):
            out.append(5)
            out.append(string: key)
            out.append(littleEndian: number)
            out.append(string: metadata)
        case .remove(let keys, let condition):
            out.append(6)
            out.append(all: keys) { $0.append(string: $1) }
            out.append(condition)
        case .beginUpload(let key, let metadata):
            out.append(7)
            out.append(string: key)
            out.append(string: metadata)
        case .completeUpload(let upload, let key, let parts, let tag, let metadata, let condition):
            out.append(8)
            out.append(littleEndian: upload)
            out.append(string: key)
            out.append(all: parts) {
                $0.append(littleEndian: $1.number)
                $0.append($1.tag)
            }
            out.append(tag)
            out.append(string: metadata)
            out.append(condition)
        case .abortUpload(let upload, let key):
            out.append(9)
            out.append(littleEndian: upload)
            out.append(string: key)
        case .setting(let name, let value):
            out.append(10)
            out.append(string: name)
            out.append(value == nil ? 0 : 1)
            if let value { out.append(string: value) }
        case .place(let members, let version):
            out.append(11)
            out.append(all: members) { $0.append($1) }
            out.append(littleEndian: version)
        case .whole(let member, let version):
            out.append(12)
            out.append(member)
            out.append(littleEndian: version)
        case .snapshot(let label):
            out.append(13)
            out.append(string: Array(label.utf8))
        case .dropSnapshot(let label):
            out.append(14)
            out.append(string: Array(label.utf8))
        case .release: out.append(15)
        case .unlink(let key, let number):
            out.append(16)
            out.append(string: key)
            out.append(littleEndian: number)
        case .rename(let key, let number, let newKey):
            out.append(17)
            out.append(string: key)
            out.append(littleEndian: number)
            out.append(string: newKey)
        case .dismiss(let node, let writer):
            out.append(18)
            for word in [node, writer] { out.append(littleEndian: word) }
        case .openSession(let nonce):
            out.append(19)
            out.append(littleEndian: nonce)
        case .closeSession(let session):
            out.append(20)
            out.append(session)
        case .restore(let entries, let lastNumber, let overwrites):
            out.append(Self.restoreKind)
            out.append(all: entries) { $0 += $1.encoded }
            out.append(littleEndian: lastNumber)
            if !overwrites { out.append(0) }
        case .configure(let setting, let value):
            out += [Self.configureKind, setting.rawValue, value == nil ? 0 : 1]
            if let value { out.append(string: value) }
        case .removeVersions(let names, let condition):
            out.append(24)
            out.append(all: names) { $0.append(name: $1) }
            out.append(condition)
        case .close: out.append(25)
        case .pin(let name, let handle):
            out.append(Self.pinKind)
            out.append(name: name)
            out.append(handle)
        case .leased(let lease, let command): command.encode(lease: lease, into: &out)
        case .amend(let key, let number, let old, let new):
            out.append(Self.amendKind)
            out.append(string: key)
            out.append(littleEndian: number)
            for metadata in [old, new] { out.append(string: metadata) }
        case .numbered(let ticket, let command):
            out.append(Self.numberedKind)
            out.append(ticket)
            out += command.encoded
        case .proxied(let command): out = command.encoded
        }
        return out
    }

    static func encode(_ source: ContentSource, into out: inout [UInt8]) {
        switch source {
        case .bytes(let bytes):
            out.append(0)
            out.append(string: bytes)
        case .chunks(let chunks, let placement):
            out.reserveCapacity(out.count + chunks.count * 28 + 2048)
            out.append(3)
            out.append(all: chunks) { $0.append($1) }
            out.append(littleEndian: placement)
        case .file(let key, let snapshot, let number, let offset, let length):
            out.append(snapshot == 0 ? 2 : 4)
            if snapshot != 0 { out.append(littleEndian: snapshot) }
            out.append(string: key)
            for word in [number, offset, length] { out.append(littleEndian: word) }
        case .parts(let upload, let key, let parts, let offset, let length):
            out.append(5)
            out.append(littleEndian: upload)
            out.append(string: key)
            out.append(littleEndian: parts.lowerBound)
            out.append(littleEndian: parts.upperBound)
            for word in [offset, length] { out.append(littleEndian: word) }
        case .zeros(let length): out += [7] + [UInt8](words: length)
        case .inode(let address, let offset, let length):
            out.append(8)
            out.append(address: address)
            out += [UInt8](words: offset, length)
        case .several(let sources):
            out.append(6)
            out.append(all: sources) { Self.encode($1, into: &$0) }
        }
    }

    private static func encode(_ destination: ContentDestination, into out: inout [UInt8]) {
        switch destination {
        case .object(let key, let condition):
            out.append(0)
            out.append(string: key)
            out.append(condition)
        case .part(let upload, let key, let number):
            out.append(1)
            out.append(littleEndian: upload)
            out.append(string: key)
            out.append(littleEndian: number)
        case .handle(let handle):
            out.append(2)
            out.append(handle)
        case .copy(let key, let condition):
            out.append(3)
            out.append(string: key)
            out.append(condition)
        }
    }

    package init(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        switch try reader.read(UInt8.self) {
        case 1:
            let member = try reader.member()
            let run = try reader.read(Run.self)
            self = .claim(member, run: run, address: String(decoding: try reader.string(), as: UTF8.self))
        case 2:
            let node = try reader.read(UInt32.self)
            let writer = try reader.read(UInt32.self)
            self = .settle(node: node, writer: writer, below: try reader.read(UInt32.self))
        case 3: self = .discard(try reader.handle())
        case 4:
            let source = try Self.source(&reader)
            let destination = try Self.destination(&reader)
            let tag = try reader.tag()
            self = .write(source, to: destination, tag, metadata: try reader.string())
        case 5:
            let key = try reader.string()
            let number = try reader.read(UInt64.self)
            self = .describe(key: key, number: number, metadata: try reader.string())
        case 6:
            let keys = try reader.all { reader throws(MalformedBytes) in try reader.string() }
            self = .remove(keys, try reader.condition())
        case 7:
            let key = try reader.string()
            self = .beginUpload(key: key, metadata: try reader.string())
        case 8:
            let upload = try reader.read(UInt64.self)
            let key = try reader.string()
            let parts = try reader.all { reader throws(MalformedBytes) in
                let number = try reader.read(UInt16.self)
                return UploadPart(number: number, tag: try reader.tag())
            }
            let tag = try reader.tag()
            let metadata = try reader.string()
            self = .completeUpload(
                upload, key: key, parts: parts, tag, metadata: metadata, try reader.condition())
        case 9:
            let upload = try reader.read(UInt64.self)
            self = .abortUpload(upload, key: try reader.string())
        case 10:
            let name = try reader.string()
            self = .setting(name: name, value: try reader.flag() ? try reader.string() : nil)
        case 11:
            let members = try reader.all { reader throws(MalformedBytes) in try reader.member() }
            self = .place(members, version: try reader.read(UInt64.self))
        case 12:
            let member = try reader.member()
            self = .whole(member, version: try reader.read(UInt64.self))
        case 13: self = .snapshot(label: String(decoding: try reader.string(), as: UTF8.self))
        case 14: self = .dropSnapshot(label: String(decoding: try reader.string(), as: UTF8.self))
        case 15: self = .release
        case 16:
            let key = try reader.string()
            self = .unlink(key: key, number: try reader.read(UInt64.self))
        case 17:
            let key = try reader.string()
            let number = try reader.read(UInt64.self)
            self = .rename(key: key, number: number, to: try reader.string())
        case 18:
            let node = try reader.read(UInt32.self)
            self = .dismiss(node: node, writer: try reader.read(UInt32.self))
        case 19: self = .openSession(nonce: try reader.read(UInt64.self))
        case 20: self = .closeSession(try reader.mountSession())
        case Self.restoreKind:
            let entries = try reader.all { reader throws(MalformedBytes) in try RestoredEntry(&reader) }
            let lastNumber = try reader.read(UInt64.self)
            let overwrites = reader.remaining == 0
            if !overwrites, try reader.flag() { throw MalformedBytes("an unknown condition") }
            self = .restore(entries, lastNumber: lastNumber, overwrites: overwrites)
        case Self.configureKind:
            guard let setting = BucketSetting(rawValue: try reader.read(UInt8.self)) else {
                throw MalformedBytes("an unknown setting")
            }
            self = .configure(setting, try reader.flag() ? try reader.string() : nil)
        case 24:
            let names = try reader.all { reader throws(MalformedBytes) in try reader.objectName() }
            self = .removeVersions(names, try reader.condition())
        case 25: self = .close
        case Self.pinKind: self = .pin(try reader.objectName(), by: try reader.handle())
        case Self.amendKind:
            let (key, number) = (try reader.string(), try reader.read(UInt64.self))
            self = .amend(key: key, number: number, from: try reader.string(), to: try reader.string())
        case Self.numberedKind:
            let ticket = try reader.mountTicket()
            let inner = try reader.take(reader.remaining)
            guard let kind = inner.first,
                kind < 18 || kind == Self.restoreKind || kind == Self.configureKind
                    || InodeCommand.Kind(rawValue: kind) != nil
            else {
                throw MalformedBytes("a command that takes no number")
            }
            self = .numbered(ticket, try FilesCommand(inner))
        case 100:
            let packs = try reader.all { reader throws(MalformedBytes) in try reader.pack() }
            self = .pack(packs, placement: try reader.read(UInt64.self))
        case 101: self = .spread(copies: try reader.read(UInt8.self))
        case 102:
            let (node, site) = try reader.site()
            self = .locate(node, site)
        case Self.relocateKind: self = .relocate(try reader.relocation(), placement: try reader.read(UInt64.self))
        case let kind where (LaneCommand.openKind...LaneCommand.stepKind).contains(kind):
            self = .proxied(try LaneCommand(kind: kind, &reader))
        case let other:
            guard let kind = InodeCommand.Kind(rawValue: other) else { throw MalformedBytes("an unknown command") }
            self = .leased(try reader.read(UInt64.self), try InodeCommand(kind, &reader))
        }
        try reader.end()
    }

    /// - Parameter isInside: of several, which are not nested: else bytes could make this call itself without end.
    static func source(_ reader: inout ByteReader, isInside: Bool = false) throws(MalformedBytes) -> ContentSource {
        let kind = try reader.read(UInt8.self)
        switch kind {
        case 0: return .bytes(try reader.string())
        // As it was before placements were recorded.
        case 1: return .chunks(try reader.all { reader throws(MalformedBytes) in try reader.chunk() }, placement: 0)
        case 2, 4:
            let snapshot = kind == 4 ? try reader.read(UInt64.self) : 0
            let key = try reader.string()
            let number = try reader.read(UInt64.self)
            let offset = try reader.read(UInt64.self)
            return .file(
                key: key, snapshot: snapshot, number: number, offset: offset, length: try reader.read(UInt64.self))
        case 3:
            let chunks = try reader.all { reader throws(MalformedBytes) in try reader.chunk() }
            return .chunks(chunks, placement: try reader.read(UInt64.self))
        case 5:
            let upload = try reader.read(UInt64.self)
            let key = try reader.string()
            let first = try reader.read(UInt16.self)
            let last = try reader.read(UInt16.self)
            guard first <= last else { throw MalformedBytes("parts end before they begin") }
            let offset = try reader.read(UInt64.self)
            return .parts(
                upload: upload, key: key, first...last, offset: offset, length: try reader.read(UInt64.self))
        case 6 where !isInside:
            return .several(
                try reader.all { reader throws(MalformedBytes) in try Self.source(&reader, isInside: true) })
        case 7: return .zeros(try reader.read(UInt64.self))
        case 8:
            return try .inode(reader.inodeAddress(), offset: reader.read(UInt64.self), length: reader.read(UInt64.self))
        default: throw MalformedBytes("an unknown source")
        }
    }

    private static func destination(_ reader: inout ByteReader) throws(MalformedBytes) -> ContentDestination {
        switch try reader.read(UInt8.self) {
        case 0:
            let key = try reader.string()
            return .object(key: key, try reader.condition())
        case 1:
            let upload = try reader.read(UInt64.self)
            let key = try reader.string()
            return .part(upload: upload, key: key, number: try reader.read(UInt16.self))
        case 2: return .handle(try reader.handle())
        case 3: return .copy(key: try reader.string(), try reader.condition())
        default: throw MalformedBytes("an unknown destination")
        }
    }
}
