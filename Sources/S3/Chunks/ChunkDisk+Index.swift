import Files
import Glibc
import Platform
import Replication
import Synchronization

/// Keeps the index file (`SegmentIndex`) up to date, on the disk's thread. A segment is listed once it is full, and again after
/// chunks were removed from it. Nothing depends on the file: a start reads the segments that it does not list.
extension ChunkDisk {
    static let indexName = "index"
    /// The number under which the scrubber knows the file. No segment has it.
    static let indexFile: UInt32 = 0
    /// A segment is listed when it has not changed for so long. A later change then gives it another time on any file system.
    static let indexDelay = Nanoseconds.seconds(2)
    /// Between two batches of chunks.
    private static let maxListedAtOnce = 64
    private static let maxIndexBytes = 4 << 30

    var indexPath: String { self.directory + "/" + Self.indexName }

    func stamp(of segment: UInt32) -> SegmentStamp? {
        var status = stat()
        guard stat(self.path(of: segment), &status) == 0 else { return nil }
        let seconds = UInt64(truncatingIfNeeded: status.st_mtim.tv_sec)
        return SegmentStamp(
            inode: UInt64(status.st_ino), size: UInt64(status.st_size), blocks: UInt64(status.st_blocks),
            modified: seconds &* 1_000_000_000 &+ UInt64(status.st_mtim.tv_nsec))
    }

    func readIndex() -> SegmentIndex {
        let bytes = (try? Files.read(self.indexPath, limit: Self.maxIndexBytes)) ?? []
        let index = SegmentIndex(file: bytes, key: self.key)
        self.state.withLock { $0.indexBytes = index.damagedBytes == 0 ? bytes.count : nil }
        return index
    }

    /// Returns whether more is to be done at once.
    func updateIndex(open: UInt32?) -> Bool {
        let now = monotonicNow()
        let (due, isRewriteDue) = self.state.withLock { state in
            let due = state.unlisted.filter { $0.key != open && $0.value + Self.indexDelay <= now }.keys.sorted()
            return (due, state.isIndexRewriteDue && state.indexTriedAt + Self.indexDelay <= now)
        }
        guard !due.isEmpty || isRewriteDue else { return false }
        let listings = due.prefix(Self.maxListedAtOnce).flatMap(self.list)
        if isRewriteDue { self.rewriteIndex() } else { self.appendToIndex(listings) }
        return due.count > Self.maxListedAtOnce
    }

    /// Takes the segment's stamp, and returns its listing. A segment that is not as this process knows it gets none.
    private func list(_ segment: UInt32) -> [UInt8] {
        let stamp = self.stamp(of: segment)
        let records = self.state.withLock { state in
            state.unlisted[segment] = nil
            return state.segments[segment]?.wasFullyRead == true ? state.records(in: segment) : []
        }
        guard let stamp, let last = records.last.map({ Place($0, in: segment) }),
            stamp.size >= last.offset + last.recordBytes
        else { return [] }
        self.state.withLock { $0.segments[segment]?.stamp = stamp }
        return SegmentIndex.listing(of: segment, stamp: stamp, records, key: self.key)
    }

    private func appendToIndex(_ listings: [UInt8]) {
        guard !listings.isEmpty, let end = self.state.withLock({ $0.indexBytes }) else { return }
        var newEnd: Int?
        if let fd = try? Files.open(self.indexPath, O_WRONLY | O_CREAT) {
            defer { Glibc.close(fd) }
            let isWritten =
                Files.size(fd) == end && (try? Files.write(fd, listings, at: end, path: self.indexPath)) != nil
            if isWritten, fdatasync(fd) == 0 { newEnd = end + listings.count }
        }
        self.state.withLock { state in
            // The scrubber may have found the file damaged meanwhile. It is then still to be written anew.
            if state.indexBytes != nil { state.indexBytes = newEnd }
        }
    }

    /// From memory. O(chunks).
    private func rewriteIndex() {
        var bytes: [UInt8] = []
        for segment in self.state.withLock({ Array($0.segments.keys) }).sorted() {
            let (stamp, records) = self.state.withLock { ($0.segments[segment]?.stamp, $0.records(in: segment)) }
            if let stamp { bytes += SegmentIndex.listing(of: segment, stamp: stamp, records, key: self.key) }
        }
        let isWritten =
            bytes.isEmpty
            ? unlink(self.indexPath) == 0 || errno == ENOENT
            : (try? Files.replace(self.indexPath, with: bytes, directory: self.directory)) != nil
        let repaired = self.state.withLock { state in
            state.indexTriedAt = monotonicNow()
            state.indexBytes = isWritten ? bytes.count : nil
            return isWritten ? state.onIndexRepaired.take() : nil
        }
        repaired?(bytes.count)
    }

    /// Reads the file from the disk itself, on any thread. If it is damaged, it is written anew.
    ///
    /// - Parameters:
    ///   - damaged: called first in that case, and once for each damage.
    ///   - repaired: called with the bytes of the new file.
    package func checkIndex(
        pace: @escaping (Int) throws -> Void, damaged: () -> Void, repaired: @escaping @Sendable (Int) -> Void
    ) throws {
        guard let size = self.state.withLock({ $0.indexBytes }), size > 0 else { return }
        var bytes: [UInt8] = []
        do { bytes = try DirectReader(self.indexPath, pace: pace).read(at: 0, count: size) } catch let error
            as FileError
            where error.isOfFile
        {
            // As bad as what does not match.
        }
        guard bytes.count < size || SegmentIndex(file: bytes, key: self.key).damagedBytes > 0 else { return }
        // A file that was written meanwhile is checked by the next pass.
        guard self.state.withLock({ $0.indexBytes == size }) else { return }
        damaged()
        self.state.withLock { state in
            state.indexBytes = nil
            state.onIndexRepaired = repaired
        }
        self.wake()
    }
}

extension ChunkDisk.State {
    /// The file is damaged, or most of it is outdated.
    var isIndexRewriteDue: Bool {
        guard let indexBytes else { return true }
        let chunks = self.index.values.reduce(0) { $0 + $1.count }
        let needed = SegmentIndex.bytes(ofListings: self.segments.count, records: chunks)
        return self.isScanned && indexBytes > 2 * needed + (self.segments.isEmpty ? 0 : 64 << 10)
    }

    /// The chunks that are in the segment now, in the order of their places.
    func records(in segment: UInt32) -> [SegmentRecord] {
        let records = (self.segments[segment]?.chunks ?? []).compactMap { group, name in
            self.index[group]?[name].flatMap { $0.segment == segment ? $0.record(of: name, in: group) : nil }
        }
        return Set(records).sorted { $0.block < $1.block }
    }
}
