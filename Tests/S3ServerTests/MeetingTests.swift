import Files
import Foundation
import Replication
import Testing

@testable import S3Server

/// Requests that meet another client's change, and those of MinIO's and Terraform's clients.
@Suite struct MeetingTests {
    private static let encrypted = ["x-amz-server-side-encryption": "AES256"]

    /// Gives the object "a" another number after each query, as a PUT of the same bytes would.
    private static func keepReplacing(in spaces: LocalSpaces) {
        spaces.afterRead = { machine in
            var call = Call()
            _ = FilesQuery.object(key: [97], .all, limit: 0).encoded.withUnsafeBytes { machine.read($0, &call) }
            guard case .object(let file, _, _, _)? = try? FilesReply(call.reply) else { return }
            let source = ContentSource.file(key: [97], number: file.number, offset: 0, length: file.size)
            let copy = FilesCommand.write(source, to: .object(key: [97], .none), file.tag, metadata: file.metadata)
            _ = copy.encoded.withUnsafeBytes { machine.apply($0, &call) }
        }
    }

    @Test func anObjectThatIsAlwaysReplacedCanBeReadAndCopied() async throws {
        let body = Array(Array(repeating: Array(UInt8(0)...250), count: 5000).joined())
        let copying = ["x-amz-copy-source": "photos/a"]
        try await withServer(version: Feature.agreeingFiles.version, prepare: Self.keepReplacing) {
            (client) async throws in
            _ = try await client.send("PUT", "/photos/a", headers: ["x-amz-acl": "public-read"], body: body)
            try await client.store("/other")
            for target in ["/photos/b", "/other/b"] { try await client.store(target, headers: copying) }
            for target in ["/photos/a", "/photos/a?partNumber=1", "/photos/b", "/other/b"] {
                #expect(try await client.send("GET", target).body.elementsEqual(body), "\(target)")
            }
            let rest = try await client.unsigned("GET", "/photos/a", headers: ["range": "bytes=7-"])
            #expect(rest.status == 206 && rest.body.elementsEqual(body[7...]))
        }
        try await withServer(prepare: Self.keepReplacing) { (client) async throws in
            try await client.store("/photos/a", "cat")
            #expect(try await client.send("PUT", "/photos/b", headers: copying).code == "SlowDown")
        }
    }

    @Test func aListingOfBucketsLeavesOutOneThatGoes() async throws {
        try await withServer(prepare: { $0.listDeletedBucket("gone") }) { (client) async throws in
            let answer = try await client.send("GET", "/")
            #expect(answer.status == 200 && answer.text.contains("photos") && !answer.text.contains("gone"))
        }
    }

    @Test func lifecycleRulesAreGivenToMinIOsClients() async throws {
        try await withServer { (client) async throws in
            try await client.store("/photos?lifecycle=", Sample.lifecycle)
            #expect(try await client.send("GET", "/photos?lifecycle=&withUpdatedAt=true").text.contains("<ID>r</ID>"))
        }
    }

    private static func policy(_ condition: String, action: String = "s3:ListBucket") -> String {
        """
        {"Statement": [{"Effect": "Allow", "Principal": "*", "Action": "\(action)", "Condition": \(condition),
        "Resource": ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"]}]}
        """
    }

    @Test func aConditionOpensOnlyItsPrefixes() async throws {
        try await withServer { (client) async throws in
            for (condition, open) in [
                (#"{"StringEquals": {"s3:prefix": ["pub/", "p*"]}}"#, ["?prefix=pub/"]),
                (#"{"StringLike": {"s3:prefix": "pub/*"}}"#, ["?prefix=pub/", "?list-type=2&prefix=pub/a"]),
                (#"{"StringLike": {"s3:prefix": "p*"}, "StringEquals": {"s3:prefix": ["pub", ""]}}"#, ["?prefix=pub"]),
            ] {
                try await client.store("/photos?policy=", Self.policy(condition))
                for query in ["", "?prefix=", "?prefix=pub", "?prefix=pub/", "?list-type=2&prefix=pub/a", "/pub/none"] {
                    let status = try await client.unsigned("GET", "/photos" + query).status
                    #expect(status == (open.contains(query) ? 200 : 403), "\(condition) \(query)")
                }
            }
        }
    }

    @Test func otherConditionsAreRefused() async throws {
        let conditions = [
            #"{"StringNotEquals": {"s3:prefix": "a"}}"#, #"{"StringEquals": {"s3:delimiter": "/"}}"#,
            #"{"StringEquals": {"s3:prefix": "a", "aws:Referer": "b"}}"#, #"{"StringLike": {"s3:prefix": "a?"}}"#,
            #"{"StringEquals": {"s3:prefix": "${aws:userid}"}}"#, #"{"StringEquals": {"s3:prefix": []}}"#,
            #"{"StringEquals": {"s3:prefix": ["a", 1]}}"#, "{}",
        ]
        let onObjects = Self.policy(#"{"StringEquals": {"s3:prefix": "a"}}"#, action: "s3:GetObject")
        try await withServer { (client) async throws in
            for policy in conditions.map({ Self.policy($0) }) + [onObjects] {
                let answer = try await client.send("PUT", "/photos?policy=", body: Array(policy.utf8))
                #expect(answer.code == "MalformedPolicy", "\(policy)")
            }
        }
    }

    @Test func encryptionIsClaimedOnlyForEncryptedVolumes() async throws {
        let configuration = """
            <ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256\
            </SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>
            """
        for isEncrypted in [false, true] {
            try await withServer(hasEncryptedVolume: isEncrypted) { (client) async throws in
                let put = try await client.send("PUT", "/photos/a", headers: Self.encrypted)
                #expect(isEncrypted ? put.status == 200 : put.status == 501 && put.text.contains("encrypted-volume"))
                try await client.store("/photos/b")
                let reported = try await client.send("GET", "/photos/b").headers["x-amz-server-side-encryption"]
                #expect(reported == (isEncrypted ? "AES256" : nil))
                #expect(try await client.send("GET", "/photos?encryption=").status == (isEncrypted ? 200 : 404))
                for (algorithm, status) in [("AES256", isEncrypted ? 200 : 501), ("aws:kms", 501)] {
                    let body = Array(configuration.replacing("AES256", with: algorithm).utf8)
                    #expect(try await client.send("PUT", "/photos?encryption=", body: body).status == status)
                    let headers = Self.encrypted.mapValues { _ in algorithm }
                    #expect(try await client.send("POST", "/photos/c?uploads=", headers: headers).status == status)
                }
            }
        }
    }
}
