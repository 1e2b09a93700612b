/// A change between the two authorities that give out a group's terms: its voters and the catalog. The leader first *seals* the
/// log with an entry that names the members, and the version of the catalog's record that the change is based on. When all
/// members have that entry on disk, the leader asks the catalog for the change, and leads on in a new era.
///
/// Where a group votes anybody may come to lead it meanwhile. So nothing is added after a seal before the catalog has answered, not
/// even the first entry of a later leader's term, and no read is answered:
///
/// 1. A seals the log, and asks for in-sync. It stands still for a moment, and B is elected.
/// 2. The catalog makes A the primary.
/// 3. If B went on, it would commit entries with C that A lacks, while A acknowledges other entries as the primary.
extension Replica {
    /// The log ends with a seal, and the catalog has not answered it, as far as is known here.
    public var isSealed: Bool {
        let seal = self.memberships[self.memberships.count - 1].membership.seal
        guard self.strategy.authority == .vote, seal > 0 else { return false }
        // The catalog answers a seal by raising the version of the group's record.
        let recordVersion = self.appointment?.version ?? 0
        return seal >= recordVersion
    }

    /// Nothing is added to the log: who leads next, or how, is about to be decided.
    public var holdsProposals: Bool { self.isHandingOver || self.isSealed }

    /// Whether this leader has sealed the log in its own term, for a change based on this version of the record. A leader that
    /// finds an earlier leader's seal does not know what became of that change.
    public func hasSealed(_ version: UInt64) -> Bool {
        self.role == .leader && self.log.lastTerm == self.term
            && self.memberships[self.memberships.count - 1].membership.seal == version
    }

    /// - Returns: false where this is no leader that could, or its members are about to change.
    public mutating func seal(
        _ version: UInt64, registerVersion: UInt64, wall: WallTime, into effects: inout Effects
    ) -> Bool {
        defer { self.checkInvariants() }
        // The seal names the members and ends the log. So it waits while a handover, a recovery, an earlier seal or a
        // change of the voters may still change either.
        guard self.role == .leader, self.hasCommittedInTerm, self.transfer == nil, !self.isRecovering, !self.isSealed,
            self.strategy.authority == .catalog || !self.isMembershipChanging
        else { return false }
        var members = Membership(voters: self.membership.voters, learners: self.membership.learners)
        members.registerVersion = max(self.membership.registerVersion, registerVersion)
        members.seal = version
        self.appendOwn(.membership, payload: members.encoded(), wall: wall, into: &effects)
        return true
    }

    /// A mistake, for simulations.
    package mutating func forgetSeal() { self.memberships[self.memberships.count - 1].membership.seal = 0 }

    /// Whether every member has all of this leader's log on disk.
    public var isHadByAll: Bool {
        self.role == .leader && self.hasCommittedInTerm && self.durableIndex == self.lastIndex
            && self.peers.allSatisfy { $0.match == self.lastIndex }
    }
}
