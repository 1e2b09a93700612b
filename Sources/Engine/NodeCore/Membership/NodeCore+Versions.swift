import Catalog
import Formats
package import Replication

/// Programs are exchanged one node after the other, and all of them make one state of one log meanwhile.
///
/// 1. Node 1 has the new program, leads, and takes a command that is new with it.
/// 2. Node 2 has the old one. It answers that it knows no such command, and its state is another from there on.
///
/// So each entry has the version of its commands, and the leader takes the one that the catalog has. Who leads the system group
/// raises that once all nodes are there with programs that know more. From then on a program that knows less is refused by the
/// others, and ends by itself where it comes to such an entry: there is no way back.
extension NodeCore {
    /// What a program has to know to take part.
    package var agreedVersion: UInt16 { self.catalog.version }

    package func hasAgreed(on feature: Feature) -> Bool { self.catalog.version >= feature.version }

    /// Whether all nodes' programs know spaces that are on some of them.
    package var mayPlaceSpaces: Bool { self.hasAgreed(on: .placedCaches) }

    /// All nodes are there with a program that knows more than is agreed on: it will be in a moment.
    package var isVersionAboutToRise: Bool { self.commonVersion > self.agreedVersion }

    /// The feature is agreed on, or will be in a moment.
    package func supports(_ feature: Feature) -> Bool {
        self.hasAgreed(on: feature) || self.commonVersion >= feature.version
    }

    func considerVersion() {
        guard self.agreedVersion != self.configuration.version, self.knows(self.agreedVersion) else { return }
        let system = self.wake(.system)!
        guard system.isLeader, system.replica.hasCommittedInTerm, system.hasState,
            system.appliedIndex == system.replica.commitIndex, !self.controller.hasUndecided(system)
        else { return }
        if self.isVersionAboutToRise { self.decide(.raise(to: self.commonVersion), in: system) }
    }

    /// That all programs know; 0 while one is away, as it may come back with the program that it had.
    private var commonVersion: UInt16 {
        var version = self.configuration.version
        for node in self.knownNodes where node != self.configuration.me.node {
            guard let peer = self.peers.first(where: { $0.member.node == node }), peer.isConnected else { return 0 }
            version = min(version, peer.version)
        }
        return version
    }

    /// Whoever has to follow the logs.
    private var knownNodes: Set<NodeID> {
        let system = self.wake(.system)!
        return Set((system.replica.membership.all + self.catalog.register.nodes.map(\.member)).map(\.node))
    }

    /// False, and the node ends, where the version is a later program's.
    func knows(_ version: UInt16) -> Bool {
        if version <= self.configuration.version { return true }
        self.effects.events.append(.programTooOld(agreed: version))
        return false
    }
}
