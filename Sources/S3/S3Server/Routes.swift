import ByteText
import NIOHTTP1

/// What a request asks for.
enum Operation: Equatable {
    case listBuckets
    case createBucket, headBucket, deleteBucket
    case listObjects, listVersions, listUploads, deleteObjects, mount
    case getBucketACL, putBucketACL, getPolicy, putPolicy, deletePolicy
    case getLifecycle, putLifecycle, deleteLifecycle, getVersioning, putVersioning
    case getEncryption, putEncryption
    case getCORS, putCORS, deleteCORS, getBucketTags, putBucketTags, deleteBucketTags
    /// Of a setting that no bucket has here: the error that says so.
    case getAbsentSetting(code: String, message: String)
    case deleteAbsentSetting
    /// Of a setting that is always off: the name of its document.
    case getDefaultSetting(String)
    case getObject, putObject, copyObject, deleteObject, describeObject
    case getObjectACL, putObjectACL, getObjectTags, putObjectTags, deleteObjectTags
    case beginUpload, putPart, copyPart, listParts, completeUpload, abortUpload
}

/// One call of S3 that this server carries out, with everything that a request for it may say.
///
/// S3 tells its calls apart by query parameters and headers, and gains new ones every year. A server that ignored those it does
/// not know would take a rename for a PUT of nothing, and the deletion of a bucket's setting for that of the bucket. So a request
/// matches a route only if the route knows all of it.
struct Route {
    enum Target { case service, bucket, object }

    let operation: Operation
    let method: HTTPMethod
    let target: Target
    /// Query parameters that have to be there, and those that may be.
    let selectors: [String]
    let parameters: [String]
    /// Those of `changesMeaning` that it honours.
    let headers: [String]

    private init(
        _ operation: Operation, _ method: HTTPMethod, _ target: Target, _ selectors: [String] = [],
        parameters: [String] = [], headers: [String] = []
    ) {
        self.operation = operation
        self.method = method
        self.target = target
        self.selectors = selectors
        self.parameters = parameters
        self.headers = headers
    }

    // MARK: The table

    private static let all: [Route] = Self.ofBuckets + Self.ofSettings + Self.ofObjects
    static let knownParameters = Set(Self.ofObjects.flatMap { $0.selectors + $0.parameters })

    private static let ofBuckets = [
        Route(
            .listBuckets, .GET, .service, parameters: ["max-buckets", "prefix", "continuation-token", "bucket-region"]),
        Route(.createBucket, .PUT, .bucket, headers: ["x-amz-bucket-object-lock-enabled"] + Self.checksums),
        Route(.headBucket, .HEAD, .bucket),
        Route(.deleteBucket, .DELETE, .bucket),
        Route(.listObjects, .GET, .bucket, parameters: Self.listing + ["marker"]),
        Route(
            .listObjects, .GET, .bucket, ["list-type"],
            parameters: Self.listing + ["continuation-token", "start-after", "marker"]),
        Route(
            .listVersions, .GET, .bucket, ["versions"], parameters: Self.listing + ["key-marker", "version-id-marker"]),
        Route(
            .listUploads, .GET, .bucket, ["uploads"],
            parameters: ["prefix", "delimiter", "encoding-type", "max-uploads", "key-marker", "upload-id-marker"]),
        Route(.deleteObjects, .POST, .bucket, ["delete"], headers: Self.checksums),
        Route(.mount, .POST, .bucket, ["mount"]),
        Route(.getBucketACL, .GET, .bucket, ["acl"]),
        Route(.putBucketACL, .PUT, .bucket, ["acl"], headers: Self.checksums),
        Route(.getPolicy, .GET, .bucket, ["policy"]),
        Route(
            .putPolicy, .PUT, .bucket, ["policy"], headers: Self.checksums + ["x-amz-confirm-remove-self-bucket-access"]
        ),
        Route(.deletePolicy, .DELETE, .bucket, ["policy"]),
        // MinIO's clients ask for the time of the last change too, and do without it.
        Route(.getLifecycle, .GET, .bucket, ["lifecycle"], parameters: ["withUpdatedAt"]),
        Route(
            .putLifecycle, .PUT, .bucket, ["lifecycle"],
            headers: Self.checksums + ["x-amz-transition-default-minimum-object-size"]),
        Route(.deleteLifecycle, .DELETE, .bucket, ["lifecycle"]),
        Route(.getVersioning, .GET, .bucket, ["versioning"]),
        Route(.putVersioning, .PUT, .bucket, ["versioning"], headers: Self.checksums),
        Route(.getEncryption, .GET, .bucket, ["encryption"]),
        Route(.putEncryption, .PUT, .bucket, ["encryption"], headers: Self.checksums),
        Route(.deleteAbsentSetting, .DELETE, .bucket, ["encryption"]),
        Route(.getCORS, .GET, .bucket, ["cors"]),
        Route(.putCORS, .PUT, .bucket, ["cors"], headers: Self.checksums),
        Route(.deleteCORS, .DELETE, .bucket, ["cors"]),
        Route(.getBucketTags, .GET, .bucket, ["tagging"]),
        Route(.putBucketTags, .PUT, .bucket, ["tagging"], headers: Self.checksums),
        Route(.deleteBucketTags, .DELETE, .bucket, ["tagging"]),
    ]

