import ByteText
import Formats
import Glibc
import Platform
import Replication

extension KintsugiNode {
    public struct Address: Hashable, Sendable {
        /// A name, or an IP address without brackets.
        public var host: String
        public var port: Int

        public init(host: String, port: Int) {
            self.host = host
            self.port = port
        }
    }

    /// A cluster's bootstrap file: its id, its first nodes, and the key by which they authenticate each other.
    ///
    /// Make it once, keep it secret, and give every node the same one. Two seeds made from the same addresses are two clusters.
    /// `kintsugi init` writes the same format.
    public struct Seed: Equatable, Sendable {
        let contents: ClusterSeed

        /// Makes the seed of a new cluster.
        ///
        /// - Parameter nodes: 1 to 9 nodes by their numbers, from 1 to 65535, each with the address at which the others reach it.
        public init(nodes: [Int: Address]) throws(RunError) {
            guard (1...9).contains(nodes.count), Set(nodes.values).count == nodes.count else {
                throw RunError(description: "A cluster starts with 1 to 9 nodes, each with an address of its own.")
            }
            let sorted = nodes.sorted { $0.key < $1.key }
            for (number, address) in sorted {
                let isHost = !address.host.isEmpty && address.host.utf8.allSatisfy { (0x21...0x7e).contains($0) }
                guard (1...65535).contains(number), (1...65535).contains(address.port), isHost else {
                    throw RunError(description: "Node \(number) needs a number and a port from 1 to 65535, and a host.")
                }
            }
            let peers = sorted.map { (node: NodeID(UInt32($0.key)), host: $0.value.host, port: $0.value.port) }
            try self.init(text: ClusterSeed(nodes: peers) { UInt64.random(in: .min ... .max) }.text)
        }

        public init(text: String) throws(RunError) {
            do { self.contents = try ClusterSeed(text: text) } catch {
                throw RunError(description: "The seed is not usable: \(error).")
            }
        }

        public init(file: String) throws(RunError) {
            let bytes: [UInt8]
            do { bytes = try Files.read(file) } catch { throw RunError(description: "Cannot read the seed: \(error).") }
            try self.init(text: String(fileContents: bytes))
        }

        /// Holds the cluster's key.
        public var text: String { self.contents.text }

        /// Creates a file that only its owner can read. Fails if the file exists.
        public func write(toFile path: String) throws(RunError) {
            do throws(FileError) {
                let file = try Files.open(path, O_WRONLY | O_CREAT | O_EXCL)
                defer { close(file) }
                try Files.write(file, Array(self.text.utf8), at: 0, path: path)
                try Files.sync(file, path: path)
            } catch {
                throw RunError(description: "Cannot write the seed: \(error).")
            }
        }
    }
}

extension KintsugiNode.Seed: CustomStringConvertible, CustomReflectable {
    /// Without the key, so that logging a seed or its settings is safe.
    public var description: String { "seed of cluster \(self.contents.cluster)" }
    public var customMirror: Mirror { Mirror(self, children: []) }
}
