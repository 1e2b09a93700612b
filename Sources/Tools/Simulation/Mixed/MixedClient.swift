import Files
import NodeCore
import Replication

/// Runs `MixedWorkload` in the cluster's bucket, beside its other clients. It repeats each command at any node until one answers, and
/// compares that node's state with the model. Its session makes S3's calls take effect once too, or the model could not follow.
final class MixedClient {
    private static let steps = 30...200

    private unowned let world: World
    private var random: Random
    private let workload: MixedWorkload
    private var session: MountSession?
    private var done = 0
    private var isWaiting = false

    init(_ world: World) {
        self.world = world
        self.random = world.options.generator(of: "mixed client")
        self.workload = MixedWorkload(seed: world.options.seed, version: Feature.agreeingFiles.version)
        self.pause()
    }

    /// Older nodes show the same names otherwise.
    private var mayBegin: Bool {
        self.world.present.allSatisfy { $0.core?.agreedVersion ?? 0 >= Feature.agreeingFiles.version }
    }

    private var hasEnded: Bool {
        let wanted = self.world.phase == .faults ? Self.steps.upperBound : Self.steps.lowerBound
        return self.done >= wanted && !self.workload.isInTheMiddle
    }

    var isSettled: Bool { !self.isWaiting && (self.hasEnded || self.session == nil && !self.mayBegin) }

    private func pause() {
        self.world.after(self.random.below(.milliseconds(10))) { world in
            guard world.phase != .done, !self.hasEnded else { return }
            if self.session != nil || self.mayBegin { self.act() } else { self.pause() }
        }
    }

    private func act() {
        guard let ticket = self.session?.begin() else {
            return self.send(.openSession(nonce: self.random.next())) { reply, _ in
                if case .session(let id) = reply { self.session = MountSession(id) }
            }
        }
        let command = self.workload.next(at: nil)
        // It takes no number. A version ID is never given again, so a late attempt does nothing.
        let numbered: FilesCommand = if case .removeVersions = command { command } else { .numbered(ticket, command) }
        self.send(numbered) { reply, node in
            if case .refused = reply { throw Violation(.objectsReadable, "\(command) gives \(reply)") }
            // A rule acts at the end of its entry, which can be after the reply. The next command's check sees it.
            let isRule = if case .configure(.lifecycle, .some) = command { true } else { false }
            if !isRule { try self.check(at: node) }
            self.session?.end(ticket)
            self.done += 1
        }
    }

    private func send(_ command: FilesCommand, _ take: @escaping (FilesReply, SimulatedNode) throws -> Void) {
        let world = self.world
        var isOver = false
        func retry() {
            guard !isOver, world.phase != .done else { return }
            isOver = true
            self.send(command, take)
        }
        self.isWaiting = true
        guard let process = world.files?.processes[world.anyNode(&self.random).index] else {
            return world.after(.milliseconds(10)) { _ in retry() }
        }
        world.after(.milliseconds(50) + self.random.below(.milliseconds(300))) { _ in retry() }
        process.after(100_000) {
            process.submit(.write, command.encoded) { reply in
                guard let reply, !isOver else { return }
                do { try take(reply, process.node) } catch is BucketReader.Unavailable { return }
                isOver = true
                self.isWaiting = false
                self.pause()
            }
        }
    }

    /// Of a node that has applied the last command.
    func check(at node: SimulatedNode) throws {
        guard let small = self.world.files?.small else { return }
        let world = self.world
        try self.workload.check(BucketReader(ask: { world.files!.ask($0, at: node) }, bytes: small.bytes), at: nil)
    }
}
