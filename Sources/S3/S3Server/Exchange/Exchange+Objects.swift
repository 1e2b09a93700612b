import ByteText
import Chunks
import Files
import NIOCore
import NIOHTTP1
import Replication

/// Requests for one object.
extension Exchange {
    func receiveObject(in bucket: Bucket) async throws -> FileDescription {
        let condition = try self.request.writeCondition()
        var metadata = try ObjectMetadata(self.request.headers, acl: try await self.initialACL())
        return try await self.receive(to: .object(key: self.request.key, condition), in: bucket.group) {
            if let (name, value) = self.payload!.checksumHeader { metadata[name] = value }
            return metadata.encoded
        }
    }

    func putObject(in bucket: Bucket) async throws {
        let file = try await self.receiveObject(in: bucket)
        var headers = [("etag", "\"\(file.tag)\"")]
        if let checksum = self.payload!.checksumHeader {
            headers += [checksum, ("x-amz-checksum-type", "FULL_OBJECT")]
        }
        try await self.answer(.ok, headers)
    }

    func getObject(in bucket: Bucket) async throws {
        self.keepVersionOfDownload(in: bucket)
        try await self.withStableObject(try self.request.object(), in: bucket) {
            try await self.tryToGetObject(in: bucket)
        }
    }

    private func tryToGetObject(in bucket: Bucket) async throws {
        let isHead = self.request.method == .HEAD
        var range = S3Request.range(self.request.header("range"))
        var (part, partCount): (Int?, Int?) = (nil, nil)
        // The file for which the range was chosen.
        var ranged: UInt64?
        if self.request.has("partNumber") {
            let number = try self.request.number("partNumber", default: 1, 1...Int(FilesMachine.maxPartNumber))
            let whole = try await self.lookAtTarget(in: bucket)
            ranged = whole.file.number
            let sizes = ObjectMetadata(whole.file.metadata)[ObjectMetadata.parts]
            guard let place = UploadedParts.place(of: number, in: sizes ?? "\(whole.file.size)") else {
                throw S3Error(.badRequest, "InvalidPart", "The object has no part \(number).")
            }
            if sizes != nil { (part, partCount) = (number, place.count) }
            if place.size > 0 { range = .from(place.offset, last: place.offset + place.size - 1) }
        }
        if part == nil, range != .all, self.request.header("if-range") != nil {
            let file = try await self.lookAtTarget(in: bucket).file
            if self.request.wantsRange(of: file) { ranged = file.number } else { range = .all }
        }
        let found = try await self.lookAtTarget(range, limit: isHead ? 0 : S3Service.pieceBytes, in: bucket)
        guard ranged == nil || ranged == found.file.number else { throw FilesFailure.refused(.changed) }
        let metadata = ObjectMetadata(found.file.metadata)
        do throws(S3Error) { try self.request.checkRead(of: found.file) } catch {
            guard error.status == .notModified else { throw error }
            let caching = try self.overriding(metadata.headers(withChecksum: false)).filter {
                ["cache-control", "expires"].contains($0.0)
            }
            return try await self.answer(.notModified, Self.identity(of: found.file) + caching)
        }
        // The checksum is the whole object's: clients would compare it with the part that they get.
        let wantsChecksum = self.request.header("x-amz-checksum-mode")?.uppercased() == "ENABLED"
        let ofPart = wantsChecksum ? part.flatMap { metadata.checksumHeaders(ofPart: $0) } : nil
        var headers =
            Self.identity(of: found.file)
            + metadata.headers(
                withChecksum: wantsChecksum && found.isWhole && ofPart == nil,
                orType: ContentType.of(found.file, at: found.name.key))
        headers += ofPart ?? []
        headers.append(("accept-ranges", "bytes"))
        if let partCount { headers.append(("x-amz-mp-parts-count", "\(partCount)")) }
        headers = try self.overriding(headers)
        if range != .all {
            let last = found.offset + found.length - 1
            headers.append(("content-range", "bytes \(found.offset)-\(last)/\(found.file.size)"))
        }
        let (rest, note) = try await self.download(of: found, in: bucket)
        try await self.send(rest, in: bucket, range == .all ? .ok : .partialContent, headers + note)
    }

    private func send(
        _ found: FoundObject, in bucket: Bucket, _ status: HTTPResponseStatus, _ headers: [(String, String)]
    ) async throws {
        let group = bucket.group
        let chunks = self.server.chunks
        if self.request.method == .HEAD || found.length == 0 {
            try await self.begin(status, headers, length: found.length)
            return try await self.end()
        }
        func write(_ bytes: [UInt8]) async throws {
            if bytes.count <= S3Service.smallBytes, !self.hasAnswered {
                return try await self.begin(status, headers, length: found.length, bytes)
            }
            if !self.hasAnswered { try await self.begin(status, headers, length: found.length) }
            try await self.write(contents: bytes)
        }
        if found.pieces.count == 1, case .bytes(let bytes) = found.pieces[0], bytes.count == found.length {
            return try await self.answer(status, headers, bytes)
        }
        // Nobody holds on to a small object: where its contents are gone it was replaced, or no copy can be read.
        if found.pieces.count == 1, found.pieces[0].length == found.length,
            try await chunks.readAtOnce(found.pieces[0], in: group, write)
        {
            return try await self.end()
        }
        try await self.hold(found, in: bucket) { next in try await chunks.read(in: group, next, write) }
        try await self.end()
    }

