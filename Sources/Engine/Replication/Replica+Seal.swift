/// Another authority is to give out a group's terms: the catalog in place of its voters, or the other way round. First its leader
/// *seals* the log: the last entry names the members, and the version of the catalog's record that the change is made of. When all
/// members have it on disk the leader asks for the change, and leads on in a new era.
///
/// Where a group votes anybody may come to lead it meanwhile. So nothing is added after a seal before the catalog has answered, not
/// even the first entry of a later leader's term, and no read is answered:
///
/// 1. A seals the log, and asks for in-sync. It stands still for a moment, and B is elected.
/// 2. The catalog makes A the primary.
/// 3. Had B gone on, what it committed with C would be in nobody's log but theirs, and A would acknowledge beside it.
extension Replica {
    /// The log ends with a seal, and the catalog has not answered it, as far as is known here.
    public var isSealed: Bool {
        let seal = self.memberships[self.memberships.count - 1].membership.seal
        return self.strategy.authority == .vote && seal > 0 && seal >= self.appointment?.version ?? 0
    }

    /// Nothing is added to the log: who leads next, or how, is about to be decided.
    public var holdsProposals: Bool { self.isHandingOver || self.isSealed }

    /// Whether the log's end is sealed for a change that is made of this version of the record, by this leader in its term. Who
    /// finds the seal of another one does not know what became of it.
    public func hasSealed(_ version: UInt64) -> Bool {
        self.role == .leader && self.log.lastTerm == self.term
            && self.memberships[self.memberships.count - 1].membership.seal == version
    }

    /// - Returns: false where this is no leader that could, or its members are about to change.
    public mutating func seal(
        _ version: UInt64, registerVersion: UInt64, wall: WallTime, into effects: inout Effects
    ) -> Bool {
        defer { self.checkInvariants() }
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
