import AdminAPI
import Archiving
import Client
import Digests
import Replication

/// One thread's connections to the nodes, for `ArchiveRequest`s.
final class NodeLinks {
    /// So that a node that hangs holds up only one round in several.
    private static let pauseAfterFailure = Nanoseconds.seconds(3)

    let cluster: ClusterClient
    private var clients: [Int: JobHost.Connection] = [:]
    private var failedAt: [Int: UInt64] = [:]
    private var version = 0
    private var refreshedAt: UInt64

    init(_ cluster: ClusterClient) { (self.cluster, self.refreshedAt) = (cluster, cluster.host.now) }

    /// Those that have not just failed, the preferred one first.
    func nodes(preferring first: Int) -> [Int] {
        let nodes = self.cluster.nodes.map(\.id).filter { node in
            self.failedAt[node].map { self.cluster.host.now - $0 > Self.pauseAfterFailure } ?? true
        }
        return nodes.filter { $0 == first } + nodes.filter { $0 != first }
    }

    /// Learns of nodes that have joined, moved or returned.
    ///
    /// - Parameter expected: those that are up, by this node's heartbeats.
    func refresh(expecting expected: Set<Int>) {
        let age = self.cluster.host.now - self.refreshedAt
        let isStale =
            !expected.isSubset(of: self.cluster.nodes.map(\.id)) || !expected.isDisjoint(with: self.failedAt.keys)
        guard isStale, age > Self.pauseAfterFailure else { return }
        self.cluster.refresh()
        self.refreshedAt = self.cluster.host.now
    }

    /// Whether all nodes have it. False in doubt.
    func allHave(_ feature: Feature) -> Bool {
        if self.version < feature.version {
            self.version = (try? self.cluster.askOnce(.node(.list), for: NodeList.self))?.version ?? 0
        }
        return self.version >= feature.version
    }

    func ask<Reply: ArchiveCodable>(_ request: ArchiveRequest, at node: Int, for: Reply.Type) throws -> Reply {
        try Reply(encoded: self.bytes(for: request, at: node))
    }

    func bytes(for request: ArchiveRequest, at node: Int) throws(ClientError) -> [UInt8] {
        let reply: RedisReply
        do {
            let client = try self.client(of: node)
            reply = try client(.backup(.archive(Base64.encode(request.encoded))), request.timeoutMilliseconds).get()
            self.failedAt[node] = nil
        } catch {
            self.clients[node] = nil
            self.failedAt[node] = self.cluster.host.now
            throw ClientError(description: "node \(node): \(error.description)")
        }
        guard case .bulk(let bytes) = reply else {
            guard case .error(let text) = reply else {
                throw ClientError(description: "node \(node) sent another reply")
            }
            throw ClientError(description: "node \(node): \(text.drop { $0 != " " }.dropFirst())")
        }
        return bytes
    }

    /// From the first node that has an answer.
    func bytes(for request: ArchiveRequest, preferring first: Int) throws(ClientError) -> [UInt8] {
        var failure = ClientError(description: "no node answers")
        for node in self.nodes(preferring: first) {
            do { return try self.bytes(for: request, at: node) } catch { failure = error }
        }
        throw failure
    }

    private func client(of node: Int) throws(ClientError) -> JobHost.Connection {
        if let client = self.clients[node] { return client }
        guard let address = self.cluster.nodes.first(where: { $0.id == node })?.redis else {
            throw ClientError(description: "its address is unknown")
        }
        let client = try self.cluster.host.connect(to: address, as: self.cluster.access)
        self.clients[node] = client
        return client
    }
}

extension ArchiveRequest {
    /// All spaces wait for the requests of a round.
    fileprivate var timeoutMilliseconds: Int {
        switch self {
        case .moment(.hold): 500
        case .moment(.ends), .moment(.release): 1000
        case .founding, .sources, .stretches, .moment: 3000
        case .borrow, .read, .query, .contents: 20_000
        }
    }
}
