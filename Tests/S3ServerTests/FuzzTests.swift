import Digests
import Fuzzing
import NIOHTTP1
import Testing

@testable import S3Server

extension Fuzzer {
    /// Of a header or a parameter.
    fileprivate mutating func value() -> String {
        self.pick([
            "", "0", "1", "-1", "7", "10000", "65536", "4294967296", "9223372036854775807", "9223372036854775808",
            "18446744073709551615", "18446744073709551616", "99999999999999999999999", "a", "/", "*", "url", "\"",
            "é",
            "bytes=0-", "bytes=-0", "bytes=-5", "bytes=5-2", "bytes=0-18446744073709551615",
            "bytes=-18446744073709551615",
            "bytes=18446744073709551615-", "a=1&b", "photos/a", "/photos/a", "photos/", "/",
            "Thu, 17 Dec 2026 19:20:40 GMT",
            "AAAAAA==", "crc32", "x-amz-checksum-crc32", "REPLACE", "FULL_OBJECT", "ENABLED", "null",
            "100-continue",
            String(repeating: "x", count: 3000),
        ])
    }
}

private let documents = [
    "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>&quot;0&quot;</ETag></Part></CompleteMultipartUpload>",
    "<Delete><Object><Key>a</Key></Object><Object><Key>b</Key></Object><Quiet>true</Quiet></Delete>",
    "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>",
    "<Tagging><TagSet><Tag><Key>a</Key><Value>&#65;</Value></Tag></TagSet></Tagging>",
    "<?xml version=\"1.0\"?><!-- --><a:b c='>'><![CDATA[x]]><d/></a:b>",
    "5;chunk-signature=0\r\nhello\r\n0\r\nx-amz-checksum-crc32:NhCmhg==\r\n\r\n",
].map { Array($0.utf8) }

/// The parsers, without a connection.
@Suite struct S3ParserFuzzTests {
    @Test func noInputTraps() {
        for var chance in FuzzInputs("S3 documents and heads", quick: 3000) {
            let bytes = chance.damage(chance.pick(documents))
            _ = (try? XMLElement(parsing: bytes)).flatMap { try? Tags($0) }
            _ = (try? XMLElement(parsing: bytes)).flatMap { try? CORSRules($0) }
            _ = (try? XMLElement(parsing: bytes)).flatMap { try? Deletions($0) }
            let request = Self.parseHead(&chance)
            _ = (try? XMLElement(parsing: bytes)).flatMap { try? UploadCompletion(request, $0) }?.tag
            var decoder = ChunkedDecoder(signatures: nil)
            var (out, rest) = ([UInt8](), bytes[...])
            while !rest.isEmpty {
                let piece = rest.prefix(1 + chance.below(9))
                rest = rest.dropFirst(piece.count)
                guard (try? piece.withUnsafeBytes { try decoder.decode($0, into: &out) }) != nil else { break }
            }
            #expect(out.count <= bytes.count)
            let text = String(decoding: chance.damage(Array(chance.value().utf8)), as: UTF8.self)
            _ = S3Request.range(text)
            _ = (Timestamp(http: text), Timestamp(compact: text), Base64.decode(text), Tags(query: text))
            let sizes = String(decoding: chance.damage(Array("5242880x3,1000".utf8)), as: UTF8.self)
            _ = UploadedParts.place(of: chance.below(9), in: sizes)
            var document = XMLText()
            UploadedParts.describe(
                ObjectMetadata(Array("\(ObjectMetadata.parts):\(sizes)\n".utf8)), after: chance.below(9), limit: 10,
                in: &document)
        }
    }

