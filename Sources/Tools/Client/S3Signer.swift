import Digests
import Glibc

/// Signs requests with AWS Signature Version 4.
package struct S3Signer: Sendable {
    private let accessKey: String
    private let secretKey: String
    private let region: String
    private let token: String?

    package init(accessKey: String, secretKey: String, region: String = "us-east-1", token: String? = nil) {
        self.accessKey = accessKey
        self.secretKey = secretKey
        self.region = region
        self.token = token
    }

    /// The request's line and fields, up to the value of its `content-length`.
    ///
    /// - Parameters:
    ///   - path: percent-encoded.
    ///   - subresource: the query, which is one name without a value, or empty.
    ///   - second: since 1970, by the server's clock.
    package func head(_ method: String, path: String, subresource: String, host: String, at second: Int) -> String {
        self.head(
            method, path: path, query: subresource.isEmpty ? "" : subresource + "=", body: nil, host: host, at: second)
    }

    /// - Parameters:
    ///   - query: percent-encoded, and sorted by name.
    ///   - body: nil if the signature is not to cover it.
    package func head(_ method: String, path: String, query: String, body: [UInt8]?, host: String, at second: Int)
        -> String
    {
        var second = second
        var parts = tm()
        gmtime_r(&second, &parts)
        func digits(_ number: Int32, _ count: Int) -> String {
            String(repeating: "0", count: max(0, count - "\(number)".count)) + "\(number)"
        }
        let day = digits(parts.tm_year + 1900, 4) + digits(parts.tm_mon + 1, 2) + digits(parts.tm_mday, 2)
        let date = "\(day)T\(digits(parts.tm_hour, 2))\(digits(parts.tm_min, 2))\(digits(parts.tm_sec, 2))Z"
        let scope = "\(day)/\(self.region)/s3/aws4_request"
        let payload = body.map { Hexadecimal.encode(SHA256.digest(of: $0)) } ?? "UNSIGNED-PAYLOAD"
        var fields = [("host", host), ("x-amz-content-sha256", payload), ("x-amz-date", date)]
        if let token { fields.append(("x-amz-security-token", token)) }
        let names = fields.map { $0.0 }.joined(separator: ";")
        let canonical = [method, path, query, fields.map { "\($0):\($1)\n" }.joined(), names, payload]
        let digest = Hexadecimal.encode(SHA256.digest(of: Array(canonical.joined(separator: "\n").utf8)))
        var key = Array("AWS4\(self.secretKey)".utf8)
        for part in scope.split(separator: "/") { key = HMACSHA256.code(of: Array(part.utf8), key: key) }
        let signature = Hexadecimal.encode(
            HMACSHA256.code(of: Array("AWS4-HMAC-SHA256\n\(date)\n\(scope)\n\(digest)".utf8), key: key))
        return """
            \(method) \(path)\(query.isEmpty ? "" : "?" + query) HTTP/1.1\r
            \(fields.map { "\($0): \($1)\r\n" }.joined())\
            authorization: AWS4-HMAC-SHA256 Credential=\(self.accessKey)/\(scope), SignedHeaders=\(names), \
            Signature=\(signature)\r
            content-length:\u{20}
            """
    }
}
