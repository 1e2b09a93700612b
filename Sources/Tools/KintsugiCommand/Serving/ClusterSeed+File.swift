import ByteText
import Formats
import Glibc
import LocalCluster
import Terminal

extension ClusterSeed {
    /// Warns if other users may read the file.
    static func read(_ path: String) throws(CommandFailure) -> ClusterSeed {
        guard let text = LocalCluster.read(path) else {
            throw .configuration("The cluster seed \(path) cannot be read: \(String(cString: strerror(errno))).")
        }
        var status = stat()
        if stat(path, &status) == 0, status.st_mode & 0o077 != 0 {
            note(
                "\(path) holds the cluster's key, and others on this machine may read it: chmod 600 \(path.shellQuoted)"
            )
        }
        do { return try ClusterSeed(text: text) } catch {
            throw .configuration("The cluster seed \(path) is not usable: \(error).")
        }
    }
}
