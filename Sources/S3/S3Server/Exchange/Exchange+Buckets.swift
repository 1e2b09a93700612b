import ByteText
import Chunks
import Files
import NIOCore
import NIOHTTP1
import Replication

/// Requests for the service and for a bucket as a whole.
extension Exchange {
    static let ownerID = "kintsugi"

    static func owner(_ document: inout XMLText, _ name: String) {
        document.element(name) {
            $0.element("ID", Self.ownerID)
            $0.element("DisplayName", Self.ownerID)
        }
    }

    func listBuckets(_ buckets: [Bucket]) async throws {
        var shown: [(name: String, created: Timestamp)] = []
        let limit = try self.request.number("max-buckets", default: 10_000, 1...10_000)
        let (prefix, after) = (self.request.value("prefix") ?? "", self.request.value("continuation-token") ?? "")
        let wanted = buckets.filter { self.mayRead($0) && $0.name.utf8.starts(with: prefix.utf8) && $0.name > after }
        for bucket in wanted.prefix(limit) {
            guard case .usage(_, _, let created)? = try await bucket.unlessDeleted(.usage, through: self.node) else {
                continue
            }
            // Nobody has written to it yet.
            shown.append((bucket.name, created.nanoseconds == 0 ? .now : Timestamp(created)))
        }
        var document = XMLText()
        document.element("ListAllMyBucketsResult", isRoot: true) {
            Self.owner(&$0, "Owner")
            $0.element("Buckets") {
                for (name, created) in shown {
                    $0.element("Bucket") {
                        $0.element("Name", name)
                        $0.element("CreationDate", created.iso)
                    }
                }
            }
            if wanted.count > limit { $0.element("ContinuationToken", wanted[limit - 1].name) }
        }
        try await self.answer(document)
    }

    static func defaultSetting(_ name: String) -> XMLText {
        var document = XMLText()
        document.element(name, isRoot: true) {
            if name == "RequestPaymentConfiguration" { $0.element("Payer", "BucketOwner") }
        }
        return document
    }

    func headBucket(_ bucket: Bucket) async throws {
        try await self.answer(.ok, [("x-amz-bucket-region", "us-east-1")])
    }

    func deleteBucket(_ bucket: Bucket) async throws {
        guard self.mayManageBuckets else { throw S3Error.accessDenied }
        // The catalog would refuse too, but only after the bucket was closed.
        guard try await !self.node.isProtected(bucket.group) else {
            throw S3Error(
                .forbidden, "AccessDenied", "The bucket is protected: see `kintsugi space alter --no-protect`.")
        }
        guard case .usage(0, _, _) = try await self.node.ask(.usage, in: bucket.group) else {
            throw S3Error(.conflict, "BucketNotEmpty", "The bucket you tried to delete is not empty.")
        }
        guard case .snapshots([]) = try await self.node.ask(.snapshots(label: ""), in: bucket.group) else {
            throw S3Error(.conflict, "BucketNotEmpty", "The bucket you tried to delete has snapshots.")
        }
        do {
            _ = try await Self.ifUnderstood { try await self.commit(.close, to: bucket.group) }
        } catch FilesFailure.refused(.notEmpty) {
            throw S3Error(
                .conflict, "BucketNotEmpty",
                "The bucket you tried to delete is not empty. You must delete all versions in the bucket.")
        }
        try await self.changeCatalog {
            if try await !self.dropOnce(bucket) { try await self.node.change { $0.drop(bucket.name, .files, $1) } }
        }
        self.audit("DeleteBucket \(bucket.name)")
        try await self.answer(.noContent)
    }

    /// Clients make it part of a host's name.
    static func isBucketName(_ name: String) -> Bool {
        let labels = name.fields(".", keepingEmpty: true)
        return (3...63).contains(name.utf8.count)
            && labels.allSatisfy { label in
                !label.isEmpty && !label.hasPrefix("-") && !label.hasSuffix("-")
                    && label.utf8.allSatisfy { (0x61...0x7a).contains($0) || $0.isDigit || $0 == UInt8(ascii: "-") }
            }
            && !(labels.count == 4 && labels.allSatisfy { UInt8($0) != nil })
    }

    /// It may name a region, which means nothing here. Any other body is an object that was meant for a bucket in the host's name.
    private func checkBucketConfiguration() async throws {
        let bytes = try await self.payload!.all(limit: 64 << 10)
        guard !bytes.isEmpty else { return }
        guard let document = try? XMLElement(parsing: bytes), document.name.hasPrefix("CreateBucket") else {
            throw S3Error.malformedXML
        }
        if let other = document.children.first(where: { !$0.children.isEmpty }) {
            throw S3Error.notImplemented("\(other.name) in a new bucket's configuration")
        }
    }

    func createBucket(_ bucket: Bucket?) async throws {
        if self.request.header("x-amz-bucket-object-lock-enabled")?.lowercased() == "true" {
            throw S3Error.notImplemented("object lock")
        }
        try await self.checkBucketConfiguration()
        // As S3 has it in us-east-1: some clients make sure of a bucket before each upload, also with a key for it alone.
        if let bucket, self.mayRead(bucket) {
            if self.mayHaveCreatedBucket { try await self.finishCreation() }
            return try await self.answer(.ok, [("location", "/\(bucket.name)")])
        }
        guard self.mayManageBuckets else { throw S3Error.accessDenied }
        let name = self.request.bucket
        guard Self.isBucketName(name) else {
            throw S3Error(
                .badRequest, "InvalidBucketName",
                "The specified bucket is not valid: its name has 3 to 63 of a-z 0-9 . -, as a host's name has them.")
        }
        try await self.changeCatalog { if try await !self.createOnce(name) { try await self.create(name) } }
        self.audit("CreateBucket \(name)")
        try await self.finishCreation()
        try await self.answer(.ok, [("location", "/\(name)")])
    }

    private func create(_ name: String) async throws {
        try await self.node.change { spaces, answer in
            spaces.create(name, .files) { outcome in
                if case .failure(let refusal) = outcome { answer(refusal) } else { answer(nil) }
            }
        }
    }

    private func changeCatalog(_ change: () async throws -> Void) async throws {
        defer { self.server.buckets.forget() }
        self.mayHaveChanged = true
        do { try await change() } catch let refusal as SpaceRefusal {
            switch refusal.kind {
            case .refused: throw S3Error(.conflict, "BucketAlreadyExists", "The space is not changed: \(refusal).")
            case .notInTime: throw S3Error.unavailable("\(refusal).")
            }
        }
    }

    /// - Parameter value: nil deletes it.
    func change(setting name: [UInt8], to value: [UInt8]?, of bucket: Bucket) async throws {
        _ = try await self.commit(.setting(name: name, value: value), to: bucket.group)
        try await self.answer(value == nil ? .noContent : .ok)
    }

    func getTags(of bucket: Bucket) async throws {
        guard case .settings(let settings) = try await self.node.ask(.settings(prefix: Tags.setting), in: bucket.group),
            let tags = settings.first(where: { $0.name == Tags.setting })
        else { throw S3Error(.notFound, "NoSuchTagSet", "The TagSet does not exist.") }
        try await self.answer(Tags(query: String(decoding: tags.value, as: UTF8.self)).document)
    }

    func putTags(of bucket: Bucket) async throws {
        let tags = try Tags(try await self.document())
        try await self.change(setting: Tags.setting, to: Array(tags.query.utf8), of: bucket)
    }
}
