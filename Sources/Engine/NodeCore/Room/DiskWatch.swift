import Catalog
import Formats
import PageStore
package import Replication

/// Whether disks take writes: the health, speed and room of this one, and the levels of its peers.
///
/// A node whose own disk is sick stays up. It hands over the groups that it leads, which needs no write, and does not
/// stand again until the disk is well. It follows in memory, serves reads and forwards its clients' writes. It
/// acknowledges nothing that it cannot make durable, and accepts only a bounded amount of entries meanwhile.
///
/// The journal keeps the waiting writes and retries by itself, so nothing needs repair when the disk is well again.
/// Those writes become durable in their order, and the messages that waited for them leave then.
package final class DiskWatch: CorePart {
    /// How often a leader that refuses writes says so. Each announcement is believed for three times as long.
    static let announcement = Nanoseconds.milliseconds(500)

    private let journal: JournalBatcher
    private let book: IncidentBook
    /// Set by the shell, about once a second.
    package var room = DiskRoom.unlimited
    /// What the peers were last told of this node's disk.
    private var toldDiskLevel: DiskLevel?
    /// Age of this node's oldest unfinished sync, at the last look.
    private(set) var ownSyncAge: Nanoseconds = 0
    private var ownSyncTime = SyncTime()
    package private(set) var slowDisk = SlowDiskWatch()
    package private(set) var disk = DiskHealth()
    package private(set) var lacksFreeSpace = false
    private var hadFreeSpaceAt: Instant

    init(_ table: GroupTable, journal: JournalBatcher, book: IncidentBook) {
        self.journal = journal
        self.book = book
        self.hadFreeSpaceAt = table.now
        super.init(table)
    }

    /// Returns whether the disk's health has changed.
    func observe(syncAge: Nanoseconds, sickAfter: Nanoseconds) -> Bool {
        self.ownSyncAge = syncAge
        self.ownSyncTime.observe(age: syncAge, now: self.now)
        self.slowDisk.observe(syncAge: syncAge)
        return self.changeDisk { $0.judge(syncAge: syncAge, sickAfter: sickAfter) }
    }

    /// Returns whether that has changed anything.
    func changeDisk(_ change: (inout DiskHealth) -> Void) -> Bool {
        let before = self.disk
        change(&self.disk)
        guard self.disk != before else { return false }
        for group in self.table.wakeAll() { group.replica.fit(self.disk.fitness, now: self.now, into: &group.effects) }
        if let fault = self.disk.fault, before.fault != fault {
            self.effects.events.append(.diskFailed(fault))
            for symptom in self.symptoms { self.book.notice(symptom) }
        } else if self.disk.isWell {
            self.effects.events.append(.diskRecovered)
        }
        return true
    }

    /// Whether a message may wait for the journal. Acknowledgements of appends and denials of entries are dropped while
    /// the disk is sick, because they would pile up without limit. The leader asks again.
    func isWorthKeeping(_ message: Message) -> Bool {
        switch message.body {
        case .appendReply, .entries: self.disk.isWell
        default: true
        }
    }

    // MARK: Slow disks

    func superviseSyncs() {
        var times = self.roster.peers.indices.map {
            self.roster.peers[$0].isSuspected || self.roster.peers[$0].run == 0
                ? .max : self.roster.peers[$0].syncTime.value(now: self.now)
        }
        times.append(self.ownSyncTime.value(now: self.now))
        // The median of the nodes' times is what the quickest majority needs. Absent nodes sort last, and are passed
        // over.
        self.roster.syncTime = times.sorted()[...(times.count / 2)].last { $0 != .max } ?? 0
        // A probe compares this disk with the others by a commit, so it needs peers, a leader and an open session.
        guard self.slowDisk.wantsProbe(now: self.now), !self.roster.peers.isEmpty, self.disk.isWell,
            !self.turn.isStopping,
            self.system.servedBy != nil,
            self.system.origin.state == .open, let system = self.table.wake(.system)
        else { return }
        self.slowDisk.probed(sequence: system.origin.nextSequence, now: self.now)
        self.table.tellCatalog(.changeGroups([]))
    }

    func followProbe(in system: Group) {
        self.slowDisk.applied(before: system.origin.isEmpty ? .max : system.origin.firstUnapplied, now: self.now)
    }

    func noteSync(of bytes: Int) {
        let wasSlow = self.slowDisk.isSlow
        self.slowDisk.synced(bytes: bytes, now: self.now)
        guard self.slowDisk.isSlow != wasSlow else { return }
        for group in self.table.wakeAll() { group.replica.isSlow = !wasSlow }
        self.effects.events.append(.diskSlow(!wasSlow))
    }

    /// Whether this disk is slow and no peer's is, so that another node would do better.
    package var hasOnlySlowDisk: Bool {
        self.slowDisk.isSlow && !self.roster.peers.contains { $0.disk?.isSlow == true }
    }

    // MARK: No disk takes writes

    /// Whether the group's leader has found too few disks that take writes. Nodes that all hold the same data fill up
    /// together, so another leader would do no better. Reads go on, and every node refuses writes at once, with the
    /// reason. Writes under way are finished as far as the journal's reserve reaches.
    func lacksDisks(_ group: Entrance) -> Bool { group.bound.lacksDisksUntil.map { self.now < $0 } ?? false }

    func superviseDisks(of group: Group) {
        guard group.isLeader else {
            group.bound.lacksDisksSince = nil
            return
        }
        guard group.replica.lacksDisks else {
            group.bound.lacksDisksSince = nil
            group.bound.lacksDisksUntil = nil
            return
        }
        if group.bound.lacksDisksSince == nil { group.bound.lacksDisksSince = self.now }
        // Under an in-sync set, the leader first gets a second to dismiss the member that cannot write.
        let patience: Nanoseconds = group.replica.strategy == .consensus ? 0 : .seconds(1)
        guard self.now - group.bound.lacksDisksSince! >= patience else { return }
        group.bound.lacksDisksUntil = self.now + 3 * Self.announcement
        self.announce(.disks, of: group)
    }

    // MARK: Room (docs/decisions/0056-one-account-of-room.md)

    /// Between two reports of a level that has not changed, because a message can be lost.
    private static let ticksBetweenDiskLevels: UInt64 = 64

    private var ownDiskLevel: DiskLevel {
        DiskLevel(
            room: self.room, isFailing: !self.disk.isWell || self.lacksFreeSpace, isSlow: self.slowDisk.isSlow,
            hasFailed: !self.disk.isWell)
    }

    /// The level of a node's disk. If the node has not sent one, as those of earlier releases do not, its last report
    /// to the catalog is used.
    package func diskLevel(of node: NodeID) -> DiskLevel {
        guard node != self.configuration.me.node else { return self.ownDiskLevel }
        if let at = self.roster.place(ofPeer: node), let level = self.roster.peers[at].disk { return level }
        let site = self.table.layout.sites[node]
        let room = DiskRoom(free: site?.freeDisk ?? .max, total: .max, wantedMargin: 0)
        return DiskLevel(room: room, isFailing: site?.isImpeded ?? false)
    }

    package func takesWrites(_ node: NodeID, for use: DiskRoom.Use = .log) -> Bool {
        self.roster.isUp(node) && self.diskLevel(of: node).takesWrites(for: use)
    }

    func superviseDiskLevel() {
        guard self.room != .unlimited || self.slowDisk.isSlow || self.toldDiskLevel != nil,
            self.ownDiskLevel != self.toldDiskLevel || self.turn.ticks % Self.ticksBetweenDiskLevels == 0
        else { return }
        self.toldDiskLevel = self.ownDiskLevel
        for peer in self.roster.peers where peer.isConnected { self.tellDiskLevel(to: peer) }
    }

    func tellDiskLevel(to peer: Peer) {
        guard var level = self.toldDiskLevel, peer.version >= Feature.diskLevels.version else { return }
        // An older program does not know these two flags.
        if peer.version < Feature.slowDisks.version {
            level.isSlow = false
            level.hasFailed = false
        }
        self.roster.send(.disk(level), of: .system, to: peer.member.node)
    }

    /// A commit that changes no more than this, and adds no page, is always taken. Most deletions are such.
    private static let smallCommitBytes = 1 << 20

    /// A database grows only within its `max-disk`, and while enough of its copies have room for what its next
    /// checkpoint will write. Pages that were freed are on the disks already, so deleting rows makes room for others.
    func checkDisks(for command: UnsafeRawBufferPointer, in entrance: Entrance) throws(Refusal) {
        guard let paged = entrance.paged else { return }
        if try paged.growth(by: command) > 0, !self.mayGrow(paged, by: command, in: entrance) {
            entrance.shortage.notice(now: self.now)
            throw .disksFull
        }
        // A rewrite, such as VACUUM, takes room twice: in the log, and then beside the old pages. Its bytes are counted
        // only if the disks could not take a rewrite of the whole database.
        guard self.lacksRoom(in: entrance, for: .compaction, bytes: 2 * paged.size + paged.checkpointBytes) else {
            return
        }
        let changed = paged.changedBytes(by: command)
        guard changed > Self.smallCommitBytes else { return }
        if self.lacksRoom(in: entrance, for: .compaction, bytes: 2 * changed + paged.checkpointBytes) {
            throw .disksFull
        }
    }

    private func mayGrow(_ paged: any PagedState, by command: UnsafeRawBufferPointer, in entrance: Entrance) -> Bool {
        if let quota = entrance.diskQuota, paged.occupiedBytes(after: command) > quota { return false }
        let added = paged.size(after: command) - paged.size
        return added <= 0 || !self.lacksRoom(in: entrance, for: .tables, bytes: added + paged.checkpointBytes)
    }

    func isFull(_ group: Group, _ paged: any PagedState) -> Bool {
        func isAmple() -> Bool {
            if let quota = group.diskQuota, quota - paged.occupiedBytes < RoomShortage.ampleBytes(of: quota) {
                return false
            }
            return !self.lacksRoom(in: group, for: .tables, bytes: self.room.ampleBytes + paged.checkpointBytes)
        }
        return group.shortage.lasts(now: self.now, isAmple: isAmple())
    }

    /// Whether too few copies would be left without those whose disks do not take so many bytes.
    private func lacksRoom(in entrance: Entrance, for use: DiskRoom.Use, bytes: Int) -> Bool {
        let voters = self.table.members(of: entrance.id).voters.map(\.node)
        let present = voters.filter(self.roster.isUp)
        let short = present.count { self.diskLevel(of: $0).room.available(for: use) < bytes }
        guard short > 0 else { return false }
        let needed =
            self.table.copies(of: entrance.id)?.needed ?? self.table.space(of: entrance.id)?.needed(of: voters.count)
        return present.count - short < (needed ?? 1)
    }

    // MARK: The account

    /// The shell checks once a second. The journal may not notice for long, because its segments are preallocated.
    package func checkedFreeSpace(isExhausted: Bool) {
        self.lacksFreeSpace = isExhausted
        if !isExhausted { self.hadFreeSpaceAt = self.now }
    }

    /// What is wrong with this node's disk.
    var symptoms: [Symptom] {
        var wrong: [Symptom] = []
        if let fault = self.disk.fault {
            let lastGood =
                fault == .stuck ? self.journal.completedAt : max(self.journal.completedAt, self.hadFreeSpaceAt)
            wrong.append(
                self.book.own(fault.cause, window: min(self.now - lastGood, fault == .stuck ? self.ownSyncAge : .max)))
        }
        if self.lacksFreeSpace { wrong.append(self.book.own(.diskFull, window: self.now - self.hadFreeSpaceAt)) }
        if self.slowDisk.isSlow { wrong.append(self.book.own(.diskSlow, window: self.slowDisk.window)) }
        return wrong
    }

    func announce(_ obstacle: WriteObstacle, of group: Group) {
        guard group.isLeader, self.now - (group.bound.toldAt ?? self.turn.startedAt) >= Self.announcement else {
            return
        }
        group.bound.toldAt = self.now
        for peer in self.roster.peers where peer.isConnected {
            self.effects.messages.append(
                (peer.member.node, .writesRefused(group: group.id, term: group.replica.term, obstacle)))
        }
    }

    func receiveWritesRefused(_ id: GroupID, term: Term, _ obstacle: WriteObstacle, from member: MemberID) {
        // Only the present leader's refusal counts. A late one from a former leader would refuse writes that the new
        // one takes.
        guard let group = self.table.entrance(id), let served = group.servedBy, served.leader == member.node,
            served.term == term
        else { return }
        switch obstacle {
        case .log: group.bound.refusedUntil = self.now + 3 * Self.announcement
        case .disks: group.bound.lacksDisksUntil = self.now + 3 * Self.announcement
        }
    }

    /// Whether this node's disk is too full for one of the spaces to grow. A supervisor reports on its own.
    var stopsGrowth: Bool {
        self.room.isShort(for: .contents)
            && self.table.spaces.contains { space in
                !space.rules.isSupervised && self.table.groups[space.group.id] != nil
                    && self.room.isShort(for: space.rules.diskUse)
            }
    }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            try require(group.replica.isSlow == self.slowDisk.isSlow, "a replica misjudges its disk's speed")
            try require(group.id != .system || group.shortSince == nil, "the catalog refuses writes for lack of copies")
        }
    }
}

