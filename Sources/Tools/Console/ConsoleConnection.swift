import NIOCore
import NIOHTTP1

/// One connection, which carries one request. So no client can make responses pile up.
final class ConsoleConnection: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart

    /// For sending the request and reading the response, unless that is a stream.
    private static let timeout = TimeAmount.seconds(10)

    private let server: ConsoleServer
    private var deadline: Scheduled<Void>?
    private var head: HTTPRequestHead?

    init(_ server: ConsoleServer) { self.server = server }

    func handlerAdded(context: ChannelHandlerContext) {
        self.deadline = context.eventLoop.scheduleTask(in: Self.timeout) { [channel = context.channel] in
            channel.close(promise: nil)
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) { self.deadline?.cancel() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let channel = context.channel
        switch self.unwrapInboundIn(data) {
        case .head(let head):
            if self.head == nil { self.head = head } else { channel.close(promise: nil) }
        case .body: break
        case .end:
            guard let head, channel.isActive else { return }
            self.server.connections.noteRequest(on: channel)
            self.server.respond(to: head, on: channel) { self.send($0, to: head, on: channel) }
        }
    }

    private func send(_ response: Response, to request: HTTPRequestHead, on channel: any Channel) {
        let hasBody = request.method != .HEAD
        var head = HTTPResponseHead(version: request.version, status: response.status, headers: response.headers)
        if !response.isStream || !hasBody {
            head.headers.add(name: "content-length", value: "\(response.body.readableBytes)")
        }
        channel.write(HTTPServerResponsePart.head(head), promise: nil)
        if hasBody { channel.write(HTTPServerResponsePart.body(.byteBuffer(response.body)), promise: nil) }
        if response.isStream, hasBody {
            self.deadline?.cancel()
            self.server.connections.release(channel)
            self.server.viewers.add(channel)
            channel.flush()
        } else {
            channel.writeAndFlush(HTTPServerResponsePart.end(nil)).whenComplete { _ in channel.close(promise: nil) }
        }
    }
}
