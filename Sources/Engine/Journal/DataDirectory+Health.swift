package import Formats
import Glibc
import Platform
package import Replication

/// What the ledger needs to know about a directory. Nothing here decides about safety.
extension DataDirectory {
    /// Sets the modification time of `LOCK`. It is not synced, so after a power cut it can be half a minute too early.
    package func markAlive() { utimensat(AT_FDCWD, self.path + "/LOCK", nil, 0) }

    package var lastAlive: WallTime? {
        var status = stat()
        guard stat(self.path + "/LOCK", &status) == 0, let seconds = UInt32(exactly: status.st_mtim.tv_sec) else {
            return nil
        }
        return WallTime(nanoseconds: .seconds(UInt64(seconds)) + UInt64(status.st_mtim.tv_nsec))
    }

    /// Whether this user has less than 1 MiB left.
    package var isSpaceExhausted: Bool {
        var status = statvfs()
        guard statvfs(self.path, &status) == 0, status.f_blocks > 0, status.f_frsize > 0 else { return false }
        return (geteuid() == 0 ? status.f_bfree : status.f_bavail) < max(1, (1 << 20) / status.f_frsize)
    }

    /// The small files that are missing or corrupt. Call it before the directory is opened, which repairs most of them.
    package static func damagedFiles(at path: String) -> [Rot] {
        func exists(_ file: NodeFile) -> Bool { access(path + "/" + file.rawValue, F_OK) == 0 }
        // Without these the node has never met its peers, and its format may be unfinished.
        guard NodeFile.allCases.contains(where: { $0.comesLater && exists($0) }) else { return [] }
        return NodeFile.allCases.compactMap { file in
            guard exists(file) else {
                return file == .incidentsA || file == .incidentsB ? nil : .file(file, reason: "it is missing")
            }
            let bytes = (try? Files.read(path + "/" + file.rawValue)) ?? []
            let isValid =
                switch file {
                case .identityA, .identityB: (try? IdentityFile.decode(bytes)) != nil
                case .seedA, .seedB: (try? ClusterSeed(text: String(decoding: bytes, as: UTF8.self))) != nil
                case .peerRunsA, .peerRunsB: (try? PeerRuns(file: bytes)) != nil
                case .incidentsA, .incidentsB: IncidentsEnvelope.open(bytes) != nil
                }
            return isValid ? nil : .file(file, reason: "it is corrupt")
        }
    }
}
