import Chunks
import Files
import Replication

/// Reads of an object that others keep replacing. A read finds the object and then holds it, and fails if it was replaced in between.
/// The second attempt does both in one entry of the log, so it cannot lose that race.
extension Exchange {
    /// While the cluster cannot pin: during an upgrade, or when it is full.
    private static let maxUnpinnedAttempts = 8

    /// - Parameter body: looks at the object, and may be called again until it has begun to answer.
    func withStableObject(_ name: ObjectName, in bucket: Bucket, _ body: () async throws -> Void) async throws {
        for _ in 0..<Self.maxUnpinnedAttempts {
            do {
                return try await body()
            } catch FilesFailure.refused(.changed) where !self.hasAnswered {
                if try await self.withPinnedObject(name, in: bucket, body) { return }
            }
        }
        throw FilesFailure.refused(.changed)
    }

    /// - Returns: false, without a call of `body`, if the cluster cannot pin.
    private func withPinnedObject(_ name: ObjectName, in bucket: Bucket, _ body: () async throws -> Void) async throws
        -> Bool
    {
        guard bucket.snapshot == 0, try await self.node.hasAgreed(on: .agreeingFiles) else { return false }
        defer { self.pinned = nil }
        do {
            return try await self.server.withHandle(in: bucket.group) { handle in
                let answer = try await Self.ifUnderstood {
                    try await self.node.send(.pin(name, by: handle), to: bucket.group)
                }
                guard case .withAccess(let policy, let acl, let reply)? = answer else { return false }
                guard self.publicRead?.maySee(reply, policy: policy, acl: acl) ?? true else {
                    throw S3Error.accessDenied
                }
                self.pinned = PinnedObject(name: name, group: bucket.group, reply: reply)
                try await body()
                return true
            }
        } catch FilesFailure.declined where self.pinned == nil {
            return false
        }
    }
}

/// What a name led to at one instant. It answers the request's further questions about that name.
struct PinnedObject {
    let name: ObjectName
    let group: GroupID
    /// To `FilesCommand.pin`.
    fileprivate let reply: FilesReply

    /// As the bucket would have replied to `FilesQuery.object` then.
    func reply(for range: FileRange, limit: UInt32, through node: FilesClient) async throws -> FilesReply {
        guard case .object(let file, _, _, _) = self.reply.withoutNotes else { return self.reply }
        guard let (offset, length) = try? range.resolved(in: file.size) else {
            throw FilesFailure.refused(.rangeOutside)
        }
        let source = ContentSource.file(key: self.name.key, number: file.number, offset: offset, length: length)
        guard case .pieces(let pieces) = try await node.ask(.contents(source, limit: limit), in: self.group) else {
            throw S3Error.internalError
        }
        return .noted(self.reply.notes, .object(file, offset: offset, length: length, pieces))
    }
}
