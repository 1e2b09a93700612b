import Catalog
import NodeCore
import Replication

/// Carries the functions and settings of a sharded cache from one shard to the others (`ShardState`). Any node may do so at
/// any time, since a shard never goes back to earlier ones.
package struct ShardDefinitions {
    private let node: Runtime
    /// In the order of their slots.
    private let shards: [Space]

    /// Nil unless the group is a shard, and all nodes order definitions.
    init?(of group: GroupID, at node: Runtime) {
        guard node.core.hasAgreed(on: .orderedDefinitions), let space = node.core.space(of: group), space.shard != nil
        else { return nil }
        self.node = node
        self.shards = node.core.table.parts(of: space)
    }

    private func state(of shard: Space) -> (any ShardState)? {
        self.node.core.machine(of: shard.group.id) as? any ShardState
    }

    /// As far as this node knows.
    private func version(of shard: Space) -> UInt64 { self.state(of: shard)?.definitionsVersion ?? 0 }
    private var latestVersion: UInt64 { self.shards.map(self.version).max() ?? 0 }

    /// The names of the shards that are known to lack the latest definitions.
    var behind: [String] {
        let latest = self.latestVersion
        return self.shards.filter { self.version(of: $0) < latest && self.node.core.table.status(of: $0).size != nil }
            .map(\.name)
    }

    /// The command that the first shard is to be given for a change. `spread` follows its success.
    package func command(ordering change: [UInt8], isRepeatable: Bool = false) -> [UInt8] {
        self.state(of: self.shards[0])?.command(ordering: change, after: self.latestVersion, isRepeatable: isRepeatable)
            ?? change
    }

    /// Gives the first shard's definitions to all others.
    ///
    /// - Parameter completion: with the names of those that have not confirmed it.
    package func spread(_ completion: @escaping ([String]) -> Void) {
        self.copy(from: self.shards[0], to: Array(self.shards.dropFirst()), completion)
    }

    /// Brings the shards that this node leads up to date, from the best one that has a leader.
    package func catchUp(_ completion: @escaping () -> Void) {
        let latest = self.latestVersion
        guard self.shards.contains(where: { self.version(of: $0) < latest }) else { return completion() }
        func leader(_ shard: Space) -> NodeID? { self.node.core.table.status(of: shard).leader }
        let led = self.shards.filter { leader($0) != nil }
        guard let source = led.max(by: { self.version(of: $0) < self.version(of: $1) }) else { return completion() }
        let me = self.node.core.configuration.me.node
        let targets = led.filter { leader($0) == me && self.version(of: $0) < self.version(of: source) }
        self.copy(from: source, to: targets) { _ in completion() }
    }

    private func copy(from source: Space, to targets: [Space], _ completion: @escaping ([String]) -> Void) {
        guard !targets.isEmpty, let query = self.state(of: source)?.definitionsQuery else {
            return completion(targets.map(\.name))
        }
        self.node.read(query, in: source.group.id) { answer in
            guard let adoption = answer.success else { return completion(targets.map(\.name)) }
            var awaited = targets.count
            var failed: [String] = []
            for target in targets {
                self.node.write(adoption, to: target.group.id) { answer in
                    if answer.success == nil { failed.append(target.name) }
                    awaited -= 1
                    if awaited == 0 { completion(failed.sorted()) }
                }
            }
        }
    }
}

extension SpaceAnswer {
    /// A shard's reply, unless it is an error.
    fileprivate var success: [UInt8]? {
        guard case .reply(let reply) = self, reply.first != UInt8(ascii: "-") else { return nil }
        return reply
    }
}
