import DequeModule
import Formats

/// One end of a visit: frames of any size, in order, over a connection that others share and that may lose messages. Nothing is sent
/// again: where something is missing the visit ends, and the next one begins with what the guest has.
struct VisitChannel {
    /// The size of one message, and of all that the other end has not acknowledged yet. Both are small, so that entries
    /// and votes do not wait behind a reply of 64 MiB.
    private static let pieceBytes = 256 << 10
    private static let windowBytes: UInt64 = 4 << 20

    let number: UInt64
    private var outgoing: [UInt8] = []
    /// How many bytes of `outgoing` have been sent.
    private var start = 0
    private var sent: UInt64 = 0
    private var acknowledged: UInt64 = 0
    private var incoming: [UInt8] = []
    private var received: UInt64 = 0
    /// How much of `received` the other end has been told of.
    private var told: UInt64 = 0
    /// A message goes out though there is nothing to send: it shows the other end whether it has everything.
    var owesWord = false

    init(number: UInt64) { self.number = number }

    var unsentBytes: Int { self.outgoing.count - self.start }

    /// A frame is u32 length, bytes.
    mutating func send(_ frame: VisitFrame) {
        let at = self.outgoing.count
        self.outgoing.append(littleEndian: UInt32(0))
        frame.encode(into: &self.outgoing)
        self.outgoing.replace(at: at, littleEndian: UInt32(self.outgoing.count - at - 4))
    }

    /// The next message that may go out now.
    mutating func nextMessage() -> GuestMessage.Body? {
        let count = self.sent - self.acknowledged < Self.windowBytes ? min(self.unsentBytes, Self.pieceBytes) : 0
        // An empty message acknowledges what has arrived. Without it, the other end's window would fill and never open.
        guard count > 0 || self.owesWord || self.received - self.told >= Self.windowBytes / 4 else { return nil }
        let message = GuestMessage.Body.bytes(
            number: self.number, offset: self.sent, received: self.received,
            Array(self.outgoing[self.start..<self.start + count]))
        self.owesWord = false
        self.told = self.received
        self.sent += UInt64(count)
        self.start += count
        if self.start * 2 >= self.outgoing.count {
            self.outgoing = Array(self.outgoing[self.start...])
            self.start = 0
        }
        return message
    }

    /// - Returns: the frames that are complete now, or nil if earlier bytes are missing or a frame is malformed.
    mutating func receive(_ bytes: [UInt8], at offset: UInt64, acknowledging count: UInt64) -> [VisitFrame]? {
        // After a lost message, the bytes would be read from the middle of a frame. An acknowledgement of more than was
        // sent would make `sent - acknowledged` trap.
        guard offset == self.received, count <= self.sent else { return nil }
        self.acknowledged = max(self.acknowledged, count)
        self.received += UInt64(bytes.count)
        self.incoming.append(contentsOf: bytes)
        var frames: [VisitFrame] = []
        var used = 0
        let isReadable = self.incoming.withUnsafeBytes { all in
            var cursor = ByteCursor(all)
            while let length = cursor.u32(), let body = cursor.bytes(Int(length)) {
                guard let frame = try? VisitFrame(body) else { return false }
                frames.append(frame)
                used = cursor.offset
            }
            return true
        }
        if used > 0 { self.incoming = Array(self.incoming[used...]) }
        return isReadable ? frames : nil
    }
}
