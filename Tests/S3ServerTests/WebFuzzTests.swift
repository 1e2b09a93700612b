import Digests
import Files
import Fuzzing
import NIOHTTP1
import Testing

@testable import S3Server

@Suite struct WebParserFuzzTests {
    @Test func noDocumentTraps() throws {
        for var chance in FuzzInputs("S3 policies and rules", quick: 2000) {
            let marks = Array("\"\\{}[]:,*-.e0u".utf8)
            let policy = try? BucketPolicy(
                parsing: chance.damage(Array(Sample.policy.utf8), marks: marks), bucket: "photos")
            #expect(policy?.allows(.listBucket, key: []) != true, "seed \(chance.seed)")
            _ = policy?.allows(.getObject, key: Array("open/\(chance.text())".utf8))
            _ = try? FormPolicy(base64: Base64.encode(chance.damage(Array(Sample.formPolicy.utf8), marks: marks)))
            _ = try? CannedACL(XMLElement(parsing: chance.damage(CannedACL.publicRead.document.bytes)))
            if let rules = try? Lifecycle(XMLElement(parsing: chance.damage(Array(Sample.lifecycle.utf8)))) {
                #expect(Lifecycle(encoded: rules.encoded) == rules, "seed \(chance.seed)")
                _ = Lifecycle(encoded: chance.damage(rules.encoded))?.document
            }
            let link = chance.damage(Array("/photos/a?AWSAccessKeyId=K&Signature=AA%3D&Expires=9&versionId=null".utf8))
            let request = S3Request(
                HTTPRequestHead(version: .http1_1, method: .GET, uri: String(decoding: link, as: UTF8.self)), id: "")
            _ = try? request.object()
            #expect(throws: S3Error.self) {
                try LegacySignature(request, now: Timestamp(seconds: 0)).verify(request, secret: "s")
            }
        }
    }

    @Test func aFormMeansTheSameHoweverItIsCut() {
        for var chance in FuzzInputs("S3 forms", quick: 300) {
            let file = (0..<chance.below(20)).flatMap { _ in
                Array(chance.pick(["\r", "\r\n", "\r\n--", "x--B", "-"]).utf8)
            }
            let (form, step) = (Sample.form(file, policy: "{}"), 1 + chance.below(40))
            #expect((try? Self.file(in: form, step: step)) == file, "seed \(chance.seed)")
            let damaged = chance.damage(form)
            #expect(
                (try? Self.file(in: damaged, step: step)) == (try? Self.file(in: damaged, step: 1 << 20)),
                "seed \(chance.seed)")
        }
    }

    private static func file(in form: [UInt8], step: Int) throws -> [UInt8] {
        var (decoder, file) = (try FormDecoder(contentType: Sample.formType), [UInt8]())
        for start in stride(from: 0, to: form.count, by: step) {
            let piece = form[start...].prefix(step)
            if decoder.filename == nil {
                try decoder.decodeFields(piece)
            } else {
                try decoder.decodeFile(piece, into: &file)
            }
        }
        try decoder.decodeFile([], into: &file)
        try decoder.finish()
        _ = try UploadForm(decoder.fields, filename: decoder.filename ?? "", bucket: "photos").headers()
        return file
    }
}
