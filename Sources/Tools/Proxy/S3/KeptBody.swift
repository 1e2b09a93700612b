import NIOCore

/// The bytes of all bodies that are kept.
final class BodyBudget {
    private static let maxBytes = 512 << 20

    private var bytes = 0

    fileprivate func take(_ count: Int) -> Bool {
        guard self.bytes + count <= Self.maxBytes else { return false }
        self.bytes += count
        return true
    }

    fileprivate func giveBack(_ count: Int) { self.bytes -= count }
}

/// A request's body as it goes to a node. What has been sent is kept for another attempt, until it exceeds a limit.
final class KeptBody {
    static let maxBytes = 64 << 20
    /// Of a body that is known to be larger. It lets the request move if its first node refuses it at once.
    private static let maxBytesOfLargeBody = 4 << 20
    /// So much is sent at once. With so much unsent, no more is read from the client.
    private static let pieceBytes = 256 << 10

    private let budget: BodyBudget
    private let limit: Int
    private let isChunked: Bool
    /// Its reader's index is at the first byte that the current attempt has not sent.
    private var bytes = ByteBuffer()
    /// Taken from the budget. Nil once the body has outgrown a limit.
    private var keptCount: Int? = 0
    /// The client has sent all of it.
    private(set) var isComplete = false
    /// No byte has been forgotten.
    private(set) var isWhole = true

    init(isChunked: Bool, isLarge: Bool, budget: BodyBudget) {
        self.budget = budget
        self.limit = isLarge ? Self.maxBytesOfLargeBody : Self.maxBytes
        self.isChunked = isChunked
    }

    deinit { self.budget.giveBack(self.keptCount ?? 0) }

    var wantsMore: Bool { self.isComplete || self.bytes.readableBytes < Self.pieceBytes }
    var isSent: Bool { self.isComplete && self.bytes.readableBytes == 0 }

    func append(_ piece: ByteBuffer) {
        guard piece.readableBytes > 0 else { return }
        if self.isChunked { self.bytes.writeString(String(piece.readableBytes, radix: 16) + "\r\n") }
        self.bytes.writeImmutableBuffer(piece)
        if self.isChunked { self.bytes.writeStaticString("\r\n") }
        self.count()
    }

    /// HTTP's own trailers are left out, as nodes ignore them. Those of S3 are a part of the body.
    func end() {
        if self.isChunked { self.bytes.writeStaticString("0\r\n\r\n") }
        self.isComplete = true
    }

    private func count() {
        guard let keptCount else { return }
        let fits = self.bytes.writerIndex <= self.limit && self.budget.take(self.bytes.writerIndex - keptCount)
        self.keptCount = fits ? self.bytes.writerIndex : nil
        if !fits { self.budget.giveBack(keptCount) }
    }

    /// Nil if all that has arrived is sent.
    func nextPiece() -> ByteBuffer? {
        let count = min(self.bytes.readableBytes, Self.pieceBytes)
        guard count > 0 else { return nil }
        let piece = self.bytes.readSlice(length: count)
        if self.keptCount == nil {
            self.bytes = ByteBuffer(buffer: self.bytes)
            self.isWhole = false
        }
        return piece
    }

    /// For another attempt.
    func rewind() { self.bytes.moveReaderIndex(to: 0) }
}
