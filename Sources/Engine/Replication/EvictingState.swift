/// Which keys a full cache may remove, by Redis's names.
package enum EvictionPolicy: String, CaseIterable, Sendable {
    case volatileLRU = "volatile-lru"
    case volatileLFU = "volatile-lfu"
    case volatileRandom = "volatile-random"
    case volatileTTL = "volatile-ttl"
    case allKeysLRU = "allkeys-lru"
    case allKeysLFU = "allkeys-lfu"
    case allKeysRandom = "allkeys-random"
    case noEviction = "noeviction"

    package static var names: String { Self.allCases.map(\.rawValue).joined(separator: ", ") }
}

/// A space's memory on one replica, in bytes.
package struct MemoryUse: Sendable {
    package var used: Int
    /// The part that neither an eviction nor a checkpoint can free. It may be underestimated while there are victims.
    package var pinned: Int
    package var quota: Int?
    package var policy: EvictionPolicy
    /// What a restore keeps beside `used`. It takes the node's memory, and nothing of the quota.
    package var held = 0

    package init(used: Int, pinned: Int, quota: Int? = nil, policy: EvictionPolicy = .noEviction) {
        self.used = used
        self.pinned = pinned
        self.quota = quota
        self.policy = policy
    }
}

/// A state that can give up data to make room. The leader chooses the victims, and the log removes them on every replica.
package protocol EvictingState: AnyObject {
    /// O(1).
    var memoryUse: MemoryUse { get }
    /// By how much the command would raise `MemoryUse.held`.
    func bytesHeld(by command: UnsafeRawBufferPointer) -> Int
    /// Removed values still take memory. Each entry frees a part.
    var isFreeing: Bool { get }

    /// What `Call.stateLimit` is compared with in an entry of this version. It is the same on every replica.
    func countedBytes(inEntryOf version: UInt16) -> Int

    /// Chooses victims of about `bytes`, or fewer if that is too much work for one turn. Changes no replicated state.
    func chooseVictims(freeing bytes: Int, at time: WallTime) -> (decision: [UInt8], bytes: Int)
    /// Applies a decision. Accepts any bytes, and never pauses.
    func evict(_ decision: UnsafeRawBufferPointer, _ call: inout Call)

    /// Describes the reads since the last call, for the other replicas.
    func takeHints() -> [UInt8]
    /// Accepts any bytes, and changes no replicated state.
    func note(hints: [UInt8], at time: WallTime)

    /// Does a slice of the work of returning fragmented memory to the system. False if there is none to do now.
    func compact() -> Bool

    /// The command that changes these settings; a quota of 0 is none. Its reply begins with `+` if it succeeded.
    func command(settingQuota quota: Int?, policy: EvictionPolicy?) -> [UInt8]
    func changesSettings(_ command: UnsafeRawBufferPointer) -> Bool
}

extension EvictingState {
    package func bytesHeld(by command: UnsafeRawBufferPointer) -> Int { 0 }
}
