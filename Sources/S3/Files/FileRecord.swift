internal import Formats
internal import Replication

// What the state's maps hold. Numbers in keys are big-endian, so that they sort; in values little-endian.
//
//     d directory(8) name          entry of a directory; the name of one that is itself a directory ends with its "/"
//     i file(8)                    FileRecord, for each file with or without a name
//     e file(8) end(8)             extent that ends there, of files with several
//     r number(8)                  references beyond the first to contents that came by the log
//     c chunk(8)                   a chunk beside the log: length, references beyond the first, check
//     s node(4) run(8) number(8)   file that a handle holds, and the range of it if the file shares a list
//     h                            Placement
//     w node(4)                    ChunkHolder: the node's run that may hold handles and name chunks
//     u key upload(8)              multipart upload: when it began, metadata
//     p upload(8) number(2)        file with a part's contents
//     l                            how many sessions there are
//     m session(8)                 a mount's session: nonce, last use, highest request, requests that it may wait for
//     n session(8) request(8)      the reply to one of those requests
//     b name                       setting of the space
//     v key ~rank(8)               HistoryEntry: its file, and since when it is noncurrent
//     x key                        rank of the null version, if that is in the key's history
//     t                            Sweep
//     t 0                          sweeps have the effect of Feature.agreeingFiles
//     z                            the bucket is closed
//     k snapshot(8) file(8)        key of a file that lost its name when this was the newest snapshot, which names it
//     q snapshot(8)                one that was dropped: files noted for the first or later ones, below the third, that are younger
//                                  than the second are still to go
//     d ~directory(8)              DirectoryStatus
//     d ~directory(8) 0            DirectoryAttributes of an object that the directory has lost
//     N inode(8) file(8)           place (directory, name) of a link of a tracked inode
//     P directory(8)               place of a directory that was renamed, or has had such a directory or link below it
//     S lease(8)                   LeaseRecord
//     E time(8) lease(8)           the same leases by the end of their period
//     H lease(8) inode(8)          serial of a hold
//     O inode(8) lease(8)          the same holds by inode
//     R mark(8) lease(8)           live leases that report, by their marks
//     D mark(8)                    displaced inode; its entry `O inode(8) 0` has the mark
//     L inode(8)                   LockTable

enum Key {
    /// Of all entries of directories: they have a map of their own.
    static let names: UInt8 = 0x64
    static func entries(_ directory: UInt64) -> [UInt8] { [Self.names] + bigEndian(directory) }
    static let entriesPrefixLength = 9
    static func entry(_ directory: UInt64, _ name: ArraySlice<UInt8>) -> [UInt8] { Self.entries(directory) + name }
    static let files: [UInt8] = [0x69]
    static func file(_ file: UInt64) -> [UInt8] { Self.files + bigEndian(file) }
    static let extents: [UInt8] = [0x65]
    static func extent(_ file: UInt64, end: UInt64) -> [UInt8] { Self.extents + bigEndian(file) + bigEndian(end) }
    static func references(_ chunk: UInt64) -> [UInt8] { [0x72] + bigEndian(chunk) }
    static let chunks: [UInt8] = [0x63]
    static func chunk(_ name: UInt64) -> [UInt8] { Self.chunks + bigEndian(name) }
    static let handles: [UInt8] = [0x73]
    static func handles(node: UInt32) -> [UInt8] { Self.handles + bigEndian(node) }
    static func handle(_ handle: Handle) -> [UInt8] {
        Self.handles(node: handle.node) + bigEndian(handle.run) + bigEndian(handle.number)
    }
    static let placement: [UInt8] = [0x68]
    static let holders: [UInt8] = [0x77]
    static func holder(node: UInt32) -> [UInt8] { Self.holders + bigEndian(node) }
    static func part(_ upload: UInt64, _ number: UInt16) -> [UInt8] { [0x70] + bigEndian(upload) + bigEndian(number) }
    static let keptFiles: [UInt8] = [0x6b]
    static func kept(by snapshot: UInt64, _ file: UInt64) -> [UInt8] {
        Self.keptFiles + bigEndian(snapshot) + bigEndian(file)
    }
    static let droppedSnapshots: [UInt8] = [0x71]
    static func dropped(_ snapshot: UInt64) -> [UInt8] { Self.droppedSnapshots + bigEndian(snapshot) }
    static let sessionCount: [UInt8] = [0x6c]
    static let sessions: [UInt8] = [0x6d]
    static func session(_ session: UInt64) -> [UInt8] { Self.sessions + bigEndian(session) }
    static func reply(_ session: UInt64, _ request: UInt64) -> [UInt8] {
        [0x6e] + bigEndian(session) + bigEndian(request)
    }
    static func setting(_ name: [UInt8]) -> [UInt8] { [0x62] + name }
    static func nullRank(_ key: [UInt8]) -> [UInt8] { [0x78] + key }
    static let sweep: [UInt8] = [0x74]
    static let sweepSharesFiles = Self.sweep + [0]
    static let closed: [UInt8] = [0x7a]

