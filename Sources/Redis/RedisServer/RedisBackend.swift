package import AdminAPI
package import Cache
package import NodeCore
package import RedisProxy
package import Replication
package import Sharding

/// What the Redis protocol needs of the node behind it. All calls, and all deliveries back, are made on the core loop.
package protocol RedisBackend: AnyObject {
    /// Hands one command in canonical form on. Its reply comes by `RedisServer.deliver(_:to:)`, for each connection in
    /// the order of submission, possibly before this call returns. A queued request first gets `RedisServer.leftQueue`.
    func submit(
        _ kind: RequestKind, command: UnsafeRawBufferPointer, from connection: ConnectionID, to space: GroupID,
        mayWait: Bool
    ) throws(Refusal) -> Admission

    /// Takes back the connection's queued request. False if it has already left the queue.
    func withdraw(_ connection: ConnectionID) -> Bool

    /// False while the node starts. Nothing may be submitted until then.
    var hasServed: Bool { get }

    /// The cache that SELECT names by a number from 16 on; nil where nobody has made it.
    func space(numbered number: UInt32) -> GroupID?

    func name(ofSpace space: GroupID) -> String?

    /// Nil unless the cache is sharded. All other calls but `copy` take it as one space.
    func shards(of space: GroupID) -> ShardMap?

    /// The connection is gone: its outstanding replies are not wanted. Submitted writes still take effect.
    func closed(_ connection: ConnectionID)

    /// `WAIT`: delivered as an integer reply when `replicas` other nodes hold this connection's writes, or in time.
    /// False if it is refused: nothing is delivered then.
    func wait(replicas: Int, timeoutMilliseconds: UInt64, from connection: ConnectionID, in space: GroupID) -> Bool

    /// `KINTSUGI …`: arguments without the name; delivered as one reply. The connection has no other request under way.
    func administer(_ arguments: [[UInt8]], from connection: ConnectionID)

    /// `SYNC`: hands all of a space, as it is at one instant no earlier than this, to the connection's `RedisCopy`, as a file of
    /// Redis's.
    func copy(_ space: GroupID, to copy: RedisCopy)

    /// Whether clients wait for these keys' elements: a notice is wanted when one has some.
    func setAwaited(_ keys: Set<DatabaseKey>, _ isAwaited: Bool, in space: GroupID)

    /// Of a space at all its nodes, as far as this one has applied it.
    func value(of setting: CacheSetting, in space: GroupID) -> [UInt8]
    /// `reserved`: the bytes that this node's copy has taken from the system.
    func memory(of space: GroupID) -> (use: MemoryUse, reserved: Int)?
    /// Every node knows quotas, eviction and `WatchMark.wasAbsent`.
    var supportsEviction: Bool { get }
    /// Changes when the space may have lost writes that this node's clients have seen.
    func rollbacks(of space: GroupID) -> Int

    /// What a proxy knows a cache by. Nil if this node does not know the cache.
    func mark(of space: GroupID) -> SpaceMark?
    /// Changes when the cache is recovered, or may have lost writes that this node's clients have seen.
    func breaks(of space: GroupID) -> Int
    /// How far this node's clients may have seen those shards that can lose writes.
    func losablePositions(in space: GroupID) -> [ShardPosition]
    func fate(of position: ShardPosition) -> EntryFate
    /// What a proxy needs to know of this node, with all spaces.
    func survey() -> NodeSurvey?

    /// Every node knows it.
    func supports(_ feature: Feature) -> Bool
    /// And no node can return to a release that lacks it.
    func hasAgreed(on feature: Feature) -> Bool
    /// Of those that select a cache.
    var highestNumber: UInt32 { get }

    /// Whether the space is to give a notice of each key that changes. To be said again when its state is replaced.
    func trackChanges(_ isOn: Bool, in space: GroupID)

    /// A change of functions or settings, as the first shard takes it. Nil if the change is to be submitted as it is.
    func command(ordering change: [UInt8], in space: GroupID, isRepeatable: Bool) -> [UInt8]?
    /// Gives the first shard's functions and settings to the others, and names those that have not confirmed it.
    func spreadDefinitions(of space: GroupID, _ completion: @escaping ([String]) -> Void)

    /// The script that this node's copy of the space is busy with.
    func pausedScript(in space: GroupID) -> PausedScript?

    /// This node's run, as the others know its subscriptions.
    var listener: Listener { get }

    /// A batch of input is in: the node may take its turn.
    func turn()

    /// What INFO, ROLE and HELLO say of the node. Not on a hot path.
    func describe() -> RedisNodeDescription

    /// Every space, for INFO. `expiring` counts the keys with a time to live in this node's copy of a cache.
    func describeSpaces() -> [(space: SpaceInfo, expiring: Int)]
}