/// A space with too few copies present refuses writes at once, and goes on serving reads. Each node judges that by the
/// peers that it reaches. A node that reaches no majority does not refuse on this ground, because it may itself be the
/// one that is cut off.
extension DiskWatch {
    /// How long copies must be missing before writes are refused. A node that was killed is often back at once.
    private static let patienceForCopies = Nanoseconds.seconds(1)

    func superviseCopies(of group: Entrance) {
        guard group.id != .system, self.isShort(group), self.reachesSystemMajority else {
            group.shortSince = nil
            return
        }
        if group.shortSince == nil { group.shortSince = self.now }
    }

    func lacksCopies(_ group: Entrance) -> Bool {
        group.shortSince.map { self.now - $0 >= Self.patienceForCopies } ?? false
    }

    /// The in-sync set is below `min-copies`, as that was raised or the space was recovered. The primary must hold writes
    /// back, because the set alone would commit them.
    func hasSmallSet(_ group: Entrance) -> Bool {
        self.catalog.records.ofAppointed(group.id).map { $0.counting.count < $0.minCopies } ?? false
    }

    /// A copy is missing, and the one that would make up for it is behind or cannot write. Writes wait meanwhile.
    func awaitsCopy(_ group: Group) -> Bool {
        let members = group.replica.membership
        guard members.voters.contains(where: self.roster.isAway) || self.hasSmallSet(group) else { return false }
        func isAble(_ member: MemberID) -> Bool {
            guard member != self.configuration.me else {
                return self.disk.isWell && group.incoming == nil && group.copying == nil
            }
            return !self.roster.isAway(member) && !group.replica.isBehind(member) && !group.replica.cannotWrite(member)
        }
        guard let record = self.catalog.records.ofAppointed(group.id) else { return !Quorum.decides(members, isAble) }
        return record.counting.count(where: isAble) < record.minCopies
    }

    private func isShort(_ group: Entrance) -> Bool {
        guard let record = self.catalog.records.ofAppointed(group.id) else {
            let needed = Int(self.catalog.spaces[group.id]?.minCopies ?? 0)
            return needed > 0 && self.table.members(of: group.id).voters.count { !self.roster.isAway($0) } < needed
        }
        return self.hasSmallSet(group) || record.copies.count { !self.roster.isAway($0) } < record.minCopies
    }

    private var reachesSystemMajority: Bool {
        Quorum.decides(self.system.replica.membership) { !self.roster.isAway($0) }
    }
}
