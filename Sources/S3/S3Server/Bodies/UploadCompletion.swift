import ByteText
import Digests
import Files
import NIOHTTP1
import Replication

/// What CompleteMultipartUpload says of the object and its parts. All of it is checked against the parts that were uploaded.
struct UploadCompletion {
    private(set) var parts: [FilesCommand.UploadPart] = []
    private var partChecksums: [(number: UInt16, header: String, value: String)] = []
    private let checksum: (algorithm: ChecksumAlgorithm, value: String)?
    private let checksumType: String?
    private let size: String?

    init(_ request: S3Request, _ document: XMLElement) throws(S3Error) {
        guard document.name == "CompleteMultipartUpload" else { throw .malformedXML }
        let algorithm = try ChecksumAlgorithm(givenIn: request)
        self.checksum = algorithm.map { ($0, request.header($0.header) ?? "") }
        self.checksumType = try Self.checksumType(in: request, of: algorithm)
        self.size = request.header("x-amz-mp-object-size")
        for part in document.all("Part") { try self.add(part) }
        guard !self.parts.isEmpty else { throw .malformedXML }
        guard zip(self.parts, self.parts.dropFirst()).allSatisfy({ $0.number < $1.number }) else {
            throw S3Error(
                .badRequest, "InvalidPartOrder",
                "The list of parts was not in ascending order. The parts list must be specified in order by part number."
            )
        }
    }

    private mutating func add(_ part: XMLElement) throws(S3Error) {
        guard let number = part.first("PartNumber").flatMap({ UInt16($0.value) }), let tag = part.first("ETag") else {
            throw .malformedXML
        }
        self.parts.append(FilesCommand.UploadPart(number: number, tag: EntityTag(quoted: tag.value) ?? .none))
        for child in part.children where !child.value.isEmpty {
            guard let name = child.name.removing(prefix: "Checksum") else { continue }
            guard let algorithm = ChecksumAlgorithm(rawValue: name.lowercased()) else {
                throw .notImplemented("checksum \(name.prefix(100))")
            }
            self.partChecksums.append((number, algorithm.header, child.value))
        }
    }

    /// `FULL_OBJECT` or `COMPOSITE`, where the request says one.
    static func checksumType(in request: S3Request, of algorithm: ChecksumAlgorithm?) throws(S3Error) -> String? {
        guard let type = request.header("x-amz-checksum-type")?.uppercased() else { return nil }
        guard type == "COMPOSITE" || type == "FULL_OBJECT" && (algorithm == nil || algorithm?.polynomial != nil) else {
            throw .invalidRequest("x-amz-checksum-type is COMPOSITE, or FULL_OBJECT with a CRC.")
        }
        return type
    }

    /// The object's.
    var tag: EntityTag {
        let md5 = StreamingDigest.of(self.parts.flatMap { $0.tag.md5Bytes }, .md5)
        let words = md5.withUnsafeBytes {
            ($0.loadUnaligned(as: UInt64.self), $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
        }
        return EntityTag(md5: Hash128(low: words.0, high: words.1), parts: UInt32(self.parts.count))
    }

    /// The object's.
    /// - Parameter begun: what the upload was begun with.
    func metadata(begun: ObjectMetadata, uploaded: [UInt16: FileDescription]) throws(S3Error) -> ObjectMetadata {
        guard self.parts.allSatisfy({ uploaded[$0.number] != nil }),
            self.partChecksums.allSatisfy({ ObjectMetadata(uploaded[$0.number]?.metadata ?? [])[$0.header] == $0.value }
            )
        else { throw S3Error(.invalidPart) }
        let chosen = UploadedParts(self.parts.compactMap { uploaded[$0.number] })
        if let size, UInt64(size) != chosen.size {
            throw .invalidRequest("x-amz-mp-object-size does not match: the parts have \(chosen.size) bytes.")
        }
        var metadata = begun
        let declared = begun[ObjectMetadata.checksum].flatMap { ChecksumAlgorithm(header: $0) }
        if let algorithm = self.checksum?.algorithm ?? declared {
            let type = self.checksumType ?? begun[ObjectMetadata.checksumType]
            let isComposite = type.map { $0 == "COMPOSITE" } ?? (algorithm != .crc64nvme)
            let value = chosen.checksum(algorithm, isComposite: isComposite)
            try self.check(value)
            metadata[algorithm.header] = value
            metadata[ObjectMetadata.partChecksums] = chosen.checksums(algorithm.header)
        }
        metadata[ObjectMetadata.checksum] = nil
        metadata[ObjectMetadata.checksumType] = nil
        metadata[ObjectMetadata.parts] = chosen.sizes
        return metadata
    }

    private func check(_ computed: String?) throws(S3Error) {
        guard let (algorithm, expected) = self.checksum else { return }
        guard let computed else {
            throw .invalidRequest("\(algorithm.header) cannot be checked: not every part was uploaded with one.")
        }
        // Some clients leave out the number of parts.
        guard expected == computed || expected == computed.cut(at: "-")?.before else { throw .badDigest }
    }
}
