import Chunks
import Files
import NIOHTTP1
import Replication

/// Requests without a signature, and the ACLs and policies that allow them.
extension Exchange {
    /// Turns away what can never be public. The rest is decided by `ask`.
    func admitPublic(to bucket: Bucket?) async throws -> Operation {
        // Pages add such parameters as `?v=2` to get past caches.
        if !self.request.key.isEmpty { self.request.query.removeAll { !Route.knownParameters.contains($0.name) } }
        guard let bucket, bucket.snapshot == 0, let operation = try? Route.operation(of: self.request),
            let read = PublicRead(operation, self.request)
        else { throw S3Error.accessDenied }
        // A link could have an uploaded image served as a page.
        guard !self.request.parameters.contains(where: { $0.hasPrefix("response-") }) else {
            throw S3Error.invalidRequest("Request specific response headers cannot be used for anonymous GET requests.")
        }
        self.publicRead = read
        // The others ask nothing of their own.
        if operation != .getObject, operation != .listObjects { _ = try await self.ask(.usage, in: bucket) }
        return operation
    }

    /// All queries for objects and listings go through here.
    func ask(_ query: FilesQuery, in bucket: Bucket) async throws -> FilesReply {
        guard let publicRead else { return try await self.node.ask(query, in: bucket.group) }
        let answer = try await Self.ifUnderstood { try await self.node.ask(.withAccess(query), in: bucket.group) }
        guard case .withAccess(let policy, let acl, let reply)? = answer else { throw S3Error.accessDenied }
        if reply == .refused(.rangeOutside), case .object(let key, _, _, _) = query {
            // This refusal lacks the object's ACL.
            _ = try await self.ask(.object(key: key, .all, limit: 0), in: bucket)
        } else if !publicRead.maySee(reply, policy: policy, acl: acl) {
            throw S3Error.accessDenied
        }
        self.parts.logIn()
        if case .refused(let refusal) = reply { throw FilesFailure.refused(refusal) }
        return reply
    }

    // MARK: ACLs

    /// Of a new object or bucket. Clients have always been free to send any `x-amz-acl` here, so other values mean private.
    func initialACL() async throws -> CannedACL {
        guard self.request.header("x-amz-acl") == CannedACL.publicRead.rawValue else { return .private }
        // An older node would copy the ACL along with the object.
        return try await self.node.hasAgreed(on: .bucketSettings) ? .publicRead : .private
    }

    private func requestedACL() async throws -> CannedACL {
        guard let name = self.request.header("x-amz-acl") else { return try CannedACL(try await self.document()) }
        guard try await self.payload!.all(limit: 64 << 10).isEmpty else {
            throw S3Error.invalidRequest("Give either x-amz-acl or a document, not both.")
        }
        return try CannedACL(named: name)
    }

    func getACL(of bucket: Bucket) async throws {
        try await self.answer(CannedACL(setting: try await self.value(of: .acl, in: bucket)).document)
    }

    func putACL(of bucket: Bucket) async throws {
        try await self.configure(.acl, try await self.requestedACL().setting, of: bucket)
        try await self.answer(.ok)
    }

    func getObjectACL(in bucket: Bucket) async throws {
        try await self.answer(ObjectMetadata(try await self.lookAtTarget(in: bucket).file.metadata).acl.document)
    }

    func putObjectACL(in bucket: Bucket) async throws {
        let acl = try await self.requestedACL()
        guard try await self.node.hasAgreed(on: .bucketSettings) else { throw S3Error.notUpgraded }
        try await self.changeMetadata(ObjectMetadata.aclLine, to: acl == .private ? nil : acl.rawValue, in: bucket)
        try await self.answer(.ok)
    }

    // MARK: Policies

    func getPolicy(of bucket: Bucket) async throws {
        guard let policy = try await self.value(of: .policy, in: bucket) else {
            throw S3Error(.notFound, "NoSuchBucketPolicy", "The bucket policy does not exist.")
        }
        try await self.answer(.ok, [("content-type", "application/json")], policy)
    }

    func putPolicy(of bucket: Bucket) async throws {
        let policy = try await self.payload!.all(limit: 64 << 10)
        _ = try BucketPolicy(parsing: policy, bucket: bucket.name)
        try await self.configure(.policy, policy, of: bucket)
        try await self.answer(.noContent)
    }
}
