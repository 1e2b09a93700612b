import NIOCore

/// What a client has sent that has not run yet, and whether more is read.
final class Intake {
    private(set) var parser = RESPParser()
    private var input = ByteBuffer()
    private(set) var isEnded = false
    private(set) var isPaused = false
    /// Since the last read. Bytes may have waited in the socket.
    private var wasPaused = false
    /// What came in while this node stood still waits for a moment: see `RedisServer.hasStoodStill`.
    private(set) var isDoubted = false
    /// What it asked for came before its end, and both while this node stood still: it may have asked elsewhere since, and
    /// nothing is written for it any more. See `RedisServer.hasStoodStill`.
    private(set) var hasGivenUp = false
    /// What it may still send before it authenticates; nil once it has.
    var bytesUntilLogin: Int?

    var heldBytes: Int { self.input.readableBytes }
    /// Whether the next bytes were sent after all earlier ones had been taken.
    var isDrained: Bool { self.heldBytes == 0 && !self.wasPaused }

    func append(_ bytes: inout ByteBuffer) {
        self.wasPaused = self.isPaused
        if self.input.readableBytes == 0 { self.input = bytes } else { self.input.writeBuffer(&bytes) }
    }

    func end() { self.isEnded = true }

    func doubt() { self.isDoubted = true }

    func endDoubt() { (self.isDoubted, self.hasGivenUp) = (false, self.isEnded) }

    func setPaused(_ isPaused: Bool, in context: ChannelHandlerContext?) {
        guard isPaused != self.isPaused, let context else { return }
        (self.isPaused, self.wasPaused) = (isPaused, true)
        _ = context.channel.setOption(.autoRead, value: !isPaused)
    }

    /// Taken out, so that the bytes are not copied when a command's handling looks at this object.
    func take() -> ByteBuffer { exchange(&self.input, with: ByteBuffer()) }

    func putBack(_ input: inout ByteBuffer, consumed: Int) {
        input.moveReaderIndex(forwardBy: consumed)
        guard input.readableBytes > 0 else { return }
        self.parser.moved(by: consumed)
        swap(&input, &self.input)
        if consumed > 1 << 16 { self.input.discardReadBytes() }
    }

    /// The next request. One that is not whole yet counts against the limit before login too.
    func parse(_ bytes: UnsafeRawBufferPointer, from start: Int, isTrusted: Bool) -> RESPParser.Outcome {
        let outcome = self.parser.parse(bytes, from: start, isTrusted: isTrusted)
        guard var left = self.bytesUntilLogin else { return outcome }
        switch outcome {
        case .command(let end), .nothing(let end):
            left -= end - start
            self.bytesUntilLogin = left
        case .incomplete: left -= bytes.count - start
        case .failed: return outcome
        }
        return left < 0 ? .failed("Protocol error: too many bytes before authentication") : outcome
    }
}
