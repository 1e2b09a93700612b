package import Formats
import Replication

/// Whether this node's clients are served, and whether another node would serve them better
/// (docs/decisions/0084-one-judge-of-health.md). The shell asks for a review several times a second.
package final class ClientJudge: CorePart {
    /// Nodes see an outage end at slightly different times, which must not make one of them look better.
    private static let patienceForPeers = Nanoseconds.seconds(2)

    private let service: ServiceWatch
    private var offers = Bulletin<ServiceOffer>()
    private var own = ServiceOffer()
    /// The spaces whose requests have failed while this node had a fault. Each stays until that fault ends:
    ///
    /// 1. A node refuses all writes, and sends its clients elsewhere.
    /// 2. Without clients it refuses nothing. If that cleared it, they would come back.
    private var failing: Set<GroupID> = []
    private var surpassedSince: Instant?

    init(_ table: GroupTable, service: ServiceWatch) {
        self.service = service
        super.init(table)
    }

    /// The hardships that clients have met for seconds, or would meet again if they returned.
    package var hardships: [Hardship] {
        Set(self.service.hardships.lasting + self.failing.map(Hardship.noService)).sorted()
    }

    /// Whether clients fail here, and would not at another node.
    package var yields: Bool { self.roster.hasLasted(self.surpassedSince, Self.patienceForPeers) }

    package func review(_ offer: ServiceOffer) {
        // A space that is served again is cleared at once, without waiting for its hardship to calm down.
        for space in self.own.unserved.subtracting(offer.unserved) { self.service.hardships.end(.noService(space)) }
        self.failing.subtract(self.own.unserved.subtracting(offer.unserved))
        self.own = offer
        for case .noService(let space) in self.service.hardships.lasting { self.failing.insert(space) }
        // Refusals count only together with a fault of this node. Otherwise the node with all the clients would always
        // look worse than its idle peers.
        self.failing = self.failing.filter { offer.isHindered(in: $0) && !self.table.hasDropped($0) }

        let others = self.roster.peers.compactMap { self.offers.value(of: $0) }
        let isSurpassed = self.failing.contains { space in others.contains { $0.surpasses(offer, in: space) } }
        if !isSurpassed {
            self.surpassedSince = nil
        } else if self.surpassedSince == nil {
            self.surpassedSince = self.now
        }
        self.offers.tell(offer, as: { .offer($0) }, to: self.roster)
    }

    func hear(_ offer: ServiceOffer, fromPeer at: Int) { self.offers.hear(offer, from: self.roster.peers[at]) }
}
