import NIOCore
import NIOHTTP1

/// The connections that receive server-sent events. They share each event's bytes.
final class Viewers {
    /// The most viewers of one node; a further one gets 503. With `maxUnsentBytes`, this bounds their buffers.
    static let limit = 100
    /// A viewer with more unsent bytes is dropped at the next event. Its browser reconnects.
    static let maxUnsentBytes = 256 << 10

    private var channels: [ObjectIdentifier: any Channel] = [:]

    var count: Int { self.channels.count }

    func add(_ channel: any Channel) {
        let id = ObjectIdentifier(channel)
        self.channels[id] = channel
        channel.closeFuture.assumeIsolated().whenComplete { _ in self.channels[id] = nil }
    }

    func send(_ event: String) {
        let part = HTTPServerResponsePart.body(.byteBuffer(ByteBuffer(string: event)))
        for channel in self.channels.values {
            if channel.isWritable { channel.writeAndFlush(part, promise: nil) } else { channel.close(promise: nil) }
        }
    }
}
