import ByteText
import Digests
import NIOHTTP1

/// Undoes `aws-chunked`: `LENGTH[;chunk-signature=S]`, the bytes, and so on to a chunk of no length; then trailers.
/// Lines end with CR LF. minio-go ends its trailers with LF alone, and puts empty lines between and after them.
struct ChunkedDecoder {
    private enum State {
        case length
        case bytes(left: Int, signature: String?)
        case bytesEnd(signature: String?)
        /// `isAfterEmptyLine`: the body may end here.
        case trailer(isAfterEmptyLine: Bool)
    }

    private var state = State.length
    private var line: [UInt8] = []
    /// Nil for a stream without signatures.
    private var signatures: ChunkSignatures?
    private var trailerLines = 0
    private var isTrailerSigned = false
    private var digest = StreamingDigest(.sha256)
    private(set) var trailers: [(name: String, value: String)] = []

    static let maxLineLength = 4096
    static let maxTrailerLines = 16

    private static let malformed = S3Error(
        .badRequest, "InvalidRequest", "The body is not in the form that x-amz-content-sha256 announces.")

    /// The body is whole if it ends here. Trailers of a signed stream have to be signed too.
    var isEnded: Bool {
        guard case .trailer(isAfterEmptyLine: true) = self.state, self.line.isEmpty else { return false }
        return self.signatures == nil || self.trailers.isEmpty || self.isTrailerSigned
    }

    init(signatures: ChunkSignatures?) { self.signatures = signatures }

    /// Appends to `out` what `bytes` has of the contents.
    mutating func decode(_ bytes: UnsafeRawBufferPointer, into out: inout [UInt8]) throws(S3Error) {
        var at = 0
        while at < bytes.count {
            switch self.state {
            case .bytes(let left, let signature):
                let taken = UnsafeRawBufferPointer(rebasing: bytes[at..<(at + min(left, bytes.count - at))])
                out.append(contentsOf: taken)
                if self.signatures != nil { self.digest.update(taken) }
                at += taken.count
                self.state =
                    left == taken.count
                    ? .bytesEnd(signature: signature) : .bytes(left: left - taken.count, signature: signature)
            case .length, .bytesEnd, .trailer:
                let byte = bytes[at]
                at += 1
                if byte != UInt8(ascii: "\n") {
                    guard self.line.count < Self.maxLineLength else { throw Self.malformed }
                    self.line.append(byte)
                    continue
                }
                if self.line.last == UInt8(ascii: "\r") {
                    self.line.removeLast()
                } else {
                    guard case .trailer = self.state else { throw Self.malformed }
                }
                let line = String(decoding: self.line, as: UTF8.self)
                self.line.removeAll(keepingCapacity: true)
                try self.take(line)
            }
        }
    }

    private mutating func take(_ line: String) throws(S3Error) {
        switch self.state {
        case .length:
            let parts = line.fields(";", keepingEmpty: true)
            guard let length = parts.first.flatMap({ Int($0, radix: 16) }), length >= 0 else { throw Self.malformed }
            let signature = parts.dropFirst().compactMap { $0.removing(prefix: "chunk-signature=") }.first
            guard self.signatures == nil || signature != nil else { throw Self.malformed }
            if length > 0 {
                self.state = .bytes(left: length, signature: signature)
            } else {
                try self.checkChunk(signature)
                self.state = .trailer(isAfterEmptyLine: false)
            }
        case .bytesEnd(let signature):
            guard line.isEmpty else { throw Self.malformed }
            try self.checkChunk(signature)
            self.state = .length
        case .trailer:
            self.trailerLines += 1
            guard self.trailerLines <= Self.maxTrailerLines else { throw Self.malformed }
            self.state = .trailer(isAfterEmptyLine: line.isEmpty)
            if !line.isEmpty { try self.take(trailer: line) }
        case .bytes: throw Self.malformed
        }
    }

    private mutating func take(trailer line: String) throws(S3Error) {
        guard let (name, value) = line.cut(at: ":"), !self.isTrailerSigned else { throw Self.malformed }
        guard name.lowercased() == "x-amz-trailer-signature" else {
            return self.trailers.append((name.lowercased(), value.trimmed))
        }
        let text = self.trailers.map { "\($0.name):\($0.value)\n" }.joined()
        try self.signatures?.checkTrailer(value.trimmed, text)
        self.isTrailerSigned = true
    }

    private mutating func checkChunk(_ signature: String?) throws(S3Error) {
        guard let signature, self.signatures != nil else { return }
        try self.signatures?.checkChunk(signature, sha256: self.digest.finish())
        self.digest = StreamingDigest(.sha256)
    }
}
