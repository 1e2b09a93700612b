import AdminAPI
import Client
import NIOCore
import Platform
import TLS

/// Fetches the other nodes' reports from their Redis ports, only on demand and at most once a second. On the console's loop.
final class PeerReports {
    private struct Peer {
        var report: NodeReport?
        /// The last attempt succeeded.
        var isCurrent = false
        var wasUp = false
        var due = NIODeadline.distantPast
        var fetching: EventLoopFuture<Void>?
    }

    private let options: ConsoleOptions
    private let loop: any EventLoop
    private var peers: [Int: Peer] = [:]

    init(_ options: ConsoleOptions, loop: any EventLoop) {
        self.options = options
        self.loop = loop
    }

    func reports(current: Bool) -> [NodeReport] {
        self.peers.values.filter { $0.isCurrent == current }.compactMap(\.report).sorted { $0.status.id < $1.status.id }
    }

    /// - Returns: a future that completes when every peer has answered or timed out.
    @discardableResult
    func refresh(_ own: NodeReport) -> EventLoopFuture<Void> {
        self.peers = self.peers.filter { id, _ in own.nodes.contains { $0.id == id } }
        for node in own.nodes where node.id != own.status.id {
            var peer = self.peers[node.id] ?? Peer()
            let isUp = own.status.peers?.contains { $0.id == node.id && $0.up } ?? false
            // What it said before it failed or returned no longer holds.
            if isUp != peer.wasUp { (peer.wasUp, peer.isCurrent, peer.due) = (isUp, false, .distantPast) }
            if peer.fetching == nil, peer.due <= .now(), let address = Self.address(of: node) {
                peer.due = .now() + .seconds(1)
                peer.fetching = self.fetch(from: address).assumeIsolated().map { report in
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
                ClusterView.ask(address, .report, as: $0, patience: 1000)
            }
            promise.succeed(reply?.decoded(NodeReport.self))
        }
        thread.detach()
        return promise.futureResult
    }

    /// With TLS, the password goes only to a peer that this node's own certificate file or client authority vouches for.
    private static func access(_ options: ConsoleOptions) throws -> Access {
        guard let files = options.tls?.files else { return Access(password: options.password) }
        let context = try TLSContext.client(
            trusting: [files.certificate, files.clientAuthority].compactMap { $0 },
            identity: files.clientAuthority == nil ? nil : (files.certificate, files.key))
        return Access(
            password: options.password, tls: ClientTLS(context: context, checksHost: true, authority: files.certificate)
        )
    }
}
