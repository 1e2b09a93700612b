import Formats
import Glibc
import Platform
package import Replication

/// Reads snapshot files (`SnapshotFormat`) without holding one in memory.
package enum SnapshotFile {
    /// The mark of a file all of whose blocks check.
    package static func verify(_ path: String) throws -> SnapshotMark { try Self.read(path) { _ in } }

    /// Gives each block in turn, checked. Throws at the first that is bad.
    @discardableResult
    package static func read(_ path: String, _ body: ([UInt8]) throws -> Void) throws -> SnapshotMark {
        let fd = try Files.open(path, O_RDONLY)
        defer { Glibc.close(fd) }
        return try Self.read(
            path, size: { Files.size(fd) }, bytes: { try Files.read(fd, at: $0, count: $1, path: path) }, body)
    }

    /// The same from whatever gives bytes, from an offset on, fewer than asked for where the file ends.
    @discardableResult
    static func read(
        _ path: String, size: () -> Int, bytes: (_ offset: Int, _ count: Int) throws -> [UInt8],
        _ body: ([UInt8]) throws -> Void
    ) throws -> SnapshotMark {
        var reading = try Reading(path, bytes: bytes)
        while let block = try reading.next(size: size, bytes: bytes) { try body(block) }
        return reading.mark
    }

    /// A file that is read block by block.
    struct Reading {
        let path: String
        let mark: SnapshotMark
        private var offset = 0
        private var framing: SnapshotFraming

        /// Reads its head.
        init(_ path: String, bytes: (_ offset: Int, _ count: Int) throws -> [UInt8]) throws {
            var offset = 0
            func take(_ count: Int) throws -> [UInt8] { try SnapshotFile.take(count, at: &offset, path, bytes) }
            var header = try take(12)
            let (magic, version) = SnapshotFile.words(header)
            guard magic == SnapshotFormat.magic,
                (SnapshotFormat.lowestVersion...SnapshotFormat.version).contains(version)
            else { throw MalformedBytes("\(path) is not a snapshot of a known version") }
            let length = Int(header[8]) | Int(header[9]) << 8 | Int(header[10]) << 16
            header += try take(length)
            let own = try take(4)
            guard SnapshotFile.words(own + [0, 0, 0, 0]).0 == CRC32C.of(header[...]) else {
                throw MalformedBytes("\(path): its header is corrupt")
            }
            self.mark = try header[12...].withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                return try reader.mark()
            }
            self.path = path
            self.framing = SnapshotFraming(header: header + own, version: version)
            self.offset = offset
        }

        /// The next block, checked; nil after the last one, where the file ends as it should.
        mutating func next(
            size: () -> Int, bytes: (_ offset: Int, _ count: Int) throws -> [UInt8]
        ) throws -> [UInt8]? {
            let (path, blocks) = (self.path, self.framing.blocks)
            let (count, expected) = SnapshotFile.words(try SnapshotFile.take(8, at: &self.offset, path, bytes))
            if count == SnapshotFormat.endMark {
                let (low, high) = SnapshotFile.words(try SnapshotFile.take(8, at: &self.offset, path, bytes))
                guard expected == self.framing.checksum, UInt64(low) | UInt64(high) << 32 == blocks else {
                    throw MalformedBytes("\(path): its trailer is corrupt")
                }
                guard self.offset == size() else { throw MalformedBytes("\(path) goes on after its end") }
                return nil
            }
            guard Int(count) <= SnapshotFormat.maxBlockBytes else {
                throw MalformedBytes("\(path): block \(blocks) is bad")
            }
            let block = try SnapshotFile.take(Int(count), at: &self.offset, path, bytes)
            guard self.framing.checksum(of: block[...]) == expected else {
                throw MalformedBytes("\(path): block \(blocks) is bad")
            }
            self.framing.take(count: block.count, checksum: expected)
            return block
        }
    }

    private static func take(
        _ count: Int, at offset: inout Int, _ path: String, _ bytes: (_ offset: Int, _ count: Int) throws -> [UInt8]
    ) throws -> [UInt8] {
        let found = try bytes(offset, count)
        guard found.count == count else { throw MalformedBytes("\(path) ends early") }
        offset += count
        return found
    }

    private static func words(_ bytes: [UInt8]) -> (UInt32, UInt32) {
        bytes.withUnsafeBytes {
            (
                UInt32(littleEndian: $0.loadUnaligned(fromByteOffset: 0, as: UInt32.self)),
                UInt32(littleEndian: $0.loadUnaligned(fromByteOffset: 4, as: UInt32.self))
            )
        }
    }
}
