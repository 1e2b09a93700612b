import Digests
import Testing

@testable import S3Server

extension S3Client {
    func unsigned(_ method: String, _ target: String, headers: [String: String] = [:], body: [UInt8] = []) async throws
        -> S3Answer
    {
        let lines = headers.map { "\($0.key): \($0.value)\r\n" }.joined()
        let head =
            "\(method) \(target) HTTP/1.1\r\nhost: here\r\nconnection: close\r\n\(lines)content-length: \(body.count)\r\n\r\n"
        return try Self.parse(try await self.exchange(Array(head.utf8) + body))
    }

    /// A PUT that must succeed.
    @discardableResult
    func store(_ target: String, _ text: String = "", headers: [String: String] = [:]) async throws -> S3Answer {
        let answer = try await self.send("PUT", target, headers: headers, body: Array(text.utf8))
        try #require(answer.status < 300, "\(answer.text)")
        return answer
    }
}

/// Valid documents, for tests to vary.
enum Sample {
    static let policy = """
        {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
        "Resource": "arn:aws:s3:::photos/open/*/*.jpg"}]}
        """
    static let versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    static let rule = """
        <Rule><ID>r</ID><Filter><And><Prefix>tmp/</Prefix><Tag><Key>a b</Key><Value>1</Value></Tag>\
        <ObjectSizeLessThan>9</ObjectSizeLessThan></And></Filter><Status>Enabled</Status>\
        <Expiration><Date>2020-01-01T00:00:00.000Z</Date></Expiration>\
        <NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays></NoncurrentVersionExpiration></Rule>
        """
    static let lifecycle = "<LifecycleConfiguration>\(Self.rule)</LifecycleConfiguration>"
    static let formType = "multipart/form-data; boundary=B"
    static let formPolicy = """
        {"expiration": "2999-01-01T00:00:00Z", "conditions": [{"bucket": "photos"}, ["starts-with", "$key", "up\\u002f"],
        ["starts-with", "$Content-Type", "image/"], ["content-length-range", 1, 100000], {"acl": "public-read"},
        ["starts-with", "$x-amz-credential", ""], ["starts-with", "$x-amz-date", ""], ["starts-with", "$x-amz-algorithm", ""]]}
        """

    static func form(_ file: [UInt8], _ changes: [String: String] = [:], policy: String = Self.formPolicy) -> [UInt8] {
        let (policy, scope) = (Base64.encode(Array(policy.utf8)), "20260101/us-east-1/s3/aws4_request")
        let signature = HMACSHA256.code(of: Array(policy.utf8), key: Signature.key(of: S3Client.secret, in: scope))
        let fields = [
            "key": "up/${filename}", "Content-Type": "image/png", "acl": "public-read", "policy": policy,
            "x-amz-algorithm": Signature.algorithm, "x-amz-credential": "\(S3Client.accessKey)/\(scope)",
            "x-amz-date": "20260101T000000Z", "x-amz-signature": Hexadecimal.encode(signature),
        ].merging(changes) { $1 }
        let part = "--B\r\nContent-Disposition: form-data; name="
        var text = fields.map { "\(part)\"\($0.key)\"\r\n\r\n\($0.value)\r\n" }.sorted().joined()
        text += "\(part)\"file\"; filename=\"C:\\cat.png\"\r\n\r\n"
        return Array(text.utf8) + file + Array("\r\n\(part)\"submit\"\r\n\r\nGo\r\n--B--\r\n".utf8)
    }
}
