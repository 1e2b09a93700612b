import Replication

/// Passes every call on to the user's machine, and shows the results to the checker.
final class CheckedMachine<Machine: StateMachine>: StateMachine {
    private static var maxBlocks: Int { 10_000 }

    private let machine: Machine
    private let invariant: (Machine) -> Bool
    private let checker: Checker
    private var lastStep = "the start"
    /// A machine writes one checkpoint at a time, so states are not compared during the node's own.
    private var isCheckpointing = false

    init(_ machine: Machine, invariant: @escaping (Machine) -> Bool, checker: Checker) {
        self.machine = machine
        self.invariant = invariant
        self.checker = checker
    }

    func apply(_ command: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        self.lastStep = "command \(Checker.excerpt(command))"
        let completion = self.machine.apply(command, &call)
        if completion == .done { self.checker.compare(replyOf: call, after: self.lastStep) }
        return completion
    }

    func advance(_ call: inout Call) {
        self.machine.advance(&call)
        if !self.isCheckpointing { self.checker.compare(state: self.state(), at: call.index, after: self.lastStep) }
        if !self.invariant(self.machine) {
            self.checker.fail(.invariantViolated, "entry \(call.index), after \(self.lastStep)")
        }
    }

    private func state() -> [UInt8] {
        var bytes: [UInt8] = []
        self.machine.beginCheckpoint()
        for _ in 0..<Self.maxBlocks {
            let block = self.machine.nextBlock(maxBytes: 64 << 10)
            bytes += block.bytes
            if block.isLast { return bytes }
        }
        self.machine.cancelCheckpoint()
        self.checker.fail(.noProgress, "a checkpoint has more than \(Self.maxBlocks) blocks")
        return []
    }

    func beginCheckpoint() {
        self.isCheckpointing = true
        self.machine.beginCheckpoint()
    }

    func nextBlock(maxBytes: Int) -> CheckpointBlock {
        let block = self.machine.nextBlock(maxBytes: maxBytes)
        self.isCheckpointing = !block.isLast
        return block
    }

    func cancelCheckpoint() {
        self.isCheckpointing = false
        self.machine.cancelCheckpoint()
    }

    func restore(_ block: UnsafeRawBufferPointer, isLast: Bool) throws {
        self.lastStep = "a restore from a checkpoint"
        do { try self.machine.restore(block, isLast: isLast) } catch {
            self.checker.fail(.restoreFailed, "\(error)")
            throw error
        }
        if isLast { self.checker.report.restores += 1 }
    }

    // MARK: Passed on unchanged

    var nextChange: WallTime? { self.machine.nextChange }
    var usedMemory: Int { self.machine.usedMemory }
    func read(_ query: UnsafeRawBufferPointer, _ call: inout Call) -> Completion { self.machine.read(query, &call) }
    func isQuick(_ query: UnsafeRawBufferPointer) -> Bool { self.machine.isQuick(query) }
    func abandonRead() { self.machine.abandonRead() }
    func growth(by command: UnsafeRawBufferPointer) throws(Refusal) -> Int { try self.machine.growth(by: command) }
    func freesDisk(_ command: UnsafeRawBufferPointer) -> Bool { self.machine.freesDisk(command) }
    func expectedReplyBytes(_ command: UnsafeRawBufferPointer) -> Int { self.machine.expectedReplyBytes(command) }
    func announce(_ commands: UnsafeRawBufferPointer, count: Int) { self.machine.announce(commands, count: count) }
    func announcedEnd() { self.machine.announcedEnd() }
    func needs(_ member: MemberID) -> Bool { self.machine.needs(member) }

    func began(_ run: Run, of node: NodeID, after endedRun: Run, _ call: inout Call) {
        self.machine.began(run, of: node, after: endedRun, &call)
    }
}
