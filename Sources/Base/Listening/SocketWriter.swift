import Glibc
package import NIOCore

/// Writes to a channel. What the kernel takes at once goes there past the pipeline, whose way costs a small message half as much
/// as the kernel's own. The rest goes through it, and so does all that follows until that is sent.
///
/// On the channel's loop.
package final class SocketWriter {
    private let channel: any Channel
    private let socket: NIOBSDSocket.Handle?
    /// What the pipeline has, and the kernel not yet.
    package private(set) var unsentBytes = 0
    /// Called when the pipeline has no bytes left, because they were sent or the channel has ended.
    package var onDrained: (() -> Void)?

    /// - Parameters:
    ///   - channel: is active, and has nothing left to send where it is plain.
    ///   - isPlain: no handler of its pipeline has to see the bytes.
    package init(_ channel: any Channel, isPlain: Bool) {
        self.channel = channel
        self.socket =
            isPlain
            ? try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) { $0 }
            : nil
    }

    /// An error ends the channel, as with any write to it. O(bytes).
    package func write(_ bytes: [UInt8]) {
        let sent = bytes.withUnsafeBytes(self.sendAtOnce)
        if sent < bytes.count { self.sendLater(ByteBuffer(bytes: bytes[sent...])) }
    }

    /// The same; what has to wait is not copied.
    package func write(_ buffer: consuming ByteBuffer) {
        buffer.moveReaderIndex(forwardBy: buffer.withUnsafeReadableBytes(self.sendAtOnce))
        if buffer.readableBytes > 0 { self.sendLater(buffer) }
    }

    /// - Returns: how many of them the kernel has taken.
    private func sendAtOnce(_ bytes: UnsafeRawBufferPointer) -> Int {
        // The number of a closed socket may be another one's.
        guard let socket, self.unsentBytes == 0, self.channel.isActive else { return 0 }
        return max(0, send(socket, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL)))
    }

    private func sendLater(_ buffer: ByteBuffer) {
        let count = buffer.readableBytes
        self.unsentBytes += count
        self.channel.writeAndFlush(buffer).assumeIsolated().whenComplete { _ in
            self.unsentBytes -= count
            if self.unsentBytes == 0 { self.onDrained?() }
        }
    }
}

@available(*, unavailable)
extension SocketWriter: Sendable {}
