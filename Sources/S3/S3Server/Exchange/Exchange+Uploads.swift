import Chunks
import Files
import NIOHTTP1
import Replication

/// Multipart uploads.
extension Exchange {
    private func upload() throws(S3Error) -> UInt64 {
        guard let upload = UInt64(self.request.value("uploadId") ?? "", radix: 16), upload != 0 else {
            throw S3Error(.noSuchUpload)
        }
        return upload
    }

    private static func text(_ upload: UInt64) -> String { String(upload, radix: 16) }

    func beginUpload(in bucket: Bucket) async throws {
        var metadata = try ObjectMetadata(self.request.headers, acl: try await self.initialACL())
        let algorithm = try ChecksumAlgorithm(namedIn: self.request)
        let type = try UploadCompletion.checksumType(in: self.request, of: algorithm)
        metadata[ObjectMetadata.checksum] = algorithm?.header
        metadata[ObjectMetadata.checksumType] = type
        let reply = try await self.commit(
            .beginUpload(key: self.request.key, metadata: metadata.encoded), to: bucket.group)
        guard case .begun(let upload) = reply else { throw S3Error.internalError }
        var document = XMLText()
        document.element("InitiateMultipartUploadResult", isRoot: true) {
            $0.element("Bucket", bucket.name)
            $0.element("Key", self.request.key)
            $0.element("UploadId", Self.text(upload))
        }
        var headers = [("content-type", "application/xml")]
        if let algorithm { headers.append(("x-amz-checksum-algorithm", algorithm.rawValue.uppercased())) }
        if let type { headers.append(("x-amz-checksum-type", type)) }
        try await self.answer(.ok, headers, document.bytes)
    }

    private func part() throws(S3Error) -> ContentDestination {
        let upload = try self.upload()
        guard let number = UInt16(self.request.value("partNumber") ?? ""),
            (1...FilesMachine.maxPartNumber).contains(number)
        else {
            throw .invalidArgument(
                "Part number must be an integer between 1 and \(FilesMachine.maxPartNumber), inclusive.")
        }
        return .part(upload: upload, key: self.request.key, number: number)
    }

    func copyPart(in bucket: Bucket) async throws {
        if let step = self.recalledStep {
            return try await self.answerCopy("CopyPartResult", try self.written(step.reply), of: step.source)
        }
        let destination = try self.part()
        let text = self.request.header("x-amz-copy-source-range")
        let range = S3Request.range(text)
        guard text == nil || range != .all else {
            throw S3Error.invalidArgument("The x-amz-copy-source-range value must be of the form bytes=first-last.")
        }
        try await self.withCopySource(range) { source, found in
            if case .from(_, let last) = range, last >= found.file.size { throw S3Error(.rangeOutside) }
            let file = try await self.store(found, from: source, to: destination, [], in: bucket)
            try await self.answerCopy("CopyPartResult", file, of: found.notes.version)
        }
    }

    func putPart(in bucket: Bucket) async throws {
        let destination = try self.part()
        let payload = self.payload!
        let file = try await self.receive(to: destination, in: bucket.group) {
            payload.checksumHeader.map { Array("\($0.0):\($0.1)\n".utf8) } ?? []
        }
        try await self.answer(.ok, [("etag", "\"\(file.tag)\"")] + (payload.checksumHeader.map { [$0] } ?? []))
    }

    func completeUpload(in bucket: Bucket) async throws {
        let upload = try self.upload()
        let condition = try self.request.writeCondition()
        let completion = try UploadCompletion(self.request, try await self.document())
        let (file, metadata) = try await self.complete(upload, completion, condition, in: bucket)
        var answer = XMLText()
        answer.element("CompleteMultipartUploadResult", isRoot: true) {
            $0.element("Location", "/\(bucket.name)/\(PercentEncoding.encode(self.request.key, keepingSlashes: true))")
            $0.element("Bucket", bucket.name)
            $0.element("Key", self.request.key)
            $0.element("ETag", "\"\(file.tag)\"")
            for (name, value) in metadata.lines where name.hasPrefix("x-amz-checksum-") {
                ObjectMetadata.checksumElements(name, value, &$0)
            }
        }
        try await self.answer(answer)
    }

    private func complete(
        _ upload: UInt64, _ completion: UploadCompletion, _ condition: Condition, in bucket: Bucket
    ) async throws -> (FileDescription, ObjectMetadata) {
        let key = self.request.key
        var metadata = ObjectMetadata([])
        do {
            let limit = UInt32(FilesMachine.maxPartNumber)
            guard
                case .parts(let known, let begun, _) = try await self.node.ask(
                    .parts(upload: upload, key: key, after: 0, limit: limit), in: bucket.group)
            else { throw S3Error.internalError }
            metadata = try completion.metadata(
                begun: ObjectMetadata(begun),
                uploaded: Dictionary(uniqueKeysWithValues: known.map { ($0.number, $0.description) }))
        } catch FilesFailure.refused(.noSuchUpload) {
            // An upload that is complete already has an answer as well, for a client that missed it.
        }
        let reply = try await self.commit(
            .completeUpload(
                upload, key: key, parts: completion.parts, completion.tag, metadata: metadata.encoded, condition),
            to: bucket.group)
        let file = try self.written(reply)
        return (file, ObjectMetadata(file.metadata))
    }

