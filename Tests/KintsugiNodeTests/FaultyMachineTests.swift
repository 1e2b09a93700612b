import Formats
import FoundationEssentials
import Glibc
import KintsugiNode
import Testing

/// Counts commands. Until it is mended it traps at one that is not empty, or never ends.
private final class Machine: StateMachine {
    enum Fault: String { case traps, neverEnds }

    private let fault: Fault?
    private var count: UInt8 = 0

    init(_ fault: Fault?) { self.fault = fault }

    func apply(_ command: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        if !command.isEmpty, self.fault == .traps { fatalError("the user's own bug") }
        while !command.isEmpty, self.fault == .neverEnds { sleep(1) }
        self.count += 1
        return self.read(command, &call)
    }

    func read(_ query: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        call.reply = [self.count]
        return .done
    }

    func beginCheckpoint() {}
    func nextBlock(maxBytes: Int) -> CheckpointBlock { CheckpointBlock([self.count], isLast: true) }
    func restore(_ block: UnsafeRawBufferPointer, isLast: Bool) { self.count = block.first ?? self.count }
}

private func node(in directory: String, _ fault: Machine.Fault?) async throws -> KintsugiNode {
    try await KintsugiNode(number: 1, directory: directory + "/data", seedFile: directory + "/seed") { Machine(fault) }
}

/// A state machine of a user's own that goes wrong, in a process of its own.
@Suite struct FaultyMachineTests {
    @Test(arguments: [("traps", "the user's own bug"), ("neverEnds", "check that for an endless call")])
    func isToldOfAndLosesNothing(fault: String, words: String) async throws {
        let directory = FileManager.default.temporaryDirectory.appending(path: "kintsugi-\(UUID())").path
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: directory) }
        // An address of its own, so that the port is free.
        let host = "127." + (0..<3).map { _ in "\(Int.random(in: 2...250))" }.joined(separator: ".")
        let seed = ClusterSeed(nodes: [(NodeID(1), host, 9101)]) { .random(in: 1 ... .max) }
        try seed.text.write(toFile: directory + "/seed", atomically: false, encoding: .utf8)

        let end = await #expect(processExitsWith: .failure, observing: [\.standardErrorContent]) {
            [directory = directory as String, fault = fault as String] in
            let node = try await node(in: directory, Machine.Fault(rawValue: fault))
            _ = try await node.write([])
            alarm(12)
            _ = try await node.write([1])
        }
        let said = String(decoding: end?.standardErrorContent ?? [], as: UTF8.self)
        #expect(said.contains(words))

        let mended = try await node(in: directory, nil)
        #expect(try await mended.read([]) == [2], "each command counts once")
        try await mended.stop()
    }
}
