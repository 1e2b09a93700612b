import Files
import NodeCore
import Replication

/// A mount with a few threads, each of which makes one change after the other. It retries at the next node when one is silent, as
/// `NodeStore` does. Each change begins an upload under a key of its own, so the final state shows how often each took effect, and in
/// which order.
final class SimulatedMount {
    private unowned let world: World
    private var random: Random
    private let name: UInt8
    private var session: MountSession?
    private var node: Int
    /// The keys of the changes that were acknowledged.
    private(set) var acknowledged: [[UInt8]] = []
    /// Threads that have not yet made a change since the healing.
    private(set) var unserved = Set(0..<SimulatedMount.threads)

    private static let threads: UInt8 = 2
    /// Then the program gets `EIO`, and goes on.
    private static let maxAttempts = 5

    init(_ world: World, name: UInt8) {
        self.world = world
        self.random = world.options.generator(of: "mount \(name)")
        self.name = name
        self.node = Int(name) % world.nodes.count
        for thread in 0..<Self.threads { self.pause(thread, before: 0) }
    }

    private func pause(_ thread: UInt8, before step: UInt32) {
        self.world.after(self.random.below(.milliseconds(150))) { world in
            guard self.unserved.contains(thread) else { return }
            if world.files!.hasMountSessions { self.change(thread, step) } else { self.pause(thread, before: step) }
        }
    }

    private func change(_ thread: UInt8, _ step: UInt32) {
        guard let ticket = self.session?.begin() else {
            return self.send(.openSession(nonce: self.random.next())) { reply in
                if case .session(let id)? = reply, self.session == nil { self.session = MountSession(id) }
                self.pause(thread, before: step)
            }
        }
        let key = [self.name, thread] + withUnsafeBytes(of: step.bigEndian) { Array($0) }
        let command = FilesCommand.beginUpload(key: key, metadata: [])
        let isHealed = self.world.phase != .faults
        self.send(self.world.options.bug == .retriesWithoutSession ? command : .numbered(ticket, command)) { reply in
            self.session?.end(ticket)
            if reply == .noSession, self.session?.id == ticket.session { self.session = nil }
            if case .begun? = reply {
                self.acknowledged.append(key)
                if isHealed { self.unserved.remove(thread) }
            }
            self.pause(thread, before: step + 1)
        }
    }

    private func send(_ command: FilesCommand, attempt: Int = 1, _ done: @escaping (FilesReply?) -> Void) {
        let (world, node) = (self.world, self.node)
        var isOver = false
        func finish(_ reply: FilesReply?) {
            guard !isOver else { return }
            isOver = true
            guard reply == nil, attempt < Self.maxAttempts else { return done(reply) }
            if self.node == node { self.node = (node + 1) % self.world.nodes.count }
            self.send(command, attempt: attempt + 1, done)
        }
        let process = world.files!.processes[node]
        // The request waits in the socket of a frozen node, also after the mount has left.
        if let process { process.after(100_000) { process.submit(.write, command.encoded, finish) } }
        let timeout = process == nil ? .milliseconds(10) : .milliseconds(50) + self.random.below(.milliseconds(400))
        world.after(timeout) { _ in finish(nil) }
    }

    /// - Parameter uploads: of all mounts, in the order of their keys.
    static func checkOrder(of uploads: [FilesReply.Upload]) throws {
        for (earlier, later) in zip(uploads, uploads.dropFirst()) where earlier.key.prefix(2) == later.key.prefix(2) {
            guard earlier.key != later.key else {
                throw Violation(.exactlyOnce, "the change \(later.key) of a mount took effect twice")
            }
            guard earlier.number < later.number else {
                throw Violation(.sessionOrder, "the change \(earlier.key) of a mount took effect after \(later.key)")
            }
        }
    }
}
