import Files

/// What a mount knows of the shared, writable mappings of one file, here and elsewhere (decision 0083).
///
/// A commit with bytes from a mapping leaves its mount's *mark* in the file's metadata. So a mount can tell whether another
/// machine's mapping has written since its own kernel last read the file anew.
struct SharedMapping {
    /// The lock by which one mount claims a file for its mappings. It lies beyond every range that a program can lock.
    static let claim = FileLock(FileLock.Owner(.max, isFlock: true), .exclusive, UInt64.max...UInt64.max)

    private static let markName = MetadataLine.mountPrefix + "mapped"
    /// Programs that use shared memory write to it under their first few locks. Each probe costs a read of the first page.
    private static let maxProbes = 32

    private let ownMark = String(UInt64.random(in: 0 ... .max), radix: 16)
    /// The mark that the file had when the kernel last dropped its pages for an open or a lock.
    private var seenMark: String?
    private var probes = 0
    private var hasWaited = false
    /// The kernel is being made to write back what a program has left in a mapping under a lock.
    private(set) var runningProbes = 0
    /// The image has bytes from a mapping.
    var hasUncommittedWrites = false

    static func mark(in metadata: [UInt8]) -> String? {
        let prefix = Array((Self.markName + ":").utf8)
        let line = metadata.split(separator: UInt8(ascii: "\n")).first { $0.starts(with: prefix) }
        return line.map { String(decoding: $0.dropFirst(prefix.count), as: UTF8.self) }
    }

    var markLine: MetadataLine { MetadataLine(Self.markName, self.ownMark) }

    /// The first descriptor that can be mapped is opened.
    mutating func begin(with metadata: [UInt8]) {
        self.probes = 0
        self.hasWaited = false
        self.notePagesAreFresh(with: metadata)
    }

    mutating func notePagesAreFresh(with metadata: [UInt8]) { self.seenMark = Self.mark(in: metadata) }

    /// Whether the kernel's pages may lack what another machine's mapping has written.
    func isStale(against metadata: [UInt8]) -> Bool {
        guard let mark = Self.mark(in: metadata) else { return false }
        return mark != self.ownMark && mark != self.seenMark
    }

    /// True once for each opening, so that a file with many refused pages waits for only one of them.
    mutating func beginWait() -> Bool {
        defer { self.hasWaited = true }
        return !self.hasWaited
    }

    /// - Returns: false if the file has had all its probes.
    mutating func beginProbe() -> Bool {
        guard self.probes < Self.maxProbes else { return false }
        self.probes += 1
        self.runningProbes += 1
        return true
    }

    mutating func endProbe() { self.runningProbes -= 1 }
}
