import BackupFormat
import ByteText
import Client

/// A place in an S3 bucket, and how to reach it. Only the environment is consulted, and there is no default endpoint.
struct S3Settings: Codable, Sendable {
    var bucket: String
    /// Empty, or ends with a slash.
    var prefix: String
    /// The `Host` field.
    var authority: String
    var host: String
    var port: Int
    /// The certificates to trust. Nil for plain HTTP.
    var trustFile: String?
    var region: String
    var accessKey: String
    var secretKey: String
    var token: String?

    /// - Parameter path: `bucket/prefix`.
    init(_ path: String, environment: [String: String]) throws(BackupError) {
        func value(_ names: String...) -> String? {
            names.compactMap { environment[$0]?.trimmed }.first { !$0.isEmpty }
        }
        let parts = path.fields("/")
        guard let bucket = parts.first, !parts.contains("."), !parts.contains(".."),
            bucket.utf8.allSatisfy({ $0.isLetter || $0.isDigit || ".-_".utf8.contains($0) })
        else { throw BackupError("an S3 target has the form s3://bucket/prefix") }
        guard let url = value("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"), let accessKey = value("AWS_ACCESS_KEY_ID"),
            let secretKey = value("AWS_SECRET_ACCESS_KEY")
        else {
            throw BackupError(
                "an S3 target needs AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment")
        }
        let secure = url.removing(prefix: "https://")
        guard let rest = (secure ?? url.removing(prefix: "http://"))?.fields("/"), rest.count == 1,
            rest[0].cut(at: "@") == nil,
            let address = HostPort(rest[0]) ?? HostPort("\(rest[0]):\(secure == nil ? 80 : 443)")
        else { throw BackupError("AWS_ENDPOINT_URL has the form https://HOST or http://HOST:PORT") }
        self.bucket = bucket
        self.prefix = parts.dropFirst().map { $0 + "/" }.joined()
        self.authority = rest[0]
        self.host = address.host
        self.port = address.port
        self.trustFile = secure == nil ? nil : value("AWS_CA_BUNDLE") ?? "/etc/ssl/certs/ca-certificates.crt"
        self.region = value("AWS_REGION", "AWS_DEFAULT_REGION") ?? "us-east-1"
        self.accessKey = accessKey
        self.secretKey = secretKey
        self.token = value("AWS_SESSION_TOKEN")
        guard ![self.region, accessKey, self.token ?? ""].contains(where: \.hasControlCharacters) else {
            throw BackupError("an AWS variable holds a control character")
        }
    }
}
