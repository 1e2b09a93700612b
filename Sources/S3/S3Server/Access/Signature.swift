import ByteText
import Digests
import NIOHTTP1

/// A request's claim to come from the holder of a key.
protocol RequestSignature {
    var accessKey: String { get }
    /// What the client says of the body: its SHA-256, or how it comes.
    var payload: String { get }
    /// - Returns: how the chunks of the body are signed, if they can be.
    func verify(_ request: S3Request, secret: String) throws(S3Error) -> ChunkSignatures?
}

/// AWS Signature Version 4, in the `Authorization` header or in the query of a presigned URL.
struct Signature: RequestSignature {
    let accessKey: String
    /// Day, region, service and "aws4_request".
    private let scope: String
    private let signedHeaders: [String]
    private let signature: String
    private let timestamp: String
    private let isInQuery: Bool
    let payload: String

    static let algorithm = "AWS4-HMAC-SHA256"
    private static let maxSkew: Int64 = 15 * 60
    private static let maxExpiry = 7 * 24 * 3600

    /// Nil for a request without a signature.
    init?(_ request: S3Request, now: Timestamp) throws(S3Error) {
        var credential: String?
        var headers: String?
        var signature: String?
        var timestamp: String?
        if let authorization = request.header("authorization") {
            self.isInQuery = false
            guard let fields = authorization.removing(prefix: Self.algorithm) else {
                throw .invalidRequest(
                    "The authorization mechanism you have provided is not supported. Please use \(Self.algorithm).")
            }
            for field in fields.fields(",") {
                guard let (name, value) = field.trimmed.cut(at: "=") else { continue }
                switch name {
                case "Credential": credential = value
                case "SignedHeaders": headers = value
                case "Signature": signature = value
                default: break
                }
            }
            timestamp = request.header("x-amz-date")
            if timestamp == nil { timestamp = request.header("date").flatMap { Timestamp(http: $0)?.compact } }
        } else if request.has("X-Amz-Signature") {
            self.isInQuery = true
            guard request.value("X-Amz-Algorithm") == Self.algorithm else {
                throw S3Error(
                    .badRequest, "AuthorizationQueryParametersError",
                    "X-Amz-Algorithm only supports \"\(Self.algorithm)\".")
            }
            credential = request.value("X-Amz-Credential")
            headers = request.value("X-Amz-SignedHeaders")
            signature = request.value("X-Amz-Signature")
            timestamp = request.value("X-Amz-Date")
        } else {
            return nil
        }
        guard let credential, let headers, let signature, let timestamp, let signedAt = Timestamp(compact: timestamp),
            let (accessKey, scope) = credential.cut(at: "/"), accessKey.utf8.allSatisfy({ $0 < 0x80 })
        else {
            throw S3Error(
                .badRequest, "AuthorizationHeaderMalformed",
                "The signature lacks its credential, signed headers, value or date.")
        }
        self.accessKey = accessKey
        self.scope = scope
        guard Self.isScope(scope, of: timestamp) else {
            throw S3Error(
                .badRequest, "AuthorizationHeaderMalformed",
                "The credential's scope is to be DATE/REGION/s3/aws4_request.")
        }
        self.signedHeaders = headers.fields(";").map { $0.lowercased() }
        self.signature = signature
        self.timestamp = timestamp
        if self.isInQuery {
            guard let expires = request.value("X-Amz-Expires").flatMap({ Int($0) }),
                (1...Self.maxExpiry).contains(expires)
            else {
                throw S3Error(
                    .badRequest, "AuthorizationQueryParametersError",
                    "X-Amz-Expires must be a number from 1 to \(Self.maxExpiry).")
            }
            guard signedAt.seconds + Int64(expires) >= now.seconds, signedAt.seconds <= now.seconds + Self.maxSkew
            else {
                throw S3Error(
                    .forbidden, "AccessDenied",
                    "Request has expired, or is not valid yet: it was signed at \(signedAt.iso) for \(expires) s, and it is \(now.iso)."
                )
            }
        } else {
            guard abs(signedAt.seconds - now.seconds) <= Self.maxSkew else {
                throw S3Error(
                    .forbidden, "RequestTimeTooSkewed",
                    "The difference between the request time and the current time is too large: the request says \(signedAt.iso), and it is \(now.iso) here."
                )
            }
        }
        try Self.checkCoverage(of: request, by: self.signedHeaders)
        // Who leaves it out has signed the digest of an empty body, as curl does.
        self.payload =
            request.header("x-amz-content-sha256") ?? (self.isInQuery ? Payload.unsigned : Self.sha256(""))
    }

