import Catalog
import Formats
import Replication

/// A rolling upgrade replaces one node's program after the other, and all nodes must derive the same state from a log
/// meanwhile. Without versions:
///
/// 1. Node 1 has the new program, leads, and accepts a command that only that program knows.
/// 2. Node 2 has the old program. It rejects the command, and its state differs from then on.
///
/// So each entry carries the version of its commands, which the leader takes from the catalog. The system group's
/// leader raises that version once all nodes are present with newer programs. There is no way back: the others then
/// refuse an older program, and it ends by itself when it reaches such an entry.
extension NodeCore {
    func considerVersion() {
        // There is nothing to raise at this program's own version. If the agreed one is later, `knows` ends the node.
        guard self.table.agreedVersion != self.configuration.version, self.table.knows(self.table.agreedVersion) else {
            return
        }
        let system = self.table.wake(.system)!
        // A decision must rest on the newest catalog, which lists the nodes that have to know the version, and only one
        // is under way at a time.
        guard system.isLeader, system.replica.hasCommittedInTerm, system.hasState,
            system.appliedIndex == system.replica.commitIndex, !self.decisions.hasUndecided(system),
            !self.table.awaitsClocks(of: system)
        else { return }
        if self.table.isVersionAboutToRise { self.decisions.decide(.raise(to: self.table.commonVersion), in: system) }
    }
}
