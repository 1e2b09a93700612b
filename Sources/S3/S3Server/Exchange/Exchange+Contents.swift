import Chunks
import Files
import NIOCore
import NIOHTTP1
import Replication

/// Contents on their way in and out, in pieces where they are large.
extension Exchange {
    /// Stores the request's payload. `metadata` is asked for once all of it is here.
    func receive(
        to destination: ContentDestination, in group: GroupID, tag: (() -> EntityTag)? = nil, metadata: () -> [UInt8]
    ) async throws -> FileDescription {
        let payload = self.payload!
        var piece: [UInt8] = []
        if let step = self.recalledStep {
            // The answer has the contents' checksum.
            while try await payload.fill(&piece, to: S3Service.smallBytes) { piece = [] }
            return try self.written(step.reply)
        }
        if try await !payload.fill(&piece, to: S3Service.smallBytes) {
            return try await self.store(.bytes(piece), to: destination, tag?() ?? payload.tag, metadata(), in: group)
        }
        var isMore = true
        return try await self.server.chunks.write(in: group) { mayHaveMore in
            while isMore, piece.count < S3Service.pieceBytes, piece.count < ChunkStore.blockBytes || mayHaveMore() {
                isMore = try await payload.fill(&piece, to: piece.count + ChunkStore.blockBytes)
            }
            defer { piece = [] }
            return piece
        } name: { source in
            try await self.store(source, to: destination, tag?() ?? payload.tag, metadata(), in: group)
        }
    }

    func store(
        _ source: ContentSource, to destination: ContentDestination, _ tag: EntityTag, _ metadata: [UInt8],
        in group: GroupID, copying version: VersionID? = nil
    ) async throws -> FileDescription {
        let command = FilesCommand.write(source, to: destination, tag, metadata: metadata)
        if case .handle = destination { return try self.written(try await self.server.chunks.send(command, to: group)) }
        return try self.written(try await self.commit(command, to: group, source: version))
    }

    func written(_ reply: FilesReply) throws -> FileDescription {
        guard case .written(let file) = reply.withoutNotes else { throw S3Error.internalError }
        if case .noted(let notes, _) = reply {
            // S3 does not name a null version when it is written.
            self.notes = ObjectNotes(version: notes.version == .null ? nil : notes.version, expiry: notes.expiry)
        }
        return file
    }

    // MARK: Out

    /// Finds the object, or the version, that the request is about.
    func lookAtTarget(_ range: FileRange = .all, limit: Int = 0, in bucket: Bucket) async throws -> FoundObject {
        let found = try await self.look(try self.request.object(), range, limit: limit, in: bucket)
        self.notes = found.notes
        return found
    }

    func look(_ name: ObjectName, _ range: FileRange, limit: Int, in bucket: Bucket) async throws -> FoundObject {
        let reply = try await self.find(name, range, limit: UInt32(limit), in: bucket)
        if reply.notes.isDeleteMarker {
            var error =
                name.version == nil
                ? S3Error.noSuchKey
                : S3Error(.methodNotAllowed, "MethodNotAllowed", "The specified version is a delete marker.")
            error.headers = reply.notes.headers
            throw error
        }
        guard case .object(let file, let offset, let length, let pieces) = reply.withoutNotes else {
            throw S3Error.internalError
        }
        return FoundObject(name: name, notes: reply.notes, file: file, offset: offset, length: length, pieces: pieces)
    }

    private func find(_ name: ObjectName, _ range: FileRange, limit: UInt32, in bucket: Bucket) async throws
        -> FilesReply
    {
        if let pinned, pinned.name == name, pinned.group == bucket.group {
            return try await pinned.reply(for: range, limit: limit, through: self.node)
        }
        if let version = name.version {
            let query = FilesQuery.version(key: name.key, version, range, limit: limit)
            if bucket.snapshot == 0, let reply = try await Self.ifUnderstood({ try await self.ask(query, in: bucket) })
            {
                return reply
            }
            guard version == .null else { throw S3Error(.noSuchVersion) }
        }
        return try await self.ask(.object(key: name.key, snapshot: bucket.snapshot, range, limit: limit), in: bucket)
    }

