import Foundation
import Testing

@testable import S3Server

@Suite struct WebTests {
    /// The links are boto3's.
    @Test func aVersion2LinkAllowsOnlyWhatItSigns() async throws {
        let put =
            "/photos/a%20b?AWSAccessKeyId=TESTKEY&Signature=6lvd0BlsqjaFG%2BfHV6PsP9jLt9o%3D&content-type=image%2Fpng&Expires=3798429789"
        let get = "/photos/a%20b?AWSAccessKeyId=TESTKEY&Signature=B9avgmmQBwLkCZU2uaWOHwDVyZ8%3D&Expires=3798429789"
        let expired = "/photos/a%20b?AWSAccessKeyId=TESTKEY&Signature=ZFyRvxTgNuYpecm2za4f9pRqew8%3D&Expires=1698429789"
        try await withServer { (client) async throws in
            #expect(
                try await client.unsigned("PUT", put, headers: ["content-type": "image/png"], body: [7]).status == 200)
            #expect(try await client.unsigned("GET", get).body == [7])
            #expect(try await client.unsigned("GET", expired).code == "AccessDenied")
            for more in [
                "&acl", "&attributes", "&versionId=null", "&x-amz-acl=public-read", "&response-content-type=a",
            ] {
                #expect(try await client.unsigned("GET", get + more).code == "SignatureDoesNotMatch")
            }
            #expect(try await client.unsigned("DELETE", get).status == 403)
            #expect(try await client.unsigned("PUT", put, headers: ["x-amz-copy-source": "photos/b"]).status == 403)
            #expect(try await client.unsigned("PUT", put, headers: ["content-type": "text/html"]).status == 400)
        }
    }

    @Test func anACLOpensOneObjectUntilItIsWithdrawn() async throws {
        try await withServer { (client) async throws in
            try await client.store("/photos/a", "cat", headers: ["x-amz-acl": "public-read"])
            try await client.store("/photos/copy", headers: ["x-amz-copy-source": "photos/a"])
            _ = try await client.administer("SNAPSHOT", "TAKE", "photos", "monday")
            try #require(try await client.send("GET", "/photos_monday/a").status == 200)
            #expect(try await client.unsigned("GET", "/photos/a?v=2").text == "cat")
            #expect(try await client.unsigned("GET", "/photos/a", headers: ["range": "bytes=9-"]).status == 416)
            #expect(try await client.unsigned("GET", "/photos/a?response-content-type=text/html").status == 400)
            for target in ["/photos/copy", "/photos/none", "/photos", "/photos_monday/a", "/photos/a?versionId=null"] {
                for headers in [[:], ["range": "bytes=9-"], ["if-none-match": "*"]] {
                    #expect(try await client.unsigned("GET", target, headers: headers).status == 403, "\(target)")
                }
            }
            try await client.store("/photos/a?acl=", headers: ["x-amz-acl": "private"])
            #expect(try await client.unsigned("GET", "/photos/a").status == 403)
        }
    }

    @Test func aPolicyIsAppliedWholeOrRefusedWhole() async throws {
        let changes = [
            ("Allow", "Deny"), ("\"Effect\"", "\"Condition\": {}, \"Effect\""),
            ("\"Allow\"", "\"Allow\", \"Effect\": \"Deny\""),
            ("\"*\"", "{\"AWS\": \"alice\"}"), ("GetObject", "*"), ("GetObject", "ListBucket"),
            ("Resource", "NotResource"),
            ("photos", "photos2"), ("open", "${aws:userid}"), ("]}", "]"), ("[", String(repeating: "[", count: 9000)),
        ]
        try await withServer { (client) async throws in
            try await client.store("/photos?policy=", Sample.policy)
            for (old, new) in changes {
                let body = Array(Sample.policy.replacing(old, with: new).utf8)
                #expect(try await client.send("PUT", "/photos?policy=", body: body).code == "MalformedPolicy", "\(new)")
            }
            for (key, status) in [
                ("open/x/a.jpg", 200), ("open/a.jpg", 403), ("open/x/a.jpg2", 403), ("x/open/x/a.jpg", 403),
            ] {
                try await client.store("/photos/\(key)")
                #expect(try await client.unsigned("GET", "/photos/\(key)").status == status, "\(key)")
            }
            #expect(try await client.send("DELETE", "/photos?policy=").status == 204)
            #expect(try await client.unsigned("GET", "/photos/open/x/a.jpg").status == 403)
        }
    }

    @Test func aFormIsStoredOnlyIfItMeetsItsPolicy() async throws {
        let file = [UInt8](repeating: 13, count: 100_000)
        let refused: [([UInt8], String)] = [
            (Sample.form(file + [1]), "EntityTooLarge"), (Sample.form([]), "EntityTooSmall"),
            (Sample.form(file).dropLast(6), "MalformedPOSTRequest"),
            (Sample.form([1], ["key": "elsewhere"]), "AccessDenied"),
            (Sample.form([1], ["KEY": "up/b"]), "InvalidArgument"),
            (Sample.form([1], ["x-amz-meta-a": "1"]), "AccessDenied"),
            (Sample.form([1], ["Content-Type": "image/png, text/html"]), "AccessDenied"),
            (Sample.form([1], ["Content-Type": "image/png\na:b"]), "InvalidArgument"),
            (Sample.form([1], ["x-amz-signature": "0"]), "SignatureDoesNotMatch"),
            (
                Sample.form([1], ["x-ignore-a": String(repeating: "x", count: 21_000)]),
                "MaxPostPreDataLengthExceededError"
            ),
            (Sample.form([1], policy: Sample.formPolicy.replacing("2999", with: "1999")), "AccessDenied"),
            (Sample.form([1], policy: Sample.formPolicy.replacing("starts", with: "ends")), "InvalidPolicyDocument"),
        ]
        try await withServer { (client) async throws in
            let headers = ["content-type": Sample.formType, "x-amz-meta-unsigned": "1"]
            for (form, code) in refused {
                #expect(try await client.unsigned("POST", "/photos", headers: headers, body: form).code == code)
            }
            #expect(try await !client.send("GET", "/photos").text.contains("<Key>"))
            #expect(
                try await client.unsigned("POST", "/photos", headers: headers, body: Sample.form(file)).status == 204)
            let stored = try await client.unsigned("GET", "/photos/up/cat.png")
            #expect(stored.body.elementsEqual(file))
            #expect(stored.headers["content-type"] == "image/png" && stored.headers["x-amz-meta-unsigned"] == nil)
        }
    }

    @Test func lifecycleRulesAreAppliedWholeOrRefusedWhole() async throws {
        let changes = [
            ("Prefix>", "Suffix>", "MalformedXML"), ("tmp/", "<a>tmp/</a>", "MalformedXML"),
            ("<Prefix>tmp/</Prefix>", "tmp/", "MalformedXML"), ("Enabled", "enabled", "MalformedXML"),
            (">7<", ">0<", "InvalidArgument"), ("T00", "T12", "InvalidArgument"), ("01-01", "02-31", "InvalidArgument"),
            ("</Rule>", "</Rule>" + Sample.rule, "InvalidArgument"), ("Expiration>", "Transition>", "NotImplemented"),
        ]
        try await withServer { (client) async throws in
            for key in ["tmp/a", "b"] { try await client.store("/photos/\(key)", headers: ["x-amz-tagging": "a+b=1"]) }
            for (old, new, code) in changes {
                let body = Array(Sample.lifecycle.replacing(old, with: new).utf8)
                #expect(try await client.send("PUT", "/photos?lifecycle=", body: body).code == code, "\(new)")
            }
            #expect(try await client.send("GET", "/photos?lifecycle=").status == 404)
            try await client.store("/photos?lifecycle=", Sample.lifecycle)
            #expect(try await client.send("GET", "/photos?lifecycle=").text.contains(Sample.rule))
            #expect(try await client.send("GET", "/photos/tmp/a").status == 404)
            #expect(try await client.send("GET", "/photos/b").status == 200)
        }
    }

    @Test func aDeletedObjectCanBeRestored() async throws {
        try await withServer { (client) async throws in
            try await client.store("/photos?versioning=", Sample.versioning)
            let large = String(repeating: "x", count: 100_000)
            let first = try #require(try await client.store("/photos/a", large).headers["x-amz-version-id"])
            try await client.store("/photos/a", "second")
            #expect(try await client.send("DELETE", "/photos/a?versionId=1").code == "InvalidArgument")
            let marker = try #require(try await client.send("DELETE", "/photos/a").headers["x-amz-version-id"])
            #expect(try await client.send("GET", "/photos/a").headers["x-amz-delete-marker"] == "true")
            #expect(try await client.send("GET", "/photos/a?versionId=\(marker)").status == 405)
            #expect(try await client.send("GET", "/photos/b?versionId=\(first)").code == "NoSuchVersion")
            #expect(try await client.send("DELETE", "/photos").code == "BucketNotEmpty")
            #expect(try await client.send("DELETE", "/photos/a?versionId=\(marker)").status == 204)
            #expect(try await client.send("GET", "/photos/a").text == "second")
            try await client.store("/photos/a", headers: ["x-amz-copy-source": "photos/a?versionId=\(first)"])
            #expect(try await client.send("GET", "/photos/a").body.elementsEqual(large.utf8))
            #expect(try await client.send("GET", "/photos?versions=").text.ranges(of: "<Version>").count == 3)
        }
    }

    @Test func untilAllNodesAreUpgradedOnlyTheEarlierCallsWork() async throws {
        try await withServer(version: 6) { (client) async throws in
            for (name, text) in [
                ("policy", Sample.policy), ("versioning", Sample.versioning), ("lifecycle", Sample.lifecycle),
            ] {
                #expect(try await client.send("PUT", "/photos?\(name)=", body: Array(text.utf8)).status == 501)
            }
            try await client.store("/photos/a", headers: ["x-amz-acl": "public-read", "x-amz-tagging": "a=1"])
            #expect(try await client.unsigned("GET", "/photos/a").status == 403)
            for target in ["/photos/a?tagging=", "/photos/a?versionId=null", "/photos?policy=", "/photos"] {
                #expect(try await client.send("DELETE", target).status == 204, "\(target)")
            }
        }
    }

    @Test func uploadsOfMountsAreListedOnlyOnRequest() async throws {
        try await withServer { (client) async throws in
            #expect(try await client.send("POST", "/photos/.kintsugi-mount/host?uploads=").status == 200)
            #expect(try await !client.send("GET", "/photos?uploads=").text.contains("<Upload>"))
            #expect(
                try await client.send("GET", "/photos?prefix=.kintsugi-mount%2F&uploads=").text.contains("<Upload>"))
        }
    }
}
