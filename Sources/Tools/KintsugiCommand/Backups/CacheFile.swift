import ByteText
import Cache
import Glibc
import Terminal

/// A file of Redis's on a disk here. It is looked at in place, so that it takes no memory of its own, however long it is.
final class CacheFile {
    let path: String
    private let bytes: UnsafeRawBufferPointer

    struct Contents {
        var keys = 0
        var bytes = 0
        /// Seconds since 1970.
        var time: Int?
        /// The cache that it was exported from.
        var space: (name: String, number: Int)?
        /// Those that have keys.
        var databases: Set<Int> = []
        /// Those that `space export --partial` left out.
        var missingShards: [String] = []
    }

    init(_ path: String) throws(CommandFailure) {
        self.path = path
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        defer { if descriptor >= 0 { close(descriptor) } }
        var status = stat()
        guard descriptor >= 0, fstat(descriptor, &status) == 0 else {
            throw CommandFailure(code: 1, message: "\(path) cannot be read: \(String(cString: strerror(errno))).")
        }
        guard status.st_mode & S_IFMT == S_IFREG, status.st_size > 0 else {
            throw CommandFailure(code: 1, message: "\(path) is empty, or not a regular file.")
        }
        let start = mmap(nil, Int(status.st_size), PROT_READ, MAP_PRIVATE, descriptor, 0)
        guard let start, start != MAP_FAILED else {
            throw CommandFailure(code: 1, message: "\(path) cannot be read: \(String(cString: strerror(errno))).")
        }
        madvise(start, Int(status.st_size), MADV_SEQUENTIAL)
        self.bytes = UnsafeRawBufferPointer(start: start, count: Int(status.st_size))
    }

    deinit { munmap(UnsafeMutableRawPointer(mutating: self.bytes.baseAddress!), self.bytes.count) }

    func forEach(_ body: (RedisFile.Part) throws -> Void) throws { try RedisFile(self.bytes).forEach(body) }

    /// Looks at all there is; throws where any of it is damaged.
    func contents(_ body: (RedisFile.Value) throws -> Void = { _ in }) throws -> Contents {
        var contents = Contents(bytes: self.bytes.count)
        do {
            try RedisFile(self.bytes).check()
            try self.forEach { part in
                switch part {
                case .time(let time): contents.time = time
                case .space(let name, let number): contents.space = (name, number)
                case .missingShard(let name):
                    contents.missingShards.append(name.escapedForTerminal())
                case .function: break
                case .value(let value):
                    contents.keys += 1
                    contents.databases.insert(value.database)
                    try body(value)
                }
            }
        } catch let error as RedisFile.Malformed {
            throw CommandFailure(code: 1, message: "\(self.path) cannot be imported: \(error.description).")
        }
        return contents
    }
}
