import Accounts
import Chunks
import Files
import Logging
import NIOCore
import Replication
import Synchronization

/// A space as S3 shows it.
typealias Bucket = FilesSpace

extension Bucket {
    /// For those who go through all buckets: nil if this one was deleted since they were listed.
    func unlessDeleted(_ query: FilesQuery, through node: FilesClient) async throws -> FilesReply? {
        do {
            return try await node.ask(query, in: self.group)
        } catch FilesFailure.declined(.unknownGroup) {
            return nil
        } catch {
            // A question that is under way when its group ends gets no answer.
            guard try await node.spaces().contains(where: { $0.group == self.group }) else { return nil }
            throw error
        }
    }
}

/// What all connections share.
final class S3Service: Sendable {
    let node: FilesClient
    let chunks: ChunkStore
    let buckets: BucketList
    let keys: AccessKeys
    /// Without it, the server gives proxies no lanes.
    let catalog: BucketCatalog?
    let logger: Logger
    let domain: String?
    let scheme: String
    private let id: UInt32
    private let run: UInt64
    private let lastNumber = Mutex<UInt64>(0)

    /// What goes by the log; more goes in chunks.
    static let smallBytes = 64 << 10
    static let pieceBytes = ChunkStore.pieceBytes

    init(_ options: S3ServerOptions, node: FilesClient, chunks: ChunkStore, catalog: BucketCatalog?, logger: Logger) {
        self.catalog = catalog
        self.node = node
        self.chunks = chunks
        self.buckets = BucketList(node)
        self.keys = AccessKeys(S3Key(id: options.accessKey, secret: options.secretKey), options.authenticator)
        self.logger = logger
        self.domain = options.domain
        self.scheme = options.tls == nil ? "http" : "https"
        self.id = options.node
        self.run = options.run
    }

    private func nextNumber() -> UInt64 {
        self.lastNumber.withLock { last in
            last += 1
            return last
        }
    }

    func nextRequestID() -> String {
        let digits = String(self.nextNumber(), radix: 16, uppercase: true)
        return "\(self.id)-\(self.run)-" + String(repeating: "0", count: max(0, 8 - digits.count)) + digits
    }

    /// Calls `body` with a handle that nobody has, and discards in the end what it holds by then.
    func withHandle<Result>(in group: GroupID, _ body: (Handle) async throws -> Result) async throws -> Result {
        try await self.chunks.claim(group)
        let handle = Handle(node: self.id, run: self.run, number: self.nextNumber())
        let node = self.node
        // The client does not wait for it. Where it fails for long, this node's next run gives the contents up.
        defer {
            Task {
                for _ in 0..<10 {
                    do {
                        _ = try await node.send(.discard(handle), to: group)
                        return
                    } catch { try? await Task.sleep(for: .seconds(1)) }
                }
            }
        }
        return try await body(handle)
    }
}
