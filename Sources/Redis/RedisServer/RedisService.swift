import Cache
import Formats
import Journal
package import Node
import Platform
package import Replication

/// Caches, served over the Redis protocol. Its port also takes administrative commands (`KINTSUGI …`).
package struct RedisService: Service {
    package let kind = SpaceKind.cache
    package private(set) var ports: [ServicePort]
    /// Goes with a Sentinel port.
    package var sentinel: SentinelOptions?
    package var role = RedisRole.auto
    /// How old a Cluster client's map can be. Nil for no limit.
    package var mapAge: Nanoseconds?
    let maxClients: Int

    package init(address: (host: String, port: Int), maxClients: Int) {
        self.ports = [ServicePort("redis", address, for: .clientsAndOperators)]
        self.maxClients = maxClients
    }

    package mutating func add(_ kind: RedisPort, at address: (host: String, port: Int), announcedHost: String) {
        var port = ServicePort(kind.name, address, for: .clients)
        port.announcedHost = announcedHost
        self.ports.append(port)
    }

    package func open(_ context: ServiceContext) -> OpenService {
        let hashKey = HashKey(context.directory.identity.cluster)
        let local = LocalSockets(ofNodeIn: context.directory.path)
        var service = OpenService(
            makeMachine: { Self.machine(of: $0, hashKey: hashKey) },
            attach: { RedisFrontEnd($0, context, service: self, local: local) })
        service.makeShard = { Self.machine(of: nil, slots: $0, hashKey: hashKey) }
        return service
    }

    /// An empty cache, or a shard with these slots. Its form is a part of the digests that replicas compare.
    package static func machine(of group: GroupID?, slots: Range<Int>? = nil, hashKey: HashKey) -> any StateMachine {
        let cache = CacheMachine.replica(
            shardCount: group == .default ? 4096 : 256, hashKey: hashKey, slots: slots, statistics: nil)
        cache.hasOneDatabase = group != .default
        return cache
    }
}
