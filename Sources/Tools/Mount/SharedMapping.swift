import Files
import Replication

/// What a mount knows of the use of one file as shared memory (decision 0083).
struct SharedMapping {
    /// The lock by which one mount claims a file. It lies beyond every range that a program can lock.
    static let claim = FileLock(FileLock.Owner(.max, isFlock: true), .exclusive, UInt64.max...UInt64.max)
    /// A file gets this line with the first commit under a claim. So locks on all other files need not look for one.
    static let mark = MetadataLine(MetadataLine.mountPrefix + "mapped", "1")

    /// Programs that use shared memory write to it under their first few locks. Each probe costs a read of the first page.
    private static let maxProbes = 32
    private static let timeBetweenWaits = Nanoseconds.seconds(10)

    private var probes = 0
    private var nextWait: Nanoseconds = 0
    /// The kernel is being made to write back what these have left in a mapping under their locks.
    private(set) var probedOwners: [FileLock.Owner] = []
    /// The claim has come from another machine, and the kernel may still have old pages of the files beside this one.
    var hasStaleNeighbors = false

    static func isMarked(_ file: FileDescription) -> Bool {
        file.metadata.split(separator: UInt8(ascii: "\n")).contains(Self.mark.encoded.dropLast())
    }

    /// The first descriptor that can be mapped is opened.
    mutating func begin() { self.probes = 0 }

    /// Whether a refusal is worth a wait. SQLite opens the file and asks again a hundred times before it reports an error.
    mutating func beginWait(at now: Nanoseconds) -> Bool {
        guard now >= self.nextWait else { return false }
        self.nextWait = now + Self.timeBetweenWaits
        return true
    }

    /// A wait that has ended well does not count against the next.
    mutating func forgetWait() { self.nextWait = 0 }

    /// - Returns: false if the file has had all its probes.
    mutating func beginProbe(for owner: FileLock.Owner) -> Bool {
        guard self.probes < Self.maxProbes else { return false }
        self.probes += 1
        self.probedOwners.append(owner)
        return true
    }

    mutating func endProbe(for owner: FileLock.Owner) {
        if let at = self.probedOwners.firstIndex(of: owner) { self.probedOwners.remove(at: at) }
    }
}