    static func directoryStatus(_ directory: UInt64) -> [UInt8] { Self.entries(~directory) }
    static func directoryAttributes(_ directory: UInt64) -> [UInt8] { Self.directoryStatus(directory) + [0] }
    static func links(of inode: UInt64) -> [UInt8] { [0x4e] + bigEndian(inode) }
    static func link(_ inode: UInt64, _ file: UInt64) -> [UInt8] { Self.links(of: inode) + bigEndian(file) }
    static func parent(_ directory: UInt64) -> [UInt8] { [0x50] + bigEndian(directory) }
    static func lease(_ lease: UInt64) -> [UInt8] { [0x53] + bigEndian(lease) }
    static let periods: [UInt8] = [0x45]
    static func period(ending time: UInt64, _ lease: UInt64) -> [UInt8] {
        Self.periods + bigEndian(time) + bigEndian(lease)
    }
    static func holds(of lease: UInt64) -> [UInt8] { [0x48] + bigEndian(lease) }
    static func hold(_ lease: UInt64, _ inode: UInt64) -> [UInt8] { Self.holds(of: lease) + bigEndian(inode) }
    static func openers(of inode: UInt64) -> [UInt8] { [0x4f] + bigEndian(inode) }
    static func opener(_ inode: UInt64, _ lease: UInt64) -> [UInt8] { Self.openers(of: inode) + bigEndian(lease) }
    static let reporters: [UInt8] = [0x52]
    static func reporter(_ lease: UInt64, seen mark: UInt64) -> [UInt8] {
        Self.reporters + bigEndian(mark) + bigEndian(lease)
    }
    static let displacements: [UInt8] = [0x44]
    static func displacement(_ mark: UInt64) -> [UInt8] { Self.displacements + bigEndian(mark) }
    static func locks(_ inode: UInt64) -> [UInt8] { [0x4c] + bigEndian(inode) }

    /// Uploads of one key stand together, keys in order: a zero in the key becomes 00 FF, and 00 00 ends it.
    static func upload(_ key: [UInt8], _ upload: UInt64) -> [UInt8] { Self.uploads(key) + [0, 0] + bigEndian(upload) }
    static func uploads(_ prefix: [UInt8]) -> [UInt8] { Self.escaped(prefix, in: 0x75) }
    /// Likewise, with the newest version first.
    static func history(_ key: [UInt8], rank: UInt64) -> [UInt8] { Self.history(key) + bigEndian(~rank) }
    static func history(_ key: [UInt8]) -> [UInt8] { Self.histories(key) + [0, 0] }
    static func histories(_ prefix: [UInt8]) -> [UInt8] { Self.escaped(prefix, in: 0x76) }
    private static func escaped(_ prefix: [UInt8], in section: UInt8) -> [UInt8] {
        var key = [section]
        for byte in prefix { key += byte == 0 ? [0, 0xff] : [byte] }
        return key
    }
    static func keyAndNumber(_ entry: [UInt8]) -> (key: [UInt8], number: UInt64) {
        var key: [UInt8] = []
        var isAfterZero = false
        for byte in entry.dropFirst().dropLast(10) {
            if !isAfterZero { key.append(byte) }
            isAfterZero = !isAfterZero && byte == 0
        }
        return (key, number(in: entry, from: entry.count - 8))
    }

    static func number(in bytes: [UInt8], from offset: Int) -> UInt64 {
        bytes[offset..<offset + 8].reduce(0) { $0 << 8 | UInt64($1) }
    }
}

private func bigEndian<T: FixedWidthInteger>(_ value: T) -> [UInt8] {
    withUnsafeBytes(of: value.bigEndian) { Array($0) }
}

extension [UInt8] {
    /// Little-endian; the map's own values are as long as they say.
    func word(at offset: Int) -> UInt64 {
        self.withUnsafeBytes { UInt64(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: UInt64.self)) }
    }

    init(words: UInt64...) {
        self = []
        for word in words { self.append(littleEndian: word) }
    }
}

/// A name in a directory: what is called so, and whether an object has the name as its key.
struct DirectoryEntry {
    /// 0 for what is not a directory.
    var directory: UInt64 = 0
    /// 0 for a directory that is there only for what it holds.
    var file: UInt64 = 0

    init(directory: UInt64 = 0, file: UInt64 = 0) {
        self.directory = directory
        self.file = file
    }

