package import Catalog
import Formats
package import Replication

/// A state of the catalog, and a version of it.
struct CatalogSeen: Equatable {
    var state: UInt64 = 0
    var changes: UInt64 = 0
    var isCurrent = false
}

/// This node's replicas and guests, and what its copy of the catalog says about them.
package final class GroupTable {
    /// How long a space must lack a leader to count as stranded. It is longer than a failover takes, or the first
    /// connection after a start.
    private static let strandedAfter = Nanoseconds.seconds(1)

    let configuration: NodeConfiguration
    let turn: Turn
    let effects: NodeEffects
    let roster: NodeRoster
    /// Sorted by id.
    private(set) var groups: [Group] = [] {
        didSet { self.groupIDs = self.groups.map(\.id) }
    }
    /// The ids of `groups`, stored apart so that the search at every message touches no other group's memory.
    private var groupIDs: [GroupID] = []
    /// Spaces whose requests no copy here answers. Sorted by id.
    var guests: [Guest] = []
    let agenda = Agenda()
    /// The groups that were advanced in this turn. The end of the turn looks only at these, so idle groups cost
    /// nothing.
    var advanced: [Group] = []
    /// What the journal held at startup for groups that the catalog has not shown yet, and for those that are dropped.
    var recovered: [GroupID: RecoveredGroup] = [:]
    /// The state of the catalog that `groups` and `guests` reflect.
    var followed = CatalogSeen()
    package internal(set) var hasPlacedSpaces = false
    /// Each shard's slots. They are kept here because a shard's state may be rebuilt while the catalog's is being
    /// rebuilt too.
    var slots: [GroupID: Range<Int>] = [:]
    var archiveDemand = ArchiveDemand()
    /// The catalog's last time before this run, or else this run's first reading of a majority's clocks.
    var earliestReading: ClockReading?
    var catalogQuestion = CatalogQuestion.none
    /// The highest version of the catalog states that this run has discarded. A rebuilt catalog begins at the first
    /// version again, and the agreed version must not go back with it.
    private var earlierVersion: UInt16 = 0
    /// The highest version of the entries that this run has applied, or has found in a log that it leads.
    private var seenVersion: UInt16 = 0

    init(_ roster: NodeRoster, recovered: [GroupID: RecoveredGroup]) {
        self.configuration = roster.configuration
        self.turn = roster.turn
        self.effects = roster.effects
        self.roster = roster
        self.recovered = recovered
    }

    var now: Instant { self.turn.now }
    private var wall: WallTime { self.turn.wall }

    /// The progress of a read that shows the catalog to be current. An open session shows that too, but none opens
    /// while disks are full.
    enum CatalogQuestion { case none, asked, answered }

    /// The system group, for reading only. To give it work, use `wake(.system)`, which also schedules it.
    var system: Group { self.groups[0] }

    /// This node's copy of the catalog, as far as it is applied.
    var catalog: CatalogMachine { self.system.machine as! CatalogMachine }

    /// Finds a group, and schedules it for this turn. O(log groups).
    func wake(_ id: GroupID) -> Group? {
        let at = self.groupIDs.place(of: id) { $0 }
        guard at < self.groupIDs.count, self.groupIDs[at] == id else { return nil }
        let group = self.groups[at]
        group.isDue = true
        return group
    }

    /// Schedules all groups for this turn, and returns them.
    func wakeAll() -> [Group] {
        for group in self.groups { group.isDue = true }
        return self.groups
    }

    /// Finds a guest, and schedules it for this turn.
    func guest(_ id: GroupID) -> Guest? {
        let guest = self.guests[id]
        guest?.isDue = true
        return guest
    }

    /// Where this node's clients' requests for a group go.
    func entrance(_ id: GroupID) -> Entrance? { self.guest(id) ?? self.wake(id) }

    /// The group's members, from the replica that answers here, or else from the catalog.
    func members(of id: GroupID) -> Membership {
        self.guests[id]?.placement.members ?? self.groups[id]?.replica.membership ?? Membership(voters: [])
    }

    package func hasAgreed(on feature: Feature) -> Bool { self.agreedVersion >= feature.version }

    /// The version that a program must know to take part in the cluster.
    package var agreedVersion: UInt16 { max(self.catalog.version, self.earlierVersion) }

    /// The version for new entries. After a start, a space's log can have a later version than this node's catalog.
    var entryVersion: UInt16 { max(self.agreedVersion, self.seenVersion) }

    func willReplaceCatalog() { self.earlierVersion = self.agreedVersion }
    func willApply(version: UInt16) { self.seenVersion = max(self.seenVersion, version) }

    /// Raises `entryVersion` to that of the group's unapplied entries. A node can lead just after its start, when it
    /// has applied neither the space's log nor the catalog's, and must not go back to an older version then.
    func learnVersion(fromLogOf group: Group) {
        guard self.entryVersion < self.configuration.version,
            let version = CommandsPayload.lastVersion(in: group.replica.log, after: group.appliedIndex),
            version > self.entryVersion
        else { return }
        self.effects.marks.reach(.versionFromLog)
        self.seenVersion = version
    }

    /// Whether all nodes are present with programs that know a later version than the agreed one, which will then rise
    /// shortly.
    package var isVersionAboutToRise: Bool { self.commonVersion > self.agreedVersion }

    /// The feature is agreed on, or will be in a moment.
    package func supports(_ feature: Feature) -> Bool {
        self.hasAgreed(on: feature) || self.commonVersion >= feature.version
    }

    /// The highest version that all nodes' programs know. It is 0 while a node is away, because that node may return
    /// with its old program.
    var commonVersion: UInt16 {
        var version = self.configuration.version
        for node in self.knownNodes where node != self.configuration.me.node {
            guard let peer = self.roster.peers.first(where: { $0.member.node == node }), peer.isConnected else {
                return 0
            }
            version = min(version, peer.version)
        }
        return version
    }

    /// All nodes that have to follow the logs: the system group's members, and those in the register.
    private var knownNodes: Set<NodeID> {
        let system = self.wake(.system)!
        return Set((system.replica.membership.all + self.catalog.register.nodes.map(\.member)).map(\.node))
    }

    /// Whether this program knows the version. If it does not, the node is told to end.
    func knows(_ version: UInt16) -> Bool {
        if version <= self.configuration.version { return true }
        self.effects.events.append(.programTooOld(agreed: version))
        return false
    }

    /// Whether this node's catalog includes everything that this disk has ever acted on. An older catalog must not open
    /// or delete a copy:
    ///
    /// 1. Entry 120 of the system group lets go of node 4. Entry 150 makes it a holder again, and it votes.
    /// 2. It starts again from its catalog's snapshot at 100, reaches entry 120 once more, and would delete its copy.
    var isCatalogCurrent: Bool {
        let system = self.system
        return (system.origin.state == .open || self.catalogQuestion == .answered) && system.hasState
            // A catalog that is being rebuilt is behind what this run has already acted on, until it has reached
            // `noticedIndex` again.
            && system.appliedIndex >= system.noticedIndex
    }

    /// All spaces, as far as this node's copy of the catalog has them.
    package var spaces: [Space] { self.catalog.spaces.spaces }
    package var spaceTable: SpaceTable { self.catalog.spaces }

    package func space(of group: GroupID) -> Space? { self.catalog.spaces[group] }

    package func isBucket(_ group: GroupID) -> Bool { self.groups[group]?.isBucket == true }

    /// The space's shards, or just the space if it has none.
    package func parts(of space: Space) -> [Space] { self.catalog.spaces.parts(of: space) }

    /// Whether the catalog says that a group is dropped. A catalog that merely lacks the group may be out of date.
    package func hasDropped(_ group: GroupID) -> Bool { self.catalog.spaces.hasDropped(group) }

    /// Who votes in the system group: all nodes of the cluster.
    package var nodes: [MemberID] { self.wake(.system)!.replica.membership.voters }

    package var layout: Layout { self.catalog.layout }

    /// The voters by zone. Empty if none has a zone.
    package var zones: [(name: String, nodes: [NodeID])] {
        Zone.domains(of: self.nodes.map(\.node), by: self.layout.zone)
    }

    func emptyMachine(_ kind: SpaceKind?, _ id: GroupID) -> any StateMachine {
        // A shard needs its slots. A group without a kind is the system group.
        if let slots = self.slots[id], let shard = self.configuration.makeShard?(slots) { return shard }
        return kind.map { self.configuration.makeMachine($0, id) }
            ?? CatalogMachine(
                hashKey: HashKey(self.configuration.cluster), strategy: self.configuration.strategy,
                maxLag: self.configuration.maxLag, founders: self.configuration.founders)
    }

    func firstStream(into id: GroupID) -> OriginStream {
        OriginStream(
            node: self.configuration.me.node,
            run: OriginStream.firstRun(of: self.configuration.run, mayBreak: id != .system))
    }

    /// A stream for an entrance that no client uses. No run has the number 0, so no entry concerns it.
    var noStream: OriginStream { OriginStream(node: self.configuration.me.node, run: 0) }

    /// Sends a command to the catalog through this node's own stream, so that it takes effect once and in order.
    func tellCatalog(_ command: CatalogCommand) {
        command.encoded().withUnsafeBytes { self.system.origin.append($0, for: 0, now: self.now) }
        self.system.isDue = true
    }

    /// Whether a space has no leader because nodes are away, while the cluster has its majority: nothing that this node could do
    /// mends that.
    func isStranded(_ group: Group) -> Bool {
        guard group.replica.strategy.isAppointed || group.placement != nil, group.incoming?.machine == nil,
            let since = group.unservedSince, self.now - since >= Self.strandedAfter
        else { return false }
        let voters = self.catalog.records.ofAppointed(group.id)?.counting ?? group.replica.membership.voters
        return self.isCatalogCurrent && voters.contains { !self.roster.isUp($0.node) || self.roster.isAway($0) }
    }

    /// Whether a group that elects its leader has that leader or a majority within reach. It is false for a group with
    /// an appointed primary, for which the caller must ask about the system group.
    func canDecide(_ entrance: Entrance) -> Bool {
        guard self.catalog.records.ofAppointed(entrance.id) == nil else { return false }
        return self.roster.peers.contains { $0.member.node == entrance.servedBy?.leader && !$0.isUnreachable }
            || Quorum.decides(self.members(of: entrance.id), self.roster.reaches)
    }

    /// Whether the register or the placement says that the member's copy is not to count.
    func isKeptOut(_ member: MemberID, of id: GroupID) -> Bool {
        let wishes: any Roster = self.groups[id]?.placement ?? self.guests[id]?.placement ?? self.roster.register
        // A roster of version 0 has never changed, and keeps nobody out.
        return wishes.version > 0 && !wishes.wants(member.node)
    }

    func wishes(for group: Group) -> any Roster { group.placement ?? self.roster.register }

    /// The members that have to note a run: the system group's, by the newest membership that any peer has named. This
    /// node's own log would not do:
    ///
    /// 1. Node 3 is away while 4 and 5 take the places of 1 and 2.
    /// 2. It comes back. By its own log 1 or 2 has to have noted its run, and both are gone.
    var systemMembers: Membership {
        let system = self.wake(.system)!
        if let told = self.roster.toldMembers, told.index > system.replica.membershipIndex { return told.membership }
        return system.replica.membership
    }

    package func status(of space: Space) -> SpaceStatus {
        let id = space.group.id
        let guest = self.guests[id]
        let group = guest == nil ? self.groups[id] : nil
        return SpaceStatus(
            strategy: self.catalog.records[id]?.strategy ?? space.strategy,
            leader: (group?.replica.leader?.node ?? guest?.host).flatMap { self.roster.isUp($0) ? $0 : nil },
            members: group?.replica.committedMembership ?? self.members(of: id),
            size: group.map { StateSize(of: $0.machine) } ?? guest?.size)
    }

    /// The cluster has no other node.
    var isAlone: Bool { self.system.replica.membership.all == [self.configuration.me] }

    /// Whether the node runs with a new disk that has not yet taken its old one's place.
    package func isRefilling(_ node: NodeID, among members: Membership? = nil) -> Bool {
        let voters = (members ?? self.system.replica.membership).voters
        return self.roster.isUp(node) && voters.contains { $0.node == node && self.roster.isAway($0) }
    }

    /// Proposes a checkpoint soon if this node leads, and otherwise asks the leader.
    func requestCheckpoint(of group: Group, atMostEvery pause: Nanoseconds = 0) {
        if group.isLeader {
            group.checkpoint.isWanted = true
        } else if let leader = group.replica.leader,
            self.now - (group.checkpoint.askedAt ?? self.turn.startedAt) >= pause
        {
            group.checkpoint.askedAt = self.now
            self.effects.messages.append((leader.node, .checkpointWanted(group: group.id)))
        }
    }

    /// Makes the next turn compare the local copies with the catalog again.
    func reviewCopies() {
        self.followed = CatalogSeen()
        self.effects.wantsTurn = true
    }

    /// For a space whose copies the catalog counts: how many copies it should have, and how many its writes need.
    package func copies(of group: GroupID) -> (wanted: Int, needed: Int)? {
        self.catalog.records.ofAppointed(group).map { record in
            (record.copies.count { !self.isKeptOut($0, of: group) }, record.minCopies)
        }
    }

    /// Asks for a handover of the group's leadership. Returns the present leader, or nil if none is known.
    package func transfer(_ id: GroupID, to node: NodeID?) -> NodeID? {
        guard let group = self.entrance(id), let served = group.servedBy else { return nil }
        if let group = group.copy, group.isLeader {
            _ = group.replica.transfer(to: node, now: self.now, into: &group.effects)
        } else {
            self.effects.messages.append((served.leader, .transfer(group: id, to: node ?? NodeID(0))))
        }
        self.effects.wantsTurn = true
        return served.leader
    }

    /// Sends a peer the register and the system group's members. A node that was away may know none of the present
    /// nodes, and count majorities among voters that are gone.
    func tellNodes(to node: NodeID) {
        // A register of version 0 is the one from the cluster's birth, which every node has.
        guard self.roster.register.version > 0 else { return }
        let system = self.wake(.system)!
        let message = PeerMessage.nodes(
            self.roster.register.encoded(), system: system.replica.membership, index: system.replica.membershipIndex)
        self.effects.messages.append((node, message))
    }

    func insert(_ group: Group) {
        self.groups.insert(group, at: self.groups.place(of: group.id))
        group.agenda = self.agenda
        self.agenda.add(group)
    }

    func remove(_ group: Group) {
        self.groups.remove(at: self.groups.place(of: group.id))
        group.deadline = nil
        group.agenda = nil
        // The group's writes of this turn are dropped. After the record that it is gone, they would bring it back into
        // the journal.
        self.advanced.removeAll { $0 === group }
    }

    /// The time for the group's next entry. A group's clock advances only when it is asked, because there may be a
    /// thousand groups.
    func time(of group: Group) -> WallTime {
        var isNew = false
        if let correction = group.clocked?.clock.correction {
            isNew = group.clock.adopt(correction, applied: group.appliedTime, now: self.now)
        }
        if isNew || group.clock.at < self.now {
            var reached = self.wallReached(by: group.replica.membership)
            // A placed space's own voters may be away. A clock that has never been set then takes the cluster's
            // majority.
            if reached == 0, !group.clock.isSet { reached = self.wallReached(by: self.system.replica.membership) }
            group.clock.advance(
                to: self.now, reached: reached == 0 ? nil : WallTime(nanoseconds: reached),
                by: self.configuration.clockRules)
        }
        return group.clock.entryTime
    }

    /// Whether a new leader must wait, for up to a second after its start, to hear its peers' clocks. The state's time
    /// jumps forward when it does, so a lock granted earlier would expire at once.
    func awaitsClocks(of group: Group) -> Bool {
        guard !group.clock.isSet, self.now - self.turn.startedAt < .seconds(1) else { return false }
        _ = self.time(of: group)
        return !group.clock.isSet
    }

    /// The time that a majority's clocks have reached, or 0 if too few are known. If one of three nodes is away, the
    /// earlier of the other two counts. Otherwise each would set the time to its own clock.
    func wallReached(by membership: Membership) -> UInt64 {
        Quorum.committed(membership) { self.wall(of: $0.node) }
    }

    /// What a node's clock shows; 0 where it is not known.
    func wall(of node: NodeID) -> UInt64 {
        guard node != self.configuration.me.node else { return self.wall.nanoseconds }
        return self.roster.place(ofPeer: node).map { self.roster.peers[$0].clock.reading(at: self.now) } ?? 0
    }

    /// Whether an entry is needed to free expired keys. Spaces other than `default` wait for the next full second, so
    /// that their entries share one sync.
    func isTimeDue(for group: Group) -> Bool {
        guard group.isLeader, group.halt == nil, let next = group.machine.nextChange else { return false }
        let time = self.time(of: group)
        return next <= time
            && (group.id <= .default || time.milliseconds / 1000 > group.appliedTime.milliseconds / 1000)
    }

    func checkInvariants() throws(BrokenInvariant) {
        try require(self.groupIDs.first == .system, "the system group is missing")
        try require(zip(self.groupIDs, self.groupIDs.dropFirst()).allSatisfy(<), "the groups are out of order")
        try require(
            zip(self.guests, self.guests.dropFirst()).allSatisfy { $0.id < $1.id }, "the guests are out of order")
        try require(self.advanced.isEmpty, "a group's writes were not gathered")
        for group in self.groups {
            try require(group.agenda === self.agenda, "an open group cannot be scheduled")
            try require((group.deadline == nil) == (group.timedAt == nil), "the agenda misses a deadline")
        }
    }
}
