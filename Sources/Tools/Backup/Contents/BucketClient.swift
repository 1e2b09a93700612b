import AdminAPI
import BackupFormat
import Client
import Files
import Mount
import Synchronization

/// A bucket or a snapshot through the mounts' protocol, which changes nodes by itself and applies each change once.
final class BucketClient: Sendable {
    private final class Complaint: Sendable {
        let text = Mutex("no node answers")
    }

    private let store: NodeStore
    private let complaint: Complaint

    init(_ name: String, key: FilesEnvironment, in cluster: ClusterClient) throws {
        let nodes = cluster.nodes.compactMap { $0.address(of: "s3") }.map {
            NodeStoreOptions.Address(host: $0.host, port: $0.port)
        }
        guard !nodes.isEmpty else { throw ClientError(description: "no node answers") }
        var options = NodeStoreOptions(
            space: name, nodes: nodes, accessKey: key.access_key, secretKey: key.secret_key, tls: cluster.access.tls)
        options.local = cluster.access.local
        let complaint = Complaint()
        self.complaint = complaint
        self.store = NodeStore(options) { text in complaint.text.withLock { $0 = text } }
    }

    deinit { Impatience.after(seconds: 1) { self.store.end() } }

    static let unexpectedReply = BackupError("a node's reply does not match the request")

    /// Whether the cluster's agreed version has them.
    func hasInodes() throws -> Bool { try self.reply(to: .capacity, []) != .refused(.malformed) }

    func reply(to request: MountRequest, _ contents: [UInt8]) throws -> FilesReply {
        guard let answer = try? self.store.carryOut(request, contents) else {
            throw ClientError(description: self.complaint.text.withLock { $0 })
        }
        return answer.reply
    }

    @discardableResult
    func call(_ request: MountRequest, _ contents: [UInt8] = []) throws -> FilesReply {
        let reply = try self.reply(to: request, contents)
        if case .refused(let refusal) = reply { throw BackupError("the bucket refused a request: \(refusal)") }
        return reply
    }
}
