import Formats
import Glibc
import Platform
package import Replication

/// Names the segments that a disk should have, so that the next start can report those that were deleted meanwhile. Only the ledger
/// depends on it: missing chunks are fetched in any case. So an unreadable list counts as empty.
///
/// The file is a u32 checksum and a u32 for each segment. The checksum includes the disk's incarnation.
package struct SegmentList: Sendable {
    private let path: String
    private let owner: [UInt8]

    package init(path: String, of member: MemberID) {
        self.path = path
        self.owner = Array("\(member.incarnation)".utf8)
    }

    func read() -> [UInt32] {
        guard let bytes = try? Files.read(self.path, limit: 64 << 20), bytes.count >= 4 else { return [] }
        let words = bytes.withUnsafeBytes { raw in
            (0..<raw.count / 4).map { UInt32(littleEndian: raw.loadUnaligned(fromByteOffset: 4 * $0, as: UInt32.self)) }
        }
        return words[0] == self.checksum(bytes[4...]) ? Array(words[1...]) : []
    }

    /// To be called after a segment is created, and before one is removed.
    func write(_ segments: [UInt32]) {
        var bytes: [UInt8] = [0, 0, 0, 0]
        for segment in segments.sorted() { bytes.append(littleEndian: segment) }
        withUnsafeBytes(of: self.checksum(bytes[4...]).littleEndian) { bytes.replaceSubrange(0..<4, with: $0) }
        guard let fd = try? Files.open(self.path, O_WRONLY | O_CREAT | O_TRUNC) else { return }
        defer { close(fd) }
        try? Files.write(fd, bytes, at: 0, path: self.path)
        fdatasync(fd)
    }

    private func checksum(_ body: ArraySlice<UInt8>) -> UInt32 { CRC32C.of((self.owner + body)[...]) }
}
