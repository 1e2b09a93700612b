import Counter
import KintsugiNode
import KintsugiTesting
import Testing

private struct Tally: ReplicatedState {
    enum Command: Codable {
        case add(Int)
        case useSystemRandom, useDictionaryOrder, useUnsavedField
    }

    enum CodingKeys: CodingKey { case counts, stamp }

    var counts: [Int: Int] = [:]
    var stamp: UInt64 = 0
    var unsaved = 0

    mutating func apply(_ command: Command, context: CommandContext) -> [Int] {
        switch command {
        case .add(let key):
            self.counts[key, default: 0] += 1
            self.stamp = context.random ^ context.time.nanoseconds
        case .useSystemRandom: self.stamp = .random(in: 0 ... .max)
        case .useDictionaryOrder:
            self.counts[self.counts.count] = 1
            return Array(self.counts.keys)
        case .useUnsavedField: self.unsaved += 1
        }
        return [self.counts.count, self.unsaved]
    }

    func answer(_ key: Int) -> Int { self.counts[key] ?? 0 }
}

private final class FaultyCounter: StateMachine {
    enum Bug: Error { case restoreForgets, restoreThrows, readWrites, refusesAll, endlessCheckpoint }

    let bug: Bug
    let counter = Counter()

    init(_ bug: Bug) { self.bug = bug }

    func apply(_ command: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        defer { call.reply = [] }
        return self.counter.apply(command, &call)
    }

    func read(_ query: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        self.bug == .readWrites ? self.apply(query, &call) : .done
    }

    func growth(by command: UnsafeRawBufferPointer) throws(Refusal) -> Int {
        if self.bug == .refusesAll { throw .malformed }
        return 0
    }

    func beginCheckpoint() { self.counter.beginCheckpoint() }

    func nextBlock(maxBytes: Int) -> CheckpointBlock {
        self.bug == .endlessCheckpoint ? CheckpointBlock([], isLast: false) : self.counter.nextBlock(maxBytes: maxBytes)
    }

    func restore(_ block: UnsafeRawBufferPointer, isLast: Bool) throws {
        if self.bug == .restoreThrows { throw self.bug }
        if self.bug != .restoreForgets { try self.counter.restore(block, isLast: isLast) }
    }
}

@Suite(.serialized) struct UserSimulatorTests {
    private func failure(_ run: (Simulator) throws -> Simulator.Report) -> Simulator.Failure.Kind? {
        let failure = #expect(throws: Simulator.Failure.self) { try run(Simulator(seed: 1)) }
        return failure?.kind
    }

    @Test func aDeterministicStatePassesAndItsRunRepeats() throws {
        func run() throws -> (report: Simulator.Report, stamps: [UInt64]) {
            var stamps: [UInt64] = []
            let report = try Simulator(seed: 7).run(
                state: { Tally() }, command: { .add(Int($0.below(8))) },
                invariant: {
                    stamps.append($0.stamp)
                    return true
                })
            return (report, stamps)
        }
        let (first, second) = (try run(), try run())
        #expect(first.report == second.report && first.stamps == second.stamps && first.report.acknowledged > 100)
    }

    @Test func aDeterministicMachinePassesUnderFaults() throws {
        let reports = try (UInt64(1)...8).map {
            try Simulator(seed: $0).run(machine: { Counter() }, command: { _ in [] }, query: { _ in [] })
        }
        #expect(reports.allSatisfy { $0.acknowledged > 100 && $0.restores >= 3 }, "\(reports)")
        #expect(reports.contains { $0.partitions > 0 && $0.crashes > 6 })
    }

    @Test func nondeterminismIsCaught() {
        let cases: [(Tally.Command, Simulator.Failure.Kind)] = [
            (.useSystemRandom, .statesDiffer), (.useDictionaryOrder, .repliesDiffer),
            (.useUnsavedField, .repliesDiffer),
        ]
        for (command, kind) in cases {
            let found = self.failure { try $0.run(state: { Tally() }, command: { _ in command }) }
            #expect(found == kind, "\(command)")
        }
    }

    @Test func aViolatedInvariantIsCaught() {
        let found = self.failure {
            try $0.run(state: { Tally() }, command: { _ in .add(1) }, invariant: { $0.answer(1) < 5 })
        }
        #expect(found == .invariantViolated)
    }

    @Test func aBrokenContractIsCaught() {
        let cases: [(FaultyCounter.Bug, Simulator.Failure.Kind)] = [
            (.restoreForgets, .statesDiffer), (.restoreThrows, .restoreFailed), (.readWrites, .statesDiffer),
            (.refusesAll, .noProgress), (.endlessCheckpoint, .noProgress),
        ]
        for (bug, kind) in cases {
            let found = self.failure {
                try $0.run(machine: { FaultyCounter(bug) }, command: { _ in [] }, query: { _ in [] })
            }
            #expect(found == kind, "\(bug)")
        }
    }
}
