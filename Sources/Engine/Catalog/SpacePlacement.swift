package import Replication

/// Which nodes keep a space that is not on all of them (docs/decisions/0031-spaces-on-some-nodes.md). A copy moves in three steps:
///
/// 1. The system group's leader wants it elsewhere (`want`).
/// 2. The new node says that it has nothing of the space, and is a holder (`take`). Only now may the group make it a member.
/// 3. The group's leader says that the old node is a member no more (`settle`). Only now does that one delete its copy.
///
/// Were a node made a holder without its own word:
///
/// 1. Node 4 is let go of, and a moment later wanted again. Its copy of the catalog has heard of neither.
/// 2. It has its old log still, is sent the rest, and votes.
/// 3. Its catalog comes to the first of the two entries. It deletes what it has acknowledged.
package struct SpacePlacement: Equatable, Sendable {
    package enum Change: Equatable, Sendable {
        case want([NodeID], resting: [NodeID])
        case take(NodeID)
        /// The group's members as they are committed, with the version of the placement that they were made of, and an entry
        /// that was committed with them or later.
        case settle(Membership, LogPosition)
        /// A cluster was made anew of one disk, which has the space.
        case inherit(MemberID)
    }

    package private(set) var version: UInt64 = 1
    /// Whose copies are to count. Sorted, as all lists here.
    package private(set) var wanted: [NodeID]
    /// Drained nodes for which there is nobody else: they go on following.
    package private(set) var resting: [NodeID] = []
    /// Who keeps a copy, wanted or not.
    package private(set) var holders: [NodeID]
    /// As the group's leader told them last.
    package private(set) var members: Membership
    /// Committed after all who have deleted a copy were members no more (`ReplicaConfiguration.floor`).
    package private(set) var floor = LogPosition()
    /// Where `members` are from.
    private var settledAt = LogPosition()

    package init(founders: [MemberID]) {
        self.members = Membership(voters: founders)
        self.wanted = self.members.voters.map(\.node)
        self.holders = self.wanted
    }

    /// For a space that was on all nodes. Any of them may have a copy, and the group's leader corrects `voters`.
    init(voters: [MemberID], everywhereOn nodes: [NodeID]) {
        self.init(founders: voters)
        self.version = Self.beyondRegisters
        self.holders = nodes.sorted()
    }

    /// Such a group's memberships carry versions of the register. Starting above them all, the placement takes over, and a
    /// leader that has not heard of it can change no member afterwards.
    private static let beyondRegisters: UInt64 = 1 << 32

    /// An old copy of the catalog has the space on all nodes.
    package var wasEverywhere: Bool { self.version >= Self.beyondRegisters }

    /// All that are wanted count, and nobody else has a copy to give up.
    package var isSettled: Bool {
        self.members.voters.map(\.node) == self.wanted && !self.holders.contains(where: self.isLeaving)
    }

    /// The nodes because of which it is not.
    package var unsettled: [NodeID] {
        let voters = Set(self.members.voters.map(\.node))
        return voters.symmetricDifference(self.wanted).union(self.holders.filter(self.isLeaving)).sorted()
    }

    /// Holders that are neither wanted nor among these members.
    package func surplus(beside members: Membership) -> [NodeID] {
        self.holders.filter { self.isLeaving($0) && !members.names($0) }
    }

    /// - Returns: whether it took effect: not at another version than it was made of.
    package mutating func apply(_ change: Change, madeOf version: UInt64) -> Bool {
        guard version == self.version else { return false }
        switch change {
        case .want(let wanted, let resting):
            guard !wanted.isEmpty else { return false }
            self.wanted = wanted.sorted()
            self.resting = resting.sorted()
            self.version += 1
        case .take(let node):
            guard self.wants(node), !self.holders.contains(node) else { return false }
            self.holders = (self.holders + [node]).sorted()
        case .settle(let members, let position):
            guard position >= self.settledAt else { return false }
            self.members = Membership(voters: members.voters, learners: members.learners)
            self.settledAt = position
            // Members of an older version do not keep a leader with an older catalog from taking a node back.
            let surplus = members.registerVersion == version ? self.surplus(beside: members) : []
            guard !surplus.isEmpty else { break }
            self.holders.removeAll(where: surplus.contains)
            self.floor = position
            self.version += 1
        case .inherit(let member):
            self = SpacePlacement(founders: [member])
            self.version = version + 1
        }
        return true
    }

    /// A person has the space go on with one copy, in the first term of a new era: these nodes are holders no more.
    mutating func giveUp(_ nodes: [NodeID], for survivor: MemberID, in term: Term) {
        self.holders.removeAll(where: nodes.contains)
        self.members = Membership(voters: [survivor])
        self.floor = LogPosition(term: term)
        self.settledAt = self.floor
        self.version += 1
    }

    /// A person has the space go on with no copy, in the first term of a new era. The node asks for that itself, which is its word
    /// that it has nothing of the space.
    mutating func startEmpty(at member: MemberID, in term: Term) {
        let version = self.version
        self = SpacePlacement(founders: [member])
        self.version = version + 1
        // Above all earlier logs. A copy that is opened with a floor leads only later terms than the floor's.
        self.floor = LogPosition(term: term - 1)
        self.settledAt = self.floor
    }
}

// MARK: Choosing

extension SpacePlacement {
    /// A node that may have a copy.
    package struct Candidate: Sendable {
        package var node: NodeID
        /// It answers, and its disk takes writes.
        package var isUp: Bool
        /// Copies of other spaces that it has, or is to have.
        package var load: Int
        /// Beside those it has the memory and the disk space for this one.
        package var hasRoom: Bool
        /// Its copy is still being made, and its disk will not take the rest.
        package var isStalled = false
        package var zone: Zone

        package init(_ node: NodeID, isUp: Bool, load: Int, hasRoom: Bool, zone: Zone = .unnamed) {
            self.node = node
            self.isUp = isUp
            self.load = load
            self.hasRoom = hasRoom
            self.zone = zone
        }
    }

