import Catalog
import Formats
import Replication

/// Finds the times in which no running node has the floating address.
package final class AddressWatch: CorePart {
    /// The hosts of a cluster that has just started, or regained its majority, have so long to choose a holder.
    private static let patienceForFirstHolder = Nanoseconds.seconds(5)
    /// How long the address may seem vacant during a move, since the new holder's report can come a little after the
    /// old one's.
    private static let patienceForNextHolder = Nanoseconds.milliseconds(150)
    /// A host gives the address up after such a silence of its node, whatever `failover-after` is.
    private static let longestSilence = Nanoseconds.milliseconds(500)

    /// Whether this host has the address. Set by the shell, and nil if the node knows of none.
    package var isHeld: Bool?
    private var sightings = Bulletin<AddressSighting>()
    /// The last known holder, with its last sign of life in that role.
    private var lastHolder: (node: NodeID, at: Instant)?
    private var vacantSince: Instant?

    func hear(_ sighting: AddressSighting, fromPeer at: Int) {
        self.sightings.hear(sighting, from: self.roster.peers[at])
    }

    /// Returns a symptom if the address has no holder. It is called at each tick.
    func survey() -> Symptom? {
        guard let isHeld else { return nil }
        let holds = isHeld && !self.turn.isStopping
        let holder = holds ? (node: self.configuration.me.node, at: self.now) : self.heardHolder
        let own = AddressSighting(holds: holds, hearsHolder: holder != nil)
        self.sightings.tell(own, as: { .sighting($0) }, to: self.roster)

        // A node in a minority cannot tell, and earlier releases do not say what they hold.
        guard self.table.canDecide(self.system), self.table.hasAgreed(on: .clientService) else {
            self.lastHolder = nil
            self.vacantSince = nil
            return nil
        }
        if let holder { self.lastHolder = holder }
        // If a peer still hears a holder, only this node's link to that holder is broken.
        let isHeldElsewhere = self.roster.peers.contains { self.sightings.value(of: $0)?.hearsHolder == true }
        guard holder == nil, !isHeldElsewhere else {
            self.vacantSince = nil
            return nil
        }
        return self.vacancy()
    }

    private var heardHolder: (node: NodeID, at: Instant)? {
        let peer = self.roster.peers.first {
            self.sightings.value(of: $0)?.holds == true && self.now - $0.lastGood < Self.longestSilence
        }
        return peer.map { ($0.member.node, $0.lastGood) }
    }

    private func vacancy() -> Symptom? {
        // After a pause of this process, its peers' news may still be on the way.
        let since = max(self.vacantSince ?? self.now, self.roster.presence.awakeSince)
        self.vacantSince = since
        let patience = self.lastHolder == nil ? Self.patienceForFirstHolder : Self.patienceForNextHolder
        guard self.now - since >= patience else { return nil }
        // The vacancy is dated from the holder's last sign of life only if that is recent. After an older one, other
        // nodes still heard the holder.
        let sign = self.lastHolder.flatMap { since - $0.at < 2 * Self.longestSilence ? $0.at : nil }
        let subject = self.lastHolder?.node ?? self.configuration.me.node
        return Symptom(.noHolder, of: subject, run: 0, window: self.now - (sign ?? since))
    }
}
