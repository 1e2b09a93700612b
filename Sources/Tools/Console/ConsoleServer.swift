import AdminAPI
import FoundationEssentials
import Listening
import NIOCore
import NIOHTTP1
import NIOPosix
import Platform
package import Telemetry
import Terminal

/// A node's HTTP port: probes, metrics, the console and its API. It has a thread of its own, and knows the node only through
/// its `NodeMonitor`.
package final class ConsoleServer {
    private static let wantsTLS = "HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\r\nThis node requires https://.\n"

    let options: ConsoleOptions
    let monitor: NodeMonitor
    let peers: PeerReports
    let viewers = Viewers()
    let connections = Connections()
    var syncProbe = SyncProbe()
    private let loop: any EventLoop
    private let started = monotonicNow()
    private var ledger: (json: [UInt8], entries: [LedgerEntry]?) = ([], nil)
    private var incidentMetrics = IncidentMetrics(
        since: Date().formatted(Date.ISO8601FormatStyle(includingFractionalSeconds: true)))
    private var lastEvent: Overview?

    private init(_ options: ConsoleOptions, monitor: NodeMonitor, loop: any EventLoop) {
        self.options = options
        self.monitor = monitor
        self.loop = loop
        self.peers = PeerReports(options, monitor: monitor, loop: loop)
    }

    /// Opens the port, which then stays open until the process ends.
    ///
    /// - Returns: the console's URL.
    package static func start(_ options: ConsoleOptions, monitor: NodeMonitor) async throws -> String {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        do {
            let port = try await loop.flatSubmit { ConsoleServer(options, monitor: monitor, loop: loop).listen() }.get()
            let host = ["0.0.0.0", "::"].contains(options.host) ? options.advertisedHost : options.host
            let url = ConsoleOptions.url(host: host, port: port, isEncrypted: options.tls != nil)
            monitor.console = url
            return url
        } catch {
            try? await group.shutdownGracefully()
            throw error
        }
    }

    private func listen() -> EventLoopFuture<Int> {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        return ServerBootstrap(group: self.loop)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.socketOption(.so_sndbuf), value: 64 << 10)
            .childChannelOption(
                .writeBufferWaterMark, value: .init(low: Viewers.maxUnsentBytes / 2, high: Viewers.maxUnsentBytes)
            )
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try bound.value.accept(channel) }
            }
            .bind(address: self.options.host, port: self.options.port)
            .map { channel in
                bound.value.tick()
                return channel.localAddress?.port ?? 0
            }
    }

    private func accept(_ channel: any Channel) throws {
        self.connections.admit(channel)
        let pipeline = channel.pipeline.syncOperations
        if let tls = self.options.tls { try pipeline.addHandler(TLSHandler(tls, refusal: Self.wantsTLS)) }
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldSize = 64 << 10
        limits.maxHeaderListSize = 64 << 10
        // NIO's error handler would answer malformed bytes in the middle of a stream.
        try pipeline.configureHTTPServerPipeline(
            withPipeliningAssistance: false, withErrorHandling: false, withEncoderConfiguration: .init(),
            withDecoderLimitConfiguration: limits)
        try pipeline.addHandler(ConsoleConnection(self))
    }

    // MARK: State

    /// Takes in the node's latest snapshot.
    @discardableResult
    private func follow() -> NodeReport? {
        guard let snapshot = self.monitor.snapshot else { return nil }
        if snapshot.incidentsJSON != self.ledger.json {
            self.ledger = (snapshot.incidentsJSON, LedgerEntry.list(snapshot.incidentsJSON))
            self.incidentMetrics.follow(self.ledger.entries ?? [], node: snapshot.report.status.id)
        }
        var report = snapshot.report
        report.not_ready = self.monitor.liveness.reason ?? report.not_ready
        return report
    }

    func overview() -> Overview? {
        guard let own = self.follow() else { return nil }
        self.peers.refresh(own)
        return Overview(
            own, peers: self.peers.reports(current: true), outdated: self.peers.reports(current: false),
            incidents: self.ledger.entries, time: Int(realTime() / 1_000_000_000))
    }

    func daily(for user: String?) -> Daily? {
        self.follow().map {
            Daily($0, peers: self.peers.reports(current: true), for: user, time: Int(realTime() / 1_000_000_000))
        }
    }

    func metrics() -> String {
        let overview = self.overview()
        let uptime = (monotonicNow() - self.started) / 1_000_000_000
        return PrometheusText(
            self.monitor, overview: overview, incidents: self.incidentMetrics, version: self.options.version,
            uptimeSeconds: uptime
        ).text
    }

    // MARK: Events

    static func event(_ overview: Overview) -> String { "data: \(encoded(overview))\n\n" }

    /// Sends an event every second, and sooner if the summary or an incident has changed.
    private func tick() {
        self.loop.assumeIsolated().scheduleTask(in: .milliseconds(200)) { self.tick() }
        guard self.viewers.count > 0, var overview = self.overview() else {
            self.lastEvent = nil
            self.follow()
            return
        }
        let last = self.lastEvent
        self.lastEvent = overview
        if overview.incidents == last?.incidents { overview.incidents = nil }
        if overview.incidents != nil || overview.time != last?.time || overview.summary != last?.summary {
            self.viewers.send(Self.event(overview))
        }
    }
}
