import Cache
import Files
import Replication

/// Looks at a state machine after each command of a replay. Expiry and eviction come between commands.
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
    private let countsExpiry: Bool
    private let flushName: (UnsafeRawBufferPointer) -> String?
    private var falls: FallWatch
    private var flushes: [ArchiveEvent] = []
    private var last = 0
    private var mark = ChangeMark()

    /// - Parameter shards: each sees its share of a deletion.
    init(_ cache: CacheMachine, shards: Int) {
        self.count = { cache.count }
        self.unit = "keys deleted"
        self.countsExpiry = false
        self.flushName = { command in
            Replay.words(of: command).lazy.map { $0.uppercased() }.prefix(1).first {
                ["FLUSHALL", "FLUSHDB"].contains($0)
            }
        }
        self.falls = FallWatch(threshold: max(Self.threshold / 10, Self.threshold / shards)) {
            $0.isSharp || shards > 1
        }
    }

    init(_ bucket: FilesMachine) {
        self.count = { Int(bucket.fileCount) }
        self.unit = "objects deleted"
        self.countsExpiry = true
        self.flushName = { _ in nil }
        self.falls = FallWatch(threshold: Self.threshold)
    }

    /// Lifecycle rules run after the last command of an entry.
    private func endEntry() {
        let before = self.last
        self.last = self.count()
        if self.countsExpiry { self.falls.note(from: before, to: self.last, at: self.mark) }
    }

    func begin(_ entry: Entry) {
        self.endEntry()
        self.mark = ChangeMark(time: entry.time, index: entry.index)
    }

    func applied(_ command: UnsafeRawBufferPointer) {
        let before = self.last
        self.last = self.count()
        guard self.last < before || self.last == 0, let name = self.flushName(command) else {
            return self.falls.note(from: before, to: self.last, at: self.mark)
        }
        self.falls.endRun()
        var flush = ArchiveEvent(.flush, at: self.mark, name, count: before - self.last, self.unit)
        flush.isMinor = before == 0
        self.flushes.append(flush)
    }

    func finish() -> [ArchiveEvent] {
        self.endEntry()
        return self.flushes
            + self.falls.finish().map { fall in
                var event = ArchiveEvent(fall, "", self.unit)
                event.isMinor = !fall.isSharp
                return event
            }
    }
}
