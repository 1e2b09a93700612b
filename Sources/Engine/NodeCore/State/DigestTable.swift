package import Formats
package import Replication

/// The digests of a group's state at its last checkpoints: this replica's own, and those that the others reported. Only
/// the last `kept` of each node are held.
package struct DigestTable {
    package static let kept = 4

    package init() {}

    package struct Entry {
        package var member: MemberID
        package var said: StateDigest
    }

    /// How one replica's state at a checkpoint compares with the others'.
    package enum Verdict: Equatable {
        /// Nobody differs, and no majority is known to agree.
        case open
        /// A majority came to this state.
        case confirmed
        /// A majority came to another state, which has this digest.
        case odd(Hash128)
        /// Someone differs, and there is no majority for either.
        case disputed
    }

    /// The digests in the order in which they arrived.
    package private(set) var entries: [Entry] = []

    package subscript(member: MemberID, index: LogIndex) -> StateDigest? {
        self.entries.last { $0.member == member && $0.said.index == index }?.said
    }

    /// The member's digests that are still held, oldest first.
    package func all(of member: MemberID) -> [StateDigest] {
        self.entries.filter { $0.member == member }.map(\.said).sorted { $0.index < $1.index }
    }

    /// Records a digest. It replaces the member's earlier digest of that checkpoint, and all digests of another member
    /// on the same node.
    package mutating func note(_ said: StateDigest, of member: MemberID) {
        self.entries.removeAll {
            $0.member.node == member.node && ($0.member != member || $0.said.index == said.index)
        }
        self.entries.append(Entry(member: member, said: said))
        let count = self.entries.reduce(0) { $0 + ($1.member == member ? 1 : 0) }
        if count > Self.kept, let oldest = self.entries.firstIndex(where: { $0.member == member }) {
            self.entries.remove(at: oldest)
        }
    }

    package mutating func forget(_ node: NodeID) { self.entries.removeAll { $0.member.node == node } }

    mutating func forget(_ member: MemberID, after index: LogIndex) {
        self.entries.removeAll { $0.member == member && $0.said.index > index }
    }

    /// Whether the replicas that have reported on the checkpoint differ.
    func isDisputed(at index: LogIndex) -> Bool {
        let said = self.entries.filter { $0.said.index == index }
        return said.contains { other in
            said[0].said.entryHash == other.said.entryHash && said[0].said.form == other.said.form
                && said[0].said.digest != other.said.digest
        }
    }

    /// Whether the replicas differ at the checkpoint, and none of them knows of a majority.
    func awaitsMajority(at index: LogIndex) -> Bool {
        self.isDisputed(at: index)
            && !self.entries.contains { $0.said.index == index && $0.said.standing == .confirmed }
    }

    /// The digests of the voters and of `me` that can be compared with `own`. A digest of another entry or in another
    /// format would differ even between correct replicas.
    private func comparable(to own: StateDigest, of me: MemberID, _ membership: Membership) -> [Entry] {
        self.entries.filter {
            $0.said.index == own.index && $0.said.entryHash == own.entryHash && $0.said.form == own.form
                && ($0.member == me || membership.voters.contains($0.member)
                    || membership.outgoing.contains($0.member))
        }
    }

    /// - Parameter own: the digest that `me` has at the checkpoint, or would have if it took a snapshot in.
    package func verdict(on own: StateDigest, of me: MemberID, _ membership: Membership) -> Verdict {
        var known = self.comparable(to: own, of: me, membership)
        known.removeAll { $0.member == me }
        known.append(Entry(member: me, said: own))
        // 1. A digest that a majority has once confirmed stays right, even if only one replica remembers that.
        if let confirmed = known.first(where: { $0.said.standing == .confirmed }) {
            return confirmed.said.digest == own.digest ? .confirmed : .odd(confirmed.said.digest)
        }
        // 2. Only replicas that computed their state themselves are witnesses. A copy merely repeats its source, so one
        // wrong state could otherwise become a majority.
        let witnesses = known.filter { $0.said.standing > .copied }
        if let digest = self.majority(of: witnesses, membership) {
            return digest == own.digest ? .confirmed : .odd(digest)
        }
        guard known.contains(where: { $0.said.digest != own.digest }) else {
            // 3. Copies count if every voter has the same digest, because nobody is left who could differ.
            let isUnanimous = (membership.voters + membership.outgoing).allSatisfy { voter in
                known.contains { $0.member == voter }
            }
            return isUnanimous ? .confirmed : .open
        }
        // 4. If all states are copies, one that differs from the majority is bad. The majority is not confirmed by
        // that, because copies are no better than their source.
        guard witnesses.isEmpty, let digest = self.majority(of: known, membership) else { return .disputed }
        return digest == own.digest ? .open : .odd(digest)
    }

    /// The digest that a majority of the voters reported among `said`, if there is one.
    private func majority(of said: [Entry], _ membership: Membership) -> Hash128? {
        for candidate in said {
            let digest = candidate.said.digest
            let isMajority = Quorum.decides(membership) { voter in
                said.contains { $0.member == voter && $0.said.digest == digest }
            }
            if isMajority { return digest }
        }
        return nil
    }

    /// Whether another voter says that it has this state too.
    package func isSharedByOther(
        _ own: StateDigest, of me: MemberID, _ membership: Membership, atLeast standing: StateDigest.Standing = .copied
    ) -> Bool {
        self.comparable(to: own, of: me, membership).contains {
            $0.member != me && $0.said.digest == own.digest && $0.said.standing >= standing
        }
    }

    /// Whether another voter reproduced a state other than this one at its checkpoint.
    package func isContradictedByProof(_ own: StateDigest, of me: MemberID, _ membership: Membership) -> Bool {
        self.comparable(to: own, of: me, membership).contains {
            $0.member != me && $0.said.standing >= .reproduced && $0.said.digest != own.digest
        }
    }
}
