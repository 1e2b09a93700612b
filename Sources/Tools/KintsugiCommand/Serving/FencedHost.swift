import ByteText
import Formats
import Journal
import LocalCluster
import Platform
import Replication
import Terminal

/// A host of the old cluster that `kintsugi setup` joins to the recovered one.
struct FencedHost {
    private let data: String
    private let recovery: String

    /// Nil unless the very recovery that founded the seed's cluster has fenced the data directory.
    init?(data: String?, joining seed: ClusterSeed) {
        guard let data, let recovery = DataDirectory.fence(at: data),
            seed.peers.map({ "\($0.member.incarnation)" }) == [recovery]
        else { return nil }
        self.data = data
        self.recovery = recovery
    }

    /// The host's settings, with the number that it has in the recovered cluster.
    static func settings(_ text: String, renumbered node: NodeID) -> String {
        let lines = text.fields("\n", keepingEmpty: true)
        return lines.map { $0.cut(at: ":")?.before == "node" ? "node: \(node)" : $0 }.joined(separator: "\n")
    }

    /// The last step, because the fence keeps the node from starting until then.
    func setDataAside() throws(CommandFailure) {
        func move() throws -> String { try DataDirectory.setAside(fencedBy: self.recovery, at: self.data) }
        do {
            let aside = try Owner(of: self.data + "/")?.during(move) ?? move()
            print("The old cluster's data is in \(aside). It may have writes that the recovered cluster lacks.")
        } catch {
            throw CommandFailure(code: 73, message: "The old data cannot be set aside: \(error). Run this again.")
        }
    }
}
