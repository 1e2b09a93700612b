package import Replication

/// Who counts in a group whose terms the catalog gives out, and who leads it. One that votes has a record from the moment on that it
/// is to change its strategy; it says which era it is in, and nothing of who leads or counts.
///
/// Each change names the version that it was made of, and is void at any other. So what was decided by an old record takes
/// no effect, however late it arrives:
///
/// 1. A paused primary's "dismiss S1", of term 4, is under way.
/// 2. S1 is appointed in term 5.
/// 3. The dismissal arrives: were it carried out, the set would lack its own primary.
package struct GroupRecord: Sendable, Hashable {
    /// A node's copy and the run that it was appointed in: a restarted primary is none.
    package struct Primary: Sendable, Hashable {
        package var member: MemberID
        package var run: Run

        package init(member: MemberID, run: Run) {
            self.member = member
            self.run = run
        }
    }

    package enum Change: Sendable, Hashable {
        /// Nobody leads from now on. Decided by the system group's leader.
        case vacate
        /// The next term is this one's, which is of the set. The lost leave the set. Decided by the system group's leader.
        case appoint(Primary, lost: [MemberID])
        /// The same where the next leader may lack something: the log that it begins with ends so. `isBlind`: whoever led before
        /// has not said how far its own goes.
        case succeed(Primary, LogEnd, lost: [MemberID], isBlind: Bool)
        /// Asked for by the leader, which has taken no write since: all members have its log, which ends so. It leads on, in a
        /// new era, by another strategy.
        case convert(Strategy, Primary, LogEnd, Membership)
        /// Asked for by the leader of a group that votes: its log is sealed, and a change does not come about now.
        case unseal
        /// Asked for by the primary: the member has all that was acknowledged, and counts.
        case admit(MemberID)
        /// Asked for by the primary: they count no more.
        case dismiss([MemberID])
        /// The node has another disk than it had, and keeps its copy there. Decided by the system group's leader.
        case replace(MemberID, by: MemberID)
        /// A node that joined is to keep a copy; one that leaves counts no more, and then keeps none. Decided by the system
        /// group's leader.
        case include(MemberID)
        case release(MemberID)
        case exclude(MemberID)
    }

    package struct LogEnd: Sendable, Hashable {
        package var index: LogIndex
        package var term: Term

        package init(index: LogIndex, term: Term) {
            self.index = index
            self.term = term
        }
    }

    package private(set) var version: UInt64 = 1
    package private(set) var strategy: Strategy
    package private(set) var term: Term
    package private(set) var primary: Primary?
    /// Whose copies count. Sorted.
    package private(set) var counting: [MemberID]
    /// Who keeps a copy, counted or not. Sorted.
    package private(set) var copies: [MemberID]
    /// Nobody leaves the set where fewer would stay, dead or not: who is away then has all that was acknowledged, and may
    /// be appointed. Else the last one standing would take everything with it, beside others that are complete. 0, while the group
    /// votes: half of them.
    package private(set) var minCopies: Int
    package private(set) var history = TermHistory()
    /// Who led last, where nobody does.
    package private(set) var former: MemberID?
    /// Those that led before a term and may have more than its leader began with: what was lost with them is not known.
    package private(set) var silent: [Silent] = []
    /// How many of its eras began with a recovery. Those before protocol version 10 are not counted.
    package private(set) var recoveries: UInt32 = 0

    package struct Silent: Sendable, Hashable {
        package var term: Term
        package var member: MemberID
    }

    /// Whether all that the leader of this term lacks is accounted for.
    package func isSettled(_ term: Term) -> Bool { !self.silent.contains { $0.term == term } }

    /// Who counts beyond that many may leave from now on, or must not any more.
    mutating func need(_ copies: Int) {
        self.minCopies = copies
        self.version += 1
    }

    mutating func settle(_ member: MemberID) { self.silent.removeAll { $0.member == member } }

    /// - Parameter copies: all empty, and so equal: they all count.
    package init(strategy: Strategy, era: UInt32, copies: [MemberID], minCopies: Int) {
        self.strategy = strategy
        self.term = Term.first(ofEra: era) - 1
        self.counting = copies.sorted()
        self.copies = copies.sorted()
        self.minCopies = minCopies
    }

    /// What a group has that has voted since its birth.
    package static let ofVotingGroup = GroupRecord(strategy: .consensus, era: 0, copies: [], minCopies: 0)

    init(
        version: UInt64, strategy: Strategy, term: Term, primary: Primary?, counting: [MemberID], copies: [MemberID],
        minCopies: Int, history: TermHistory, former: MemberID? = nil, silent: [Silent] = [], recoveries: UInt32 = 0
    ) {
        self.recoveries = recoveries
        self.former = former
        self.silent = silent
        self.history = history
        self.version = version
        self.strategy = strategy
        self.term = term
        self.primary = primary
        self.counting = counting
        self.copies = copies
        self.minCopies = minCopies
    }

    /// - Parameter agreed: the catalog's protocol version.
    /// - Returns: whether it took effect.
    package mutating func apply(_ change: Change, madeOf version: UInt64, agreed: UInt16 = 0) -> Bool {
        guard version == self.version else { return false }
        switch change {
        case .vacate:
            guard let primary else { return false }
            self.term += 1
            self.former = primary.member
            self.primary = nil
        case .appoint(let primary, let lost):
            guard self.counting.contains(primary.member) else { return false }
            self.term += 1
            self.primary = primary
            self.former = nil
            self.remove(lost.filter { $0 != primary.member })
        case .succeed(let primary, let end, let lost, let isBlind):
            guard self.counting.contains(primary.member) else { return false }
            self.term += 1
            self.primary = primary
            self.history.begin(self.term, after: end.index, of: end.term)
            // Of a term that came to nothing the next one takes the place.
            for at in self.silent.indices
            where self.silent[at].term.era == self.term.era
                && !self.history.beginnings.contains(where: { $0.term == self.silent[at].term })
            {
                self.silent[at].term = self.term
            }
            if isBlind, let former { self.silent.append(Silent(term: self.term, member: former)) }
            if self.silent.count > Self.maxSilent { self.silent.removeFirst() }
            self.former = nil
            self.remove(lost.filter { $0 != primary.member })
        case .convert(let strategy, let primary, let end, let members):
            // Who leads a group that votes its own log says. Were it another one by now, its seal would have been answered.
            guard strategy != self.strategy,
                !self.strategy.isAppointed || (primary == self.primary && self.isComplete(agreed: agreed))
            else { return false }
            if !self.strategy.isAppointed {
                self.primary = primary
                self.counting = members.voters
                self.copies = (members.voters + members.learners).sorted()
                let count = self.counting.count
                self.minCopies = self.minCopies == 0 ? (count + 1) / 2 : min(self.minCopies, count)
            }
            self.strategy = strategy
            self.beginEra(after: end)
        case .unseal:
            guard !self.strategy.isAppointed else { return false }
        case .admit(let member):
            guard self.copies.contains(member), !self.counting.contains(member) else { return false }
            self.counting = (self.counting + [member]).sorted()
        case .dismiss(let members):
            let before = self.counting.count
            self.remove(members.filter { $0 != self.primary?.member })
            guard self.counting.count < before else { return false }
        case .replace(let old, let new):
            guard old.node == new.node, self.copies.contains(old), !self.copies.contains(new) else { return false }
            // Where it counts its place stays until enough others do: what it had acknowledged nobody else may have.
            self.copies = (self.copies + [new]).sorted()
            self.remove([old])
            if !self.counting.contains(old) { self.copies.removeAll { $0 == old } }
        case .include(let member):
            guard !self.copies.contains(where: { $0.node == member.node }) else { return false }
            self.copies = (self.copies + [member]).sorted()
        case .release(let member):
            // Where fewer copies stay than are to count, all of them have to, first.
            let least = min(self.minCopies, self.copies.count - 1)
            guard self.primary?.member != member, self.counting.contains(member), least > 0,
                self.counting.count > least
            else { return false }
            self.minCopies = least
            self.counting.removeAll { $0 == member }
        case .exclude(let member):
            guard self.copies.contains(member), !self.counting.contains(member) else { return false }
            self.copies.removeAll { $0 == member }
        }
        self.version += 1
        return true
    }

    /// A person's decision: all that counted are gone for good, and the next era begins with what this copy has.
    package mutating func recover(from primary: Primary, _ end: LogEnd, madeOf version: UInt64) -> Bool {
        guard version == self.version else { return false }
        // A group that votes, or one of a cluster that was made anew: nobody comes back whom the record names.
        if !self.strategy.isAppointed || !self.copies.contains(primary.member) {
            self.copies = [primary.member]
            self.minCopies = 1
        }
        // Nobody could elect it. Its space still asks for consensus, so its leader goes back to that by itself.
        if !self.strategy.isAppointed { self.strategy = .inSync }
        self.primary = primary
        self.counting = [primary.member]
        self.former = nil
        self.silent = []
        self.beginEra(after: end)
        self.version += 1
        return true
    }

    mutating func countRecovery() { self.recoveries &+= 1 }

    private mutating func beginEra(after end: LogEnd) {
        self.term = Term.first(ofEra: self.term.era + 1)
        self.history.begin(
            self.term, after: end.index, of: end.term, isOfEra: self.strategy.fateOfTail == .replaced)
    }

    /// Every copy counts, and nobody comes back with more than the others know of. Where the group votes it is for its leader to say.
    /// A disk that is no copy any more will never report. It stays `silent`, so its loss stays unknown.
    package func isComplete(agreed: UInt16) -> Bool {
        self.counting == self.copies
            && self.silent.allSatisfy { agreed >= Feature.slowDisks.version && !self.copies.contains($0.member) }
    }

    private static let maxSilent = 16

    private mutating func remove(_ members: [MemberID]) {
        for member in members where self.counting.contains(member) && self.counting.count > self.minCopies {
            self.counting.removeAll { $0 == member }
            if self.copies.contains(where: { $0.node == member.node && $0 != member }) {
                self.copies.removeAll { $0 == member }
            }
        }
    }

    /// What a replica is told of it.
    /// - Parameter me: a node's present run.
    package func appointment(for me: Primary) -> Appointment {
        let isOfEarlierRun = self.primary?.member == me.member && self.primary != me
        return Appointment(
            version: self.version, strategy: self.strategy, term: self.term,
            primary: isOfEarlierRun ? nil : self.primary?.member,
            members: Membership(voters: self.counting, learners: self.copies.filter { !self.counting.contains($0) }),
            history: self.history)
    }
}
