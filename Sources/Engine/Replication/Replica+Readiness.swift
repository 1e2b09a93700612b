/// Whether a replica would lead.
public enum Readiness: UInt8, Sendable, Comparable, BitwiseCopyable {
    case ready = 1
    /// It has nothing to serve from, holes in its log or a slow disk: better than none.
    case reluctant = 2
    /// Its disk is sick, or it does not know who the members are: it does not stand.
    case unable = 3

    public static func < (a: Readiness, b: Readiness) -> Bool { a.rawValue < b.rawValue }
}

/// A leader that wants to hand over has to know who would do better. So each replica tells its leader when its readiness
/// changes. A replica that has said nothing, in this term and over this connection, counts as ready.
///
/// If the successor were chosen by the length of its log alone, a handover could stall:
///
/// 1. A leads, and its disk is sick. B's is sick too, and C lags by an entry.
/// 2. A waits for B, which never acknowledges, for two election timeouts. Nobody proposes anything meanwhile.
///
/// Or it could go round in circles:
///
/// 1. A leads. Its state is in doubt, and so is B's.
/// 2. A hands over to B, which has the most of the log, and B hands over to A, for as long as both are in doubt.
extension Replica {
    var readiness: Readiness {
        if self.fitness != .fit || self.isMembershipHidden { return .unable }
        return self.isReluctant || self.isSlow || !self.isWhole ? .reluctant : .ready
    }

    /// Tells the leader what has changed since it was told. Sent at once, and not with what waits for the disk, so that it
    /// is never overtaken by what was true before.
    mutating func tellReadiness(into effects: inout Effects) {
        guard self.role != .leader, let leader = self.leader, !self.isAbstaining else { return }
        // The catalog can name a primary here before it leads, and until then it would drop what it is told.
        guard !self.strategy.isAppointed || self.roundEchoed > 0 else { return }
        let readiness = self.readiness
        if self.toldReadiness?.leader != leader || self.toldReadiness?.term != self.term {
            self.toldReadiness = (leader, self.term, .ready)
        }
        guard self.toldReadiness?.readiness != readiness else { return }
        self.toldReadiness = (leader, self.term, readiness)
        self.answer(leader, .readiness(readiness), round: 0, into: &effects)
    }

    /// At the leader. A hand-over to one that is not ready any more is given up: others are looked at again.
    mutating func heard(_ readiness: Readiness, at: Int) {
        self.peers[at].readiness = readiness
        if readiness != .ready, self.transfer?.to == self.peers[at].member { self.transfer = nil }
    }

    /// At the leader: whether the member is connected, and has not said that it is unready.
    package func isReadyToLead(_ member: MemberID) -> Bool {
        self.peers.contains { $0.member == member && $0.isConnected && $0.readiness == .ready }
    }

    /// At the leader: the member has said that its disk takes no entries.
    package func cannotWrite(_ member: MemberID) -> Bool {
        self.peers.contains { $0.member == member && $0.readiness == .unable }
    }

    /// The voter to hand over to, or nil if this replica is to go on leading.
    /// - Parameters:
    ///   - node: the one that is wanted, ready or not. With nil, the best voter that is within reach is chosen.
    ///   - leavesAnyway: any voter that can lead will do. Otherwise it has to be ready, or readier than this replica.
    func successor(_ node: NodeID?, leavesAnyway: Bool) -> MemberID? {
        let readinessToBeat: Readiness = leavesAnyway ? .unable : max(self.readiness, .reluctant)
        var best: Progress?
        for peer in self.peers {
            guard peer.isConnected, self.membership.voters.contains(peer.member),
                !self.suspected.contains(peer.member.node)
            else { continue }
            let isWanted = node == nil ? peer.readiness < readinessToBeat : peer.member.node == node
            guard isWanted else { continue }
            if let rival = best, !self.isBetterSuccessor(peer, than: rival) { continue }
            best = peer
        }
        return best?.member
    }

    /// One that did not take over when it was asked may be sick without knowing it yet.
    private func isBetterSuccessor(_ peer: Progress, than other: Progress) -> Bool {
        if peer.member == self.lastFailedSuccessor { return false }
        if other.member == self.lastFailedSuccessor { return true }
        return peer.readiness == other.readiness ? peer.match >= other.match : peer.readiness < other.readiness
    }
}
