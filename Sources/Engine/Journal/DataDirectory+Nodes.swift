package import Formats
import Platform
import Replication

/// `cluster.nodes.a` and `.b`: the cluster's nodes, key and authority as this one last knew them, in the form of a
/// seed. A node has to reach the others before it can read the catalog. What is older than the seed does not count, nor
/// what cannot be read: the others tell.
extension DataDirectory {
    static let nodeFiles = ["cluster.nodes.a", "cluster.nodes.b"]

    /// For commands on the node's machine. Writes only if the file is missing or differs.
    package static func keepAuthority(_ pem: String, in path: String) throws {
        let (file, bytes) = (ClusterSeed.Authority.certificatePath(in: path), Array(pem.utf8))
        if (try? Files.read(file)) != bytes { try Files.replace(file, with: bytes, directory: path) }
    }

    /// One copy after the other, so that one is always whole.
    package func keep(_ nodes: ClusterSeed) throws {
        for name in Self.nodeFiles {
            try Files.replace(self.path + "/" + name, with: Array(nodes.text.utf8), directory: self.path)
        }
    }

    /// The newest of what is kept and what was given.
    package static func present(_ seed: ClusterSeed, given: ClusterSeed? = nil, path: String) -> ClusterSeed {
        var present = seed
        let kept = Self.nodeFiles.map { name in
            (try? Files.read(path + "/" + name)).flatMap { try? ClusterSeed(text: String(decoding: $0, as: UTF8.self)) }
        }
        for other in kept + [given] {
            guard let other, other.cluster == seed.cluster else { continue }
            if other.keyVersion > present.keyVersion {
                present.key = other.key
                present.otherKey = other.otherKey
                present.keyVersion = other.keyVersion
            }
            if other.authority.version > present.authority.version { present.authority = other.authority }
            guard other.version > present.version else { continue }
            present.members = other.members
            present.version = other.version
        }
        return present
    }
}