    private static func parseHead(_ chance: inout Fuzzer) -> S3Request {
        func damaged(_ text: String) -> String {
            chance.below(3) > 0 ? text : String(decoding: chance.damage(Array(text.utf8)), as: UTF8.self)
        }
        let credential = "KEY/20261217/us-east-1/s3/aws4_request"
        let uri = damaged(
            "/photos/a?uploadId=1&x-amz-meta-a=b&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=\(credential)"
                + "&X-Amz-Date=20261217T192040Z&X-Amz-Expires=60&X-Amz-SignedHeaders=host&X-Amz-Signature=00")
        var headers = HTTPHeaders([("host", damaged("photos_Monday.s3.test:7301"))])
        if chance.seed % 2 == 0 {
            let fields = "AWS4-HMAC-SHA256 Credential=\(credential), SignedHeaders=host;x-amz-date, Signature=00"
            headers.add(contentsOf: [("authorization", damaged(fields)), ("x-amz-date", damaged("20261217T192040Z"))])
        }
        var request = S3Request(HTTPRequestHead(version: .http1_1, method: .POST, uri: uri, headers: headers), id: "")
        request.locate(under: chance.pick([nil, "s3.test"])) { _ in true }
        try? request.adoptQueryHeaders()
        _ = try? Route.operation(of: request)
        let signature = try? Signature(request, now: Timestamp(compact: "20261217T192040Z")!)
        #expect((try? signature?.verify(request, secret: "secret")) == nil, "seed \(chance.seed)")
        return request
    }
}

/// Requests that are signed as they should be, and ask for anything: no answer is a fault of the server.
@Suite struct S3RequestFuzzTests {
    @Test func noRequestBreaksTheServer() async throws {
        let items = [
            "uploads", "uploadId", "partNumber", "tagging", "cors", "acl", "delete", "list-type", "prefix", "delimiter",
            "marker", "start-after", "continuation-token", "max-keys", "max-parts", "max-uploads", "key-marker",
            "upload-id-marker", "part-number-marker", "encoding-type", "versionId", "versions", "attributes",
            "location",
            "response-content-type", "max-buckets", "select", "fetch-owner", "x-amz-copy-source", "x-amz-meta-b",
        ]
        let headers = [
            "range", "if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "content-md5",
            "x-amz-copy-source", "x-amz-copy-source-range", "x-amz-metadata-directive", "x-amz-checksum-crc32",
            "x-amz-checksum-algorithm", "x-amz-checksum-type", "x-amz-trailer", "x-amz-decoded-content-length",
            "x-amz-tagging", "x-amz-meta-a", "content-type", "content-encoding", "origin", "expect",
            "x-amz-object-attributes", "x-amz-checksum-mode", "if-range", "x-amz-mp-object-size", "x-amz-max-parts",
            "x-amz-part-number-marker", "x-amz-copy-source-if-unmodified-since", "access-control-request-method",
            "access-control-request-headers",
        ]
        let payloads = [
            nil, nil, nil, "UNSIGNED-PAYLOAD", "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
            "STREAMING-AWS4-HMAC-SHA256-PAYLOAD",
            "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER", "STREAMING-X", "",
        ]
        try await withServer { client in
            for var chance in FuzzInputs("S3 requests", quick: 600) {
                if chance.seed % 16 == 0 {
                    for path in ["/photos", "/photos/a"] {
                        _ = try await client.send("PUT", path, body: path == "/photos" ? [] : [1, 2, 3])
                    }
                }
                let method = chance.pick(["GET", "PUT", "POST", "DELETE", "HEAD", "OPTIONS", "PATCH"])
                let path = chance.pick([
                    "/", "/photos", "/photos/", "/photos/a", "/photos/a", "/photos/b/c", "/none/a", "/%FF/%00",
                ])
                let query = Set((0..<chance.below(3)).map { _ in chance.pick(items) }).sorted().map { name in
                    "\(name)=\(PercentEncoding.encode(chance.value().utf8))"
                }
                var fields: [String: String] = [:]
                for _ in 0..<chance.below(3) { fields[chance.pick(headers)] = chance.value() }
                let body = chance.below(2) == 0 ? [] : chance.damage(chance.pick(documents))
                let target = query.isEmpty ? path : "\(path)?\(query.joined(separator: "&"))"
                let answer = try await client.send(
                    method, target, headers: fields, body: body, payload: chance.pick(payloads))
                #expect(
                    (200..<500).contains(answer.status) || answer.status == 501,
                    "seed \(chance.seed): \(method) \(target) \(fields): \(answer.status) \(answer.text)")
            }
            // The bucket itself may have been deleted.
            #expect(try await client.send("GET", "/").status == 200)
        }
    }

}
