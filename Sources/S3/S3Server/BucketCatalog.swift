import Chunks
import NIOCore
import Node
import Replication
import S3Proxy

/// What the requests of proxies need of the catalog, as tasks see it.
struct BucketCatalog: Sendable {
    private let host: NIOLoopBound<ServiceHost>
    private let node: FilesClient

    init(_ host: NIOLoopBound<ServiceHost>, _ node: FilesClient) {
        self.host = host
        self.node = node
    }

    func mark(of bucket: Bucket) async throws -> BucketMark {
        try await self.ask { BucketMark(group: bucket.group, era: $0.era(of: bucket.group)) }
    }

    func nextGroup() async throws -> UInt32 { try await self.ask { $0.nextGroup } }

    func hasDroppedAny(from firstGroup: UInt32) async throws -> Bool {
        try await self.ask { $0.hasDroppedAny(from: firstGroup) }
    }

    func create(_ name: String, firstGroup: UInt32) async throws {
        try await self.node.change { self.host.value.createOnce(name, .files, firstGroup: firstGroup, $1) }
    }

    func drop(_ bucket: Bucket) async throws { try await self.node.change { self.host.value.drop(bucket.group, $1) } }

    private func ask<Answer: Sendable>(_ question: @escaping @Sendable (ServiceHost) -> Answer) async throws -> Answer {
        try await self.node.onCore { _, answer in answer(question(self.host.value)) }
    }
}
