import Formats
import Glibc
import Platform
import PostgresFailover

/// Finds where the WAL of a stopped copy ends, without PostgreSQL's programs. It serves to compare copies.
///
/// PostgreSQL reuses segments without clearing them, so a page counts only if its header names its own position.
struct StoredWAL {
    private static let pageBytes = 8192
    private static let alignment = 8

    /// Offsets in `XLogPageHeaderData`, and its sizes.
    private enum PageHeader {
        static let address = 8
        static let continuedBytes = 16
        static let bytes = 24
        static let bytesInFirstPage = 40
    }

    /// Offsets in `XLogRecord`, and its size.
    private enum RecordHeader {
        static let previous = 8
        static let checksum = 20
        static let bytes = 24
    }

    private let directory: CopyDirectory

    init(_ directory: CopyDirectory) { self.directory = directory }

    /// Nil if no segment can be read.
    var end: WALPosition? {
        for name in self.directory.walFiles.sorted().reversed() {
            guard let start = Self.start(ofSegment: name),
                let bytes = try? Files.read("\(self.directory.data)/pg_wal/\(name)"),
                let lsn = Self.end(ofSegment: bytes, at: start.lsn)
            else { continue }
            // A standby fetches a new timeline's first segment from its start, and may not have reached the fork.
            let fork = (try? self.directory.ancestors(of: start.timeline))?.last?.lsn ?? 0
            if lsn > fork { return WALPosition(timeline: start.timeline, lsn: lsn) }
        }
        return nil
    }

    /// A name has eight digits each for the timeline, the upper half of the position, and the segment within it.
    private static func start(ofSegment name: String) -> WALPosition? {
        guard name.utf8.count == 24, let timeline = Int(name.prefix(8), radix: 16),
            let high = UInt32(name.dropFirst(8).prefix(8), radix: 16), let low = UInt16(name.suffix(8), radix: 16),
            high < Int32.max
        else { return nil }
        return WALPosition(timeline: timeline, lsn: LSN(high) << 32 + LSN(low) * CopyDirectory.segmentBytes)
    }

    private static func end(ofSegment bytes: [UInt8], at start: LSN) -> LSN? {
        bytes.withUnsafeBytes { segment in
            let pages = stride(from: 0, through: segment.count - Self.pageBytes, by: Self.pageBytes).prefix {
                segment.loadUnaligned(fromByteOffset: $0 + PageHeader.address, as: LSN.self) == start + LSN($0)
            }
            guard let last = pages.last else { return nil }
            let page = UnsafeRawBufferPointer(rebasing: segment[last..<last + Self.pageBytes])
            let header = last == 0 ? PageHeader.bytesInFirstPage : PageHeader.bytes
            return start + LSN(last + Self.usedBytes(of: page, at: start + LSN(last), header: header))
        }
    }

    /// Up to the end of the last record that is whole within the page.
    private static func usedBytes(of page: UnsafeRawBufferPointer, at address: LSN, header: Int) -> Int {
        func aligned(_ offset: Int) -> Int { (offset + Self.alignment - 1) / Self.alignment * Self.alignment }
        let continued = page.loadUnaligned(fromByteOffset: PageHeader.continuedBytes, as: UInt32.self)
        var offset = aligned(header + Int(continued))
        var previous: LSN?
        while offset + RecordHeader.bytes <= page.count {
            let rest = UnsafeRawBufferPointer(rebasing: page[offset...])
            let length = Int(rest.loadUnaligned(as: UInt32.self))
            let link = rest.loadUnaligned(fromByteOffset: RecordHeader.previous, as: LSN.self)
            guard length >= RecordHeader.bytes, length <= rest.count, link == previous ?? link else { break }
            let body = CRC32C.of(UnsafeRawBufferPointer(rebasing: rest[RecordHeader.bytes..<length]))
            let checksum = CRC32C.of(UnsafeRawBufferPointer(rebasing: rest[..<RecordHeader.checksum]), seed: body)
            guard checksum == rest.loadUnaligned(fromByteOffset: RecordHeader.checksum, as: UInt32.self) else { break }
            previous = address + LSN(offset)
            offset = aligned(offset + length)
        }
        return min(offset, page.count)
    }
}