extension RedisBackend {
    func submit(
        _ kind: RequestKind, _ command: [UInt8], from connection: ConnectionID, to space: GroupID, mayWait: Bool
    ) -> Result<Admission, Refusal> {
        command.withUnsafeBytes { bytes in
            Result { () throws(Refusal) in
                try self.submit(kind, command: bytes, from: connection, to: space, mayWait: mayWait)
            }
        }
    }
}

/// Names a client's connection for as long as the process lives.
package typealias ConnectionID = UInt64

/// The node as INFO and ROLE show it.
package struct RedisNodeDescription: Sendable {
    package var node: UInt32
    package var isLeader: Bool
    /// Redis address of the leader, where known.
    package var leaderHost: String
    package var leaderPort: Int
    package var term: UInt64
    package var commitIndex: UInt64
    package var appliedIndex: UInt64
    package var run: UInt64
    /// 32 hexadecimal digits.
    package var cluster: String
    package var incarnation: String
    /// Those of the space, with their keys and how many of these have an expiry.
    package var databases: [(database: Int, keys: Int, expiring: Int)]
    /// Texts of scripts that it keeps.
    package var scripts: Int
    package var usedMemory: Int
    /// The most that was used since the node began.
    package var peakMemory: Int
    package var maxMemory: Int
    /// The node's disk takes what is written.
    package var isDiskWell: Bool
    /// Lines of INFO's section on scrubbing.
    package var scrub: [String]
    /// Lines of INFO's section on events.
    package var events: [String]
    /// Other nodes: id, Redis host and port, whether they answer, their acknowledged index (0 where unknown).
    package var peers: [(node: UInt32, host: String, port: Int, isUp: Bool, matchIndex: UInt64)]

    package init(
        node: UInt32, isLeader: Bool, leaderHost: String, leaderPort: Int, term: UInt64, commitIndex: UInt64,
        appliedIndex: UInt64, run: UInt64, cluster: String, incarnation: String,
        databases: [(database: Int, keys: Int, expiring: Int)], scripts: Int = 0,
        usedMemory: Int, peakMemory: Int, maxMemory: Int, isDiskWell: Bool = true, scrub: [String] = [],
        events: [String] = [],
        peers: [(node: UInt32, host: String, port: Int, isUp: Bool, matchIndex: UInt64)]
    ) {
        self.node = node
        self.isLeader = isLeader
        self.leaderHost = leaderHost
        self.leaderPort = leaderPort
        self.term = term
        self.commitIndex = commitIndex
        self.appliedIndex = appliedIndex
        self.run = run
        self.cluster = cluster
        self.incarnation = incarnation
        self.databases = databases
        self.scripts = scripts
        self.usedMemory = usedMemory
        self.peakMemory = peakMemory
        self.maxMemory = maxMemory
        self.isDiskWell = isDiskWell
        self.scrub = scrub
        self.events = events
        self.peers = peers
    }
}

extension RedisBackend {
    package func describeSpaces() -> [(space: SpaceInfo, expiring: Int)] { [] }
    package func name(ofSpace space: GroupID) -> String? { nil }
    package func command(ordering change: [UInt8], in space: GroupID, isRepeatable: Bool) -> [UInt8]? { nil }
    package func spreadDefinitions(of space: GroupID, _ completion: @escaping ([String]) -> Void) { completion([]) }
    package func shards(of space: GroupID) -> ShardMap? { nil }
    package func rollbacks(of space: GroupID) -> Int { 0 }
    package func mark(of space: GroupID) -> SpaceMark? { nil }
    package func breaks(of space: GroupID) -> Int { 0 }
    package func losablePositions(in space: GroupID) -> [ShardPosition] { [] }
    package func fate(of position: ShardPosition) -> EntryFate { .unknown }
    package func survey() -> NodeSurvey? { nil }
}
