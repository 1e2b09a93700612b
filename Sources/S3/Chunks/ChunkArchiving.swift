package import Archiving
package import Files
import Platform
package import Replication
import Synchronization

extension Chunk {
    package init?(_ id: ContentsID) {
        guard let name = ChunkName(rawValue: id.name), (1...Self.maxBytes).contains(Int(id.length)) else { return nil }
        self.init(name: name, length: id.length, check: id.check)
    }
}

extension ChunkStore {
    /// All of it, checked.
    package func read(_ chunk: Chunk, in group: GroupID) async throws -> [UInt8] {
        try await self.read(chunk, 0..<Int(chunk.length), in: group, attempts: 2)
    }
}

/// Writes chunks into the directory of a node that has not started yet.
package final class ChunkFiller {
    private static let maxInFlight = 8
    private static let timeout = Nanoseconds.seconds(300)

    private final class Progress: Sendable {
        let state = Mutex<(inFlight: Int, failure: String?)>((0, nil))
        let changed = Signal()
    }

    private let disk: ChunkDisk
    private let key: HashKey
    private let progress = Progress()

    package init(in directory: String, key: HashKey) throws {
        self.disk = try ChunkDisk(directory: directory, key: key, oldestSync: { 0 })
        self.key = key
    }

    deinit { self.disk.close() }

    /// False if the bytes are not those of the chunk.
    package func add(_ chunk: Chunk, _ bytes: [UInt8], to group: GroupID) throws -> Bool {
        let sums = bytes.withUnsafeBytes(ChunkFormat.sums)
        guard ChunkFormat.check(sums, length: bytes.count, self.key) == chunk.check else { return false }
        try self.wait(untilInFlight: Self.maxInFlight - 1)
        self.progress.state.withLock { $0.inFlight += 1 }
        self.disk.write(chunk, bytes, sums: sums, in: group) { [progress] outcome in
            progress.state.withLock { state in
                state.inFlight -= 1
                if case .durable = outcome { return }
                state.failure = "\(outcome)"
            }
            progress.changed.raise()
        }
        return true
    }

    /// Returns when all are durable.
    package func finish() throws { try self.wait(untilInFlight: 0) }

    private func wait(untilInFlight limit: Int) throws {
        while true {
            let state = self.progress.state.withLock { $0 }
            if let failure = state.failure { throw ChunkFailure(description: "a chunk cannot be written: \(failure)") }
            if state.inFlight <= limit { return }
            guard self.progress.changed.wait(atMost: Self.timeout) else {
                throw ChunkFailure(description: "the disk does not answer")
            }
        }
    }
}
