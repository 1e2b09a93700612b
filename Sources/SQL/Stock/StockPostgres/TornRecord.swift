import Glibc
import Platform
import PostgresFailover
import PostgresRelay

/// The beginning of a record that crosses a segment's end, and that a new timeline has replaced. A standby must forget it:
///
/// 1. It has read that beginning, and waits for the next segment. It does so again after a restart.
/// 2. It asks the new primary for that segment, although the new timeline begins in the one before.
/// 3. So it never gets the new timeline's first records.
struct TornRecord {
    private static let pageHeaderBytes = 24
    private static let segmentHeaderBytes = 40
    private static let longHeaderFlag: UInt16 = 2

    private let directory: CopyDirectory
    private let fork: WALPosition
    /// The end of the segment in which it begins.
    let boundary: LSN

    /// - Parameter fork: where both the copy's last whole record and its timeline end.
    init?(at fork: WALPosition, in directory: CopyDirectory) throws {
        self.directory = directory
        self.fork = fork
        self.boundary = fork.lsn - fork.lsn % CopyDirectory.segmentBytes + CopyDirectory.segmentBytes
        var reader = try directory.reader(at: fork.lsn, limit: self.boundary)
        guard reader.readRecord() == .incomplete else { return nil }
    }

    /// Sets its length to zero, which marks the end of the WAL. If a crash undoes that, it is found again.
    func erase() throws {
        let start = self.fork.lsn + LSN(self.headerBytesAtFork)
        let descriptor = try Files.open(self.path, O_WRONLY | O_NOFOLLOW)
        defer { close(descriptor) }
        try Files.write(descriptor, [0, 0, 0, 0], at: Int(start % CopyDirectory.segmentBytes), path: self.path)
    }

    /// During `body`, the segment at which the server waits is an empty one. As that does not continue the record, the server
    /// reads the record's beginning again.
    func withEmptySegment<Result>(at awaited: LSN, _ body: () -> Result) throws -> Result {
        var bytes = try Files.read(self.path, limit: Self.segmentHeaderBytes)
        bytes += [UInt8](repeating: 0, count: Int(CopyDirectory.segmentBytes) - bytes.count)
        bytes.withUnsafeMutableBytes { header in
            // The flags, the timeline, the address, and the length of what is continued.
            header.storeBytes(of: Self.longHeaderFlag, toByteOffset: 2, as: UInt16.self)
            header.storeBytes(of: UInt32(clamping: self.fork.timeline), toByteOffset: 4, as: UInt32.self)
            header.storeBytes(of: awaited - awaited % CopyDirectory.segmentBytes, toByteOffset: 8, as: LSN.self)
            header.storeBytes(of: 0, toByteOffset: 16, as: UInt32.self)
        }
        let name = self.segment(at: awaited)
        try self.directory.write(bytes: bytes, to: name, durably: false)
        defer { self.directory.remove(name) }
        return body()
    }

    private var headerBytesAtFork: Int {
        if self.fork.lsn % CopyDirectory.segmentBytes == 0 { return Self.segmentHeaderBytes }
        return self.fork.lsn % WALReader.pageBytes == 0 ? Self.pageHeaderBytes : 0
    }

    private var path: String { "\(self.directory.path)/\(self.segment(at: self.fork.lsn))" }

    private func segment(at lsn: LSN) -> String {
        "data/pg_wal/" + CopyDirectory.segment(at: WALPosition(timeline: self.fork.timeline, lsn: lsn))
    }
}