    func abortUpload(in bucket: Bucket) async throws {
        _ = try await self.commit(.abortUpload(try self.upload(), key: self.request.key), to: bucket.group)
        try await self.answer(.noContent)
    }

    func listParts(in bucket: Bucket) async throws {
        let upload = try self.upload()
        let limit = try self.request.number("max-parts", default: 1000, 0...1000)
        let after = try self.request.number("part-number-marker", default: 0, 0...65_535)
        let reply = try await self.node.ask(
            .parts(upload: upload, key: self.request.key, after: UInt16(after), limit: UInt32(limit)), in: bucket.group)
        guard case .parts(let parts, _, let isTruncated) = reply else { throw S3Error.internalError }
        var document = XMLText()
        document.element("ListPartsResult", isRoot: true) {
            $0.element("Bucket", bucket.name)
            $0.element("Key", self.request.key)
            $0.element("UploadId", Self.text(upload))
            $0.element("PartNumberMarker", "\(after)")
            $0.element("NextPartNumberMarker", "\(parts.last?.number ?? 0)")
            $0.element("MaxParts", "\(limit)")
            $0.element("IsTruncated", "\(isTruncated)")
            for part in parts {
                $0.element("Part") {
                    $0.element("PartNumber", "\(part.number)")
                    $0.element("LastModified", Timestamp(part.description.modified).iso)
                    $0.element("ETag", "\"\(part.description.tag)\"")
                    $0.element("Size", "\(part.description.size)")
                }
            }
            Self.owner(&$0, "Initiator")
            Self.owner(&$0, "Owner")
            $0.element("StorageClass", "STANDARD")
        }
        try await self.answer(document)
    }

    func listUploads(in bucket: Bucket) async throws {
        let limit = try self.request.number("max-uploads", default: 1000, 1...1000)
        let isURL = self.request.value("encoding-type") == "url"
        func shown(_ key: [UInt8]) -> [UInt8] {
            isURL ? Array(PercentEncoding.encode(key, keepingSlashes: true).utf8) : key
        }
        let reply = try await self.node.ask(
            .uploads(
                prefix: self.request.bytes("prefix") ?? [], afterKey: self.request.bytes("key-marker") ?? [],
                afterUpload: self.request.value("upload-id-marker").map { UInt64($0, radix: 16) ?? .max } ?? .max,
                limit: UInt32(limit)), in: bucket.group)
        guard case .uploads(var uploads, var isTruncated) = reply else { throw S3Error.internalError }
        // They are no part of a snapshot.
        if bucket.snapshot != 0 { (uploads, isTruncated) = ([], false) }
        let (prefix, delimiter) = (self.request.bytes("prefix") ?? [], self.request.bytes("delimiter") ?? [])
        let end = isTruncated ? uploads.last : nil
        // Tools abort all uploads that they find, and these hold the open files of mounts.
        if !prefix.starts(with: MountRequest.uploadPrefix) {
            uploads.removeAll { $0.key.starts(with: MountRequest.uploadPrefix) }
        }
        func commonPrefix(of key: [UInt8]) -> [UInt8]? {
            guard !delimiter.isEmpty else { return nil }
            return key.dropFirst(prefix.count).firstRange(of: delimiter).map { Array(key[..<$0.upperBound]) }
        }
        var document = XMLText()
        document.element("ListMultipartUploadsResult", isRoot: true) {
            $0.element("Bucket", self.request.bucket)
            $0.element("KeyMarker", shown(self.request.bytes("key-marker") ?? []))
            $0.element("Prefix", shown(prefix))
            if !delimiter.isEmpty { $0.element("Delimiter", shown(delimiter)) }
            $0.element("MaxUploads", "\(limit)")
            $0.element("IsTruncated", "\(isTruncated)")
            if isURL { $0.element("EncodingType", "url") }
            if let last = end {
                $0.element("NextKeyMarker", shown(last.key))
                $0.element("NextUploadIdMarker", Self.text(last.number))
            }
            for upload in uploads where commonPrefix(of: upload.key) == nil {
                $0.element("Upload") {
                    $0.element("Key", shown(upload.key))
                    $0.element("UploadId", Self.text(upload.number))
                    Self.owner(&$0, "Initiator")
                    Self.owner(&$0, "Owner")
                    $0.element("StorageClass", "STANDARD")
                    $0.element("Initiated", Timestamp(upload.begun).iso)
                }
            }
            // The page before has told of the one that its last upload was in.
            var last = self.request.bytes("key-marker").flatMap(commonPrefix)
            for common in uploads.compactMap({ commonPrefix(of: $0.key) }) where common != last {
                $0.element("CommonPrefixes") { $0.element("Prefix", shown(common)) }
                last = common
            }
        }
        try await self.answer(document)
    }
}
