import Catalog
import NodeCore
package import Replication

/// What this node's copy of the catalog says about conversions. It may be behind.
extension ServiceHost {
    /// Whether a conversion has put another space in this one's place.
    package func isRetired(_ group: GroupID) -> Bool { self.node.core.space(of: group)?.isRetired ?? false }

    /// See `SpaceTable.freezes`.
    package func freezes(_ group: GroupID, markedBy stagedNames: [String]) -> Bool {
        guard let space = self.node.core.space(of: group) else { return false }
        return SpaceTable.freezes(space, markedBy: stagedNames, among: self.node.core.spaces)
    }
}
