package import Formats
import Replication

extension FilesQuery {
    private static let savedDirectoryKind: UInt8 = 40
    private static let chunkChangesKind: UInt8 = 41

    package var encoded: [UInt8] {
        var out: [UInt8] = []
        switch self {
        case .object(let key, let snapshot, let range, let limit):
            out.append(1)
            out.append(string: key)
            out.append(littleEndian: snapshot)
            out.append(range: range)
            out.append(littleEndian: limit)
        case .handle(let handle, let offset, let limit):
            out.append(2)
            out.append(handle)
            out.append(littleEndian: offset)
            out.append(littleEndian: limit)
        case .list(let listing, let snapshot):
            out.append(3)
            out.append(littleEndian: snapshot)
            out.append(listing: listing)
        case .uploads(let prefix, let afterKey, let afterUpload, let limit):
            out.append(4)
            out.append(string: prefix)
            out.append(string: afterKey)
            out.append(littleEndian: afterUpload)
            out.append(littleEndian: limit)
        case .parts(let upload, let key, let after, let limit):
            out.append(5)
            out.append(littleEndian: upload)
            out.append(string: key)
            out.append(littleEndian: after)
            out.append(littleEndian: limit)
        case .settings(let prefix):
            out.append(6)
            out.append(string: prefix)
        case .usage: out.append(7)
        case .packed(let piece):
            out.append(100)
            out.append(packed: piece)
        case .chunks(let after, let limit):
            out.append(8)
            out.append(littleEndian: after)
            out.append(littleEndian: limit)
        case .chunkChanges(let mark, let names):
            out.append(Self.chunkChangesKind)
            out.append(mark == nil ? 0 : 1)
            if let mark { out += [UInt8](words: mark.origin, mark.position) }
            out.append(all: names) { $0.append(littleEndian: $1.rawValue) }
        case .owners(let chunks, let position, let limit):
            out.append(9)
            out.append(all: chunks) { $0.append(littleEndian: $1.rawValue) }
            out.append(position)
            out.append(littleEndian: limit)
        case .snapshots(let label):
            out.append(10)
            out.append(string: Array(label.utf8))
        case .kept(let position, let limit):
            out.append(11)
            out.append(string: position)
            out.append(littleEndian: limit)
        case .find(let directory, let name, let snapshot):
            out.append(12)
            out.append(string: directory)
            out.append(string: name)
            out.append(littleEndian: snapshot)
        case .directory(let key, let snapshot, let after, let limit):
            out.append(13)
            out.append(string: key)
            out.append(littleEndian: snapshot)
            out.append(string: after)
            out.append(littleEndian: limit)
        case .savedDirectory(let key, let snapshot, let after, let limit):
            out.append(Self.savedDirectoryKind)
            out.append(string: key)
            out.append(littleEndian: snapshot)
            out.append(string: after)
            out.append(littleEndian: limit)
        case .version(let key, let version, let range, let limit):
            out.append(16)
            out.append(string: key)
            out.append(littleEndian: version.number)
            out.append(range: range)
            out.append(littleEndian: limit)
        case .versions(let listing, let version):
            out.append(17)
            out.append(listing: listing)
            out.append(optional: version?.number)
        case .withAccess(let query): out = [18] + query.encoded
        case .inode(let query, let snapshot):
            out.append(19)
            query.encode(into: &out)
            out.append(littleEndian: snapshot)
        case .changes(let question):
            out.append(FeedQuestion.kind)
            question.encode(into: &out)
        case .locate(let inode, let start):
            out.append(15)
            out.append(littleEndian: inode)
            out.append(string: start)
        case .contents(let source, let limit):
            out.append(14)
            FilesCommand.encode(source, into: &out)
            out.append(littleEndian: limit)
        }
        return out
    }