    /// Holds on to what was found, so that it can be read to its end whatever becomes of the object. Throws
    /// `FilesReply.Refusal.changed`, as S3 words it, where it is another one already.
    ///
    /// - Parameter body: is given a way to ask for the next pieces; there are none at the end.
    func hold<Result>(
        _ found: FoundObject, in bucket: Bucket,
        _ body: (_ next: () async throws -> [ContentPiece]) async throws -> Result
    ) async throws -> Result {
        func inTurn(
            _ pieces: @escaping (_ offset: UInt64) async throws -> [ContentPiece]
        ) async throws -> Result {
            var offset: UInt64 = 0
            return try await body {
                guard offset < found.length else { return [] }
                let next = try await pieces(offset)
                guard !next.isEmpty else { throw S3Error.internalError }
                offset += next.reduce(0) { $0 + UInt64($1.length) }
                return next
            }
        }
        var isHeld = false
        do {
            return try await self.server.withHandle(in: bucket.group) { handle in
                _ = try await self.store(found.source(in: bucket), to: .handle(handle), found.tag, [], in: bucket.group)
                isHeld = true
                return try await inTurn { try await self.pieces(of: handle, from: $0, in: bucket.group) }
            }
        } catch FilesFailure.declined(.disksFull) where !isHeld, FilesFailure.declined(.outOfMemory) where !isHeld {
            // Nothing can be written, so nothing is replaced, either: the object is read where it lies.
            return try await inTurn { try await self.pieces(of: found, from: $0, in: bucket) }
        }
    }

    private func pieces(of handle: Handle, from offset: UInt64, in group: GroupID) async throws -> [ContentPiece] {
        let reply = try await self.node.ask(
            .handle(handle, offset: offset, limit: UInt32(S3Service.pieceBytes)), in: group)
        guard case .pieces(let pieces) = reply else { throw S3Error.internalError }
        return pieces
    }

    /// Of what nobody holds: throws where it was replaced meanwhile.
    private func pieces(of found: FoundObject, from offset: UInt64, in bucket: Bucket) async throws -> [ContentPiece] {
        let rest = FileRange.from(found.offset + offset, last: found.offset + found.length - 1)
        let now = try await self.look(found.name, rest, limit: S3Service.pieceBytes, in: bucket)
        guard now.file.number == found.file.number else { throw FilesFailure.refused(.changed) }
        return now.pieces
    }

    /// Copies what was found in another space, piece by piece.
    func copy(
        _ found: FoundObject, from source: Bucket, to destination: ContentDestination, _ metadata: [UInt8],
        in group: GroupID
    ) async throws -> FileDescription {
        let chunks = self.server.chunks
        func store(_ contents: ContentSource) async throws -> FileDescription {
            try await self.store(
                contents, to: destination, found.tag, metadata, in: group, copying: found.notes.version)
        }
        // A small file that a mount has patched can have more pieces than one reply lists.
        if found.length <= S3Service.smallBytes, found.pieces.reduce(0, { $0 + UInt64($1.length) }) == found.length {
            var bytes: [UInt8] = []
            for piece in found.pieces { bytes += try await chunks.read(piece, in: source.group) }
            return try await store(.bytes(bytes))
        }
        return try await self.hold(found, in: source) { next in
            var pieces: [ContentPiece] = []
            return try await chunks.write(in: group) { mayHaveMore in
                if pieces.isEmpty { pieces = try await next().reversed() }
                guard let piece = pieces.popLast() else { return [] }
                var blocks = 1
                while blocks < piece.blocks, mayHaveMore() { blocks += 1 }
                let (first, rest) = piece.split(after: blocks)
                if let rest { pieces.append(rest) }
                return try await chunks.read(first, in: source.group)
            } name: { source in
                try await store(source)
            }
        }
    }
}

/// An object as it was a moment ago, and the first pieces of the part that is wanted.
struct FoundObject {
    var name: ObjectName
    var notes: ObjectNotes
    var file: FileDescription
    var offset: UInt64
    var length: UInt64
    var pieces: [ContentPiece]

    var isWhole: Bool { self.length == self.file.size }

    /// The part by reference; `bucket` is where it was found.
    func source(in bucket: Bucket) -> ContentSource {
        .file(
            key: self.name.key, snapshot: bucket.snapshot, number: self.file.number, offset: self.offset,
            length: self.length
        )
    }

    /// Of the part. Nobody computes an MD5 of bytes that are copied by reference: a part's tag only has to be its own.
    var tag: EntityTag {
        if self.isWhole { return self.file.tag }
        var hasher = SipHasher128(key: HashKey(ClusterID(high: self.file.tag.md5.high, low: self.file.tag.md5.low)))
        for word in [self.file.number, self.offset, self.length] { hasher.combine(word) }
        return EntityTag(md5: hasher.finalize())
    }
}
