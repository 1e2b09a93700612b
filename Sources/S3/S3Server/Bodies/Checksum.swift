import Digests
import NIOHTTP1

/// The additional checksums of S3 that are computed here.
enum ChecksumAlgorithm: String, CaseIterable {
    case crc32, crc32c, crc64nvme, md5, sha1, sha256, sha512

    var header: String { "x-amz-checksum-\(self.rawValue)" }

    init?(header: String) {
        guard let algorithm = Self.allCases.first(where: { $0.header == header }) else { return nil }
        self = algorithm
    }

    /// The one that `x-amz-checksum-algorithm` names.
    init?(namedIn request: S3Request) throws(S3Error) {
        guard let name = request.header("x-amz-checksum-algorithm") else { return nil }
        guard let algorithm = Self(rawValue: name.lowercased()) else { throw .notImplemented("checksum \(name)") }
        self = algorithm
    }

    /// The one whose value a header gives.
    init?(givenIn request: S3Request) throws(S3Error) {
        let given = Self.allCases.filter { request.header($0.header) != nil }
        guard given.count <= 1 else { throw .invalidRequest("Expecting a single x-amz-checksum- header.") }
        guard let algorithm = given.first else { return nil }
        self = algorithm
    }

    /// Of those that can be combined from the values of parts.
    var polynomial: CyclicChecksum.Polynomial? {
        switch self {
        case .crc32: .crc32
        case .crc32c: .crc32c
        case .crc64nvme: .crc64nvme
        case .md5, .sha1, .sha256, .sha512: nil
        }
    }
}

/// A checksum over bytes that come in pieces.
enum RunningChecksum {
    case cyclic(CyclicChecksum)
    case digest(StreamingDigest)

    init(_ algorithm: ChecksumAlgorithm) {
        switch algorithm {
        case .crc32: self = .cyclic(CyclicChecksum(.crc32))
        case .crc32c: self = .cyclic(CyclicChecksum(.crc32c))
        case .crc64nvme: self = .cyclic(CyclicChecksum(.crc64nvme))
        case .md5: self = .digest(StreamingDigest(.md5))
        case .sha1: self = .digest(StreamingDigest(.sha1))
        case .sha256: self = .digest(StreamingDigest(.sha256))
        case .sha512: self = .digest(StreamingDigest(.sha512))
        }
    }

    mutating func update(_ bytes: UnsafeRawBufferPointer) {
        switch self {
        case .cyclic(var check):
            check.update(bytes)
            self = .cyclic(check)
        case .digest(let digest): digest.update(bytes)
        }
    }

    func finish() -> [UInt8] {
        switch self {
        case .cyclic(let check): check.bytes
        case .digest(let digest): digest.finish()
        }
    }
}

/// The checksum that a client sends before or after a request's contents.
struct Checksum {
    let name: String
    private var running: RunningChecksum
    /// Base64.
    private(set) var value = ""
    private let inHeader: String?

    static let malformedTrailer = S3Error(
        .badRequest, "MalformedTrailerError",
        "The request contained trailing data that was not well-formed or did not conform to our published schema.")

    init?(_ request: S3Request) throws(S3Error) {
        let given = try ChecksumAlgorithm(givenIn: request)
        var promised: ChecksumAlgorithm?
        if let name = request.header("x-amz-trailer")?.lowercased() {
            promised = ChecksumAlgorithm(header: name)
            guard promised != nil else {
                throw .invalidRequest("The value specified in the x-amz-trailer header is not supported.")
            }
        }
        guard let algorithm = given ?? promised else { return nil }
        guard promised == nil || promised == algorithm else {
            throw .invalidRequest("Expecting a single x-amz-checksum- header.")
        }
        self.name = algorithm.header
        self.running = RunningChecksum(algorithm)
        self.inHeader = request.header(algorithm.header)
    }

    mutating func update(_ bytes: UnsafeRawBufferPointer) { self.running.update(bytes) }

    /// Every value that was sent has to be the right one.
    mutating func finish(trailers: [(name: String, value: String)]) throws(S3Error) {
        let values = (self.inHeader.map { [$0] } ?? []) + trailers.map(\.value)
        guard trailers.allSatisfy({ $0.name == self.name }), !values.isEmpty else { throw Self.malformedTrailer }
        let bytes = self.running.finish()
        self.value = Base64.encode(bytes)
        for value in values {
            guard let given = Base64.decode(value), given.count == bytes.count else {
                throw .invalidRequest("Value for \(self.name) header is invalid.")
            }
            guard given == bytes else { throw .badDigest }
        }
    }
}
