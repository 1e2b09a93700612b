import Digests
import Foundation
import Fuzzing
import NIOCore
import Testing

@testable import S3Server

extension S3Client {
    /// A request for a presigned URL.
    /// - Parameter unsigned: header lines that its holder adds.
    fileprivate func presigned(
        _ method: String, _ path: String, _ parameters: [String: String] = [:], unsigned: String = "", body: String = ""
    ) async throws -> S3Answer {
        let now = Timestamp.now.compact
        let scope = "\(now.prefix(8))/us-east-1/s3/aws4_request"
        let own = [
            "X-Amz-Algorithm": Signature.algorithm, "X-Amz-Credential": "\(Self.accessKey)/\(scope)", "X-Amz-Date": now,
            "X-Amz-Expires": "60", "X-Amz-SignedHeaders": "host",
        ]
        let query = own.merging(parameters) { $1 }.sorted { $0.key < $1.key }
            .map { "\($0.key)=\(PercentEncoding.encode($0.value.utf8))" }.joined(separator: "&")
        let canonical = "\(method)\n\(path)\n\(query)\nhost:here\n\nhost\nUNSIGNED-PAYLOAD"
        let signature = Self.sign([Signature.algorithm, now, scope, Signature.sha256(canonical)], scope: scope)
        let request =
            "\(method) \(path)?\(query)&X-Amz-Signature=\(signature) HTTP/1.1\r\nhost: here\r\nconnection: close\r\n"
            + "\(unsigned)content-length: \(body.utf8.count)\r\n\r\n\(body)"
        return try Self.parse(try await self.exchange(Array(request.utf8)))
    }

    fileprivate static func key(scope: String) -> [UInt8] {
        scope.split(separator: "/").reduce(Array("AWS4\(Self.secret)".utf8)) {
            HMACSHA256.code(of: Array($1.utf8), key: $0)
        }
    }

    fileprivate static func sign(_ lines: [String], scope: String) -> String {
        Hexadecimal.encode(HMACSHA256.code(of: Array(lines.joined(separator: "\n").utf8), key: Self.key(scope: scope)))
    }

    @discardableResult
    fileprivate func put(_ target: String, _ text: String, _ headers: [String: String] = [:]) async throws -> S3Answer {
        try await self.send("PUT", target, headers: headers, body: Array(text.utf8))
    }

    fileprivate func post(_ target: String, _ text: String, _ headers: [String: String] = [:]) async throws -> S3Answer
    {
        try await self.send("POST", target, headers: headers, body: Array(text.utf8))
    }
}

/// What a request says is honoured or refused, and nobody gets further than a signature allows.
@Suite struct StrictnessTests {
    private static let helloCRC = "NhCmhg=="

    @Test func headersThatAreNotSignedAreRefused() async throws {
        try await withServer { (client) async throws in
            try await client.put("/photos/secret", "secret")
            for line in ["x-amz-copy-source: photos/secret\r\n", "X-Amz-Meta-Note: x\r\n"] {
                #expect(try await client.presigned("PUT", "/photos/a", unsigned: line).status == 403)
                var request = client.request("PUT", "/photos/a")
                request.insert(contentsOf: line.utf8, at: request.count - 2)
                #expect(try S3Client.parse(try await client.exchange(request)).status == 403)
            }
            #expect(try await client.send("GET", "/photos/a").status == 404)
            #expect(try await client.presigned("PUT", "/photos/a", unsigned: "accept: */*\r\n").status == 200)
        }
    }

