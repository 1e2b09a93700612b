import Catalog
import Formats
import Replication

/// Programs are exchanged one node after the other, and all of them make one state of one log meanwhile.
///
/// 1. Node 1 has the new program, leads, and takes a command that is new with it.
/// 2. Node 2 has the old one. It answers that it knows no such command, and its state is another from there on.
///
/// So each entry has the version of its commands, and the leader takes the one that the catalog has. Who leads the system group
/// raises that once all nodes are there with programs that know more. From then on a program that knows less is refused by the
/// others, and ends by itself where it comes to such an entry: there is no way back.
extension NodeCore {
    func considerVersion() {
        guard self.table.agreedVersion != self.configuration.version, self.table.knows(self.table.agreedVersion) else {
            return
        }
        let system = self.table.wake(.system)!
        guard system.isLeader, system.replica.hasCommittedInTerm, system.hasState,
            system.appliedIndex == system.replica.commitIndex, !self.decisions.hasUndecided(system),
            !self.table.awaitsClocks(of: system)
        else { return }
        if self.table.isVersionAboutToRise { self.decisions.decide(.raise(to: self.table.commonVersion), in: system) }
    }
}
