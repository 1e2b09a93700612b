package import BackupFormat
import FoundationEssentials
import Glibc
import Platform

/// A directory for the work of one command, which only its user can enter. It holds the data without encryption.
package final class Scratch {
    private static let prefix = "kintsugi-replay."
    /// Left free on its disk, which may be a node's.
    private static let margin = 256 << 20

    package static var usualParent: String { getenv("TMPDIR").map { String(cString: $0) } ?? "/var/tmp" }

    package let path: String
    /// Its lock shows that the command still runs.
    private let descriptor: Int32

    /// Also deletes what killed commands have left there.
    package init(in parent: String?) throws {
        let parent = parent ?? Self.usualParent
        for name in Files.list(parent) where name.hasPrefix(Self.prefix) { Self.removeIfAbandoned("\(parent)/\(name)") }
        let absolute = parent.hasPrefix("/") ? parent : "\(FileManager.default.currentDirectoryPath)/\(parent)"
        self.path = "\(absolute)/\(Self.prefix)\(String(UInt64.random(in: 0 ... .max), radix: 16))"
        guard mkdir(self.path, 0o700) == 0 else {
            throw BackupError(
                "no directory can be made in \(parent) (\(String(cString: strerror(errno)))): choose another with --scratch"
            )
        }
        self.descriptor = try Files.open(self.path, O_RDONLY | O_DIRECTORY)
        flock(self.descriptor, LOCK_EX)
    }

    deinit {
        Self.remove(self.path)
        close(self.descriptor)
    }

    package static func remove(_ path: String) { try? FileManager.default.removeItem(atPath: path) }

    /// An empty one may have been made just now, and not be locked yet.
    private static func removeIfAbandoned(_ path: String) {
        guard let descriptor = try? Files.open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW) else { return }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_uid == geteuid(), !Files.list(path).isEmpty,
            flock(descriptor, LOCK_EX | LOCK_NB) == 0
        else { return }
        Self.remove(path)
    }

    /// To be called as the work goes on, so that it ends before the disk is full.
    package func checkRoom(for bytes: Int = 0) throws(BackupError) {
        guard let space = Files.space(around: self.path), space.free < bytes + min(Self.margin, space.total / 8) else {
            return
        }
        throw BackupError("the disk under \(self.path) has too little room: choose another with --scratch")
    }
}
