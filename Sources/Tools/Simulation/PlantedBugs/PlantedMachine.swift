import Cache
import Replication

/// Planted bugs of a state machine: one replica does something else than the others.
final class PlantedMachine: StateMachine, DigestedState {
    let cache: CacheMachine
    private let bug: PlantedBug
    private let node: UInt64
    /// Clients of this node wait for a job.
    var hasWaiting = false
    private var wasRestored = false
    private var isCheckpointDue = false

    init(_ cache: CacheMachine, _ bug: PlantedBug, on node: UInt64) {
        self.cache = cache
        self.bug = bug
        self.node = node
    }

    func apply(_ command: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        self.keepTime(&call)
        let id = CommandReader(command)?.id
        switch (self.bug, id) {
        case (.chanceByPlace, .spop) where self.wasRestored: call.random = ~call.random
        case (.scriptsKnowTheirNode, .eval): call.random ^= self.node << 32
        case (.scriptsEndByTheClock, .eval) where call.budget < Self.muchOfATurn:
            call.reply = Array("-ERR the script was ended\r\n".utf8)
            return .done
        case (.popsWithoutReply, _) where call.replyLimit == 0 && CommandTable.repliesWithValues(command):
            call.replyLimit = .max
            let completion = self.cache.apply(command, &call)
            if completion == .done { call.reply = Array("-BUSY its reply is left out\r\n".utf8) }
            return completion
        case (.handsOutBesideTheLog, .rpush) where self.hasWaiting:
            let completion = self.cache.apply(command, &call)
            var own = Call(index: call.index, time: call.time)
            let pop = CommandCoding.encode(.lpop, [ApplicationLoad.jobs])
            _ = pop.withUnsafeBytes { self.cache.apply($0, &own) }
            return completion
        default: break
        }
        return self.cache.apply(command, &call)
    }

    /// A snapshot that went on is ahead of the entries that follow it. The cache would end the process before a check sees it.
    private func keepTime(_ call: inout Call) {
        if self.bug == .snapshotsGoOn { call.time = max(call.time, self.cache.time) }
    }

    /// Of `NodeConfiguration.maxTurnWork`.
    private static let muchOfATurn = (2 << 20) - 20_000

    func beginCheckpoint() {
        guard self.bug == .snapshotsGoOn else { return self.cache.beginCheckpoint() }
        self.isCheckpointDue = true
    }

    func nextBlock(maxBytes: Int) -> CheckpointBlock {
        if self.isCheckpointDue { self.cache.beginCheckpoint() }
        self.isCheckpointDue = false
        return self.cache.nextBlock(maxBytes: maxBytes)
    }

    func cancelCheckpoint() {
        if !self.isCheckpointDue { self.cache.cancelCheckpoint() }
        self.isCheckpointDue = false
    }

    func restore(_ block: UnsafeRawBufferPointer, isLast: Bool) throws {
        self.wasRestored = true
        try self.cache.restore(block, isLast: isLast)
    }

    // MARK: As it should be

    func read(_ query: UnsafeRawBufferPointer, _ call: inout Call) -> Completion { self.cache.read(query, &call) }
    func isQuick(_ query: UnsafeRawBufferPointer) -> Bool { self.cache.isQuick(query) }
    func abandonRead() { self.cache.abandonRead() }
    func growth(by command: UnsafeRawBufferPointer) -> Int { self.cache.growth(by: command) }
    func expectedReplyBytes(_ command: UnsafeRawBufferPointer) -> Int { self.cache.expectedReplyBytes(command) }
    var nextChange: WallTime? { self.cache.nextChange }
    func advance(_ call: inout Call) {
        self.keepTime(&call)
        self.cache.advance(&call)
    }
    func began(_ run: Run, of node: NodeID, after endedRun: Run, _ call: inout Call) {
        self.keepTime(&call)
        self.cache.began(run, of: node, after: endedRun, &call)
    }
    var usedMemory: Int { self.cache.usedMemory }
    var digest: Hash128 { self.cache.digest }
}
