import Catalog
import NodeCore
package import Replication

/// Creates and drops spaces for a request that may also be under way at another node, or wake there much later.
extension ServiceHost {
    /// No space has had this number as its group, or a higher one.
    package var nextGroup: UInt32 { self.node.core.table.spaceTable.nextGroup }

    /// Whether a space was created after `nextGroup` had this value, and is gone again.
    package func hasDroppedAny(from firstGroup: UInt32) -> Bool {
        self.node.core.table.spaceTable.hasDroppedAny(from: firstGroup)
    }

    /// The catalog refuses it if `hasDroppedAny(from: firstGroup)`.
    package func createOnce(
        _ name: String, _ kind: SpaceKind, firstGroup: UInt32, _ answer: @escaping (SpaceRefusal?) -> Void
    ) {
        self.node.create(self.node.wish(name, kind), firstGroup: firstGroup) { answer($0.refusal) }
    }

    package func drop(_ group: GroupID, _ answer: @escaping (SpaceRefusal?) -> Void) {
        self.node.dropOnceArchived(self.name(of: group), group: group) { answer($0.refusal) }
    }
}

extension Result<Space, SpaceRefusal> {
    fileprivate var refusal: SpaceRefusal? { if case .failure(let refusal) = self { refusal } else { nil } }
}
