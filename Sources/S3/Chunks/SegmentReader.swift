import Files
import Glibc
import Platform
import Replication

/// Finds the chunks of one segment by their headers.
struct SegmentReader: ~Copyable {
    /// SEEK_DATA, which Glibc's overlay does not show.
    private static let seekData: Int32 = 3
    /// To read so much takes a hard disk about as long as to seek.
    private static let windowBytes = 1 << 20

    private let number: UInt32
    private let path: String
    private let key: HashKey
    private let fd: Int32
    /// The bytes that were read last, and where they begin.
    private var window: [UInt8] = []
    private var windowStart = 0
    /// False once a read has failed. The segment may then have chunks that were not found.
    private(set) var isComplete = true

    init?(segment: UInt32, at path: String, key: HashKey) {
        guard let fd = try? Files.open(path, O_RDONLY) else { return nil }
        self.number = segment
        self.path = path
        self.key = key
        self.fd = fd
        // What is read ahead into the page cache would count as contents, also where nothing was ever written.
        posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM)
    }

    deinit { Glibc.close(self.fd) }

    /// What a process wrote before it was killed can be read, and is not thereby durable.
    func sync() { fdatasync(self.fd) }

    /// In the order of their places.
    mutating func records() -> [SegmentRecord] {
        let size = Int(lseek(self.fd, 0, SEEK_END))
        if size < 0 { self.isComplete = false }
        var records: [SegmentRecord] = []
        var offset = 0
        // Small chunks are read through, and large ones are skipped.
        var readsAhead = true
        while offset < size {
            // Over holes, and what was never written.
            let next = Int(lseek(self.fd, off_t(offset), Self.seekData))
            if next < 0, errno == ENXIO { break }
            offset = max(offset, next / ChunkFormat.alignment * ChunkFormat.alignment)
            guard let header = self.header(at: offset, readsAhead: readsAhead) else {
                // Blank, or a header that rotted: whatever comes behind it is found all the same.
                offset += ChunkFormat.alignment
                readsAhead = true
                continue
            }
            let check = ChunkFormat.check(header.sums, length: header.length, self.key)
            let place = ChunkDisk.Place(segment: self.number, offset: offset, length: header.length, check: check)
            records.append(place.record(of: header.name, in: header.group))
            offset += place.recordBytes
            readsAhead = place.recordBytes < Self.windowBytes / 2
        }
        return records
    }

    /// Whether the chunk's contents are what its header says.
    mutating func isWhole(_ place: ChunkDisk.Place) -> Bool {
        guard let header = self.header(at: place.offset, readsAhead: true),
            let body = self.bytes(at: place.offset + ChunkFormat.alignment, count: header.length, readsAhead: true)
        else { return false }
        return body.withUnsafeBytes { ChunkFormat.sums(of: $0) } == header.sums
    }

    private mutating func header(at offset: Int, readsAhead: Bool) -> ChunkFormat.Header? {
        let key = self.key
        let bytes = self.bytes(at: offset, count: ChunkFormat.alignment, readsAhead: readsAhead)
        return bytes?.withUnsafeBytes { ChunkFormat.header($0, key) }
    }

    /// Fewer at the file's end, and nil if the disk cannot read them.
    private mutating func bytes(at offset: Int, count: Int, readsAhead: Bool) -> ArraySlice<UInt8>? {
        let windowEnd = self.windowStart + self.window.count
        if offset < self.windowStart || offset + count > windowEnd {
            // A short gap is read too, so that the disk need not seek.
            let start = (windowEnd..<windowEnd + Self.windowBytes).contains(offset) ? windowEnd : offset
            let hasWindow = readsAhead && self.fill(from: start, count: max(Self.windowBytes, offset + count - start))
            // A bad sector elsewhere in the window does not matter.
            guard hasWindow || self.fill(from: offset, count: count) else {
                self.isComplete = false
                return nil
            }
        }
        return self.window.dropFirst(offset - self.windowStart).prefix(count)
    }

    private mutating func fill(from start: Int, count: Int) -> Bool {
        guard let bytes = try? Files.read(self.fd, at: start, count: count, path: self.path) else { return false }
        self.window = bytes
        self.windowStart = start
        return true
    }
}