    /// Else whoever holds a presigned URL could add a header that turns its PUT into a copy of any object.
    private static func checkCoverage(of request: S3Request, by signed: [String]) throws(S3Error) {
        // The body's digest has a line of its own in what is signed.
        let names = request.sentHeaders.map { $0.name.lowercased() }
            .filter { $0.hasPrefix("x-amz-") && $0 != "x-amz-content-sha256" }
        let unsigned = (["host"] + names).filter { name in !signed.contains { $0.hasSameBytes(as: name) } }
        guard unsigned.isEmpty else {
            throw S3Error(
                .forbidden, "AccessDenied",
                "There were headers present in the request which were not signed: \(unsigned.joined(separator: ", ")).")
        }
    }

    static func isScope(_ scope: String, of timestamp: String) -> Bool {
        let parts = scope.fields("/", keepingEmpty: true)
        return parts.count == 4 && parts[3] == "aws4_request" && timestamp.hasPrefix(parts[0]) && parts[0].count == 8
    }

    static func key(of secret: String, in scope: String) -> [UInt8] {
        scope.fields("/").reduce(Array("AWS4\(secret)".utf8)) { HMACSHA256.code(of: Array($1.utf8), key: $0) }
    }

    static func matches(_ signature: String, _ text: String, key: [UInt8]) -> Bool {
        areEqualInConstantTime(Hexadecimal.encode(HMACSHA256.code(of: Array(text.utf8), key: key)).utf8, signature.utf8)
    }

    func verify(_ request: S3Request, secret: String) throws(S3Error) -> ChunkSignatures? {
        let key = Self.key(of: secret, in: self.scope)
        let text = [Self.algorithm, self.timestamp, self.scope, Self.sha256(self.canonical(request))].joined(
            separator: "\n")
        guard Self.matches(self.signature, text, key: key) else { throw .signatureMismatch }
        return ChunkSignatures(key: key, timestamp: self.timestamp, scope: self.scope, previous: self.signature)
    }

    static func sha256(_ text: String) -> String { Hexadecimal.encode(StreamingDigest.of(text.utf8, .sha256)) }

    private func canonical(_ request: S3Request) -> String {
        let query = request.query.filter { !self.isInQuery || $0.name != "X-Amz-Signature" }
            .map { (PercentEncoding.encode($0.name.utf8), PercentEncoding.encode($0.value)) }
            .sorted { ($0.0, $0.1) < ($1.0, $1.1) }
            .map { "\($0.0)=\($0.1)" }.joined(separator: "&")
        var lines = [request.method.rawValue, PercentEncoding.encode(request.path, keepingSlashes: true), query]
        for name in self.signedHeaders {
            let values = request.sentHeaders[name].map { $0.fields(" ").joined(separator: " ") }
            lines.append("\(name):\(values.joined(separator: ","))")
        }
        lines += ["", self.signedHeaders.joined(separator: ";"), self.payload]
        return lines.joined(separator: "\n")
    }
}

/// Each chunk of a signed stream is signed together with the signature of the one before it.
struct ChunkSignatures {
    private let key: [UInt8]
    private let timestamp: String
    private let scope: String
    private var previous: String

    private static let emptyDigest = Signature.sha256("")

    init(key: [UInt8], timestamp: String, scope: String, previous: String) {
        self.key = key
        self.timestamp = timestamp
        self.scope = scope
        self.previous = previous
    }

    private mutating func check(_ signature: String, _ lines: [String]) throws(S3Error) {
        guard Signature.matches(signature, lines.joined(separator: "\n"), key: self.key) else {
            throw S3Error(.forbidden, "SignatureDoesNotMatch", "The signature of a chunk does not match its contents.")
        }
        self.previous = signature
    }

    mutating func checkChunk(_ signature: String, sha256: [UInt8]) throws(S3Error) {
        let digest = Hexadecimal.encode(sha256)
        try self.check(
            signature,
            ["AWS4-HMAC-SHA256-PAYLOAD", self.timestamp, self.scope, self.previous, Self.emptyDigest, digest])
    }

    /// - Parameter trailer: lines `name:value`, each with its line feed.
    mutating func checkTrailer(_ signature: String, _ trailer: String) throws(S3Error) {
        try self.check(
            signature,
            ["AWS4-HMAC-SHA256-TRAILER", self.timestamp, self.scope, self.previous, Signature.sha256(trailer)])
    }
}
