import Chunks
import Files
import NIOHTTP1
import Replication

/// `POST /space?mount`: what file systems need and S3 has not, with S3's keys and signatures.
extension Exchange {
    var isMount: Bool { self.request.method == .POST && self.request.key.isEmpty && self.request.has("mount") }

    func serveMount(in bucket: Bucket) async throws {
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

    private func carryOut(
        _ request: MountRequest, as ticket: MountTicket? = nil, in group: GroupID
    ) async throws -> FilesReply {
        func send(_ command: FilesCommand) async throws -> FilesReply {
            try await self.server.chunks.send(ticket.map { .numbered($0, command) } ?? command, to: group)
        }
        switch request {
        case .numbered(let ticket, let request): return try await self.carryOut(request, as: ticket, in: group)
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
