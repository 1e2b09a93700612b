import AdminAPI
import Catalog
import Formats
import NodeCore
import Replication

/// A cache keeps its quota and policy in its own log, where CONFIG SET changes them too. Other spaces' quotas are in the catalog.
extension AdminService {
    func refusal(ofLimits settings: SpaceSettings, for kind: SpaceKind) -> String? {
        guard settings.hasLimits else { return nil }
        if let policy = settings.maxMemoryPolicy {
            guard let policy = EvictionPolicy(rawValue: policy) else {
                return "maxmemory-policy is one of \(EvictionPolicy.names)"
            }
            guard kind == .cache || policy == .noEviction else { return "only caches evict" }
        }
        guard settings.maxMemory ?? 0 >= 0 else { return "maxmemory is a number of bytes, or 0 for no quota" }
        guard self.core.supports(version: WireCodec.evictionVersion) else {
            return "quotas and eviction need all nodes to be upgraded: see `kintsugi node list`"
        }
        return nil
    }

    func setLimits(
        _ settings: SpaceSettings, of space: Space, _ completion: @escaping (Result<Space, SpaceRefusal>) -> Void
    ) {
        guard settings.hasLimits else { return completion(.success(space)) }
        let unconfirmed = SpaceRefusal(
            .notInTime, "'\(space.name)' may not have the new memory settings: set them with `kintsugi space alter`")
        guard space.kind == .cache else {
            guard let quota = settings.maxMemory else { return completion(.success(space)) }
            guard self.core.mayLimitSpaces else { return completion(.failure(unconfirmed)) }
            return self.node.change(.setQuota(name: space.name, bytes: UInt64(quota)), completion)
        }
        guard let cache = self.core.machine(of: space.group.id) as? any EvictingState else {
            return completion(.failure(unconfirmed))
        }
        let policy = settings.maxMemoryPolicy.flatMap(EvictionPolicy.init)
        let command = cache.command(settingQuota: settings.maxMemory, policy: policy)
        func send(to parts: ArraySlice<Space>) {
            guard let part = parts.first else { return completion(.success(space)) }
            self.node.write(command, to: part.group.id) { answer in
                guard case .reply(let reply) = answer, reply.first == UInt8(ascii: "+") else {
                    return completion(.failure(unconfirmed))
                }
                send(to: parts.dropFirst())
            }
        }
        send(to: self.core.parts(of: space)[...])
    }
}

extension SpaceSettings {
    fileprivate var hasLimits: Bool { self.maxMemory != nil || self.maxMemoryPolicy != nil }
}
