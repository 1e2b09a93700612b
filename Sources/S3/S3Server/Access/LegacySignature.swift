import ByteText
import Digests
import NIOHTTP1

/// AWS Signature Version 2 in a presigned URL, which boto3 makes by default.
struct LegacySignature: RequestSignature {
    let accessKey: String
    let payload: String
    private let expires: String
    private let signature: String

    /// Headers that it signs, and that boto3 repeats in the query.
    static let contentHeaders = ["content-md5", "content-type"]
    static let parameters = ["AWSAccessKeyId", "Expires", "Signature"] + Self.contentHeaders

    /// S3 lists the parameters that are signed. This lists those that are not, so nobody can turn a link into a call that S3's list
    /// lacks, such as `?mount`.
    private static let unsigned: Set<String> = [
        "prefix", "delimiter", "encoding-type", "max-keys", "marker", "list-type", "continuation-token", "start-after",
        "fetch-owner", "key-marker", "version-id-marker", "upload-id-marker", "max-uploads", "max-parts",
        "part-number-marker",
    ]

    init(_ request: S3Request, now: Timestamp) throws(S3Error) {
        guard let accessKey = request.value("AWSAccessKeyId"), let signature = request.value("Signature"),
            let expires = request.value("Expires"), let deadline = Int64(expires)
        else { throw .accessDenied("A presigned URL needs the parameters AWSAccessKeyId, Signature and Expires.") }
        guard now.seconds <= deadline else { throw .accessDenied("Request has expired: it is \(now.iso).") }
        // Values are signed without escaping. A link to one version could hide its last parameter, and show the current version.
        guard !request.query.contains(where: { $0.value.firstRange(of: "&versionId=".utf8) != nil }) else {
            throw .signatureMismatch
        }
        self.accessKey = accessKey
        self.signature = signature
        self.expires = expires
        self.payload = request.header("x-amz-content-sha256") ?? Payload.unsigned
    }

    func verify(_ request: S3Request, secret: String) throws(S3Error) -> ChunkSignatures? {
        var lines = [request.method.rawValue] + Self.contentHeaders.map { request.header($0) ?? "" } + [self.expires]
        for name in Set(request.headers.map { $0.name.lowercased() }).sorted() where name.hasPrefix("x-amz-") {
            lines.append("\(name):\(request.headers[name].map(\.trimmed).joined(separator: ","))")
        }
        let head = Array((lines.joined(separator: "\n") + "\n").utf8)
        guard Self.resources(of: request).contains(where: { Self.matches(self.signature, head + $0, secret: secret) })
        else { throw .signatureMismatch }
        return nil
    }

    /// The spellings of what the request is for. Clients name a bucket with or without a slash.
    private static func resources(of request: S3Request) -> [[UInt8]] {
        let bucket = "/" + PercentEncoding.encode(request.bucket.utf8)
        let path = bucket + "/" + PercentEncoding.encode(request.key, keepingSlashes: true)
        let items = request.parameters.filter { !Self.unsigned.contains($0) }.sorted().map { name -> [UInt8] in
            let value = request.bytes(name) ?? []
            return value.isEmpty ? Array(name.utf8) : Array("\(name)=".utf8) + value
        }
        let query = items.isEmpty ? [] : Array("?".utf8) + Array(items.joined(separator: "&".utf8))
        return (request.key.isEmpty ? [path, bucket] : [path]).map { Array($0.utf8) + query }
    }

    /// Whether `signature` is the message's HMAC-SHA1 (RFC 2104), in base64.
    static func matches(_ signature: String, _ message: [UInt8], secret: String) -> Bool {
        let blockBytes = 64
        var key = secret.utf8.count > blockBytes ? StreamingDigest.of(secret.utf8, .sha1) : Array(secret.utf8)
        key += repeatElement(0, count: blockBytes - key.count)
        func digest(pad: UInt8, _ bytes: [UInt8]) -> [UInt8] { StreamingDigest.of(key.map { $0 ^ pad } + bytes, .sha1) }
        return areEqualInConstantTime(Base64.encode(digest(pad: 0x5c, digest(pad: 0x36, message))).utf8, signature.utf8)
    }
}