    private func overriding(_ headers: [(String, String)]) throws(S3Error) -> [(String, String)] {
        var headers = headers
        for name in Route.overridableHeaders {
            guard let value = self.request.value("response-\(name)") else { continue }
            guard !value.hasControlCharacters else {
                throw S3Error.invalidArgument("response-\(name) is not valid as a header.")
            }
            headers.removeAll { $0.0 == name }
            headers.append((name, value))
        }
        return headers
    }

    /// GetObjectAttributes: as many of them as the client names.
    func describeObject(in bucket: Bucket) async throws {
        let wanted = self.request.headers[canonicalForm: "x-amz-object-attributes"].map { $0.lowercased() }
        guard !wanted.isEmpty else { throw S3Error.invalidRequest("x-amz-object-attributes is missing.") }
        let limit = min(max(self.request.header("x-amz-max-parts").flatMap { Int($0) } ?? 1000, 0), 1000)
        let after = min(max(self.request.header("x-amz-part-number-marker").flatMap { Int($0) } ?? 0, 0), 10_000)
        let file = try await self.lookAtTarget(in: bucket).file
        try self.request.checkRead(of: file)
        let metadata = ObjectMetadata(file.metadata)
        var document = XMLText()
        document.element("GetObjectAttributesResponse", isRoot: true) {
            if wanted.contains("etag") { $0.element("ETag", "\(file.tag)") }
            if wanted.contains("checksum") {
                $0.element("Checksum") {
                    for (name, value) in metadata.lines where name.hasPrefix("x-amz-checksum-") {
                        ObjectMetadata.checksumElements(name, value, &$0)
                    }
                }
            }
            if wanted.contains("objectparts") {
                UploadedParts.describe(metadata, after: after, limit: limit, in: &$0)
            }
            if wanted.contains("storageclass") { $0.element("StorageClass", "STANDARD") }
            if wanted.contains("objectsize") { $0.element("ObjectSize", "\(file.size)") }
        }
        try await self.answer(
            .ok, [("content-type", "application/xml"), ("last-modified", Timestamp(file.modified).http)], document.bytes
        )
    }

    private static func identity(of file: FileDescription) -> [(String, String)] {
        [("etag", "\"\(file.tag)\""), ("last-modified", Timestamp(file.modified).http)]
    }

    func getObjectTags(in bucket: Bucket) async throws {
        let found = try await self.lookAtTarget(in: bucket)
        try await self.answer(Tags(query: ObjectMetadata(found.file.metadata)["x-amz-tagging"] ?? "").document)
    }

    func tag(_ tags: String?, in bucket: Bucket) async throws {
        try await self.changeMetadata("x-amz-tagging", to: tags, in: bucket)
        try await self.answer(tags == nil ? .noContent : .ok)
    }

    /// A change of an object's tags or ACL is attempted this often, and then fails with 503.
    private static let maxAmendments = 20

    func changeMetadata(_ name: String, to value: String?, in bucket: Bucket) async throws {
        if let step = self.recalledStep {
            self.notes = ObjectNotes(version: step.source)
            return
        }
        let key = self.request.key
        for _ in 0..<Self.maxAmendments {
            let file = try await self.lookAtTarget(in: bucket).file
            self.notes.expiry = nil
            var metadata = ObjectMetadata(file.metadata)
            metadata[name] = value
            let amend = FilesCommand.amend(key: key, number: file.number, from: file.metadata, to: metadata.encoded)
            func commit(_ command: FilesCommand) async throws -> FilesReply {
                try await self.commit(command, to: bucket.group, source: self.notes.version)
            }
            do {
                if try await Self.ifUnderstood({ try await commit(amend) }) == nil {
                    _ = try await commit(.describe(key: key, number: file.number, metadata: metadata.encoded))
                }
                return
            } catch FilesFailure.refused(.conditionFailed), FilesFailure.refused(.changed) {
                // Another request has changed the metadata, or the object.
            }
        }
        throw S3Error(.changed)
    }

    // MARK: Copies

    /// Calls `body` with the object that `x-amz-copy-source` names, as `withStableObject` does.
    func withCopySource(_ range: FileRange, _ body: (Bucket, FoundObject) async throws -> Void) async throws {
        let (bucket, name) = try await self.copySource()
        try await self.withStableObject(name, in: bucket) {
            let found = try await self.look(name, range, limit: S3Service.pieceBytes, in: bucket)
            try self.request.checkRead(of: found.file, prefix: "x-amz-copy-source-")
            try await body(bucket, found)
        }
    }