    init(_ bytes: [UInt8], name: some BidirectionalCollection<UInt8>) {
        if name.last == UInt8(ascii: "/") {
            self.directory = bytes.word(at: 0)
            if bytes.count == 16 { self.file = bytes.word(at: 8) }
        } else {
            self.file = bytes.word(at: 0)
        }
    }

    var encoded: [UInt8] {
        if self.directory == 0 { return [UInt8](words: self.file) }
        return self.file == 0 ? [UInt8](words: self.directory) : [UInt8](words: self.directory, self.file)
    }
}

/// A piece of a file: of a chunk, or of contents that came by the log.
struct Extent: Hashable, Sendable {
    /// `ChunkName`, a number of `Contents`, or `hole`.
    var chunk: UInt64
    var start: UInt32
    var length: UInt32

    init(chunk: UInt64, start: UInt32, length: UInt32) {
        self.chunk = chunk
        self.start = start
        self.length = length
    }

    init(_ bytes: [UInt8], at offset: Int = 0) {
        self.chunk = bytes.word(at: offset)
        let lengths = bytes.word(at: offset + 8)
        self.start = UInt32(truncatingIfNeeded: lengths)
        self.length = UInt32(truncatingIfNeeded: lengths >> 32)
    }

    var encoded: [UInt8] { [UInt8](words: self.chunk, UInt64(self.start) | UInt64(self.length) << 32) }
}

extension Extent {
    /// In the place of a chunk: zeros that are stored nowhere.
    static let hole: UInt64 = 0
    static let maxHoleBytes: UInt64 = 1 << 31

    static func holes(_ length: UInt64) -> [Extent] {
        stride(from: 0, to: length, by: Int(Self.maxHoleBytes)).map {
            Extent(chunk: Self.hole, start: 0, length: UInt32(min(Self.maxHoleBytes, length - $0)))
        }
    }

    var holeBytes: UInt64 { self.chunk == Self.hole ? UInt64(self.length) : 0 }
}

/// The part of a record that only mounts need. It takes no room while it has its defaults.
struct InodeRecord: Equatable {
    /// Nil: the file's own number.
    var number: UInt64?
    /// The number that the extents are filed under. Nil: the file's own.
    var extentsOwner: UInt64?
    /// Nil: when the file was written.
    var changed: UInt64?
    var links: UInt64 = 1
    var holeBytes: UInt64 = 0

    static let byteCount = 40

    var encoded: [UInt8] {
        [UInt8](words: self.number ?? 0, self.extentsOwner ?? 0, self.changed ?? 0, self.links, self.holeBytes)
    }
}

extension InodeRecord {
    init(_ bytes: [UInt8], at offset: Int) {
        func optional(_ at: Int) -> UInt64? { bytes.word(at: offset + at) == 0 ? nil : bytes.word(at: offset + at) }
        self.init(
            number: optional(0), extentsOwner: optional(8), changed: optional(16), links: bytes.word(at: offset + 24),
            holeBytes: bytes.word(at: offset + 32))
    }
}

struct FileRecord {
    var size: UInt64 = 0
    /// When the contents were written.
    var modified = WallTime(nanoseconds: 0)
    /// When a rename or a link brought them to this key, if that was later.
    var arrived: WallTime?
    var tag = EntityTag.none
    /// The multipart upload that it comes from: a client that missed the answer completes it again.
    var upload: UInt64 = 0
    /// The only one, of `size`; a file with others has them in entries of their own.
    var extent: Extent?
    var metadata: [UInt8] = []
    var version = VersionID.null
    var isDeleteMarker = false
    /// A mount wrote it into a bucket with versioning, and may still have the file open.
    var isDraft = false
    /// A handle's copy of a whole object. Sources may name it by its number, whatever has the key by then.
    var isPinned = false
    var inode = InodeRecord()

    /// They share a word with the tag's parts. None is set before version 7.
    private enum Flag {
        static let hasVersion: UInt64 = 1 << 32
        static let deleteMarker: UInt64 = 1 << 33
        static let draft: UInt64 = 1 << 34
        static let hasInode: UInt64 = 1 << 35
        static let hasArrival: UInt64 = 1 << 36
        static let pinned: UInt64 = 1 << 37
    }

    init() {}

