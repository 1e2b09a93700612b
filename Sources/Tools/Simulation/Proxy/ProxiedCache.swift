import Cache
import Catalog
import NodeCore
import RedisProxy
import Replication
import Sharding

/// The cache that the clients of the simulated proxy use: database 1 of `default`, or the sharded cache of `ShardLoad`.
final class ProxiedCache: WorldPart {
    /// All that nodes have given to the proxy.
    private var marks: Set<SpaceMark> = []
    /// What each node has heard in its present life, by its index.
    private var histories: [Int: (life: Int, messages: MessageHistory)] = [:]
    private var lastClient = ProxiedCache.firstClient

    /// As the core knows the proxy's connections.
    static let firstClient: ClientID = 1 << 40

    var isSharded: Bool { self.options.workload == .proxiedShards }
    var database: Int { self.isSharded ? 0 : 1 }
    var group: GroupID { self.isSharded ? PlacedLoad.groups[0] : .default }
    var exists: Bool { self.world.newestSpaces.contains { $0.group.id == self.group } }

    /// The cache has not been recovered or replaced, for which the proxy may close any client.
    var hasKeptItsIdentity: Bool { self.marks.count <= 1 }

    subscript(messagesAt node: SimulatedNode) -> MessageHistory {
        get { self.histories[node.index].flatMap { $0.life == node.life ? $0.messages : nil } ?? MessageHistory() }
        set { self.histories[node.index] = (node.life, newValue) }
    }

    func shards(at core: NodeCore) -> [GroupID] { self.map(at: core)?.shards.map(\.group) ?? [] }

    func breaks(at core: NodeCore) -> Int {
        self.shards(at: core).reduce(0) { $0 + core.desk.rollbacks[$1, default: 0] + Int(core.recoveries(of: $1)) }
    }

    func losablePositions(at core: NodeCore) -> [ShardPosition] {
        self.shards(at: core).compactMap { shard in
            core.losablePosition(in: shard).map { ShardPosition(shard: shard, entry: $0) }
        }
    }

    func nextClient() -> ClientID {
        self.lastClient += 1
        return self.lastClient
    }

    func map(at core: NodeCore) -> ShardMap? {
        core.space(of: self.group).map { ShardMap(parts: core.table.parts(of: $0)) }
    }

    func mark(at core: NodeCore) -> SpaceMark? {
        guard let space = core.space(of: self.group), let map = self.map(at: core) else { return nil }
        let shards = map.shards.map { (group: $0.group, recoveries: core.recoveries(of: $0.group)) }
        let mark = SpaceMark(name: space.name, founders: self.world.founders, shards: shards)
        self.marks.insert(mark)
        return mark
    }

    /// Reads one key at the end of a run.
    func finalReply(to id: CommandID, _ arguments: String...) -> [UInt8] {
        guard let map = self.present.compactMap({ $0.core.flatMap(self.map) }).first else { return [] }
        let words = arguments.map { Array($0.utf8) }
        let group = map.shards[map.position(of: words[0].withUnsafeBytes { HashSlot.of($0) })].group
        return CommandCoding.encode(id, database: self.database, words).withUnsafeBytes {
            self.world.holders(of: group).first?.core?.localRead($0, in: group) ?? []
        }
    }
}