    /// What is to be wanted, where that is not so already. A copy stays where it is, also while its node is away: it moves when its
    /// node is to go, or when there are to be more or fewer. A move that has stalled goes back, or to a node with room.
    package func wish(copies: Int, among candidates: [Candidate], by register: NodeRegister) -> Change? {
        let successors = self.holders.compactMap(register.successor)
        var (chosen, rest) = ([Candidate](), candidates)
        func rank(_ candidate: Candidate) -> HolderRank {
            let isWanted = self.wants(candidate.node)
            let hasCopy = self.holders.contains(candidate.node)
            var claim: HolderRank.Claim {
                if candidate.isStalled { return .stalled }
                if isWanted { return .wanted }
                if hasCopy { return .holder }
                if !candidate.hasRoom { return .withoutRoom }
                return successors.contains(candidate.node) ? .successor : .ordinary
            }
            let votes = isWanted && self.members.voters.contains { $0.node == candidate.node }
            return HolderRank(
                votes: votes, isPresent: candidate.isUp || isWanted && hasCopy && !votes && !candidate.isStalled,
                claim: claim, crowding: candidate.zone.crowding(beside: chosen.map(\.zone)), load: candidate.load,
                node: candidate.node)
        }
        while chosen.count < copies, let best = rest.indices.min(by: { rank(rest[$0]) < rank(rest[$1]) }) {
            chosen.append(rest.remove(at: best))
        }
        let wanted = chosen.map(\.node).sorted()
        let resting = Array(self.holders.filter(register.isAside).prefix(copies - wanted.count))
        guard !wanted.isEmpty, wanted != self.wanted || resting != self.resting else { return nil }
        return .want(wanted, resting: resting)
    }
}

/// The lowest gets or keeps a copy first.
private struct HolderRank: Comparable {
    enum Claim: Comparable {
        case wanted, holder, successor, ordinary
        /// Before those without room, or a move would go back and forth between full disks.
        case stalled
        case withoutRoom
    }

    var votes: Bool
    var isPresent: Bool
    var claim: Claim
    var crowding: Int
    var load: Int
    var node: NodeID

    static func < (a: Self, b: Self) -> Bool {
        if a.votes != b.votes { return a.votes }
        if a.isPresent != b.isPresent { return a.isPresent }
        return (a.claim, a.crowding, a.load, a.node) < (b.claim, b.crowding, b.load, b.node)
    }
}

// MARK: Bytes

extension SpacePlacement {
    /// u64 version, wanted, resting, holders, voters, learners, the floor, where the members are from.
    func encode(into out: inout FieldWriter) {
        out.put(self.version)
        for nodes in [self.wanted, self.resting, self.holders] { out.put(nodes) }
        out.put(self.members.voters)
        out.put(self.members.learners)
        out.put(self.floor)
        out.put(self.settledAt)
    }

    init?(_ reader: inout FieldReader) {
        guard let version = reader.take(UInt64.self), let wanted = reader.nodes(), let resting = reader.nodes(),
            let holders = reader.nodes(), let voters = reader.members(), let learners = reader.members(),
            let floor = reader.position(), let settledAt = reader.position()
        else { return nil }
        self.version = version
        self.wanted = wanted
        self.resting = resting
        self.holders = holders
        self.members = Membership(voters: voters, learners: learners)
        self.floor = floor
        self.settledAt = settledAt
    }
}

/// A change of one space's placement, made of a version of it.
package struct PlacementChange: Equatable, Sendable {
    var group: GroupID
    var version: UInt64
    var change: SpacePlacement.Change

    package init(_ group: GroupID, madeOf version: UInt64, _ change: SpacePlacement.Change) {
        self.group = group
        self.version = version
        self.change = change
    }

    /// u64 group, u64 version, u8 kind: 1 want: wanted, resting; 2 take: u32 node; 3 settle: voters, learners, u64 their version,
    /// position; 4 inherit: member.
    func encode(into out: inout FieldWriter) {
        out.put(self.group.rawValue)
        out.put(self.version)
        switch self.change {
        case .want(let wanted, let resting):
            out.put(UInt8(1))
            out.put(wanted)
            out.put(resting)
        case .take(let node):
            out.put(UInt8(2))
            out.put(node.rawValue)
        case .settle(let members, let position):
            out.put(UInt8(3))
            out.put(members.voters)
            out.put(members.learners)
            out.put(members.registerVersion)
            out.put(position)
        case .inherit(let member):
            out.put(UInt8(4))
            out.put(member)
        }
    }

    init?(_ reader: inout FieldReader) {
        guard let group = reader.take(UInt64.self), let version = reader.take(UInt64.self) else { return nil }
        self.group = GroupID(rawValue: group)
        self.version = version
        switch reader.take(UInt8.self) {
        case 1:
            guard let wanted = reader.nodes(), let resting = reader.nodes() else { return nil }
            self.change = .want(wanted, resting: resting)
        case 2:
            guard let node = reader.take(UInt32.self) else { return nil }
            self.change = .take(NodeID(node))
        case 3:
            guard let voters = reader.members(), let learners = reader.members(),
                let madeOf = reader.take(UInt64.self), let position = reader.position()
            else { return nil }
            var members = Membership(voters: voters, learners: learners)
            members.registerVersion = madeOf
            self.change = .settle(members, position)
        case 4:
            guard let member = reader.member() else { return nil }
            self.change = .inherit(member)
        default: return nil
        }
    }
}
