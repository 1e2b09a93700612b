import DequeModule
import Formats
import PageStore
import Replication

/// The account of a spool file: agreed entries that follow a snapshot, and wait on the disk until it is installed.
struct LogSpool {
    /// How many batches may be waiting for the disk. No more entries are requested while that many are.
    private static let maxWrites = 4

    private let group: GroupID
    /// Tells this spool's results from those of an earlier one.
    let number: UInt64
    /// The index and hash of the newest entry. At first they are those of the snapshot.
    private(set) var lastIndex: LogIndex
    private(set) var lastHash: Hash128
    /// The lengths of the batches that have not been read, oldest first.
    private var batches: Deque<Int> = []
    private var writeOffset = 0
    private var readOffset = 0
    private var writes = 0
    private var isReading = false

    init(of group: GroupID, after mark: SnapshotMark, number: UInt64) {
        self.group = group
        self.number = number
        self.lastIndex = mark.index
        self.lastHash = mark.hash
    }

    var unreadBytes: Int { self.writeOffset - self.readOffset }
    var isEmpty: Bool { self.batches.isEmpty && !self.isReading }
    var hasRoom: Bool { self.writes < Self.maxWrites }

    /// Returns the request that writes the entries. If they do not continue the spool by their hashes, it returns nil
    /// and changes nothing.
    mutating func append(_ entries: [Entry]) -> SnapshotRequest? {
        var index = self.lastIndex
        var hash = self.lastHash
        for entry in entries {
            guard entry.index == index + 1, entry.previousHash == hash else { return nil }
            index = entry.index
            hash = entry.hash
        }
        let batch = SpoolFormat.batch(of: entries)
        let offset = self.writeOffset
        self.lastIndex = index
        self.lastHash = hash
        self.batches.append(batch.count)
        self.writeOffset += batch.count
        self.writes += 1
        return .spool(self.group, number: self.number, offset: offset, batch)
    }

    mutating func written() { self.writes -= 1 }

    /// Takes whole batches until it has so many bytes. Nil if a read is under way, or nothing is left. Requests are done in
    /// order, so a read may follow its write at once.
    mutating func nextRead(of bytes: Int) -> SnapshotRequest? {
        guard !self.isReading, !self.batches.isEmpty else { return nil }
        let offset = self.readOffset
        while self.readOffset - offset < bytes, let length = self.batches.popFirst() {
            self.readOffset += length
        }
        self.isReading = true
        return .unspool(self.group, number: self.number, offset: offset, count: self.readOffset - offset)
    }

    mutating func wasRead() { self.isReading = false }
}