    init(_ bytes: [UInt8]) {
        self.size = bytes.word(at: 0)
        self.modified = WallTime(nanoseconds: bytes.word(at: 8))
        self.tag = EntityTag(
            md5: Hash128(low: bytes.word(at: 16), high: bytes.word(at: 24)),
            parts: UInt32(truncatingIfNeeded: bytes.word(at: 32)))
        self.upload = bytes.word(at: 40)
        let extent = Extent(bytes, at: 48)
        self.extent = extent.length == 0 ? nil : extent
        let flags = bytes.word(at: 32)
        self.isDeleteMarker = flags & Flag.deleteMarker != 0
        self.isDraft = flags & Flag.draft != 0
        self.isPinned = flags & Flag.pinned != 0
        if flags & Flag.hasVersion != 0 { self.version = VersionID(number: bytes.word(at: 64)) }
        var offset = self.version == .null ? 64 : 72
        if flags & Flag.hasInode != 0 {
            self.inode = InodeRecord(bytes, at: offset)
            offset += InodeRecord.byteCount
        }
        if flags & Flag.hasArrival != 0 {
            self.arrived = WallTime(nanoseconds: bytes.word(at: offset))
            offset += 8
        }
        self.metadata = Array(bytes[offset...])
    }

    /// As S3 and lifecycle rules see it: an object is no older than its key.
    ///
    /// - Parameter moved: when a directory of the key was last renamed.
    func asObject(moved: WallTime = .never) -> FileRecord {
        var object = self
        object.modified = max(self.modified, self.arrived ?? .never, moved)
        return object
    }

    /// Whether both are commits of one opening of a file. Only the last stays as a version, or a database would leave millions.
    func continues(_ earlier: FileRecord) -> Bool {
        self.isDraft && earlier.isDraft && self.tag.isInSeries(with: earlier.tag)
    }

    var encoded: [UInt8] {
        var flags = self.version == .null ? 0 : Flag.hasVersion
        if self.isDeleteMarker { flags |= Flag.deleteMarker }
        if self.isDraft { flags |= Flag.draft }
        if self.isPinned { flags |= Flag.pinned }
        if self.arrived != nil { flags |= Flag.hasArrival }
        if self.inode != InodeRecord() { flags |= Flag.hasInode }
        var out = [UInt8](
            words: self.size, self.modified.nanoseconds, self.tag.md5.low, self.tag.md5.high,
            UInt64(self.tag.parts) | flags, self.upload)
        out += (self.extent ?? Extent(chunk: 0, start: 0, length: 0)).encoded
        if self.version != .null { out.append(littleEndian: self.version.number) }
        if flags & Flag.hasInode != 0 { out += self.inode.encoded }
        if let arrived { out.append(littleEndian: arrived.nanoseconds) }
        out += self.metadata
        return out
    }

    func description(_ number: UInt64, withMetadata: Bool = true) -> FileDescription {
        FileDescription(
            number: number, size: self.size, modified: self.modified, tag: self.tag,
            metadata: withMetadata ? self.metadata : [])
    }
}

/// What the map says of a chunk, beside its name.
struct ChunkRecord {
    var length: UInt32
    /// Beyond the first.
    var references: UInt32
    var check: Hash128

    init(_ chunk: Chunk) {
        self.length = chunk.length
        self.references = 0
        self.check = chunk.check
    }

    init(_ bytes: [UInt8]) {
        let counts = bytes.word(at: 0)
        self.length = UInt32(truncatingIfNeeded: counts)
        self.references = UInt32(truncatingIfNeeded: counts >> 32)
        self.check = Hash128(low: bytes.word(at: 8), high: bytes.word(at: 16))
    }

    var encoded: [UInt8] {
        [UInt8](words: UInt64(self.length) | UInt64(self.references) << 32, self.check.low, self.check.high)
    }

    static func length(in bytes: [UInt8]) -> Int { Int(UInt32(truncatingIfNeeded: bytes.word(at: 0))) }

    func chunk(_ name: ChunkName) -> Chunk { Chunk(name: name, length: self.length, check: self.check) }
}

extension ChunkHolder {
    init(node: UInt32, _ bytes: [UInt8]) {
        let numbers = bytes.word(at: 24)
        self.init(
            member: MemberID(
                node: NodeID(node), incarnation: Incarnation(high: bytes.word(at: 0), low: bytes.word(at: 8))),
            run: bytes.word(at: 16), writer: UInt32(truncatingIfNeeded: numbers),
            settled: UInt32(truncatingIfNeeded: numbers >> 32), address: String(decoding: bytes[32...], as: UTF8.self))
    }

    var encoded: [UInt8] {
        [UInt8](
            words: self.member.incarnation.high, self.member.incarnation.low, self.run,
            UInt64(self.writer) | UInt64(self.settled) << 32) + Array(self.address.utf8)
    }
}

extension Placement {
    init(_ bytes: [UInt8]) {
        let placement = try? bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            var placement = try reader.placement()
            placement.spread = try reader.spread()
            return placement
        }
        guard let placement else { fatalError("invariant broken: the placement does not read") }
        self = placement
    }

    var encoded: [UInt8] {
        var out: [UInt8] = []
        out.append(self)
        out.append(spread: self.spread)
        return out
    }
}