    private func copySource() async throws -> (bucket: Bucket, name: ObjectName) {
        let text = self.request.header("x-amz-copy-source") ?? ""
        let (source, query) = text.cut(at: "?") ?? (text, "")
        guard let version = query.isEmpty ? "" : query.removing(prefix: "versionId=") else {
            throw S3Error.invalidArgument("The only parameter of a copy's source is versionId.")
        }
        let path = PercentEncoding.decode(source.utf8, plusIsSpace: false).drop { $0 == UInt8(ascii: "/") }
        guard let slash = path.firstIndex(of: UInt8(ascii: "/")), slash + 1 < path.endIndex else {
            throw S3Error.invalidArgument("Copy Source must mention the source bucket and key: sourcebucket/sourcekey.")
        }
        let name = String(decoding: path[..<slash], as: UTF8.self)
        guard let bucket = try await self.bucket(name, of: try await self.node.currentSpaces()) else {
            throw S3Error.noSuchBucket
        }
        guard self.mayRead(bucket) else { throw S3Error.accessDenied }
        return (bucket, ObjectName(Array(path[(slash + 1)...]), version: try S3Request.version(version)))
    }

    func store(
        _ found: FoundObject, from source: Bucket, to destination: ContentDestination, _ metadata: [UInt8],
        in bucket: Bucket
    ) async throws -> FileDescription {
        guard source.group == bucket.group else {
            return try await self.copy(found, from: source, to: destination, metadata, in: bucket.group)
        }
        return try await self.store(
            found.source(in: source), to: destination, found.tag, metadata, in: bucket.group,
            copying: found.notes.version)
    }

    func copyObject(in bucket: Bucket) async throws {
        if let step = self.recalledStep {
            return try await self.answerCopy("CopyObjectResult", try self.written(step.reply), of: step.source)
        }
        let condition = try self.request.writeCondition()
        try await self.withCopySource(.all) { source, found in
            try await self.copyObject(found, from: source, if: condition, to: bucket)
        }
    }

    private func copyObject(_ found: FoundObject, from source: Bucket, if condition: Condition, to bucket: Bucket)
        async throws
    {
        var metadata = ObjectMetadata(found.file.metadata)
        if let algorithm = try ChecksumAlgorithm(namedIn: self.request), metadata[algorithm.header] == nil {
            throw S3Error.notImplemented("way to give a copy a checksum that its source lacks")
        }
        let replaces = try self.replaces("x-amz-metadata-directive")
        let new = try ObjectMetadata(self.request.headers, acl: try await self.initialACL())
        // A copy does not inherit the ACL.
        metadata.acl = new.acl
        let redirect = "x-amz-website-redirect-location"
        if let location = new[redirect] { metadata[redirect] = location }
        if replaces {
            let old = metadata
            metadata = new
            for (name, value) in old.lines where name.hasPrefix("x-amz-checksum-") { metadata[name] = value }
            metadata["x-amz-tagging"] = old["x-amz-tagging"]
        } else if source.group == bucket.group, source.snapshot == 0, found.name == ObjectName(self.request.key),
            ["x-amz-storage-class", redirect, Self.encryptionHeader].allSatisfy({ self.request.header($0) == nil })
        {
            throw S3Error.invalidRequest(
                "This copy request is illegal because it is trying to copy an object to itself without changing the object's metadata, storage class, website redirect location or encryption attributes."
            )
        }
        if try self.replaces("x-amz-tagging-directive") {
            metadata["x-amz-tagging"] = new["x-amz-tagging"]
        }
        var destination = ContentDestination.object(key: self.request.key, condition)
        if source.group != bucket.group, found.tag.parts == EntityTag.mountParts,
            try await self.node.hasAgreed(on: .agreeingFiles)
        {
            destination = .copy(key: self.request.key, condition)
        }
        let file = try await self.store(found, from: source, to: destination, metadata.encoded, in: bucket)
        try await self.answerCopy("CopyObjectResult", file, of: found.notes.version)
    }

    private func replaces(_ directive: String) throws(S3Error) -> Bool {
        switch self.request.header(directive)?.uppercased() {
        case nil, "COPY": return false
        case "REPLACE": return true
        default: throw .invalidArgument("\(directive) is COPY or REPLACE.")
        }
    }

    func answerCopy(_ name: String, _ file: FileDescription, of source: VersionID?) async throws {
        var document = XMLText()
        document.element(name, isRoot: true) {
            $0.element("LastModified", Timestamp(file.modified).iso)
            $0.element("ETag", "\"\(file.tag)\"")
        }
        let version = source.map { [("x-amz-copy-source-version-id", "\($0)")] } ?? []
        try await self.answer(.ok, [("content-type", "application/xml")] + version, document.bytes)
    }
}