    private static let ofSettings: [Route] =
        Self.absentSettings.flatMap { name, code, message in
            [
                Route(.getAbsentSetting(code: code, message: message), .GET, .bucket, [name]),
                Route(.deleteAbsentSetting, .DELETE, .bucket, [name]),
            ]
        } + Self.defaultSettings.map { name, document in Route(.getDefaultSetting(document), .GET, .bucket, [name]) }

    static let putObject = Route(
        .putObject, .PUT, .object, headers: Self.writeConditions + Self.checksums + Self.encryption)

    private static let ofObjects = [
        Route(.getObject, .GET, .object, parameters: Self.reading, headers: Self.readConditions + ["if-range"]),
        Route(.getObject, .HEAD, .object, parameters: Self.reading, headers: Self.readConditions + ["if-range"]),
        Self.putObject,
        Route(.copyObject, .PUT, .object, headers: Self.writeConditions + Self.copying + Self.encryption),
        Route(.deleteObject, .DELETE, .object, parameters: ["versionId"], headers: Self.writeConditions),
        Route(
            .describeObject, .GET, .object, ["attributes"], parameters: ["versionId"],
            headers: ["x-amz-object-attributes", "x-amz-max-parts", "x-amz-part-number-marker"] + Self.readConditions),
        Route(.getObjectACL, .GET, .object, ["acl"], parameters: ["versionId"]),
        Route(.putObjectACL, .PUT, .object, ["acl"], parameters: ["versionId"], headers: Self.checksums),
        Route(.getObjectTags, .GET, .object, ["tagging"], parameters: ["versionId"]),
        Route(.putObjectTags, .PUT, .object, ["tagging"], parameters: ["versionId"], headers: Self.checksums),
        Route(.deleteObjectTags, .DELETE, .object, ["tagging"], parameters: ["versionId"]),
        Route(.beginUpload, .POST, .object, ["uploads"], headers: Self.encryption),
        Route(.putPart, .PUT, .object, ["uploadId", "partNumber"], headers: Self.checksums),
        Route(
            .copyPart, .PUT, .object, ["uploadId", "partNumber"], headers: Self.copying + ["x-amz-copy-source-range"]),
        Route(
            .listParts, .GET, .object, ["uploadId"], parameters: ["max-parts", "part-number-marker", "encoding-type"]),
        Route(
            .completeUpload, .POST, .object, ["uploadId"],
            headers: Self.writeConditions + Self.checksums + ["x-amz-mp-object-size"]),
        Route(.abortUpload, .DELETE, .object, ["uploadId"]),
    ]

    /// The last two are hints of MinIO's and Ceph's clients, which S3 ignores too.
    private static let listing = [
        "prefix", "delimiter", "encoding-type", "max-keys", "fetch-owner", "metadata", "allow-unordered",
    ]
    private static let reading = ["versionId", "partNumber"] + Self.overridableHeaders.map { "response-\($0)" }
    /// Of an answer, by a parameter `response-NAME`.
    static let overridableHeaders = [
        "content-type", "content-language", "expires", "cache-control", "content-disposition", "content-encoding",
    ]