    package init(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        switch try reader.read(UInt8.self) {
        case 1:
            let key = try reader.string()
            let snapshot = try reader.read(UInt64.self)
            let range = try reader.range()
            self = .object(key: key, snapshot: snapshot, range, limit: try reader.read(UInt32.self))
        case 2:
            let handle = try reader.handle()
            let offset = try reader.read(UInt64.self)
            self = .handle(handle, offset: offset, limit: try reader.read(UInt32.self))
        case 3:
            let snapshot = try reader.read(UInt64.self)
            self = .list(try reader.listing(), snapshot: snapshot)
        case 4:
            let prefix = try reader.string()
            let afterKey = try reader.string()
            let afterUpload = try reader.read(UInt64.self)
            self = .uploads(
                prefix: prefix, afterKey: afterKey, afterUpload: afterUpload, limit: try reader.read(UInt32.self))
        case 5:
            let upload = try reader.read(UInt64.self)
            let key = try reader.string()
            let after = try reader.read(UInt16.self)
            self = .parts(upload: upload, key: key, after: after, limit: try reader.read(UInt32.self))
        case 6: self = .settings(prefix: try reader.string())
        case 7: self = .usage
        case 8:
            let after = try reader.read(UInt64.self)
            self = .chunks(after: after, limit: try reader.read(UInt32.self))
        case 9:
            let chunks = try reader.chunkNames()
            let position = try reader.contentPosition()
            self = .owners(of: chunks, from: position, limit: try reader.read(UInt32.self))
        case 10: self = .snapshots(label: String(decoding: try reader.string(), as: UTF8.self))
        case 11:
            let position = try reader.string()
            self = .kept(after: position, limit: try reader.read(UInt32.self))
        case 12:
            let directory = try reader.string()
            let name = try reader.string()
            self = .find(directory: directory, name: name, snapshot: try reader.read(UInt64.self))
        case 13:
            let key = try reader.string()
            let snapshot = try reader.read(UInt64.self)
            let after = try reader.string()
            self = .directory(key: key, snapshot: snapshot, after: after, limit: try reader.read(UInt32.self))
        case Self.savedDirectoryKind:
            self = try .savedDirectory(
                key: reader.string(), snapshot: reader.read(UInt64.self), after: reader.string(),
                limit: reader.read(UInt32.self))
        case 14:
            let source = try FilesCommand.source(&reader)
            self = .contents(source, limit: try reader.read(UInt32.self))
        case 15:
            let inode = try reader.read(UInt64.self)
            self = .locate(inode: inode, from: try reader.string())
        case 16:
            let key = try reader.string()
            let version = VersionID(number: try reader.read(UInt64.self))
            self = .version(key: key, version, try reader.range(), limit: try reader.read(UInt32.self))
        case 17: self = .versions(try reader.listing(), after: try reader.optionalVersion())
        case 18: self = .withAccess(try FilesQuery(try reader.message(inside: 18)))
        case Self.chunkChangesKind:
            let mark = try reader.flag() ? try reader.chunkMark() : nil
            self = .chunkChanges(since: mark, among: try reader.chunkNames())
        case 100: self = .packed(try reader.packedPiece())
        case 19: self = .inode(try InodeQuery(&reader), snapshot: try reader.read(UInt64.self))
        case FeedQuestion.kind: self = .changes(try FeedQuestion(&reader))
        default: throw MalformedBytes("an unknown query")
        }
        try reader.end()
    }
}

extension [UInt8] {
    fileprivate mutating func append(range: FileRange) {
        let fields: (UInt8, UInt64, UInt64) =
            switch range {
            case .all: (0, 0, 0)
            case .from(let first, let last): (1, first, last)
            case .last(let count): (2, count, 0)
            }
        self.append(fields.0)
        self.append(littleEndian: fields.1)
        self.append(littleEndian: fields.2)
    }

    fileprivate mutating func append(listing: FilesQuery.Listing) {
        self.append(string: listing.prefix)
        self.append(string: listing.delimiter)
        self.append(string: listing.after)
        self.append(littleEndian: listing.limit)
    }
}

extension ByteReader {
    fileprivate mutating func range() throws(MalformedBytes) -> FileRange {
        let kind = try self.read(UInt8.self)
        let first = try self.read(UInt64.self)
        let second = try self.read(UInt64.self)
        switch kind {
        case 0: return .all
        case 1: return .from(first, last: second)
        case 2: return .last(first)
        default: throw MalformedBytes("an unknown range")
        }
    }

    fileprivate mutating func listing() throws(MalformedBytes) -> FilesQuery.Listing {
        var listing = FilesQuery.Listing()
        listing.prefix = try self.string()
        listing.delimiter = try self.string()
        listing.after = try self.string()
        listing.limit = try self.read(UInt32.self)
        return listing
    }
}

extension ByteReader {
    mutating func chunkMark() throws(MalformedBytes) -> ChunkMark {
        try ChunkMark(origin: self.read(UInt64.self), position: self.read(UInt64.self))
    }

    mutating func chunkNames() throws(MalformedBytes) -> [ChunkName] {
        try self.all { reader throws(MalformedBytes) in try reader.chunkName() }
    }
}
