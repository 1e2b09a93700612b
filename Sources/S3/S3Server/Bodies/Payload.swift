import Digests
import Files
import NIOCore
import NIOHTTP1
import Replication

/// What comes in on a connection, part by part. Reading it is what makes the socket be read.
final class RequestParts {
    private var iterator: NIOAsyncChannelInboundStream<HTTPServerRequestPart>.AsyncIterator
    private let watch: ClientWatch
    /// The request that is being read has come to its end.
    private(set) var isAtEnd = true
    /// Of heads and bodies, until a signature has been verified or a public read allowed.
    private var bytesBeforeLogin: Int? = 0

    /// The client has sent more than it may without a valid signature.
    var exceedsLoginLimit: Bool { self.bytesBeforeLogin ?? 0 > ClientWatch.maxBytesBeforeLogin }

    func logIn() {
        self.bytesBeforeLogin = nil
        self.watch.logIn()
    }

    init(_ inbound: NIOAsyncChannelInboundStream<HTTPServerRequestPart>, _ watch: ClientWatch) {
        self.iterator = inbound.makeAsyncIterator()
        self.watch = watch
    }

    private func next() async throws -> HTTPServerRequestPart? {
        self.watch.begin()
        defer { self.watch.end() }
        return try await self.iterator.next()
    }

    /// The next request; what is left of the one before is read and forgotten.
    func head() async throws -> HTTPRequestHead? {
        while let part = try await self.next() {
            if case .head(let head) = part {
                self.isAtEnd = false
                self.bytesBeforeLogin? += head.headers.reduce(head.uri.utf8.count + 16) {
                    $0 + $1.name.utf8.count + $1.value.utf8.count + 4
                }
                return head
            }
        }
        return nil
    }

    /// Nil at the end of the request.
    func body() async throws -> ByteBuffer? {
        guard !self.isAtEnd else { return nil }
        switch try await self.next() {
        case .body(let buffer):
            self.bytesBeforeLogin? += buffer.readableBytes
            return buffer
        case .end, .head:
            self.isAtEnd = true
            return nil
        case nil: throw ChannelError.inputClosed
        }
    }

    /// Reads what is left of a body that was refused, so that the client gets to see the answer. False if it is too much.
    func skipBody(limit: Int) async throws -> Bool {
        var left = limit
        while !self.exceedsLoginLimit, let buffer = try await self.body() {
            left -= buffer.readableBytes
            if left < 0 { return false }
        }
        return !self.exceedsLoginLimit
    }

    /// After the connection's last answer. Many clients read it only once they have sent everything; a connection that was closed
    /// at once would show them an error of the network instead.
    func linger() async throws {
        var left = 16 << 20
        while left >= 0, let buffer = try await self.body() { left -= buffer.readableBytes }
    }
}

/// What goes out on a connection, part by part, as fast as the client takes it.
struct AnswerParts {
    private let outbound: NIOAsyncChannelOutboundWriter<HTTPServerResponsePart>
    private let channel: any Channel
    private let watch: ClientWatch

    init(
        _ outbound: NIOAsyncChannelOutboundWriter<HTTPServerResponsePart>, _ channel: any Channel, _ watch: ClientWatch
    ) {
        self.outbound = outbound
        self.channel = channel
        self.watch = watch
    }

    func write(_ parts: [HTTPServerResponsePart]) async throws {
        self.watch.begin()
        defer { self.watch.end() }
        try await self.outbound.write(contentsOf: parts)
    }

    /// Contents of an object. Returns once the socket has taken them: what waits for a slow client is counted by who wrote it.
    func write(contents: [UInt8]) async throws {
        // In pieces, so that the watch sees a client that is slow and not gone.
        for start in stride(from: 0, to: contents.count, by: Self.sliceBytes) {
            let slice = ByteBuffer(bytes: contents[start..<min(start + Self.sliceBytes, contents.count)])
            let part = HTTPServerResponsePart.body(.byteBuffer(slice))
            guard start + Self.sliceBytes < contents.count else { return try await self.writeThrough(part) }
            let written: EventLoopFuture<Void> = self.channel.writeAndFlush(part)
            written.whenSuccess { [watch] in watch.begin() }
        }
    }

    private static let sliceBytes = 256 << 10

    /// Returns once the socket has taken all that was written before, too.
    func writeLast() async throws { try await self.writeThrough(.end(nil)) }

    private func writeThrough(_ part: HTTPServerResponsePart) async throws {
        self.watch.begin()
        defer { self.watch.end() }
        let written: EventLoopFuture<Void> = self.channel.writeAndFlush(part)
        try await written.always { [watch] _ in watch.end() }.get()
    }
}

/// The contents that a request brings: without the form they travel in, and checked against all that the client said of
/// them. They count only once `fill` has said that they are at their end.
final class Payload {
    static let unsigned = "UNSIGNED-PAYLOAD"

    private let request: S3Request
    private let parts: RequestParts
    private let proceed: () async throws -> Void
    private var hasBegun = false
    private var decoder: ChunkedDecoder?
    private var form: FormDecoder?
    private var pending: [UInt8] = []
    private var taken = 0

    private let md5 = StreamingDigest(.md5)
    private var sha256: (digest: StreamingDigest, expected: String)?
    private let expectedMD5: [UInt8]?
    private var checksum: Checksum?
    private let expectedLength: Int?
    private(set) var length = 0
    /// Once all of it has been read.
    private(set) var tag = EntityTag.none

