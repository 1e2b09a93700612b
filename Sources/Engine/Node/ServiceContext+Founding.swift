import Formats
import Journal
import Replication

extension ServiceContext {
    /// Equal at all nodes that share one history. `kintsugi recover` keeps the cluster's ID and its groups, but has a new
    /// founder, so a session that remembers this does not go on in a cluster that may lack its commits.
    package var founding: String {
        let founder = self.directory.seed.peers.map(\.member).min()
        let incarnation = founder.map { "\($0.incarnation.high).\($0.incarnation.low)" } ?? ""
        return "\(self.directory.identity.cluster)/\(incarnation)"
    }
}
