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

    /// There are no access control lists: the answer is that of a bucket that nobody changed.
    static var ownersAccess: XMLText {
        var document = XMLText()
        document.element("AccessControlPolicy", isRoot: true) {
            Self.owner(&$0, "Owner")
            $0.element("AccessControlList") {
                $0.element("Grant") {
                    let type = #" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser""#
                    $0.element("Grantee", attributes: type) {
                        $0.element("ID", Self.ownerID)
                        $0.element("DisplayName", Self.ownerID)
                    }
                    $0.element("Permission", "FULL_CONTROL")
                }
            }
        }
        return document
    }

    func getACL(in bucket: Bucket) async throws {
        if !self.request.key.isEmpty { _ = try await self.look(self.request.key, limit: 0, in: bucket) }
        try await self.answer(Self.ownersAccess)
    }

    func listBuckets(_ buckets: [Bucket]) async throws {
        var shown: [(name: String, created: Timestamp)] = []
        let limit = try self.request.number("max-buckets", default: 10_000, 1...10_000)
        let (prefix, after) = (self.request.value("prefix") ?? "", self.request.value("continuation-token") ?? "")
        let wanted = buckets.filter { self.mayRead($0) && $0.name.utf8.starts(with: prefix.utf8) && $0.name > after }
        for bucket in wanted.prefix(limit) {
            guard case .usage(_, _, let created) = try await self.node.ask(.usage, in: bucket.group) else { continue }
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
        guard case .usage(0, _, _) = try await self.node.ask(.usage, in: bucket.group) else {
            throw S3Error(.conflict, "BucketNotEmpty", "The bucket you tried to delete is not empty.")
        }
        guard case .snapshots([]) = try await self.node.ask(.snapshots(label: ""), in: bucket.group) else {
            throw S3Error(.conflict, "BucketNotEmpty", "The bucket you tried to delete has snapshots.")
        }
        try await self.change { $0.drop(bucket.name, .files, $1) }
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
        if let bucket, self.mayRead(bucket) { return try await self.answer(.ok, [("location", "/\(bucket.name)")]) }
        guard self.mayManageBuckets else { throw S3Error.accessDenied }
        let name = self.request.bucket
        guard Self.isBucketName(name) else {
            throw S3Error(
                .badRequest, "InvalidBucketName",
                "The specified bucket is not valid: its name has 3 to 63 of a-z 0-9 . -, as a host's name has them.")
        }
        try await self.change { spaces, answer in
            spaces.create(name, .files) { outcome in
                if case .failure(let refusal) = outcome { answer(refusal) } else { answer(nil) }
            }
        }
        self.audit("CreateBucket \(name)")
        try await self.answer(.ok, [("location", "/\(name)")])
    }

    private func change(
        _ change: @escaping @Sendable (any SpaceDirectory, @escaping (SpaceRefusal?) -> Void) -> Void
    ) async throws {
        do { try await self.node.change(change) } catch let refusal as SpaceRefusal {
            switch refusal.kind {
            case .refused: throw S3Error(.conflict, "BucketAlreadyExists", "The space is not changed: \(refusal).")
            case .notInTime: throw S3Error.slowDown("\(refusal).")
            }
        }
    }

    /// - Parameter value: nil deletes it.
    func change(setting name: [UInt8], to value: [UInt8]?, of bucket: Bucket) async throws {
        _ = try await self.node.send(.setting(name: name, value: value), to: bucket.group)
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

    // MARK: Listing

    /// ListObjects, ListObjectsV2 and, as each object has one version, ListObjectVersions.
    func listObjects(in bucket: Bucket) async throws {
        let request = self.request
        let isSecond = request.value("list-type") == "2"
        let isVersions = request.has("versions")
        guard ["1", "2"].contains(request.value("list-type") ?? "1") else {
            throw S3Error.notImplemented("such list-type")
        }
        try S3Request.checkVersion(request.value("version-id-marker"))
        let isURL = request.value("encoding-type") == "url"
        if let type = request.value("encoding-type"), type != "url" {
            throw S3Error.invalidArgument("Invalid Encoding Method specified in Request.")
        }
        func shown(_ key: [UInt8]) -> [UInt8] {
            isURL ? Array(PercentEncoding.encode(key, keepingSlashes: true).utf8) : key
        }
        let limit = try request.number("max-keys", default: 1000, 0...1000)
        var listing = FilesQuery.Listing(
            prefix: request.bytes("prefix") ?? [], delimiter: request.bytes("delimiter") ?? [], limit: UInt32(limit))
        let marker = request.bytes(isSecond ? "start-after" : isVersions ? "key-marker" : "marker") ?? []
        listing.after = marker
        // An empty token is none, and is given back like any other.
        if isSecond, let token = request.value("continuation-token"), !token.isEmpty {
            guard let after = Self.continuation(token) else {
                throw S3Error.invalidArgument("The continuation token provided is incorrect.")
            }
            listing.after = after
        }
        guard
            case .page(let page) = try await self.node.ask(.list(listing, snapshot: bucket.snapshot), in: bucket.group)
        else {
            throw S3Error.internalError
        }
        let withOwner = !isSecond || request.value("fetch-owner") == "true"
        var document = XMLText()
        document.element(isVersions ? "ListVersionsResult" : "ListBucketResult", isRoot: true) {
            $0.element("Name", self.request.bucket)
            $0.element("Prefix", shown(listing.prefix))
            $0.element("MaxKeys", "\(limit)")
            if !listing.delimiter.isEmpty { $0.element("Delimiter", shown(listing.delimiter)) }
            if isURL { $0.element("EncodingType", "url") }
            $0.element("IsTruncated", "\(page.next != nil)")
            if isSecond {
                $0.element("KeyCount", "\(page.items.count)")
                if !marker.isEmpty { $0.element("StartAfter", shown(marker)) }
                if let token = request.value("continuation-token") { $0.element("ContinuationToken", token) }
                if let next = page.next { $0.element("NextContinuationToken", Self.token(next)) }
            } else {
                $0.element(isVersions ? "KeyMarker" : "Marker", shown(marker))
                if let next = page.next { $0.element(isVersions ? "NextKeyMarker" : "NextMarker", shown(next)) }
                if isVersions, page.next != nil { $0.element("NextVersionIdMarker", "null") }
            }
            for case .object(let key, let file) in page.items {
                $0.element(isVersions ? "Version" : "Contents") {
                    $0.element("Key", shown(key))
                    if isVersions {
                        $0.element("VersionId", "null")
                        $0.element("IsLatest", "true")
                    }
                    $0.element("LastModified", Timestamp(file.modified).iso)
                    $0.element("ETag", "\"\(file.tag)\"")
                    $0.element("Size", "\(file.size)")
                    if withOwner { Self.owner(&$0, "Owner") }
                    $0.element("StorageClass", "STANDARD")
                }
            }
            for case .commonPrefix(let prefix) in page.items {
                $0.element("CommonPrefixes") { $0.element("Prefix", shown(prefix)) }
            }
        }
        try await self.answer(document)
    }

    /// Opaque to clients: the key after which to go on.
    private static func token(_ key: [UInt8]) -> String { "k" + PercentEncoding.encode(key) }
    private static func continuation(_ token: String) -> [UInt8]? {
        token.removing(prefix: "k").map { PercentEncoding.decode($0.utf8) }
    }
}
