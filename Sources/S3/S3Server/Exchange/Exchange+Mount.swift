import Chunks
import Files
import NIOCore
import NIOHTTP1
import Replication

/// `POST /space?mount`: what file systems need and S3 has not, with S3's keys and signatures.
extension Exchange {
    var isMount: Bool { self.request.method == .POST && self.request.key.isEmpty && self.request.has("mount") }

    func serveMount(in bucket: Bucket) async throws {
        try await self.checkIsMeant(bucket)
        self.successHeaders.append((MountRequest.bucketHeader, bucket.identity))
        let payload = self.payload!
        var bytes: [UInt8] = []
        guard try await payload.fill(&bytes, to: MountRequest.prefixBytes) else { throw S3Error(.malformed) }
        let (kind, length) = (bytes[0], MountRequest.length(bytes))
        guard length <= MountRequest.maxBytes else { throw S3Error(.malformed) }
        bytes = []
        _ = try await payload.fill(&bytes, to: length)
        guard let request = try? MountRequest(kind: kind, bytes),
            request.isAllowed || request.isForBackups && self.mayManageBuckets
        else { throw S3Error(.malformed) }
        // What the signature says of the body counts only once its end was seen.
        var rest: [UInt8] = []
        if !request.hasContents, try await payload.fill(&rest, to: 1) { throw S3Error(.malformed) }
        guard !request.isWrite || (self.mayWrite && bucket.snapshot == 0) else { throw S3Error.accessDenied }
        if case .read(.inode) = request, bucket.snapshot != 0 { throw S3Error(.malformed) }
        if case .ask(.changes) = request, bucket.snapshot != 0 { throw S3Error(.malformed) }
        // The headers of a mount's requests differ only in the length.
        let identity = self.request.identity + bytes.prefix(256) + bytes.dropFirst(256).suffix(256)
        try await self.watch("mount", identity) { try await self.answer(request, in: bucket) }
    }

    private func answer(_ request: MountRequest, in bucket: Bucket) async throws {
        var reply: FilesReply
        do {
            reply = try await self.carryOut(request.of(snapshot: bucket.snapshot), in: bucket.group)
        } catch FilesFailure.refused(let refusal) {
            reply = .refused(refusal)
        }
        // Mounts without sessions know no such refusal.
        if case .send = request, reply == .refused(.keepsVersions) { reply = .refused(.malformed) }
        var out: [UInt8] = []
        reply.withoutNotes.encode(into: &out)
        try await self.answer(.ok, [("content-type", "application/octet-stream")], out)
    }

    private func checkIsMeant(_ bucket: Bucket) async throws {
        guard let meant = self.request.header(MountRequest.bucketHeader), meant != bucket.identity else { return }
        if try await self.bucket(self.request.bucket, of: self.server.buckets.current())?.identity == meant {
            throw S3Error(.serviceUnavailable, "ServiceUnavailable", "This node has only just learned of the bucket.")
        }
        throw S3Error(
            .gone, "BucketReplaced", "The bucket was replaced since it was mounted: unmount it, and mount again.")
    }

    private func carryOut(
        _ request: MountRequest, as ticket: MountTicket? = nil, in group: GroupID
    ) async throws -> FilesReply {
        func send(_ command: FilesCommand) async throws -> FilesReply {
            try await self.server.chunks.send(ticket.map { .numbered($0, command) } ?? command, to: group)
        }
        switch request {
        case .numbered(let ticket, let request): return try await self.carryOut(request, as: ticket, in: group)
        case .following(let question, let request):
            let reply = try await self.carryOut(request, as: ticket, in: group).withoutNotes
            guard reply != .noSession, reply != .outdated,
                let answer = try? await self.node.answerAfterChange(question, in: group)
            else { return reply }
            return .followed(answer, reply)
        case .ask(.changes(let question)): return try await self.follow(question, in: group)
        case .ask(let query): return try await self.node.ask(query, in: group)
        case .send(let command): return try await send(command)
        case .capacity:
            guard try await self.node.hasAgreed(on: .inodes) else { return .refused(.malformed) }
            let (free, total) = try await self.server.chunks.capacity(of: group)
            return .inode(.capacity(free: UInt64(clamping: free), total: UInt64(clamping: total)))
        case .patch(let lease, var patch):
            return try await self.receive(in: group) { data in
                patch.data = data
                return try await send(.leased(lease, .patch(patch)))
            }
        case .read(let source):
            let reply = try await self.node.ask(
                .contents(source, limit: UInt32(MountRequest.maxReadBytes)), in: group)
            guard case .pieces(let pieces) = reply else { throw S3Error.internalError }
            var bytes: [UInt8] = []
            for piece in pieces { bytes += try await self.server.chunks.read(piece, in: group) }
            return .pieces([.bytes(bytes)])
        case .store(let destination, let tag, let metadata):
            return try await self.receive(in: group) {
                try await send(.write($0, to: destination, tag, metadata: metadata))
            }
        }
    }

    private func follow(_ question: FeedQuestion, in group: GroupID) async throws -> FilesReply {
        if question.after == nil, try await !self.node.hasAgreed(on: .mountFeed) { return .refused(.malformed) }
        guard case .followed(var answer, let reply) = try await self.node.ask(.changes(question), in: group) else {
            throw S3Error.internalError
        }
        let deadline = NIODeadline.now() + Self.contentsPatience
        for (at, finding) in answer.findings.enumerated() {
            guard case .object(let file, _, _, let pieces) = finding else { continue }
            answer.findings[at] = .written(file)
            guard let bytes = await self.contents(of: pieces, in: group, until: deadline),
                UInt64(bytes.count) == file.size
            else { continue }
            answer.findings[at] = .object(file, offset: 0, length: file.size, [.bytes(bytes)])
        }
        return .followed(answer, reply)
    }

    /// An open does not need the contents, so it does not wait for a slow disk or peer.
    private static let contentsPatience = TimeAmount.milliseconds(200)

    private func contents(of pieces: [ContentPiece], in group: GroupID, until deadline: NIODeadline) async -> [UInt8]? {
        if pieces.count == 1, case .bytes(let bytes) = pieces[0] { return bytes }
        let chunks = self.server.chunks
        let contents = self.node.serverLoop.makePromise(of: [UInt8]?.self)
        let timer = self.node.serverLoop.scheduleTask(deadline: deadline) { contents.succeed(nil) }
        defer { timer.cancel() }
        contents.completeWithTask {
            var bytes: [UInt8] = []
            for piece in pieces { bytes += try await chunks.read(piece, in: group) }
            return bytes
        }
        return try? await contents.futureResult.get()
    }

    /// Stores the rest of the payload, and calls `name` to send the entry that names it.
    private func receive(
        in group: GroupID, name: (ContentSource) async throws -> FilesReply
    ) async throws -> FilesReply {
        let payload = self.payload!
        var piece: [UInt8] = []
        var isMore = try await payload.fill(&piece, to: S3Service.smallBytes)
        guard isMore else { return try await name(.bytes(piece)) }
        return try await self.server.chunks.write(in: group) { mayHaveMore in
            while isMore, piece.count < S3Service.pieceBytes, piece.count < ChunkStore.blockBytes || mayHaveMore() {
                isMore = try await payload.fill(&piece, to: piece.count + ChunkStore.blockBytes)
            }
            defer { piece = [] }
            return piece
        } name: {
            try await name($0)
        }
    }
}

extension Bucket {
    fileprivate var identity: String { "\(self.group.rawValue).\(self.snapshot)" }
}
