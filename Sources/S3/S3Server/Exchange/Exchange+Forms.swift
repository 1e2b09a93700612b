import ByteText
import Chunks
import Files
import NIOCore
import NIOHTTP1

/// Uploads by HTML form (POST Object).
extension Exchange {
    var isForm: Bool {
        self.request.method == .POST && self.request.key.isEmpty && self.request.query.isEmpty
            && self.request.header("content-type")?.lowercased().hasPrefix("multipart/form-data") == true
    }

    /// The signature and the conditions are checked before the file is read, and its size before an entry names it.
    func serveForm(in bucket: Bucket?, of buckets: [Bucket]) async throws {
        var decoder = try FormDecoder(contentType: self.request.header("content-type") ?? "")
        try await self.proceed()
        while decoder.filename == nil {
            guard let buffer = try await self.parts.body() else { throw FormDecoder.malformed }
            try decoder.decodeFields(buffer.readableBytesView)
        }
        let form = try UploadForm(decoder.fields, filename: decoder.filename ?? "", bucket: self.request.bucket)
        _ = try await self.admit(form, to: bucket, of: buckets)
        let policy = try FormPolicy(base64: form.policy)
        try policy.check(form.fields, now: .now)
        decoder.sizes = policy.sizes
        guard try await self.beginChange(.putObject, in: bucket) else { return }
        guard let bucket else { throw S3Error.noSuchBucket }

        // The request's own headers are not signed, and count for nothing.
        (self.request.key, self.request.headers) = (form.key, try form.headers())
        try Route.putObject.checkHeaders(of: self.request)
        try self.request.checkTarget()
        try await self.settleEncryption()
        self.payload = try Payload(self.request, self.parts, payload: form.payload, signatures: nil, proceed: {})
        try self.payload!.readFile(of: decoder)
        try await self.confirm(form, try await self.receiveObject(in: bucket))
    }

    private func confirm(_ form: UploadForm, _ file: FileDescription) async throws {
        let tag = "\"\(file.tag)\""
        if let redirect = form.redirect, redirect.hasPrefix("http://") || redirect.hasPrefix("https://") {
            let (page, fragment) = redirect.cut(at: "#").map { ($0.before, "#" + $0.after) } ?? (redirect, "")
            let query = "bucket=\(self.request.bucket)&key=\(PercentEncoding.encode(form.key))&etag=%22\(file.tag)%22"
            let location = "\(page)\(page.contains("?") ? "&" : "?")\(query)\(fragment)"
            return try await self.answer(.seeOther, [("etag", tag), ("location", location)])
        }
        let path = self.request.path.split(separator: UInt8(ascii: "/")).map { Array($0) } + [form.key]
        let location =
            "\(self.server.scheme)://\(self.request.sentHeaders.first(name: "host") ?? "")/"
            + PercentEncoding.encode(path.joined(separator: "/".utf8), keepingSlashes: true)
        let headers = [("etag", tag), ("location", location)]
        let status = form.fields["success_action_status"]
        guard status == "201" else { return try await self.answer(status == "200" ? .ok : .noContent, headers) }
        var document = XMLText()
        document.element("PostResponse") {
            $0.element("Location", location)
            $0.element("Bucket", self.request.bucket)
            $0.element("Key", form.key)
            $0.element("ETag", tag)
        }
        try await self.answer(.created, headers + [("content-type", "application/xml")], document.bytes)
    }
}
