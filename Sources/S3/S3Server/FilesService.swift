import AdminAPI
import Archiving
package import Chunks
import Files
import Formats
import Journal
import Listening
package import Node
import Platform
package import Replication

/// Files, served over S3. Their large contents travel between nodes as chunks, on a port of their own.
package struct FilesService: Service {
    package let kind = SpaceKind.files
    package let ports: [ServicePort]
    private let domain: String?
    private let memory: Int?
    private let hasEncryptedVolume: Bool

    /// - Parameters:
    ///   - domain: in lower case. Hosts under it name a bucket.
    ///   - memory: bytes that contents may take in transit. By default an eighth of the node's limit, within bounds.
    ///   - hasEncryptedVolume: the operator declares that the data directory is on one.
    package init(
        s3: (host: String, port: Int), chunks: (host: String, port: Int), domain: String?, memory: Int?,
        hasEncryptedVolume: Bool = false
    ) {
        self.ports = [ServicePort("files", chunks, for: .peers), ServicePort("s3", s3, for: .clients)]
        self.domain = domain
        self.memory = memory
        self.hasEncryptedVolume = hasEncryptedVolume
    }

    package func open(_ context: ServiceContext) throws -> OpenService {
        let identity = context.directory.identity
        let hashKey = HashKey(identity.cluster)
        let chunks = try self.openChunks(context)
        var options = S3ServerOptions(
            node: identity.node.rawValue, run: identity.run, clusterSecret: context.directory.seed.key)
        options.authenticator = context.configuration.authenticator
        options.tls = context.configuration.tls
        options.local = LocalSockets(ofNodeIn: context.directory.path)
        options.monitor = context.configuration.monitor
        options.domain = self.domain
        return OpenService(
            makeMachine: { _ in FilesMachine(hashKey: hashKey, feedOrigin: .random(in: 1 ... .max)) },
            contents: chunks,
            attach: { [options] host in
                let server = S3Server(
                    loop: context.loop, serverLoop: context.serverLoop, chunks: chunks, options: options,
                    logger: context.logger)
                server.host = host
                return RunningFiles(server)
            })
    }

    private func openChunks(_ context: ServiceContext) throws -> ChunkStore {
        let (configuration, identity) = (context.configuration, context.directory.identity)
        let directory = context.directory.chunksPath
        let disk = try ChunkDisk(
            directory: directory, key: HashKey(identity.cluster),
            list: SegmentList(path: context.directory.chunkListPath, of: identity.member),
            oldestSync: context.oldestSync, room: { context.gauge.room(around: directory) })
        var options = ChunkStoreOptions(
            cluster: identity.cluster, member: identity.member, run: identity.run, key: context.directory.seed.key,
            host: context.advertisedHost,
            memory: self.memory ?? min(max(configuration.maxMemory / 8, 32 << 20), 512 << 20))
        options.hasEncryptedVolume = self.hasEncryptedVolume
        options.keys = context.peerKeys
        options.encryption = configuration.peerEncryption
        return ChunkStore(
            options, disk: disk, loop: context.loop, chunkLoop: context.serverLoop, logger: context.logger
        ) { [report = context.report] rot in
            switch rot {
            case .found: report(.found)
            case .repaired(let copies, let bytes, let what): report(.repaired(copies: copies, bytes: bytes, what: what))
            }
        }
    }
}

extension ChunkStore: ContentStore {}

private final class RunningFiles: RunningService {
    private let s3: S3Server

    init(_ s3: S3Server) { self.s3 = s3 }

    var servers: [any SpaceServer] { [self.s3.chunks, self.s3] }

    func handle(_ event: ServiceEvent) { if case .accountsChanged = event { self.s3.followAccounts() } }

    func describe(_ command: [UInt8]) -> [[String]] { [command.withUnsafeBytes { try? FilesCommand($0) }?.words ?? []] }

    func administer(_ request: FilesRequest, completion: @escaping (Result<AdminResponse, SpaceRefusal>) -> Void) {
        self.s3.administer(request, completion)
    }

    func contents(_ id: ContentsID, of group: GroupID, completion: @escaping ArchiveReply) {
        self.s3.contents(id, of: group, completion)
    }
}
