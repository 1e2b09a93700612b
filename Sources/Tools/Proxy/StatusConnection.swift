import NIOCore
import NIOHTTP1

/// What `/readyz` and `/metrics` tell of a proxy.
struct ProxyStatus {
    var clients: Int
    var servingNodes: Int
    var nodeChanges: Int
    var reconnections: Int
    var resumableSessions: Int

    /// In Prometheus's text format.
    var metrics: String {
        let families = [
            ("clients", "gauge", self.clients, "Connections of local clients."),
            ("serving_nodes", "gauge", self.servingNodes, "Nodes that answer and accept the proxy."),
            ("node_changes_total", "counter", self.nodeChanges, "Changes of the node that new clients go to."),
            ("reconnections_total", "counter", self.reconnections, "Attempts to move a client to another node."),
            ("sql_resumable_sessions", "gauge", self.resumableSessions, "Idle SQL sessions whose state is known."),
        ]
        return families.map { suffix, kind, value, help in
            let name = "kintsugi_proxy_" + suffix
            return "# HELP \(name) \(help)\n# TYPE \(name) \(kind)\n\(name) \(value)\n"
        }.joined()
    }
}

/// Answers one HTTP request, and closes.
final class StatusConnection: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private static let lifetime = TimeAmount.seconds(10)

    private let status: () -> ProxyStatus

    init(status: @escaping () -> ProxyStatus) { self.status = status }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        context.eventLoop.scheduleTask(in: Self.lifetime) { channel.close(promise: nil) }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard case .head(let request) = self.unwrapInboundIn(data) else { return }
        let (code, text) = self.response(to: request)
        let headers: HTTPHeaders = [
            "Content-Type": "text/plain; charset=utf-8", "Content-Length": "\(text.utf8.count)", "Connection": "close",
        ]
        let head = HTTPResponseHead(version: .http1_1, status: code, headers: headers)
        context.write(self.wrapOutboundOut(.head(head)), promise: nil)
        context.write(self.wrapOutboundOut(.body(.byteBuffer(ByteBuffer(string: text)))), promise: nil)
        let channel = context.channel
        context.writeAndFlush(self.wrapOutboundOut(.end(nil))).whenComplete { _ in channel.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    private func response(to request: HTTPRequestHead) -> (HTTPResponseStatus, String) {
        switch (request.method, request.uri) {
        case (.GET, "/metrics"): (.ok, self.status().metrics)
        case (.GET, "/readyz") where self.status().servingNodes > 0: (.ok, "ready\n")
        case (.GET, "/readyz"): (.serviceUnavailable, "no node serves the proxy\n")
        default: (.notFound, "The proxy answers GET /readyz and GET /metrics.\n")
        }
    }
}

@available(*, unavailable)
extension StatusConnection: Sendable {}
