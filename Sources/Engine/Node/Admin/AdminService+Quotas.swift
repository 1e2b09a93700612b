import AdminAPI
import Catalog
import Formats
import NodeCore
import Replication

/// A cache keeps its quota and policy in its own log, where CONFIG SET changes them too. Other spaces' quotas are in the catalog.
extension AdminService {
    func refusal(ofLimits settings: SpaceSettings, for kind: SpaceKind) -> String? {
        if let refusal = self.refusal(ofDiskQuota: settings, for: kind) { return refusal }
        guard settings.hasLimits else { return nil }
        if let policy = settings.maxMemoryPolicy {
            guard let policy = EvictionPolicy(rawValue: policy) else {
                return "maxmemory-policy is one of \(EvictionPolicy.names)"
            }
            guard kind.rules.holdsKeys || policy == .noEviction else { return "only caches evict" }
        }
        guard settings.maxMemory ?? 0 >= 0 else { return "maxmemory is a number of bytes, or 0 for no quota" }
        guard self.core.table.supports(.eviction) else {
            return "quotas and eviction need all nodes to be upgraded: see `kintsugi node list`"
        }
        return nil
    }

    func refusal(ofDiskQuota settings: SpaceSettings, for kind: SpaceKind) -> String? {
        guard let quota = settings.maxDisk else { return nil }
        guard kind.rules.diskUse != .log else { return "max-disk is for buckets and databases: a cache has maxmemory" }
        guard quota >= 0 else { return "max-disk is a number of bytes, or 0 for no limit" }
        guard self.core.table.supports(.diskQuotas) else {
            return "max-disk needs all nodes to be upgraded: see `kintsugi node list`"
        }
        return nil
    }

    func setDiskQuota(
        _ settings: SpaceSettings, of space: Space, _ completion: @escaping (Result<Space, SpaceRefusal>) -> Void
    ) {
        guard let quota = settings.maxDisk else { return completion(.success(space)) }
        guard self.core.hasAgreed(on: .diskQuotas) else {
            let advice = "'\(space.name)' does not have the new max-disk yet: set it with `kintsugi space alter`"
            return completion(.failure(SpaceRefusal(.notInTime, advice)))
        }
        self.node.change(.setDiskQuota(name: space.name, bytes: UInt64(quota)), completion)
    }

    func setLimits(
        _ settings: SpaceSettings, of space: Space, _ completion: @escaping (Result<Space, SpaceRefusal>) -> Void
    ) {
        guard settings.hasLimits else { return completion(.success(space)) }
        let unconfirmed = Self.unconfirmedLimits(of: [space.name])
        guard space.rules.holdsKeys else {
            guard let quota = settings.maxMemory else { return completion(.success(space)) }
            guard self.core.memory.mayLimitSpaces else { return completion(.failure(unconfirmed)) }
            return self.node.change(.setQuota(name: space.name, bytes: UInt64(quota)), completion)
        }
        guard let cache = self.core.machine(of: space.group.id) as? any EvictingState else {
            return completion(.failure(unconfirmed))
        }
        let policy = settings.maxMemoryPolicy.flatMap(EvictionPolicy.init)
        let command = cache.command(settingQuota: settings.maxMemory, policy: policy)
        if let definitions = ShardDefinitions(of: space.group.id, at: self.node) {
            return self.node.write(definitions.command(ordering: command), to: space.group.id) { answer in
                guard case .reply(let reply) = answer, reply.first == UInt8(ascii: "+") else {
                    return completion(.failure(unconfirmed))
                }
                definitions.spread { behind in
                    let names = behind.joined(separator: "', '")
                    let late = SpaceRefusal(.notInTime, "'\(names)' will get the new memory settings when available")
                    completion(behind.isEmpty ? .success(space) : .failure(late))
                }
            }
        }
        let parts = self.core.table.parts(of: space)
        var (awaited, failed) = (parts.count, [String]())
        for part in parts {
            self.node.write(command, to: part.group.id) { answer in
                switch answer {
                case .reply(let reply) where reply.first == UInt8(ascii: "+"): break
                default: failed.append(part.name)
                }
                awaited -= 1
                guard awaited == 0 else { return }
                completion(failed.isEmpty ? .success(space) : .failure(Self.unconfirmedLimits(of: failed.sorted())))
            }
        }
    }

    private static func unconfirmedLimits(of names: [String]) -> SpaceRefusal {
        SpaceRefusal(
            .notInTime,
            "'\(names.joined(separator: "', '"))' may not have the new memory settings: set them with `kintsugi space alter`"
        )
    }

    /// A shard that would miss new limits, and then disagree with the others.
    func leaderlessShard(of name: String, setting settings: SpaceSettings) -> Space? {
        guard settings.hasLimits, let space = self.core.spaces.first(where: { $0.name == name }), space.shard != nil
        else { return nil }
        return self.core.table.parts(of: space).first { self.core.table.status(of: $0).leader == nil }
    }
}

extension SpaceSettings {
    fileprivate var hasLimits: Bool { self.maxMemory != nil || self.maxMemoryPolicy != nil }
}
