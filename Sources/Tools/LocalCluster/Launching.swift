import ByteText
import Catalog
import Client
package import Formats
import Glibc
import Platform
package import Replication
package import Terminal

/// Starts a local cluster of this program's nodes.
package func started(
    _ directory: String, nodes: Int, basePort: Int?, strategy: Strategy = .consensus, progress: (String) -> Void
) throws(CommandFailure) -> LocalCluster {
    do {
        return try LocalCluster.start(
            directory: directory, count: nodes, basePort: basePort,
            protocols: ["postgres", "s3", "sentinel", "cluster"],
            program: program(), options: [],
            makeSeed: { peers in
                do { return try ClusterSeed.founding(peers: peers, strategy: strategy).text } catch {
                    fatalError("own addresses refused: \(error)")
                }
            }, progress: progress)
    } catch {
        throw CommandFailure(code: error.code, message: error.message)
    }
}

package func withLocalCluster<Result>(_ body: () throws -> Result) throws -> Result {
    do { return try body() } catch let error as LocalClusterError {
        throw CommandFailure(code: error.code, message: error.message)
    }
}

/// This program's file.
package func program() -> String {
    var path = [CChar](repeating: 0, count: 4096)
    let count = readlink("/proc/self/exe", &path, path.count - 1)
    return count > 0
        ? String(decoding: path[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self) : CommandLine.arguments[0]
}

/// Now, ISO 8601 with milliseconds.
package func timeNow() -> String { timestamp(WallTime(nanoseconds: realTime())) }

extension ClusterSeed {
    /// The seed of a new cluster, with a random id and key.
    ///
    /// - Parameter peers: `N=HOST:PORT` each.
    package static func founding(peers: [String], strategy: Strategy) throws(CommandFailure) -> ClusterSeed {
        var nodes: [(node: NodeID, host: String, port: Int)] = []
        for peer in peers {
            let parts = peer.fields("=", maxSplits: 1)
            guard parts.count == 2, let number = UInt32(parts[0]), (1...65535).contains(number),
                let address = HostPort(parts[1]),
                address.port > 0
            else {
                throw .usage(
                    "'\(peer)' is not N=HOST:PORT, as in 1=10.0.0.1:7101, nor a host. Separate nodes by commas.")
            }
            guard !nodes.contains(where: { $0.node.rawValue == number }) else {
                throw .usage("Node \(number) is named twice.")
            }
            if let other = nodes.first(where: { $0.host == address.host && $0.port == address.port }) {
                throw .usage("Nodes \(other.node) and \(number) have one address, \(parts[1]): give each its own.")
            }
            nodes.append((NodeID(number), address.host, address.port))
        }
        guard (1...9).contains(nodes.count) else { throw .usage("A cluster begins with 1 to 9 nodes.") }
        var generator = SystemRandomNumberGenerator()
        var seed = ClusterSeed(nodes: nodes) { generator.next() }
        seed.strategy = strategy
        return seed
    }
}
