import Formats
import Replication

/// What this node remembers of others' runs, and how much of it is in its file.
struct RunMemory {
    var runs: PeerRuns
    /// What is in the file.
    private(set) var durable: PeerRuns
    /// Counts changes of `runs`.
    private(set) var version: UInt64 = 0
    private(set) var durableVersion: UInt64 = 0
    /// The version on its way to the file, and what it holds.
    private var writing: UInt64?
    private var pending = PeerRuns()
    private var failedAt: Instant?

    init(_ runs: PeerRuns) {
        self.runs = runs
        self.durable = runs
    }

    mutating func changed() { self.version += 1 }

    /// The bytes to write now, with their version. One write is under way at a time, and a second passes after a
    /// failure.
    mutating func takeWrite(now: Instant) -> (bytes: [UInt8], version: UInt64)? {
        guard self.version > self.durableVersion, self.writing == nil else { return nil }
        if let failedAt, now - failedAt < .seconds(1) { return nil }
        self.writing = self.version
        // `runs` may change during the write, so what the file will hold is kept apart. Peers are told only what is
        // durable.
        self.pending = self.runs
        return (self.runs.file, self.version)
    }

    mutating func written(_ version: UInt64) {
        // A result for another version must not make this one count as durable.
        guard self.writing == version else { return }
        self.writing = nil
        self.failedAt = nil
        self.durableVersion = version
        self.durable = self.pending
    }

    mutating func failed(_ version: UInt64, now: Instant) {
        guard self.writing == version else { return }
        self.writing = nil
        self.failedAt = now
    }
}
