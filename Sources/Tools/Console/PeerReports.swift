import AdminAPI
import Client
import NIOCore
import Platform
import TLS
import Telemetry

/// Fetches the other nodes' reports, only on demand and at most once a second. On the console's loop.
///
/// They come through this node's peer connections. A node that is partitioned, or of an earlier release, is asked on its Redis port.
final class PeerReports {
    private struct Peer {
        var report: NodeReport?
        /// The last attempt succeeded.
        var isCurrent = false
        var wasUp = false
        var due = NIODeadline.distantPast
        var fetching: EventLoopFuture<Void>?
    }

    private static let patienceMilliseconds = 1000

    private let options: ConsoleOptions
    private let monitor: NodeMonitor
    private let loop: any EventLoop
    private var peers: [Int: Peer] = [:]

    init(_ options: ConsoleOptions, monitor: NodeMonitor, loop: any EventLoop) {
        self.options = options
        self.monitor = monitor
        self.loop = loop
    }

    func reports(current: Bool) -> [NodeReport] {
        self.peers.values.filter { $0.isCurrent == current }.compactMap(\.report).sorted { $0.status.id < $1.status.id }
    }

    /// - Returns: a future that completes when every peer has answered or timed out.
    @discardableResult
    func refresh(_ own: NodeReport) -> EventLoopFuture<Void> {
        self.peers = self.peers.filter { id, _ in own.nodes.contains { $0.id == id } }
        lazy var relayed = self.fetchThroughNode()
        for node in own.nodes where node.id != own.status.id {
            var peer = self.peers[node.id] ?? Peer()
            let isUp = own.status.peers?.contains { $0.id == node.id && $0.up } ?? false
            // What it said before it failed or returned no longer holds.
            if isUp != peer.wasUp {
                peer.wasUp = isUp
                peer.isCurrent = false
                peer.due = .distantPast
            }
            if peer.fetching == nil, peer.due <= .now() {
                peer.due = .now() + .seconds(1)
                peer.fetching = self.fetch(node, among: relayed).assumeIsolated().map { report in
                    let isValid = report?.cluster == own.cluster && report?.status.id == node.id
                    self.peers[node.id]?.fetching = nil
                    self.peers[node.id]?.isCurrent = isValid
                    if isValid { self.peers[node.id]?.report = report }
                }.nonisolated()
            }
            self.peers[node.id] = peer
        }
        return .andAllComplete(self.peers.values.compactMap(\.fetching), on: self.loop)
    }

    /// Never completes before it returns.
    private func fetchThroughNode() -> EventLoopFuture<[NodeReport]> {
        let promise = self.loop.makePromise(of: [[UInt8]].self)
        let patience = TimeAmount.milliseconds(Int64(Self.patienceMilliseconds))
        // A stalled core does not answer.
        let deadline = self.loop.scheduleTask(in: 2 * patience) { promise.succeed([]) }
        self.loop.execute { [relay = self.monitor.relay] in
            relay?(UInt64(patience.nanoseconds)) { promise.succeed($0) }
        }
        return promise.futureResult.map { texts in
            deadline.cancel()
            return texts.compactMap { AdminJSON.decode(NodeReport.self, from: String(decoding: $0, as: UTF8.self)) }
        }
    }

    private func fetch(
        _ node: NodeInfo, among relayed: EventLoopFuture<[NodeReport]>
    ) -> EventLoopFuture<NodeReport?> {
        relayed.assumeIsolated().flatMap { reports -> EventLoopFuture<NodeReport?> in
            let report = reports.first { $0.status.id == node.id }
            guard report == nil, let address = Self.address(of: node) else {
                return self.loop.makeSucceededFuture(report)
            }
            return self.fetch(from: address)
        }.nonisolated()
    }

    /// Nil for the loopback address of another machine: here, that port belongs to some other program.
    private static func address(of node: NodeInfo) -> HostPort? {
        guard let redis = HostPort(node.redis), let peer = HostPort(node.peer) else { return nil }
        return ConsoleOptions.namesLoopback(redis.host) && !ConsoleOptions.namesLoopback(peer.host) ? nil : redis
    }

    private func fetch(from address: HostPort) -> EventLoopFuture<NodeReport?> {
        let promise = self.loop.makePromise(of: NodeReport?.self)
        let thread = JoinableThread()
        thread.start(name: "peer report") { [options] in
            let reply = (try? Self.access(options)).flatMap {
                ClusterView.ask(address, .report, as: $0, patience: Self.patienceMilliseconds)
            }
            promise.succeed(reply?.decoded(NodeReport.self))
        }
        thread.detach()
        return promise.futureResult
    }

    /// With TLS, the password goes only to a peer that this node's own certificate file or authorities vouch for.
    private static func access(_ options: ConsoleOptions) throws -> Access {
        guard let tls = options.tls else { return Access(password: options.password) }
        guard let files = tls.files else {
            let context = try TLSContext.client(trusting: [options.authorityFile])
            return Access(
                password: options.password,
                tls: ClientTLS(context: context, checksHost: true, authority: options.authorityFile))
        }
        let context = try TLSContext.client(
            trusting: [files.certificate, files.authority, files.clientAuthority].compactMap { $0 },
            identity: files.clientAuthority == nil ? nil : (files.certificate, files.key))
        return Access(
            password: options.password, tls: ClientTLS(context: context, checksHost: true, authority: files.certificate)
        )
    }
}
