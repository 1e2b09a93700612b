import NodeCore
import Replication

/// Connects the core with the service that keeps the chunks of files.
extension Runtime {
    var contentsView: ContentsView { self.core.contentsView }

    func appliedState(of group: GroupID) -> (any StateMachine)? { self.core.appliedState(of: group) }

    /// The core acts on it at its next tick.
    func contentsChanged(_ progress: ContentsProgress, of group: GroupID) {
        self.core.contentsChanged(progress, of: group)
    }
}
