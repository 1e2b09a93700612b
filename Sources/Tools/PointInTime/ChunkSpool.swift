import BackupFormat
import Chunks
import Files
import Glibc
import Platform
import Replication

/// The chunks of one replayed bucket, in a file without a name. The archive gives them in another order than the objects
/// need them.
final class ChunkSpool {
    private let directory: String
    private let descriptor: Int32
    private let key: HashKey
    private var offsets: [Chunk: Int] = [:]
    private var size = 0

    init(in directory: String, key: HashKey) throws {
        self.directory = directory
        self.descriptor = try Files.unnamed(in: directory)
        self.key = key
    }

    deinit { close(self.descriptor) }

    /// False if the bytes are not those of the chunk.
    func add(_ chunk: Chunk, _ bytes: [UInt8]) throws -> Bool {
        let sums = bytes.withUnsafeBytes(ChunkFormat.sums)
        guard ChunkFormat.check(sums, length: bytes.count, self.key) == chunk.check else { return false }
        try Files.write(self.descriptor, bytes, at: self.size, path: self.directory)
        self.offsets[chunk] = self.size
        self.size += bytes.count
        return true
    }

    func read(_ chunk: Chunk, _ range: Range<Int>) throws -> [UInt8] {
        guard let offset = self.offsets[chunk], range.upperBound <= chunk.length else {
            throw BackupError("an object names contents that the replay lacks")
        }
        return try Files.read(self.descriptor, at: offset + range.lowerBound, count: range.count, path: self.directory)
    }
}
