import Digests
import Glibc

/// Signs requests with AWS Signature Version 4. The signature does not cover the body.
package struct S3Signer: Sendable {
    private let accessKey: String
    private let secretKey: String

    package init(accessKey: String, secretKey: String) {
        self.accessKey = accessKey
        self.secretKey = secretKey
    }

    /// The request's line and fields, up to the value of its `content-length`.
    ///
    /// - Parameters:
    ///   - path: percent-encoded.
    ///   - subresource: the query, which is one name without a value, or empty.
    ///   - second: since 1970, by the server's clock.
    package func head(_ method: String, path: String, subresource: String, host: String, at second: Int) -> String {
        var second = second
        var parts = tm()
        gmtime_r(&second, &parts)
        func digits(_ number: Int32, _ count: Int) -> String {
            String(repeating: "0", count: max(0, count - "\(number)".count)) + "\(number)"
        }
        let day = digits(parts.tm_year + 1900, 4) + digits(parts.tm_mon + 1, 2) + digits(parts.tm_mday, 2)
        let date = "\(day)T\(digits(parts.tm_hour, 2))\(digits(parts.tm_min, 2))\(digits(parts.tm_sec, 2))Z"
        let scope = "\(day)/us-east-1/s3/aws4_request"
        let names = "host;x-amz-content-sha256;x-amz-date"
        let canonical = """
            \(method)
            \(path)
            \(subresource.isEmpty ? "" : subresource + "=")
            host:\(host)
            x-amz-content-sha256:UNSIGNED-PAYLOAD
            x-amz-date:\(date)

            \(names)
            UNSIGNED-PAYLOAD
            """
        let digest = Hexadecimal.encode(SHA256.digest(of: Array(canonical.utf8)))
        var key = Array("AWS4\(self.secretKey)".utf8)
        for part in scope.split(separator: "/") { key = HMACSHA256.code(of: Array(part.utf8), key: key) }
        let signature = Hexadecimal.encode(
            HMACSHA256.code(of: Array("AWS4-HMAC-SHA256\n\(date)\n\(scope)\n\(digest)".utf8), key: key))
        return """
            \(method) \(path)?\(subresource) HTTP/1.1\r
            host: \(host)\r
            x-amz-date: \(date)\r
            x-amz-content-sha256: UNSIGNED-PAYLOAD\r
            authorization: AWS4-HMAC-SHA256 Credential=\(self.accessKey)/\(scope), SignedHeaders=\(names), \
            Signature=\(signature)\r
            content-length:\u{20}
            """
    }
}