    /// - Parameter proceed: called before the first byte is read: the client may wait to be told to send.
    init(
        _ request: S3Request, _ parts: RequestParts, payload: String, signatures: ChunkSignatures?,
        proceed: @escaping () async throws -> Void
    ) throws(S3Error) {
        self.request = request
        self.parts = parts
        self.proceed = proceed
        switch payload {
        case Self.unsigned: break
        case "STREAMING-UNSIGNED-PAYLOAD-TRAILER": self.decoder = ChunkedDecoder(signatures: nil)
        case "STREAMING-AWS4-HMAC-SHA256-PAYLOAD", "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER":
            self.decoder = ChunkedDecoder(signatures: signatures)
        case _ where payload.utf8.count == 64: self.sha256 = (StreamingDigest(.sha256), payload.lowercased())
        case _ where payload.hasPrefix("STREAMING-"): throw .notImplemented("payload signature \(payload)")
        default:
            throw .invalidArgument(
                "x-amz-content-sha256 must be UNSIGNED-PAYLOAD, a STREAMING- form, or a valid sha256 value.")
        }
        var expectedLength = request.header("content-length").flatMap { Int($0) }
        if self.decoder != nil {
            expectedLength = nil
            if let text = request.header("x-amz-decoded-content-length") {
                guard let length = Int(text), length >= 0 else {
                    throw .invalidArgument("x-amz-decoded-content-length is no number.")
                }
                expectedLength = length
            }
        }
        self.expectedLength = expectedLength
        if let text = request.header("content-md5") {
            guard let digest = Base64.decode(text), digest.count == 16 else { throw .invalidDigest }
            self.expectedMD5 = digest
        } else {
            self.expectedMD5 = nil
        }
        // Whoever completes an upload says what the object's is to be, not that of the list of parts.
        self.checksum = request.method == .POST && request.has("uploadId") ? nil : try Checksum(request)
    }

    /// A line of an object's metadata, where the client gave a checksum.
    var checksumHeader: (String, String)? { self.checksum.map { ($0.name, $0.value) } }

    /// Makes the contents those of a form's file. The decoder has read the fields, and perhaps more.
    func readFile(of form: FormDecoder) throws(S3Error) {
        self.form = form
        try self.form!.decodeFile([], into: &self.pending)
        try self.countPending()
    }

    /// Reads until `piece` has `limit` bytes. False once there is no more, and all checks have passed.
    func fill(_ piece: inout [UInt8], to limit: Int) async throws -> Bool {
        if !self.hasBegun {
            self.hasBegun = true
            try await self.proceed()
        }
        while piece.count < limit {
            if self.taken == self.pending.count {
                guard try await self.receive() else {
                    try self.finish()
                    return false
                }
            }
            let count = min(limit - piece.count, self.pending.count - self.taken)
            piece.append(contentsOf: self.pending[self.taken..<self.taken + count])
            self.taken += count
        }
        return true
    }

    /// All of it, for documents.
    func all(limit: Int) async throws -> [UInt8] {
        var bytes: [UInt8] = []
        guard try await !self.fill(&bytes, to: limit) else {
            throw S3Error(
                .badRequest, "MaxMessageLengthExceeded", "Your request was too big: it may have \(limit) bytes.")
        }
        return bytes
    }

    private func receive() async throws -> Bool {
        guard let buffer = try await self.parts.body() else { return false }
        self.pending.removeAll(keepingCapacity: true)
        self.taken = 0
        if self.form != nil {
            try buffer.withUnsafeReadableBytes { try self.form!.decodeFile($0, into: &self.pending) }
        } else if self.decoder == nil {
            buffer.withUnsafeReadableBytes { self.pending.append(contentsOf: $0) }
        } else {
            try buffer.withUnsafeReadableBytes { try self.decoder!.decode($0, into: &self.pending) }
        }
        try self.countPending()
        return true
    }

    private func countPending() throws(S3Error) {
        self.length += self.pending.count
        if let expectedLength, self.length > expectedLength { throw S3Error.incompleteBody }
        self.pending.withUnsafeBytes {
            self.md5.update($0)
            self.sha256?.digest.update($0)
            self.checksum?.update($0)
        }
    }

    private func finish() throws(S3Error) {
        try self.form?.finish()
        if let decoder {
            guard decoder.isEnded else { throw .incompleteBody }
            guard self.checksum != nil || decoder.trailers.isEmpty else { throw Checksum.malformedTrailer }
        }
        guard self.expectedLength == nil || self.expectedLength == self.length else { throw .incompleteBody }
        let md5 = self.md5.finish()
        if let expectedMD5, expectedMD5 != md5 { throw .badDigest }
        if let sha256, Hexadecimal.encode(sha256.digest.finish()) != sha256.expected {
            throw S3Error(
                .badRequest, "XAmzContentSHA256Mismatch",
                "The provided 'x-amz-content-sha256' header does not match what was computed.")
        }
        try self.checksum?.finish(trailers: self.decoder?.trailers ?? [])
        let words = md5.withUnsafeBytes {
            ($0.loadUnaligned(as: UInt64.self), $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
        }
        self.tag = EntityTag(md5: Hash128(low: UInt64(littleEndian: words.0), high: UInt64(littleEndian: words.1)))
    }
}
