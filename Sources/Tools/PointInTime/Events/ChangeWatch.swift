import Cache
import Files
import Replication

/// Looks at a state machine after each command of a replay. Expiry and eviction come between commands, and are no events.
protocol ChangeWatch: AnyObject {
    func begin(_ entry: Entry)
    func applied(_ command: UnsafeRawBufferPointer)
    func finish() -> [ArchiveEvent]
}

/// Finds flushes and mass deletions in a cache or a bucket.
final class CountWatch: ChangeWatch {
    private static let threshold = 100

    private let count: () -> Int
    private let unit: String
    private let flushName: (UnsafeRawBufferPointer) -> String?
    private var falls: FallWatch
    private var flushes: [ArchiveEvent] = []
    private var last = 0
    private var time = WallTime(nanoseconds: 0)

    /// - Parameter shards: each sees its share of a deletion.
    init(_ cache: CacheMachine, shards: Int) {
        self.count = { cache.count }
        self.unit = "keys deleted"
        self.flushName = { command in
            Replay.words(of: command).lazy.map { $0.uppercased() }.prefix(1).first {
                ["FLUSHALL", "FLUSHDB"].contains($0)
            }
        }
        self.falls = FallWatch(threshold: max(Self.threshold / 10, Self.threshold / shards))
    }

    init(_ bucket: FilesMachine) {
        self.count = { Int(bucket.fileCount) }
        self.unit = "objects deleted"
        self.flushName = { _ in nil }
        self.falls = FallWatch(threshold: Self.threshold)
    }

    func begin(_ entry: Entry) {
        self.time = entry.time
        self.last = self.count()
    }

    func applied(_ command: UnsafeRawBufferPointer) {
        let before = self.last
        self.last = self.count()
        guard self.last < before, let name = self.flushName(command) else {
            return self.falls.note(from: before, to: self.last, at: self.time)
        }
        self.falls.endRun()
        self.flushes.append(ArchiveEvent(.flush, at: self.time, name, count: before - self.last, self.unit))
    }

    func finish() -> [ArchiveEvent] {
        self.flushes
            + self.falls.finish().map { ArchiveEvent(.deletion, at: $0.began, "", count: $0.amount, self.unit) }
    }
}
