import Foundation
import NIOHTTP1
import Testing

@testable import S3Server

/// The routing table against every call of S3, as botocore describes it.
@Suite struct RouteTests {
    private struct Call {
        var name: String
        var method: String
        var path: String
        /// `?parameter` and `:header`.
        var required: [String]
        var optional: [String]

        init(_ line: Substring) {
            let words = line.split(separator: " ").map(String.init)
            let target = words[2].split(whereSeparator: { $0 == "?" || $0 == "&" })
            (self.name, self.method) = (words[0], words[1])
            self.path = String(target[0].replacing("{Bucket}", with: "photos").replacing("{Key+}", with: "a"))
            self.required =
                target.dropFirst().map { "?" + $0 } + words.filter { $0.hasSuffix("!") }.map { String($0.dropLast()) }
            self.optional = words.dropFirst(3).filter { !$0.hasSuffix("!") }
        }

        func head(with more: [String] = []) -> (target: String, headers: [String: String]) {
            let all = self.required + more
            let query = all.filter { $0.hasPrefix("?") }.map { $0.dropFirst() + ($0.contains("=") ? "" : "=1") }
                .sorted { $0.prefix { $0 != "=" } < $1.prefix { $0 != "=" } }
            let headers = all.filter { $0.hasPrefix(":") }.map { (String($0.dropFirst()), "1") }
            return (
                self.path + (query.isEmpty ? "" : "?" + query.joined(separator: "&")),
                Dictionary(uniqueKeysWithValues: headers)
            )
        }

        /// The name of the operation that it is routed to; nil for a 501.
        func operation(with more: [String] = []) -> String? {
            let (target, headers) = self.head(with: more)
            let head = HTTPRequestHead(
                version: .http1_1, method: HTTPMethod(rawValue: self.method), uri: target,
                headers: HTTPHeaders(headers.map { ($0.key, $0.value) }))
            var request = S3Request(head, id: "")
            request.locate(under: nil) { _ in false }
            do throws(S3Error) { return String("\(try Route.operation(of: request))".prefix { $0 != "(" }) } catch {
                #expect(error.status == .notImplemented)
                return nil
            }
        }
    }

    private static func calls() throws -> [Call] {
        let file = URL(fileURLWithPath: #filePath + "/../../Fixtures/s3-operations.txt").standardized
        return try String(contentsOf: file, encoding: .utf8).split(separator: "\n").filter { !$0.hasPrefix("#") }.map(
            Call.init)
    }

    private static let served: [String: String] = {
        var served = [
            "ListBuckets": "listBuckets", "ListDirectoryBuckets": "listBuckets", "CreateBucket": "createBucket",
            "HeadBucket": "headBucket", "DeleteBucket": "deleteBucket", "ListObjects": "listObjects",
            "ListObjectsV2": "listObjects", "ListObjectVersions": "listVersions", "ListMultipartUploads": "listUploads",
            "DeleteObjects": "deleteObjects", "GetBucketAcl": "getBucketACL", "GetBucketCors": "getCORS",
            "PutBucketCors": "putCORS", "DeleteBucketCors": "deleteCORS", "GetBucketTagging": "getBucketTags",
            "PutBucketTagging": "putBucketTags", "DeleteBucketTagging": "deleteBucketTags", "GetObject": "getObject",
            "HeadObject": "getObject", "PutObject": "putObject", "CopyObject": "copyObject",
            "DeleteObject": "deleteObject", "GetObjectAttributes": "describeObject", "GetObjectAcl": "getObjectACL",
            "GetObjectTagging": "getObjectTags", "PutObjectTagging": "putObjectTags",
            "DeleteObjectTagging": "deleteObjectTags", "CreateMultipartUpload": "beginUpload", "UploadPart": "putPart",
            "UploadPartCopy": "copyPart", "ListParts": "listParts", "CompleteMultipartUpload": "completeUpload",
            "AbortMultipartUpload": "abortUpload", "GetBucketLifecycleConfiguration": "getLifecycle",
            "GetBucketLifecycle": "getLifecycle", "PutBucketLifecycle": "putLifecycle",
            "PutBucketLifecycleConfiguration": "putLifecycle", "DeleteBucketLifecycle": "deleteLifecycle",
            "GetBucketPolicy": "getPolicy", "PutBucketPolicy": "putPolicy", "DeleteBucketPolicy": "deletePolicy",
            "GetBucketVersioning": "getVersioning", "PutBucketVersioning": "putVersioning",
            "PutBucketAcl": "putBucketACL", "PutObjectAcl": "putObjectACL",
            "GetObjectLockConfiguration": "getAbsentSetting", "GetBucketEncryption": "getEncryption",
            "PutBucketEncryption": "putEncryption", "DeleteBucketEncryption": "deleteAbsentSetting",
        ]
        for name in [
            "BucketWebsite", "BucketReplication",
            "PublicAccessBlock", "BucketOwnershipControls",
        ] {
            (served["Get" + name], served["Delete" + name]) = ("getAbsentSetting", "deleteAbsentSetting")
        }
        for name in [
            "Location", "Logging", "Notification", "NotificationConfiguration", "AccelerateConfiguration",
            "RequestPayment",
        ] { served["GetBucket" + name] = "getDefaultSetting" }
        return served
    }()

    /// In the names of options that these calls do not have here.
    private static let lacking = [
        "server-side-encryption-", "x-amz-object-lock", "x-amz-grant-", "xxhash", "write-offset", "x-amz-if-match-",
        "bucket-namespace", "max-directory-buckets",
    ]

    @Test func everyCallAndOptionIsServedAsItselfOrRefused() throws {
        let calls = try Self.calls()
        #expect(Set(Self.served.keys).isSubset(of: calls.map(\.name)))
        for call in calls {
            #expect(call.operation() == Self.served[call.name], "\(call.name)")
            for option in call.optional {
                let isLacking = Self.lacking.contains { option.contains($0) }
                #expect(
                    call.operation(with: [option]) == (isLacking ? nil : Self.served[call.name]),
                    "\(call.name) \(option)")
            }
            for unknown in ["?future", ":x-amz-future"] {
                #expect(call.operation(with: [unknown]) == nil, "\(call.name)")
            }
        }
    }

    @Test func aPublicBucketServesOnlyReadsWithoutASignature() async throws {
        let reads = ["GetObject", "HeadObject", "HeadBucket", "ListObjects", "ListObjectsV2"]
        try await withServer { (client) async throws in
            for target in ["/photos/a", "/photos?acl="] {
                try await client.store(target, headers: ["x-amz-acl": "public-read"])
            }
            for call in try Self.calls() where call.method != "GET" || Self.served[call.name] != nil {
                let (target, headers) = call.head()
                let answer = try await client.unsigned(call.method, target, headers: headers)
                #expect(answer.status == (reads.contains(call.name) ? 200 : 403), "\(call.name)")
            }
        }
    }

    @Test func aRefusedCallChangesNothing() async throws {
        let refused = try Self.calls().filter { Self.served[$0.name] == nil }
        try await withServer { (client) async throws in
            // An empty bucket can be dropped, an object emptied or deleted.
            for (path, body) in [("/photos", []), ("/photos/a", Array("precious".utf8))] {
                #expect(try await client.send("PUT", path, body: body).status == 200)
                let before = try await client.send("GET", path)
                for call in refused {
                    let (target, headers) = call.head()
                    #expect(try await client.send(call.method, target, headers: headers).status == 501, "\(call.name)")
                }
                let after = try await client.send("GET", path)
                #expect(after.status == 200 && after.body == before.body)
            }
        }
    }
}
