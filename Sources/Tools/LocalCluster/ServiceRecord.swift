import ByteText
package import Formats
import Glibc
import Platform
import Replication

/// A file beside a node's seed, which says that the node has served its cluster. It is not on the data volume, so it tells a
/// missing volume from a first start:
///
/// 1. After a power cut no machine mounts its volume. All nodes start on empty directories, with their seed.
/// 2. Without the record they would found an empty cluster, whose writes vanish when the volumes are back.
///
/// An empty file is no record. `kintsugi setup` creates one, because the service may not create files there.
package struct ServiceRecord: Sendable {
    package let path: String
    private let directory: String

    /// Nil if the seed is not in a directory, as when it comes from a pipe.
    package init?(of node: UInt32, in seed: ClusterSeed, at seedPath: String) {
        guard let directory = Self.resolved(seedPath)?.cut(atLast: "/")?.before else { return nil }
        self.directory = directory
        self.path = "\(directory)/served-\(seed.cluster)-node\(node)"
    }

    package var exists: Bool {
        var status = stat()
        return stat(self.path, &status) == 0 && status.st_size > 0
    }

    package func isIn(_ directory: String) -> Bool { Self.resolved(directory) == self.directory }

    package func write() throws {
        guard !self.exists else { return }
        let text = """
            This node has served its cluster. With an empty data directory it may rejoin that cluster, but founds none.
            To found it again without its data, empty this file on every node.

            """
        let descriptor = try Files.open(self.path, O_WRONLY | O_CREAT)
        defer { close(descriptor) }
        try Files.write(descriptor, Array(text.utf8), at: 0, path: self.path)
        try Files.sync(descriptor, path: self.path)
        try Files.syncDirectory(self.directory + "/")
    }

    /// For the nodes of a local cluster, whose seed lies with their data.
    static func remove(of node: Int, besideSeedAt path: String) {
        guard let seed = LocalCluster.read(path).flatMap({ try? ClusterSeed(text: $0) }),
            let record = ServiceRecord(of: UInt32(clamping: node), in: seed, at: path)
        else { return }
        unlink(record.path)
    }

    private static func resolved(_ path: String) -> String? {
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        return String(cString: resolved)
    }
}
