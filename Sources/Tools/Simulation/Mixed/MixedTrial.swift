import Files
import Replication

/// `MixedWorkload` on one state machine, for weeks. Now and then the state goes through a checkpoint, and through a backup.
package final class MixedTrial {
    private static let hashKey = HashKey(ClusterID(high: 5, low: 5))
    /// Entries without a command after each one, in which a sweep can end.
    private static let idleEntries = 3

    private let workload: MixedWorkload
    private let version: UInt16
    private var random: Random
    private var machine = FilesMachine(hashKey: MixedTrial.hashKey)
    private var now = WallTime(nanoseconds: MixedWorkload.day)

    /// - Parameter version: of the log's entries.
    package init(seed: UInt64, version: UInt16) {
        self.workload = MixedWorkload(seed: seed, version: version)
        self.version = version
        self.random = Random(seed: ~seed)
    }

    package func run(steps: Int) throws {
        for step in 0..<steps {
            let isNewDay = !self.workload.isInTheMiddle && self.random.chance(1, in: 12)
            self.now = WallTime(nanoseconds: self.now.nanoseconds + (isNewDay ? MixedWorkload.day : .seconds(1)))
            let command = self.workload.next(at: self.now)
            do {
                try self.apply(command, to: self.machine)
                if self.random.chance(1, in: 10) { try self.restart() }
                try self.workload.check(Self.reader(of: self.machine), at: self.now)
                if self.random.chance(1, in: 10) { try self.checkBackup() }
            } catch let violation as Violation {
                throw Violation(violation.invariant, "after step \(step), \(command): \(violation.detail)")
            }
        }
    }

    private func apply(_ command: FilesCommand, to machine: FilesMachine) throws {
        var call = Call(time: self.now)
        call.version = self.version
        _ = command.encoded.withUnsafeBytes { machine.apply($0, &call) }
        if case .refused(let refusal) = try FilesReply(call.reply) {
            throw Violation(.objectsReadable, "it was refused: \(refusal)")
        }
        for entry in 0...Self.idleEntries {
            // These have no version.
            var idle = Call(time: WallTime(nanoseconds: self.now.nanoseconds + UInt64(entry) * .milliseconds(100)))
            machine.advance(&idle)
        }
    }

    private static func reader(of machine: FilesMachine) -> BucketReader {
        BucketReader(
            ask: { query in
                var call = Call()
                _ = query.encoded.withUnsafeBytes { machine.read($0, &call) }
                return try? FilesReply(call.reply)
            }, bytes: { if case .bytes(let bytes) = $0 { bytes } else { nil } })
    }

    private func restart() throws {
        let restored = FilesMachine(hashKey: Self.hashKey)
        self.machine.beginCheckpoint()
        var isLast = false
        while !isLast {
            let block = self.machine.nextBlock(maxBytes: 1 << 16)
            isLast = block.isLast
            try block.bytes.withUnsafeBytes { try restored.restore($0, isLast: isLast) }
        }
        self.machine = restored
    }

    private func checkBackup() throws {
        let (bucket, restored) = (Self.reader(of: self.machine), FilesMachine(hashKey: Self.hashKey))
        var saved: [RestoredEntry] = []
        var pending: [[UInt8]] = [[]]
        while let directory = pending.popLast(),
            case .entries(let entries, _) = try bucket.reply(
                to: .savedDirectory(key: directory, after: [], limit: 1000))
        {
            for entry in entries {
                let key = directory + entry.name
                var copy = try RestoredEntry(encoded: RestoredEntry(key: key, file: entry.file).encoded)
                if entry.file?.size ?? 0 > 0 {
                    copy.contents = .bytes(Array(try bucket.read(.object(key: key, .all, limit: .max)).text.utf8))
                }
                saved.append(copy)
                if key.last == UInt8(ascii: "/") { pending.append(key) }
            }
        }
        try self.apply(.restore(saved, lastNumber: 1 << 32), to: restored)
        guard case let tree = try Self.reader(of: restored).tree(), tree != self.workload.tree else { return }
        throw Violation(.objectsReadable, "a backup of \(self.workload.tree) restores as \(tree)")
    }
}
