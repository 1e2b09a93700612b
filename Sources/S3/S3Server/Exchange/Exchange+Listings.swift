import ByteText
import Chunks
import Files
import NIOHTTP1

/// What the listings of objects and of versions have in common.
private struct ListingRequest {
    var listing: FilesQuery.Listing
    private let bucket: String
    private let isURL: Bool

    init(_ request: S3Request, marker: String) throws(S3Error) {
        guard request.value("encoding-type") ?? "url" == "url" else {
            throw .invalidArgument("Invalid Encoding Method specified in Request.")
        }
        self.bucket = request.bucket
        self.isURL = request.has("encoding-type")
        self.listing = FilesQuery.Listing(
            prefix: request.bytes("prefix") ?? [], delimiter: request.bytes("delimiter") ?? [],
            after: request.bytes(marker) ?? [], limit: UInt32(try request.number("max-keys", default: 1000, 0...1000)))
    }

    func shown(_ key: [UInt8]) -> [UInt8] {
        self.isURL ? Array(PercentEncoding.encode(key, keepingSlashes: true).utf8) : key
    }

    func document(_ name: String, isTruncated: Bool, _ content: (inout XMLText) -> Void) -> XMLText {
        var document = XMLText()
        document.element(name, isRoot: true) {
            $0.element("Name", self.bucket)
            $0.element("Prefix", self.shown(self.listing.prefix))
            $0.element("MaxKeys", "\(self.listing.limit)")
            if !self.listing.delimiter.isEmpty { $0.element("Delimiter", self.shown(self.listing.delimiter)) }
            if self.isURL { $0.element("EncodingType", "url") }
            $0.element("IsTruncated", "\(isTruncated)")
            content(&$0)
        }
        return document
    }
}

extension Exchange {
    /// ListObjects and ListObjectsV2.
    func listObjects(in bucket: Bucket) async throws {
        let request = self.request
        guard ["1", "2"].contains(request.value("list-type") ?? "1") else {
            throw S3Error.notImplemented("such list-type")
        }
        let isSecond = request.value("list-type") == "2"
        var asked = try ListingRequest(request, marker: isSecond ? "start-after" : "marker")
        let marker = asked.shown(asked.listing.after)
        // An empty token is none, and is given back like any other.
        if isSecond, let token = request.value("continuation-token"), !token.isEmpty {
            guard let after = Self.continuation(token) else {
                throw S3Error.invalidArgument("The continuation token provided is incorrect.")
            }
            asked.listing.after = after
        }
        let page = try await self.page(asked.listing, of: bucket)
        let withOwner = !isSecond || request.value("fetch-owner") == "true"
        let document = asked.document("ListBucketResult", isTruncated: page.next != nil) {
            if isSecond {
                $0.element("KeyCount", "\(page.items.count)")
                if !marker.isEmpty { $0.element("StartAfter", marker) }
                if let token = request.value("continuation-token") { $0.element("ContinuationToken", token) }
                if let next = page.next { $0.element("NextContinuationToken", Self.token(next)) }
            } else {
                $0.element("Marker", marker)
                if let next = page.next { $0.element("NextMarker", asked.shown(next)) }
            }
            for case .object(let key, let file) in page.items {
                $0.element("Contents") {
                    $0.element("Key", asked.shown(key))
                    Self.describe(file, withOwner: withOwner, in: &$0)
                }
            }
            for case .commonPrefix(let prefix) in page.items {
                $0.element("CommonPrefixes") { $0.element("Prefix", asked.shown(prefix)) }
            }
        }
        try await self.answer(document)
    }

    func listVersions(in bucket: Bucket) async throws {
        let asked = try ListingRequest(self.request, marker: "key-marker")
        let marker = try S3Request.version(self.request.value("version-id-marker"))
        guard marker ?? .null == .null || !asked.listing.after.isEmpty else {
            throw S3Error.invalidArgument("A version-id marker cannot be specified without a key marker.")
        }
        let page = try await self.versionPage(asked.listing, after: marker, of: bucket)
        let document = asked.document("ListVersionsResult", isTruncated: page.next != nil) {
            $0.element("KeyMarker", asked.shown(asked.listing.after))
            $0.element("VersionIdMarker", marker?.description ?? "")
            if let next = page.next {
                $0.element("NextKeyMarker", asked.shown(next.key))
                $0.element("NextVersionIdMarker", "\(next.version ?? .null)")
            }
            for version in page.versions {
                $0.element(version.isDeleteMarker ? "DeleteMarker" : "Version") {
                    $0.element("Key", asked.shown(version.key))
                    $0.element("VersionId", "\(version.id)")
                    $0.element("IsLatest", "\(version.isLatest)")
                    guard version.isDeleteMarker else { return Self.describe(version.file, withOwner: true, in: &$0) }
                    $0.element("LastModified", Timestamp(version.file.modified).iso)
                    Self.owner(&$0, "Owner")
                }
            }
            for prefix in page.commonPrefixes {
                $0.element("CommonPrefixes") { $0.element("Prefix", asked.shown(prefix)) }
            }
        }
        try await self.answer(document)
    }

    private func page(_ listing: FilesQuery.Listing, of bucket: Bucket) async throws -> FilesReply.Page {
        guard case .page(let page) = try await self.ask(.list(listing, snapshot: bucket.snapshot), in: bucket) else {
            throw S3Error.internalError
        }
        return page
    }

    private func versionPage(_ listing: FilesQuery.Listing, after version: VersionID?, of bucket: Bucket) async throws
        -> VersionPage
    {
        if bucket.snapshot == 0 {
            let reply = try await Self.ifUnderstood {
                try await self.ask(.versions(listing, after: version), in: bucket)
            }
            if case .versions(let page)? = reply { return page }
        }
        return VersionPage(try await self.page(listing, of: bucket))
    }

    private static func describe(_ file: FileDescription, withOwner: Bool, in item: inout XMLText) {
        item.element("LastModified", Timestamp(file.modified).iso)
        item.element("ETag", "\"\(file.tag)\"")
        item.element("Size", "\(file.size)")
        if withOwner { Self.owner(&item, "Owner") }
        item.element("StorageClass", "STANDARD")
    }

    /// Opaque to clients: the key after which to go on.
    private static func token(_ key: [UInt8]) -> String { "k" + PercentEncoding.encode(key) }
    private static func continuation(_ token: String) -> [UInt8]? {
        token.removing(prefix: "k").map { PercentEncoding.decode($0.utf8) }
    }
}
