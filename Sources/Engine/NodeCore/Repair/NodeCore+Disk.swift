import Catalog
package import Formats
import PageStore
package import Replication

/// A sick disk of this node's own. The node stays up: it hands over what it leads, which needs no write, does not stand
/// again until it is well, follows in memory, serves reads and forwards its clients' writes. What it cannot make durable
/// it does not acknowledge; what it takes in meanwhile is bounded, and its leader waits then.
///
/// The journal keeps what waits and tries again by itself. So when it is well again nothing is to be repaired here: what
/// was written in memory becomes durable in the same order, and what rested on it leaves then.
extension NodeCore {
    /// The journal could not write, and goes on trying. Everything that is not completed is not durable, except, where
    /// `canPromise`, hard states that `journalPromised` names.
    package func journalFailed(_ fault: JournalFault, canPromise: Bool) {
        self.changeDisk { $0.failed(fault, canPromise: canPromise) }
    }

    /// The journal writes again. What waited becomes durable, as completions will tell.
    package func journalRecovered() { self.changeDisk { $0.recovered() } }

    /// Of everything up to `ticket` the hard states are durable, and nothing else is known to be: votes leave.
    package func journalPromised(_ ticket: UInt64) {
        let promised = self.journal.takeVotes(through: ticket)
        self.effects.messages.append(contentsOf: promised.messages)
        for (id, write) in promised.tickets {
            guard let group = self.wake(id) else { continue }
            group.replica.promised(write, now: self.now, into: &group.effects)
        }
    }

    /// How long this node's oldest write has been with the disk; 0 where there is none. A leader that cannot write hands
    /// over: its followers could go on committing without it, but nothing it promises would outlive it.
    ///
    /// 1. A laptop with the whole cluster on it sleeps for an hour, each node's disk with a write under way.
    /// 2. It wakes. No disk has taken an hour, and none is to be called stuck before it has had time to answer.
    package func judgeOwnDisk(syncAge: Nanoseconds) {
        let isPaused = self.presence.isPaused(now: self.now)
        let syncAge = min(syncAge, isPaused ? 0 : self.now - self.presence.awakeSince)
        self.ownSyncAge = syncAge
        self.ownSyncTime.observe(age: syncAge, now: self.now)
        self.slowDisk.observe(syncAge: syncAge)
        self.changeDisk { $0.judge(syncAge: syncAge, sickAfter: self.detector.sickAfter) }
    }

    private func changeDisk(_ change: (inout DiskHealth) -> Void) {
        let before = self.disk
        change(&self.disk)
        guard self.disk != before else { return }
        for group in self.wakeAll() { group.replica.fit(self.disk.fitness, now: self.now, into: &group.effects) }
        if let fault = self.disk.fault, before.fault != fault {
            self.effects.events.append(.diskFailed(fault))
            self.noteOwnDisk(fault)
        } else if self.disk.isWell {
            self.effects.events.append(.diskRecovered)
        }
        self.superviseEligibility()
    }

    /// Acknowledgements of appends, and denials of entries, are not kept for a disk that is sick, or they would pile up for as long as it is: the
    /// leader asks again.
    func isWorthKeeping(_ message: Message) -> Bool {
        switch message.body {
        case .appendReply, .entries: self.disk.isWell
        default: true
        }
    }

    // MARK: Slow disks

    func superviseSyncs() {
        var times = self.peers.indices.map {
            self.peers[$0].isSuspected || self.peers[$0].run == 0 ? .max : self.peers[$0].syncTime.value(now: self.now)
        }
        times.append(self.ownSyncTime.value(now: self.now))
        self.syncTime = times.sorted()[...(times.count / 2)].last { $0 != .max } ?? 0
        guard self.slowDisk.wantsProbe(now: self.now), !self.peers.isEmpty, self.disk.isWell, !self.isStopping,
            self.system.servedBy != nil,
            self.system.origin.state == .open, let system = self.wake(.system)
        else { return }
        self.slowDisk.probed(sequence: system.origin.nextSequence, now: self.now)
        CatalogCommand.changeGroups([]).encoded().withUnsafeBytes { system.origin.append($0, for: 0, now: self.now) }
    }

    func noteSync(of bytes: Int) {
        let wasSlow = self.slowDisk.isSlow
        self.slowDisk.synced(bytes: bytes, now: self.now)
        guard self.slowDisk.isSlow != wasSlow else { return }
        for group in self.wakeAll() { group.replica.isSlow = !wasSlow }
        self.effects.events.append(.diskSlow(!wasSlow))
        if !wasSlow, self.hasAgreed(on: .slowDisks) {
            self.incidents.damaged(
                .diskSlow, run: self.configuration.run, window: self.slowDisk.window,
                led: self.groups(ledBy: self.configuration.me.node), now: self.now, wall: self.wall)
        }
    }

    /// Another node would do better.
    package var hasOnlySlowDisk: Bool { self.slowDisk.isSlow && !self.peers.contains { $0.disk?.isSlow == true } }

    // MARK: No disk takes writes

