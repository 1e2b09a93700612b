import Files

/// A request without a signature, and the decision whether it may see a reply.
///
/// The reply comes with the bucket's policy and ACL of the same instant. Otherwise:
///
/// 1. A node reads the policy, which is public.
/// 2. The bucket is made private, and a secret is put into it.
/// 3. The node reads the secret, and serves it.
struct PublicRead {
    private let action: BucketPolicy.Action
    private let bucket: String
    private let key: [UInt8]
    /// Of a listing that has one.
    private let prefix: [UInt8]?

    /// Nil for a call that is never public.
    init?(_ operation: Operation, _ request: S3Request) {
        switch operation {
        case .getObject: self.action = request.has("versionId") ? .getObjectVersion : .getObject
        case .listObjects, .headBucket: self.action = .listBucket
        case .getDefaultSetting("LocationConstraint"): self.action = .getBucketLocation
        default: return nil
        }
        self.bucket = request.bucket
        self.key = request.key
        self.prefix = operation == .listObjects ? request.bytes("prefix") : nil
    }

    func maySee(_ reply: FilesReply, policy: [UInt8], acl: [UInt8]) -> Bool {
        // The policy of a bucket that was restored under another name does not parse, and grants nothing.
        let policy = policy.isEmpty ? nil : try? BucketPolicy(parsing: policy, bucket: self.bucket)
        let mayList = CannedACL(setting: acl) == .publicRead || policy?.allowsListing(prefix: self.prefix) == true
        let isGranted = policy?.allows(self.action, key: self.key) == true
        switch (self.action, reply.withoutNotes) {
        case (.listBucket, _), (.getObject, .refused(.noSuchKey)): return mayList
        // Not by its version's ID, which is easy to guess: deleting or replacing a public object withdraws it.
        case (.getObject, .object(let file, _, _, _)):
            return isGranted || ObjectMetadata(file.metadata).acl == .publicRead
        default: return isGranted
        }
    }
}