    private static let writeConditions = ["if-match", "if-none-match"]
    private static let readConditions = Self.writeConditions + ["if-modified-since", "if-unmodified-since"]
    private static let checksums = ChecksumAlgorithm.allCases.map(\.header) + ["x-amz-trailer"]
    private static let encryption = [Exchange.encryptionHeader]
    private static let copying =
        ["x-amz-copy-source", "x-amz-source-expected-bucket-owner"]
        + Self.readConditions.map { "x-amz-copy-source-\($0)" }

    private static let absentSettings = [
        ("website", "NoSuchWebsiteConfiguration", "The specified bucket does not have a website configuration."),
        (
            "object-lock", "ObjectLockConfigurationNotFoundError",
            "Object Lock configuration does not exist for this bucket."
        ),
        ("replication", "ReplicationConfigurationNotFoundError", "The replication configuration was not found."),
        (
            "publicAccessBlock", "NoSuchPublicAccessBlockConfiguration",
            "The public access block configuration was not found."
        ),
        ("ownershipControls", "OwnershipControlsNotFoundError", "The bucket ownership controls were not found."),
    ]
    private static let defaultSettings = [
        ("location", "LocationConstraint"),
        ("logging", "BucketLoggingStatus"), ("notification", "NotificationConfiguration"),
        ("accelerate", "AccelerateConfiguration"), ("requestPayment", "RequestPaymentConfiguration"),
    ]

    /// Taken with any call. They sign the request, describe the client or a new object, or concern what is not there (payment,
    /// storage classes, locks to bypass). Clients send some of them with every request of a transfer.
    private static let commonHeaders: Set<String> = [
        "x-amz-date", "x-amz-content-sha256", "x-amz-decoded-content-length", "x-amz-security-token",
        "x-amz-expected-bucket-owner", "x-amz-user-agent", "x-amz-api-version", "x-amz-te", "x-amz-request-payer",
        "x-amz-acl", "x-amz-object-ownership", "x-amz-storage-class", "x-amz-mfa", "x-amz-bypass-governance-retention",
        "x-amz-optional-object-attributes", "x-amz-tagging", "x-amz-website-redirect-location",
        "x-amz-metadata-directive", "x-amz-tagging-directive", "x-amz-object-annotation-directive",
        "x-amz-checksum-mode", "x-amz-checksum-algorithm", "x-amz-checksum-type", "x-amz-sdk-checksum-algorithm",
    ]

    // MARK: Matching

    /// - Parameter header: in lower case.
    private static func changesMeaning(_ header: String) -> Bool {
        guard header.hasPrefix("x-amz-") else { return header.hasPrefix("if-") || header == "content-range" }
        return !header.hasPrefix("x-amz-meta-") && !Self.commonHeaders.contains(header)
    }

    /// - Throws: 501, which names what is not understood.
    static func operation(of request: S3Request) throws(S3Error) -> Operation {
        let target: Target = !request.key.isEmpty ? .object : request.bucket.isEmpty ? .service : .bucket
        let names = request.parameters
        guard Set(names).count == names.count else { throw .invalidArgument("A query parameter is given twice.") }
        let isCopy = request.header("x-amz-copy-source") != nil
        let routes = Self.all.filter { route in
            route.method == request.method && route.target == target && route.selectors.allSatisfy(names.contains)
                && names.allSatisfy { route.selectors.contains($0) || route.parameters.contains($0) }
        }
        guard let route = routes.first(where: { $0.headers.contains("x-amz-copy-source") == isCopy }) ?? routes.first
        else {
            let query = names.isEmpty ? "" : " ?" + names.joined(separator: "&").prefix(200)
            throw .notImplemented(
                "call \(request.method.rawValue)\(query) for \(target == .object ? "an" : "a") \(target)")
        }
        try route.checkHeaders(of: request)
        return route.operation
    }

    func checkHeaders(of request: S3Request) throws(S3Error) {
        for (name, _) in request.headers {
            let name = name.lowercased()
            guard !Self.changesMeaning(name) || self.headers.contains(name) else {
                throw .notImplemented("\(Self.feature(of: name)) for this call")
            }
        }
    }

    private static func feature(of header: String) -> String {
        let features = [
            ("server-side-encryption", "encryption by the server"), ("object-lock", "object lock"),
            ("x-amz-grant-", "grants other than canned ACLs"),
        ]
        return features.first { header.contains($0.0) }.map { "\($0.1) (\(header))" } ?? "header \(header)"
    }
}