    /// A full disk is often one of several: where each node has all the data they become full together. Then nobody would do
    /// better than who leads; reads go on, and writes are refused at once, at every node, with the reason. Those that were under way
    /// are finished, as far as the journal's reserve reaches.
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
        // Where each of a set has to have a write, one that cannot is taken out of it first.
        let patience: Nanoseconds = group.replica.strategy == .consensus ? 0 : .seconds(1)
        guard self.now - group.bound.lacksDisksSince! >= patience else { return }
        group.bound.lacksDisksUntil = self.now + 3 * Self.announcement
        self.announce(.disks, of: group)
    }

    // MARK: Room (docs/decisions/0056-one-account-of-room.md)

    /// Between two reports of a level that has not changed, because a message can be lost.
    private static let ticksBetweenDiskLevels: UInt64 = 64

    private var ownDiskLevel: DiskLevel {
        DiskLevel(room: self.room, isFailing: !self.disk.isWell || self.lacksFreeSpace, isSlow: self.slowDisk.isSlow)
    }

    /// Of a node that has not told it, as one of an earlier release does not, its last report to the catalog counts.
    package func diskLevel(of node: NodeID) -> DiskLevel {
        guard node != self.configuration.me.node else { return self.ownDiskLevel }
        if let at = self.place(ofPeer: node), let level = self.peers[at].disk { return level }
        let site = self.layout.sites[node]
        let room = DiskRoom(free: site?.freeDisk ?? .max, total: .max, wantedMargin: 0)
        return DiskLevel(room: room, isFailing: site?.isImpeded ?? false)
    }

    package func takesWrites(_ node: NodeID, for use: DiskRoom.Use = .log) -> Bool {
        self.isUp(node) && self.diskLevel(of: node).takesWrites(for: use)
    }

    func superviseDiskLevel() {
        guard self.room != .unlimited || self.slowDisk.isSlow || self.toldDiskLevel != nil,
            self.ownDiskLevel != self.toldDiskLevel || self.ticks % Self.ticksBetweenDiskLevels == 0
        else { return }
        self.toldDiskLevel = self.ownDiskLevel
        for peer in self.peers where peer.isConnected { self.tellDiskLevel(to: peer) }
    }

    func tellDiskLevel(to peer: Peer) {
        guard var level = self.toldDiskLevel, peer.version >= Feature.diskLevels.version else { return }
        if peer.version < Feature.slowDisks.version { level.isSlow = false }
        self.send(.disk(level), of: .system, to: peer.member.node)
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
        // A rewrite, such as VACUUM, is in the log and then beside the old pages. Few disks need it counted.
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

    /// Whether a space refuses writes that add data, or has lately done so here and has little more room now.
    package func isFull(_ id: GroupID) -> Bool {
        guard let group = self.groups[id], let paged = group.paged else {
            return self.contentsProgress(of: id)?.refusesWrites == true
        }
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
        let voters = self.members(of: entrance.id).voters.map(\.node)
        let present = voters.filter(self.isUp)
        let short = present.count { self.diskLevel(of: $0).room.available(for: use) < bytes }
        guard short > 0 else { return false }
        let needed = self.copies(of: entrance.id)?.needed ?? self.space(of: entrance.id)?.needed(of: voters.count)
        return present.count - short < needed ?? 1
    }

    // MARK: The account

    /// The shell checks once a second. The journal may not notice for long, because its segments are preallocated.
    package func checkedFreeSpace(isExhausted: Bool) {
        self.lacksFreeSpace = isExhausted
        guard isExhausted else { return self.hadFreeSpaceAt = self.now }
        guard self.isCatalogCurrent else { return }
        self.diskAccount.failed(.diskFull, lastGood: self.hadFreeSpaceAt, led: [], now: self.now, wall: self.wall)
    }

    private func noteOwnDisk(_ fault: DiskHealth.Fault) {
        // Peers record a stuck disk as silence, and older ones would list both.
        guard fault != .stuck || self.peers.isEmpty || self.diskAccount.isDetailed else { return }
        let led =
            self.groups.filter(\.leadsItsSpace).map { (group: $0.id, term: $0.replica.term) }
            + self.supervisedGroups(ledBy: self.configuration.me.node)
        self.diskAccount.failed(
            fault.cause,
            lastGood: fault == .stuck ? self.journal.completedAt : max(self.journal.completedAt, self.hadFreeSpaceAt),
            led: self.peers.isEmpty ? [] : led, now: self.now,
            wall: self.wall)
    }

    func tickDiskAccount(serving: Int) {
        guard self.diskAccount.isOpen else { return }
        let spacesOut = self.groups.filter { $0.id != .system && self.lacksDisks($0) }.map(\.id)
        self.diskAccount.note(spacesOut: spacesOut, now: self.now)
        let isBack =
            self.disk.isWell && !self.lacksFreeSpace && spacesOut.isEmpty && self.journal.isIdle
            && self.groups.allSatisfy {
                $0.servedBy != nil && $0.incoming == nil && $0.isSound && !$0.replica.isDetached
            }
        self.diskAccount.tick(
            isWell: self.disk.isWell, isBack: isBack, serving: serving - (isBack ? 0 : 1), all: self.countedPeers + 1,
            now: self.now)
    }
}
