/// Changes of membership by joint consensus (dissertation, section 4.3). A membership counts from the moment its entry
/// is in the log, committed or not. While one is joint every decision needs both majorities; when it is committed, the
/// leader proposes the end of the change by itself.
extension Replica {
    /// Proposes new voters and learners. One change at a time, and only once this leader has committed in its term.
    /// - Parameter registerVersion: what the change is made of; 0: no register says so.
    public mutating func changeMembership(
        voters: [MemberID], learners: [MemberID], registerVersion: UInt64 = 0, wall: WallTime, now: Instant,
        into effects: inout Effects
    ) -> ProposeResult {
        defer { self.checkInvariants() }
        guard self.role == .leader, self.transfer == nil, self.strategy.authority == .vote else { return .notLeader }
        guard !self.isRecovering else { return .recovering }
        // Until a new leader has committed in its term, it does not know whether the last change is committed. Nothing
        // is added after a seal (`Replica+Seal`).
        guard self.hasCommittedInTerm, !self.isSealed else { return .notLeader }
        let current = self.memberships[self.memberships.count - 1]
        // Majorities are only sure to overlap from one membership to the next, so the last change has to be complete.
        guard current.membership.outgoing.isEmpty, current.index <= self.commitIndex, !voters.isEmpty else {
            return .full
        }
        var next = Membership(voters: voters, learners: learners.filter { !voters.contains($0) })
        if next.voters != current.membership.voters { next.outgoing = current.membership.voters }
        // The version never goes back, also when the change comes from no register.
        next.registerVersion = max(current.membership.registerVersion, registerVersion)
        return .accepted(self.appendOwn(.membership, payload: next.encoded(), wall: wall, into: &effects))
    }

    func isMember(_ member: MemberID) -> Bool {
        self.votes(member) || self.membership.learners.contains(member)
    }

    /// Whether a member is held for lost: its node is suspected, or answers with another disk than the member had.
    func isLost(_ member: MemberID) -> Bool {
        self.suspected.contains(member.node)
            || self.connectedMembers.contains { $0.node == member.node && $0 != member }
    }

    /// Whether enough for a decision are not held for lost.
    var hasQuorum: Bool {
        self.strategy.authority == .catalog || Quorum.decides(self.membership) { !self.isLost($0) }
    }

    /// A membership is under way whose entry is not known to be committed, or that is joint.
    public var isMembershipChanging: Bool {
        let current = self.memberships[self.memberships.count - 1]
        // A recovery can appoint a primary whose log ends in a joint membership. The catalog's members supersede it.
        return current.index > self.commitIndex || !self.membership.outgoing.isEmpty
    }

    /// Index of the entry that the membership came with.
    public var membershipIndex: LogIndex { self.memberships[self.memberships.count - 1].index }

    /// The newest membership that is known to be committed.
    public var committedMembership: Membership { self.appointed ?? self.membership(at: self.commitIndex) }

    /// Index of the entry that it came with.
    package var committedMembershipIndex: LogIndex {
        self.memberships.last { $0.index <= self.commitIndex }?.index ?? self.memberships[0].index
    }

    func makePeers() -> [Progress] {
        var members = Set<MemberID>()
        members.formUnion(self.membership.voters)
        members.formUnion(self.membership.outgoing)
        members.formUnion(self.membership.learners)
        members.remove(self.configuration.me)
        return members.sorted().map { member in
            self.peers.first { $0.member == member }
                ?? Progress(
                    member: member, next: self.log.lastIndex + 1,
                    isConnected: self.connectedMembers.contains(member))
        }
    }

    mutating func membershipChanged() {
        self.peers = self.makePeers()
        self.owesQuorumCheck = true
        if self.role == .follower || self.role == .learner { self.role = self.isVoter ? .follower : .learner }
    }

    /// After a commit, notes whether the leader has to end a joint membership, or step down because it has lost its vote.
    mutating func membershipCommitted() {
        let current = self.memberships[self.memberships.count - 1]
        guard self.role == .leader, self.strategy.authority == .vote, current.index > 0,
            current.index <= self.commitIndex
        else { return }
        self.owesMembership = !current.membership.outgoing.isEmpty || !self.isVoter
    }

    /// Does what `membershipCommitted` has noted. That function cannot, because it has no `Effects`.
    mutating func settleMembership(now: Instant, into effects: inout Effects) {
        guard self.owesMembership, self.role == .leader else { return }
        self.owesMembership = false
        let current = self.membership
        if !current.outgoing.isEmpty {
            var final = Membership(voters: current.voters, learners: current.learners)
            final.registerVersion = current.registerVersion
            self.appendOwn(.membership, payload: final.encoded(), wall: self.log.lastTime, into: &effects)
        } else if !self.isVoter {
            // The others hear that it is committed, and the one with the most of the log is asked to stand.
            for at in self.peers.indices { self.sendAppends(to: at, now: now, into: &effects) }
            if let successor = self.successor(nil, leavesAnyway: true) {
                effects.sendNow.append(self.message(to: successor, .timeoutNow))
            }
            self.becomeFollower(of: nil, term: self.term, now: now, into: &effects)
        }
    }
}

extension Membership {
    /// `u32 voters, u32 outgoing, u32 learners`, then for each `u32 node, u64 high, u64 low` of its incarnation; then, unless both
    /// are 0, `u64` version of the register; then, unless it is 0, `u64` seal; little-endian.
    public func encoded() -> [UInt8] {
        var out: [UInt8] = []
        func put<T: FixedWidthInteger>(_ value: T) {
            withUnsafeBytes(of: value.littleEndian) { out.append(contentsOf: $0) }
        }
        put(UInt32(self.voters.count))
        put(UInt32(self.outgoing.count))
        put(UInt32(self.learners.count))
        for member in self.voters + self.outgoing + self.learners {
            put(member.node.rawValue)
            put(member.incarnation.high)
            put(member.incarnation.low)
        }
        if self.registerVersion > 0 || self.seal > 0 { put(self.registerVersion) }
        if self.seal > 0 { put(self.seal) }
        return out
    }

    /// Bytes of `encoded`.
    public var encodedCount: Int {
        let lists = 12 + 20 * (self.voters.count + self.outgoing.count + self.learners.count)
        if self.seal > 0 { return lists + 16 }
        return self.registerVersion > 0 ? lists + 8 : lists
    }

    /// Nil where the bytes are not such an encoding.
    public init?(encoded bytes: [UInt8]) {
        func number<T: FixedWidthInteger>(_ type: T.Type, at offset: Int) -> T {
            bytes.withUnsafeBytes { T(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: T.self)) }
        }
        guard bytes.count >= 12 else { return nil }
        let counts = (0..<3).map { Int(number(UInt32.self, at: 4 * $0)) }
        let total = counts.reduce(0, +)
        let end = 12 + 20 * total
        guard counts.allSatisfy({ $0 <= 1024 }), [end, end + 8, end + 16].contains(bytes.count) else { return nil }
        let members = (0..<total).map { position in
            let offset = 12 + 20 * position
            return MemberID(
                node: NodeID(number(UInt32.self, at: offset)),
                incarnation: Incarnation(
                    high: number(UInt64.self, at: offset + 4), low: number(UInt64.self, at: offset + 12)))
        }
        self.init(
            voters: Array(members[..<counts[0]]), outgoing: Array(members[counts[0]..<counts[0] + counts[1]]),
            learners: Array(members[(counts[0] + counts[1])...]))
        if bytes.count > end { self.registerVersion = number(UInt64.self, at: end) }
        if bytes.count > end + 8 { self.seal = number(UInt64.self, at: end + 8) }
    }
}
