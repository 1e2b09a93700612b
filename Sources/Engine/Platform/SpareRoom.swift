import CKintsugi
import Glibc

/// A file of no content that only takes space: where the disk is full at a start, part of it is given back, so that the node
/// can begin its run, write again what its journal has to prove, and serve. So it is for small files at any time: by them
/// the others note that run.
///
/// 1. A log file fills the disk. The node goes on; then the machine restarts.
/// 2. Without this it could not even note its new run, and nobody would read anything until a person has made room.
package enum SpareRoom {
    package static let name = "spare-room"
    /// For small files.
    private static let slack = 1 << 20

    /// Some 500 batches: elections, sessions, the account.
    private static func small(_ segmentBytes: Int) -> Int { min(segmentBytes, 4 << 20) }

    /// What one start takes at least.
    private static func share(_ segmentBytes: Int) -> Int { Self.small(segmentBytes) + Self.slack }

    /// Bytes of the segment that a start begins, where the disk has no room for a whole one.
    package static func smallSegment(in directory: String, segmentBytes: Int) -> Int? {
        guard let free = Files.space(around: directory)?.free, free < segmentBytes + Self.slack else { return nil }
        return Self.small(segmentBytes)
    }

    /// Before anything is written.
    package static func use(in directory: String, segmentBytes: Int) {
        let share = Self.share(segmentBytes)
        guard let free = Files.space(around: directory)?.free, free < share else { return }
        _ = Self.giveBack(share - free, in: directory)
    }

    /// - Returns: whether there was any left.
    package static func giveBack(_ bytes: Int, in directory: String) -> Bool {
        guard let file = try? Files.open(directory + "/" + Self.name, O_RDWR) else { return false }
        defer { close(file) }
        let size = Files.size(file)
        // Some file systems give blocks out again only once it is durable that they are free.
        return size > 0 && ftruncate(file, off_t(max(0, size - bytes))) == 0 && fsync(file) == 0
    }

    /// Once the node serves: room for ten starts, or as many as a quarter of what is free holds.
    package static func make(in directory: String, segmentBytes: Int) {
        let share = Self.share(segmentBytes)
        let size = min(10, (Files.space(around: directory)?.free ?? 0) / 4 / share) * share
        guard size > 0,
            let file = try? Files.open(directory + "/" + Self.name, O_RDWR | O_CREAT)
        else { return }
        defer { close(file) }
        if Files.size(file) < size { posix_fallocate(file, 0, off_t(size)) }
    }
}
