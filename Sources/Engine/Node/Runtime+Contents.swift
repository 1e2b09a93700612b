import Catalog
import Formats
import NodeCore
import Replication

/// Connects the core with the service that keeps the chunks of files.
extension Runtime {
    var contentsView: ContentsView { self.core.contents.contentsView }

    var contentsFault: DiskHealth.Fault? {
        self.contents?.writeFault.map { $0 == .readOnly ? .readOnly : .inputOutput }
    }

    func bookContentsFault() {
        self.core.book.repairedAll(.diskReadOnly)
        self.core.book.repairedAll(.diskError)
        if let fault = self.contentsFault { self.core.book.damaged(fault == .readOnly ? .diskReadOnly : .diskError) }
    }

    func appliedState(of group: GroupID) -> (any StateMachine)? { self.core.appliedState(of: group) }

    func awaitFetch(
        of bytes: Int, from node: NodeID, for group: GroupID, atMost limit: Nanoseconds,
        _ body: @escaping (UInt64) -> Void
    ) {
        self.begin()
        self.scheduleTurn()
        let ticket = self.core.bulk.wantFetch(of: bytes, from: node, for: group)
        self.when({ [core] in core.bulk.mayFetch(ticket, from: node) }, atMost: limit) { _ in body(ticket) }
    }

    func endFetch(_ ticket: UInt64, from node: NodeID, isTimed: Bool) {
        self.begin()
        self.scheduleTurn()
        self.core.bulk.endFetch(ticket, from: node, isTimed: isTimed)
    }

    /// The core acts on it at its next tick.
    func contentsChanged(_ progress: ContentsProgress, of group: GroupID) {
        self.core.contents.contentsChanged(progress, of: group)
    }
}
