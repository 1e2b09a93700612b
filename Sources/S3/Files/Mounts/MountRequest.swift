package import Formats
import Replication

/// What a mount asks of a node, beside S3 (`POST /space?mount`). The answer is a `FilesReply`.
///
/// As bytes: u8 kind, u32 length of what follows but contents, the fields in order; then the contents to store.
package enum MountRequest: Hashable, Sendable {
    case ask(FilesQuery)
    case send(FilesCommand)
    /// Bytes of files or parts: `maxReadBytes` at most. There may come fewer.
    case read(ContentSource)
    /// The contents follow.
    case store(to: ContentDestination, EntityTag, metadata: [UInt8])
    /// The patch's data follows.
    case patch(lease: UInt64, FilePatch)
    /// Of the node's disk. It is refused until the cluster has agreed on `Feature.inodes`.
    case capacity
    /// A change whose reply is `followed`, unless it is refused.
    indirect case following(FeedQuestion, MountRequest)
    /// A change that takes effect at most once.
    indirect case numbered(MountTicket, MountRequest)

    package static let maxReadBytes: UInt64 = 4 << 20
    /// Of one read by a backup. Each has at most 64 KiB.
    package static let maxReadFiles = 64
    /// Of kind and length.
    package static let prefixBytes = 5
    package static let maxBytes = 1 << 20
    private static let followingKind: UInt8 = 8
    /// Of `send`, `store` and `patch`.
    private static let changeKinds: [UInt8] = [2, 4, 6]
    /// Of the keys of uploads in which mounts keep the contents of open files.
    package static let uploadPrefix = Array(".kintsugi-mount/".utf8)
    /// In an answer: which of the buckets that have had this name it comes from. In a request: the one that it is for.
    package static let bucketHeader = "x-kintsugi-bucket"

    package var encoded: [UInt8] {
        var fields: [UInt8] = []
        let kind: UInt8
        switch self {
        case .ask(let query): (kind, fields) = (1, query.encoded)
        case .send(let command): (kind, fields) = (2, command.encoded)
        case .read(let source):
            kind = 3
            FilesCommand.encode(source, into: &fields)
        case .store(let destination, let tag, let metadata):
            kind = 4
            fields = FilesCommand.write(.bytes([]), to: destination, tag, metadata: metadata).encoded
        case .patch(let lease, let patch): (kind, fields) = (6, FilesCommand.leased(lease, .patch(patch)).encoded)
        case .capacity: kind = 7
        case .following(let question, let request):
            kind = Self.followingKind
            question.encode(into: &fields)
            fields += request.encoded
        case .numbered(let ticket, let request):
            kind = 5
            fields.append(ticket)
            fields += request.encoded
        }
        var out: [UInt8] = [kind]
        out.append(string: fields)
        return out
    }

    /// - Parameter prefix: of `prefixBytes`.
    /// - Returns: how many bytes follow it.
    package static func length(_ prefix: [UInt8]) -> Int {
        prefix[1..<Self.prefixBytes].reversed().reduce(0) { $0 << 8 | Int($1) }
    }

    package init(kind: UInt8, _ fields: [UInt8]) throws(MalformedBytes) {
        let result: Result<MountRequest, MalformedBytes> = fields.withUnsafeBytes { fields in
            do throws(MalformedBytes) { return .success(try Self.read(kind, fields)) } catch { return .failure(error) }
        }
        self = try result.get()
    }

    private static func read(_ kind: UInt8, _ fields: UnsafeRawBufferPointer) throws(MalformedBytes) -> MountRequest {
        switch kind {
        case 1: return .ask(try FilesQuery(fields))
        case 2: return .send(try FilesCommand(fields))
        case 3:
            var reader = ByteReader(fields)
            let source = try FilesCommand.source(&reader)
            try reader.end()
            return .read(source)
        case 4:
            guard case .write(.bytes([]), to: let destination, let tag, let metadata) = try FilesCommand(fields) else {
                throw MalformedBytes("nothing to store")
            }
            return .store(to: destination, tag, metadata: metadata)
        case 5:
            var reader = ByteReader(fields)
            let ticket = try reader.mountTicket()
            return .numbered(ticket, try Self.inner(&reader, of: Self.changeKinds + [Self.followingKind]))
        case Self.followingKind:
            var reader = ByteReader(fields)
            let question = try FeedQuestion(&reader)
            return .following(question, try Self.inner(&reader, of: Self.changeKinds))
        case 6:
            guard case .leased(let lease, .patch(let patch)) = try FilesCommand(fields), patch.data == .bytes([]) else {
                throw MalformedBytes("not a patch")
            }
            return .patch(lease: lease, patch)
        case 7 where fields.isEmpty: return .capacity
        default: throw MalformedBytes("an unknown request")
        }
    }

    private static func inner(_ reader: inout ByteReader, of kinds: [UInt8]) throws(MalformedBytes) -> MountRequest {
        let kind = try reader.read(UInt8.self)
        guard kinds.contains(kind) else { throw MalformedBytes("a request that cannot be inside this one") }
        let fields = try reader.take(Int(try reader.read(UInt32.self)))
        try reader.end()
        return try Self.read(kind, fields)
    }

    /// Whether a mount may ask for it at all; the rest is the nodes' own.
    package var isAllowed: Bool {
        switch self {
        case .ask(.find), .ask(.directory), .ask(.usage), .ask(.uploads), .ask(.object), .ask(.locate): true
        case .ask(.inode), .ask(.changes), .patch, .capacity: true
        case .ask: false
        case .read(.inode(_, _, let length)): length <= Self.maxReadBytes
        case .read(.file(_, _, _, _, let length)), .read(.parts(_, _, _, _, let length)): length <= Self.maxReadBytes
        case .read: false
        case .store(.object, _, _), .store(.part, _, _): true
        case .store: false
        case .send(.write(let source, to: let destination, _, _)):
            if case .chunks = source { false } else if case .handle = destination { false } else { true }
        case .send(.describe), .send(.unlink), .send(.rename), .send(.beginUpload), .send(.abortUpload): true
        case .send(.openSession), .send(.closeSession): true
        // Only a node may name chunks.
        case .send(.leased(_, .patch)): false
        case .send(.leased): true
        case .send: false
        case .numbered(_, let request), .following(_, let request): request.isAllowed
        }
    }

    /// What backups need in addition, which only an administrator may ask for.
    package var isForBackups: Bool {
        switch self {
        case .ask(.settings), .ask(.snapshots), .send(.setting), .send(.snapshot), .send(.dropSnapshot),
            .send(.restore), .send(.configure), .ask(.savedDirectory), .ask(.list):
            true
        case .read(.several(let sources)): sources.count <= Self.maxReadFiles && sources.allSatisfy(Self.isSmallFile)
        case .numbered(_, let request): request.isForBackups
        case .ask, .read, .send, .store, .patch, .capacity, .following: false
        }
    }

    private static func isSmallFile(_ source: ContentSource) -> Bool {
        guard case .file(_, _, _, _, let length) = source else { return false }
        return length <= Self.maxReadBytes / UInt64(Self.maxReadFiles)
    }

    package var hasContents: Bool {
        switch self {
        case .store, .patch: true
        case .numbered(_, let request), .following(_, let request): request.hasContents
        case .ask, .read, .send, .capacity: false
        }
    }

    /// Whether it is harmless if an abandoned attempt is carried out later.
    package var isSafeToRepeat: Bool {
        switch self {
        case .ask, .read, .numbered, .send(.openSession), .send(.closeSession), .capacity: true
        case .send, .store, .patch, .following: false
        }
    }

    /// The new tag, if this patches a file or replaces one particular version of it.
    package var conditionalWrite: EntityTag? {
        switch self {
        case .send(.write(_, .object(_, .tag), let tag, _)), .store(.object(_, .tag), let tag, _): tag
        case .patch(_, let patch): patch.tag
        case .following(_, let request): request.conditionalWrite
        case .ask, .read, .send, .store, .numbered, .capacity: nil
        }
    }

    /// Nodes of earlier releases refuse it, and the mount does without.
    package var isUnknownToOlderNodes: Bool {
        switch self {
        case .send(.openSession), .ask(.locate), .ask(.savedDirectory), .ask(.changes), .capacity: true
        case .send(.leased(_, .keepLocks)), .send(.leased(_, .describeRoot)): true
        case .numbered(_, let request), .following(_, let request): request.isUnknownToOlderNodes
        case .ask, .read, .send, .store, .patch: false
        }
    }

    package var isWrite: Bool {
        switch self {
        case .ask, .read, .capacity: false
        case .send, .store, .numbered, .patch, .following: true
        }
    }

    /// What the mount asks for with this change.
    package var wants: [FeedWant] {
        switch self {
        case .send(.leased(_, let command)): command.wants
        case .patch(_, let patch): InodeCommand.patch(patch).wants
        case .ask, .read, .send, .store, .capacity, .following, .numbered: []
        }
    }

    /// The same of a snapshot.
    package func of(snapshot: UInt64) -> MountRequest {
        switch self {
        case .ask(.find(let directory, let name, _)): .ask(.find(directory: directory, name: name, snapshot: snapshot))
        case .ask(.directory(let key, _, let after, let limit)):
            .ask(.directory(key: key, snapshot: snapshot, after: after, limit: limit))
        case .ask(.savedDirectory(let key, _, let after, let limit)):
            .ask(.savedDirectory(key: key, snapshot: snapshot, after: after, limit: limit))
        case .ask(.object(let key, _, let range, let limit)):
            .ask(.object(key: key, snapshot: snapshot, range, limit: limit))
        case .read(let source): .read(source.of(snapshot: snapshot))
        case .ask(.inode(let query, _)): .ask(.inode(query, snapshot: snapshot))
        case .ask, .send, .store, .numbered, .patch, .capacity, .following: self
        }
    }
}

extension ContentSource {
    fileprivate func of(snapshot: UInt64) -> ContentSource {
        switch self {
        case .file(let key, _, let number, let offset, let length):
            .file(key: key, snapshot: snapshot, number: number, offset: offset, length: length)
        case .several(let sources): .several(sources.map { $0.of(snapshot: snapshot) })
        case .bytes, .chunks, .zeros, .parts, .inode: self
        }
    }
}