    @Test func parametersOfAPresignedQueryCountAsHeaders() async throws {
        try await withServer { (client) async throws in
            func put(_ parameters: [String: String], body: String = "hello") async throws -> S3Answer {
                try await client.presigned("PUT", "/photos/a", parameters, body: body)
            }
            #expect(try await put(["x-amz-meta-owner": "ann", "x-id": "PutObject"]).status == 200)
            #expect(try await client.send("HEAD", "/photos/a").headers["x-amz-meta-owner"] == "ann")
            #expect(try await put(["x-amz-server-side-encryption": "AES256"]).status == 501)
            #expect(try await put(["x-amz-meta-a": "1\nx-amz-meta-b:2"]).status == 400)
            #expect(try await put(["x-amz-checksum-crc32": "AAAAAA=="]).code == "BadDigest")
            // As AWS's presigner for JavaScript makes it.
            #expect(
                try await put(["x-amz-checksum-crc32": "AAAAAA==", "x-amz-sdk-checksum-algorithm": "CRC32"]).status
                    == 200)
            try await client.put("/photos/b", "source")
            #expect(try await put(["x-amz-copy-source": "photos/b"], body: "").status == 200)
            #expect(try await client.send("GET", "/photos/a").text == "source")
        }
    }

    @Test func aCopyWithoutASourceIsRefused() async throws {
        try await withServer { (client) async throws in
            for source in ["", "?", "/", "photos", "?versionId=null"] {
                #expect(try await client.put("/photos/a", "", ["x-amz-copy-source": source]).status == 400, "\(source)")
            }
        }
    }

    @Test func conditionsAndVersionsAreHonouredOrRefused() async throws {
        try await withServer { (client) async throws in
            let tag = try #require(try await client.put("/photos/a", "precious").headers["etag"])
            try await client.put("/photos/b", "b")
            func delete(_ fields: String) async throws -> S3Answer {
                try await client.post("/photos?delete=", "<Delete><Object><Key>a</Key>\(fields)</Object></Delete>")
            }
            #expect(try await delete("<ETag>\(String(repeating: "0", count: 32))</ETag>").code == "PreconditionFailed")
            #expect(try await delete("<VersionId>old</VersionId>").code == "InvalidArgument")
            #expect(try await delete("<Size>1</Size>").status == 501)
            let refusals = [
                (["if-match": tag, "if-none-match": "*"], 412),
                (["if-unmodified-since": "Thu, 01 Jan 1970 00:00:00 GMT"], 501),
                (["content-range": "bytes 8-8/9"], 501), (["x-amz-write-offset-bytes": "8"], 501),
                (["x-amz-expected-bucket-owner": "111111111111"], 403),
                (["x-amz-copy-source": "photos/b", "x-amz-copy-source-if-unmodified-since": "yesterday"], 400),
                (["x-amz-copy-source": "photos/b", "x-amz-checksum-algorithm": "SHA256"], 501),
                (["x-amz-checksum-sha512": Base64.encode([UInt8](repeating: 0, count: 64))], 400),
            ]
            for (headers, status) in refusals {
                #expect(try await client.put("/photos/a", "", headers).status == status, "\(headers)")
            }
            for (condition, text) in [(tag, "pre"), ("\"other\"", "precious")] {
                let part = try await client.send(
                    "GET", "/photos/a", headers: ["range": "bytes=0-2", "if-range": condition])
                #expect(part.text == text)
            }
            #expect(try await delete("<ETag>\(tag)</ETag><VersionId>null</VersionId>").text.contains("<Deleted>"))
            #expect(try await client.send("GET", "/photos/a").status == 404)
        }
    }

    @Test func whatTheEndOfAnUploadSaysIsChecked() async throws {
        try await withServer { (client) async throws in
            let begun = try XMLElement(parsing: try await client.post("/photos/a?uploads=", "").body)
            let id = try #require(begun.first("UploadId")).value
            let part = try await client.put(
                "/photos/a?partNumber=1&uploadId=\(id)", "hello", ["x-amz-checksum-crc32": Self.helloCRC])
            func complete(_ headers: [String: String], partCRC: String = Self.helloCRC) async throws -> S3Answer {
                let fields = "<PartNumber>1</PartNumber><ETag>\(part.headers["etag"] ?? "")</ETag>"
                return try await client.post(
                    "/photos/a?uploadId=\(id)",
                    "<CompleteMultipartUpload><Part>\(fields)<ChecksumCRC32>\(partCRC)</ChecksumCRC32></Part></CompleteMultipartUpload>",
                    headers)
            }
            #expect(try await complete([:], partCRC: "AAAAAA==").code == "InvalidPart")
            #expect(try await complete(["x-amz-mp-object-size": "6"]).code == "InvalidRequest")
            #expect(try await complete(["x-amz-checksum-crc32": "AAAAAA=="]).code == "BadDigest")
            #expect(try await complete(["x-amz-checksum-crc32c": "AAAAAA=="]).code == "InvalidRequest")
            let right = [
                "x-amz-checksum-crc32": Self.helloCRC, "x-amz-checksum-type": "FULL_OBJECT",
                "x-amz-mp-object-size": "5",
            ]
            #expect(try await complete(right).status == 200)
        }
    }

    /// s3cmd reads it before each copy, and fails without the type.
    @Test func anObjectsAccessListHasATypedGrantee() async throws {
        try await withServer { (client) async throws in
            #expect(try await client.send("GET", "/photos/a?acl=").code == "NoSuchKey")
            try await client.put("/photos/a", "")
            #expect(try await client.send("GET", "/photos/a?acl=").text.contains(#"xsi:type="CanonicalUser""#))
        }
    }

    @Test func uploadsAreListedByADelimiter() async throws {
        try await withServer { (client) async throws in
            for key in ["a", "b/1", "b/2"] { _ = try await client.post("/photos/\(key)?uploads=", "") }
            let listing = try XMLElement(parsing: try await client.send("GET", "/photos?delimiter=%2F&uploads=").body)
            #expect(listing.all("Upload").map { $0.first("Key")?.value } == ["a"])
            #expect(listing.all("CommonPrefixes").map { $0.first("Prefix")?.value } == ["b/"])
        }
    }

    @Test func trailersOfMinioAreTakenAndUnannouncedOnesRefused() async throws {
        try await withServer { (client) async throws in
            func put(_ trailers: String, _ headers: [String: String] = ["x-amz-trailer": "x-amz-checksum-crc32"])
                async throws -> Int
            {
                try await client.send(
                    "PUT", "/photos/a", headers: headers, body: Array("5\r\nhello\r\n0\r\n\(trailers)".utf8),
                    payload: "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
                ).status
            }
            #expect(try await put("x-amz-checksum-crc32:\(Self.helloCRC)\n\r\n\r\n") == 200)
            #expect(try await put("x-amz-checksum-crc32:AAAAAA==\n\r\n\r\n") == 400)
            #expect(try await put("x-amz-checksum-crc32:AAAAAA==\r\n\r\n", [:]) == 400)
        }
    }

    @Test func trailersOfASignedStreamHaveToBeSigned() {
        let (time, scope) = ("20260101T000000Z", "20260101/us-east-1/s3/aws4_request")
        let (empty, trailer) = (Signature.sha256(""), "x-amz-checksum-crc32:AAAAAA==\n")
        let chunk = S3Client.sign(["AWS4-HMAC-SHA256-PAYLOAD", time, scope, "seed", empty, empty], scope: scope)
        let signature = S3Client.sign(
            ["AWS4-HMAC-SHA256-TRAILER", time, scope, chunk, Signature.sha256(trailer)], scope: scope)
        func isWhole(_ end: String) -> Bool {
            var decoder = ChunkedDecoder(
                signatures: ChunkSignatures(
                    key: S3Client.key(scope: scope), timestamp: time, scope: scope, previous: "seed"))
            var out: [UInt8] = []
            let body = Array("0;chunk-signature=\(chunk)\r\n\(trailer)\r\n\(end)".utf8)
            return (try? body.withUnsafeBytes { try decoder.decode($0, into: &out) }) != nil && decoder.isEnded
        }
        #expect(isWhole("x-amz-trailer-signature:\(signature)\r\n\r\n"))
        #expect(!isWhole("\r\n"))
        #expect(!isWhole("x-amz-trailer-signature:\(chunk)\r\n\r\n"))
        #expect(!isWhole("x-amz-trailer-signature:\(signature)\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n"))
    }

    @Test func anAddressNamesNoBucket() async throws {
        try await withServer { (client) async throws in
            #expect(try await client.put("/127", "").status == 200)
            try await client.put("/photos/a", "1")
            #expect(try await client.send("GET", "/a", headers: ["host": "photos.s3.test"]).text == "1")
            // Meant for a bucket that is not there: it makes none.
            #expect(try await client.put("/invoice.pdf", "contents", ["host": "typo.s3.test"]).status == 400)
        }
    }

    @Test func withADomainOnlyHostsUnderItNameBuckets() async throws {
        try await withServer(domain: "s3.test") { (client) async throws in
            #expect(try await client.put("/invoice.pdf", "contents", ["host": "typo.s3.test"]).code == "NoSuchBucket")
            #expect(try await client.put("/", "", ["host": "my.films.s3.test:7301"]).status == 200)
            #expect(try await client.put("/a", "film", ["host": "My.Films.S3.test."]).status == 200)
            for host in ["s3.test", "photos.example.com", "photos.xs3.test"] {
                #expect(try await client.send("GET", "/my.films/a", headers: ["host": host]).text == "film", "\(host)")
            }
        }
    }

    @Test func anyBytesSurviveAsAKeyAndAsATag() async throws {
        try await withServer { (client) async throws in
            var keys: Set<[UInt8]> = []
            for var fuzzer in FuzzInputs("object keys", quick: 60) {
                let tag = fuzzer.text()
                let key = fuzzer.seed % 2 == 0 ? Array(tag.utf8) : fuzzer.damage(Array("key\(tag)".utf8)) + [0x61]
                let path = "/photos/" + PercentEncoding.encode(key, keepingSlashes: true)
                #expect(try await client.send("PUT", path, body: key).status == 200, "seed \(fuzzer.seed)")
                let copy = try await client.put("/photos/copy", "", ["x-amz-copy-source": path])
                #expect(copy.status == 200, "seed \(fuzzer.seed)")
                #expect(try await client.send("GET", "/photos/copy").body == key, "seed \(fuzzer.seed)")
                keys.insert(key)
                let tags = Tags(query: "a=\(PercentEncoding.encode(tag.utf8))&\u{301}b=1").pairs
                #expect(tags.count == 2 && tags[0].value.utf8.elementsEqual(tag.utf8), "seed \(fuzzer.seed)")
            }
            let listing = try XMLElement(parsing: try await client.send("GET", "/photos?encoding-type=url").body)
            let listed = listing.all("Contents").map { PercentEncoding.decode($0.first("Key")?.text ?? []) }
            #expect(Set(listed) == keys.union([Array("copy".utf8)]))
        }
    }

    @Test func aClientWithoutASignatureGetsLimitedBytes() async throws {
        try await withServer { (client) async throws in
            func request(padding: Int) -> [UInt8] {
                Array("GET /photos HTTP/1.1\r\nhost: a\r\npad: \(String(repeating: "x", count: padding))\r\n\r\n".utf8)
            }
            let last = Array("GET / HTTP/1.1\r\nconnection: close\r\n\r\n".utf8)
            func refusals(_ bytes: [UInt8]) async throws -> Int {
                try await client.exchange(bytes + last).ranges(of: Array("HTTP/1.1 403".utf8)).count
            }
            #expect(try await refusals(request(padding: 30_000) + request(padding: 30_000)) == 3)
            #expect(try await refusals(Array(repeating: request(padding: 30_000), count: 5).flatMap { $0 }) <= 3)
            #expect(try await refusals(request(padding: 70_000)) == 0)
        }
    }

    @Test func aClientWithoutASignatureGetsLimitedTime() async throws {
        try await withServer(idleTimeout: .milliseconds(500)) { (client) async throws in
            let socket = try #require(client.connect(sending: []))
            defer { close(socket) }
            // Never idle, and far below the limit of bytes.
            let request = Array("GET / HTTP/1.1\r\n\r\n".utf8)
            var sent = 0
            while sent < 200, send(socket, request, request.count, Int32(MSG_NOSIGNAL)) > 0 {
                sent += 1
                try await Task.sleep(for: .milliseconds(50))
            }
            #expect(sent < 200)
        }
    }
}
