import Files
import Formats
import Journal
import Platform
import Replication

/// What the disk knows of its chunks, and the work that waits for its thread. One lock guards all of it.
extension ChunkDisk {
    /// Where a chunk's header is.
    struct Place {
        var segment: UInt32
        var block: UInt32
        var length: UInt32
        /// Of the chunk's check. After `recover`, or a loss of the log's end, a name can come to stand for other contents.
        var fingerprint: UInt32
        /// Reading it showed so. It stays until another copy is here.
        var isBad = false

        init(segment: UInt32, offset: Int, length: Int, check: Hash128) {
            self.segment = segment
            self.block = UInt32(offset / ChunkFormat.alignment)
            self.length = UInt32(length)
            self.fingerprint = UInt32(truncatingIfNeeded: check.low)
        }

        init(_ record: SegmentRecord, in segment: UInt32) {
            self.segment = segment
            self.block = record.block
            self.length = record.length
            self.fingerprint = record.fingerprint
        }

        func record(of name: ChunkName, in group: GroupID) -> SegmentRecord {
            SegmentRecord(
                group: group, name: name, block: self.block, length: self.length, fingerprint: self.fingerprint)
        }

        func holds(_ chunk: Chunk) -> Bool {
            !self.isBad && self.fingerprint == UInt32(truncatingIfNeeded: chunk.check.low)
        }

        var offset: Int { Int(self.block) * ChunkFormat.alignment }
        var recordBytes: Int { ChunkFormat.recordBytes(Int(self.length)) }
    }

    /// What a segment holds.
    struct Contents {
        /// Bytes of live records.
        var live = 0
        /// All that were written there; those that are gone, or elsewhere by now, too.
        var chunks: [(group: GroupID, name: ChunkName)] = []
        /// If not, it may hold chunks that the index lacks, and stays for the next start.
        var wasFullyRead = true
        /// With which the index file lists it. Nil if it has changed since, or was never listed.
        var stamp: SegmentStamp?
    }

    struct Job {
        var group: GroupID
        var chunk: Chunk
        var sums: [UInt32]
        var bytes: [UInt8]
        var purpose: ChunkPurpose
        var done: @Sendable (Outcome) -> Void

        var recordBytes: Int { ChunkFormat.recordBytes(self.bytes.count) }
        func fits(in room: DiskRoom) -> Bool { self.purpose.fits(self.recordBytes, in: room) }
    }

    struct State {
        var isScanned = false
        /// The segments that the start has yet to read, and how often it has read any again.
        var unread: [UInt32] = []
        var rereads = 0
        /// The segments that are to be listed in the index file, and when each last changed.
        var unlisted: [UInt32: Nanoseconds] = [:]
        /// The size of that file. Nil if it is to be written anew.
        var indexBytes: Int? = 0
        var indexTriedAt: Nanoseconds = 0
        var onIndexRepaired: (@Sendable (Int) -> Void)?
        var index: [GroupID: [ChunkName: Place]] = [:]
        /// What the records in `index` take.
        var bytes: [GroupID: Int] = [:]
        var segments: [UInt32: Contents] = [:]
        var waiting: [Job] = []
        /// Index entries that are gone; their holes are still to be made.
        var removed: [Place] = []
        var isClosing = false
        var health = WriteHealth()
        /// Counts the changes that no space's change log lists, such as damage. Each counts for all spaces.
        var changes: UInt64 = 0
        var changeLogs: [GroupID: ChunkChangeLog] = [:]
        var vanished: (@Sendable ([(group: GroupID, name: ChunkName)], String) -> Void)?

        /// Nil removes the chunk. The record that it had before becomes a hole.
        mutating func setPlace(_ place: Place?, of name: ChunkName, in group: GroupID) {
            let old = self.index[group]?[name]
            self.index[group, default: [:]][name] = place
            self.bytes[group, default: 0] += (place?.recordBytes ?? 0) - (old?.recordBytes ?? 0)
            if let old { self.removed.append(old) }
            if old != nil || place != nil { self.changeLogs[group, default: ChunkChangeLog()].note(name) }
            guard self.index[group]?.isEmpty == true else { return }
            self.index[group] = nil
            self.bytes[group] = nil
        }

        /// The segment's file has changed, so its listing is outdated.
        mutating func touch(_ segment: UInt32) {
            self.segments[segment]?.stamp = nil
            self.unlisted[segment] = monotonicNow()
        }
    }
}
