import Cache
import Replication

/// The cache of the workload `evicting`. It checks each eviction and write, and hosts the planted bugs that concern victims.
final class CheckedCache: StateMachine, DigestedState, EvictingState {
    /// One block of writes, which the leader cannot split.
    private static let slack = 2 << 10

    let cache: CacheMachine
    private let limits: ClosedRange<Int>
    private let bug: PlantedBug?
    private(set) var violation: Violation?
    /// An eviction has brought it within its limit, so the leader knows the settings.
    private var isRegulated = false

    /// - Parameter limits: between which the cache's limit lies, unless its quota is lowered.
    init(_ cache: CacheMachine, limits: ClosedRange<Int>, bug: PlantedBug?) {
        (self.cache, self.limits, self.bug) = (cache, limits, bug)
    }

    private func check(_ holds: Bool, _ invariant: SimulationInvariant, _ detail: @autoclosure () -> String) {
        if !holds, self.violation == nil { self.violation = Violation(invariant, detail()) }
    }

    func apply(_ command: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        let keys = self.cache.count
        let completion = self.cache.apply(command, &call)
        self.check(self.cache.count >= keys, .evictionsFollowPolicy, "a key vanishes at \(call.index)")
        guard self.isRegulated else { return completion }
        self.check(!call.reply.starts(with: "-OOM".utf8), .cachesStayNearLimit, "OOM at \(call.index)")
        self.check(
            self.usedMemory <= self.limits.upperBound + Self.slack, .cachesStayNearLimit,
            "\(self.usedMemory) bytes at \(call.index), with a limit of \(self.limits.upperBound)")
        return completion
    }

    func chooseVictims(freeing bytes: Int, at time: WallTime) -> (decision: [UInt8], bytes: Int) {
        let choice = self.cache.chooseVictims(freeing: self.bug == .evictsByAmounts ? 3 * bytes : bytes, at: time)
        let (left, limit) = (self.usedMemory - choice.bytes, self.memoryUse.quota ?? self.limits.lowerBound)
        self.check(left >= limit - Self.slack * 3 / 2, .cachesStayNearLimit, "evicts down to \(left) of \(limit) bytes")
        return choice
    }

    func evict(_ decision: UnsafeRawBufferPointer, _ call: inout Call) {
        guard decision.count >= 8 else { return }
        var applied = Array(decision)
        if self.bug == .evictsLocally { applied = self.cache.chooseVictims(freeing: 512, at: call.time).decision }
        let chosenAt = applied.prefix(8).reversed().reduce(0) { $0 << 8 | LogIndex($1) }
        if self.bug == .evictsChangedKeys { applied.replaceSubrange(..<8, with: repeatElement(0xff, count: 8)) }

        let (before, policy) = (self.cache.inspectedKeys, self.memoryUse.policy.rawValue)
        applied.withUnsafeBytes { self.cache.evict($0, &call) }
        let after = self.cache.inspectedKeys
        let wrong = before.count { key, state in
            let isAllowed = policy.hasPrefix("allkeys") || policy.hasPrefix("volatile") && state.hasExpiry
            return after[key] == nil && (!isAllowed || state.modified > chosenAt)
        }
        self.check(wrong == 0, .evictionsFollowPolicy, "entry \(call.index) evicts \(wrong) keys that had to stay")
        if self.usedMemory <= self.limits.upperBound { self.isRegulated = true }
    }

    // MARK: Unchanged

    var usedMemory: Int { self.cache.usedMemory }
    var memoryUse: MemoryUse { self.cache.memoryUse }
    func countedBytes(inEntryOf version: UInt16) -> Int { self.cache.countedBytes(inEntryOf: version) }
    var isFreeing: Bool { self.cache.isFreeing }
    var digest: Hash128 { self.cache.digest }
    var nextChange: WallTime? { self.cache.nextChange }
    func read(_ query: UnsafeRawBufferPointer, _ call: inout Call) -> Completion { self.cache.read(query, &call) }
    func abandonRead() { self.cache.abandonRead() }
    func growth(by command: UnsafeRawBufferPointer) -> Int { self.cache.growth(by: command) }
    func advance(_ call: inout Call) { self.cache.advance(&call) }
    func beginCheckpoint() { self.cache.beginCheckpoint() }
    func nextBlock(maxBytes: Int) -> CheckpointBlock { self.cache.nextBlock(maxBytes: maxBytes) }
    func cancelCheckpoint() { self.cache.cancelCheckpoint() }
    func restore(_ block: UnsafeRawBufferPointer, isLast: Bool) throws { try self.cache.restore(block, isLast: isLast) }
    func takeHints() -> [UInt8] { self.cache.takeHints() }
    func note(hints: [UInt8], at time: WallTime) { self.cache.note(hints: hints, at: time) }
    func compact() -> Bool { self.cache.compact() }
    func changesSettings(_ command: UnsafeRawBufferPointer) -> Bool { self.cache.changesSettings(command) }
    func command(settingQuota quota: Int?, policy: EvictionPolicy?) -> [UInt8] {
        self.cache.command(settingQuota: quota, policy: policy)
    }
}

extension CheckedCache: ClockedState {
    var clock: CorrectedClock { self.cache.clock }
    var takesCorrections: Bool { self.cache.takesCorrections }

    func noteJump(_ jump: Range<WallTime>, _ call: inout Call) { self.cache.noteJump(jump, &call) }
    func noteStepBack(_ call: inout Call) { self.cache.noteStepBack(&call) }
    func setClockBack(to target: WallTime, _ call: inout Call) { self.cache.setClockBack(to: target, &call) }
}

extension CheckedCache: HostedState {
    var count: Int { self.cache.count }
    var summaryVersion: UInt64 { self.cache.summaryVersion }
    var summary: [UInt8] {
        get { self.cache.summary }
        set { self.cache.summary = newValue }
    }

    func takeWatched() -> Set<[UInt8]>? { self.cache.takeWatched() }
    func watch(_ subject: [UInt8], isWatched: Bool) { self.cache.watch(subject, isWatched: isWatched) }
    func forgetIndexes(in command: UnsafeMutableRawBufferPointer) { self.cache.forgetIndexes(in: command) }
}
