import Catalog
import DequeModule
import Formats
import PageStore
package import Replication

extension Entrance {
    var memoryUse: MemoryUse {
        if let evicting { return evicting.memoryUse }
        let used = self.machine.usedMemory
        // A checkpoint frees a database's changed pages.
        return MemoryUse(
            used: used, pinned: self.paged.map { $0.stored?.usedMemory ?? 0 } ?? used, quota: self.quota)
    }
}

/// How the spaces share `max-memory` (docs/decisions/0041-eviction-and-quotas.md).
package final class MemoryKeeper: CorePart {
    private(set) var budget = MemoryBudget()

    /// Whether all nodes know quotas and eviction.
    package var mayLimitSpaces: Bool { self.table.hasAgreed(on: .eviction) }

    var memoryLimit: Int { min(self.configuration.maxMemory, MemoryLevel.unlimited) }

    func checkMemory(for command: UnsafeRawBufferPointer, in entrance: Entrance) throws(Refusal) {
        let growth = try entrance.machine.growth(by: command)
        // A command that adds nothing is taken even when memory is full, or clients could never delete their way out.
        // The exception is a piece of an installation, which is held beside the state and so has a limit of its own.
        guard growth > 0 else {
            // In a cluster's first moments, a setting waits for the version that knows it.
            if self.budget.awaitsVersion, entrance.evicting?.changesSettings(command) ?? false,
                self.table.supports(.eviction)
            {
                throw .busy
            }
            let held = entrance.evicting?.bytesHeld(by: command) ?? 0
            if held > 0, self.budget.states + held > MemoryLevel.share(of: self.memoryLimit) { throw .outOfMemory }
            return
        }
        let use = entrance.memoryUse
        // A value that fits only without its overhead would evict all other keys, and then itself.
        let needed = use.policy == .noEviction ? growth : growth + growth / 4
        if let quota = use.quota {
            // A database's quota counts its pages. A cache's counts only what it cannot evict.
            let afterwards = entrance.paged?.occupiedBytes(after: command) ?? (use.pinned + needed)
            if afterwards > quota { throw .outOfMemory }
        }
        guard growth <= self.share(of: entrance, pinned: use.pinned) - use.pinned else { throw .outOfMemory }
        // The refusal is `busy`, so the write may wait: there is room once caches have evicted, or databases have
        // written their pages.
        if use.policy == .noEviction, let group = entrance.copy,
            self.budget.states - group.countedMemory + use.used > self.memoryLimit
        {
            throw .busy
        }
    }

    /// The most that a space may pin, whatever its quota. Where nodes hold different spaces, this node's memory is not enough to go by:
    ///
    /// 1. Node 3 holds the spaces `a` and `b`. Node 1 holds only `a`, and node 5 only `b`.
    /// 2. Clients of 1 and 5 fill them. Node 3 has to take both.
    private func share(of entrance: Entrance, pinned: Int) -> Int {
        var available = self.memoryLimit
        if let group = entrance.copy {
            available -= self.budget.pinned - group.countedPinned
            // A library user's state machine has its node to itself.
            if group.evicting == nil, group.kind?.rules.holdsKeys == true { return available }
        }
        guard self.table.hasPlacedSpaces else { return MemoryLevel.share(of: available) }
        for at in self.roster.peers.indices {
            let there = self.roster.peers[at].isFull ? 0 : self.roster.peers[at].memory.unpinned + pinned
            if there < available, self.isConnectedVoter(at, of: entrance) { available = there }
        }
        return MemoryLevel.share(of: available)
    }

    /// Whether the peer's memory limits the space. A spare, a drained node or a copy that is being made does not, and
    /// has to take what the voters hold.
    private func isConnectedVoter(_ peer: Int, of entrance: Entrance) -> Bool {
        let node = self.roster.peers[peer].member.node
        return self.isConnectedCopy(peer, of: entrance)
            && self.table.members(of: entrance.id).voters.contains { $0.node == node }
    }

    private func isConnectedCopy(_ peer: Int, of entrance: Entrance) -> Bool {
        let placement = entrance.copy?.placement ?? self.table.guests[entrance.id]?.placement
        guard self.roster.peers[peer].isConnected else { return false }
        // A space without a placement is on every node.
        return placement?.admits(self.roster.peers[peer].member.node) ?? true
    }

    package var peakMemory: Int { self.budget.peak }
    package var pinnedMemory: Int { self.budget.pinned }

    /// Some space has all but used up its share of this node's memory.
    package var isMemoryFull: Bool {
        let largest = self.table.groups.lazy.map(\.countedPinned).max() ?? 0
        return largest + largest / 64 >= MemoryLevel.share(of: self.memoryLimit - self.budget.pinned + largest)
    }

    /// The bytes that are compared with `max-memory`: this group's present size, and the others' as of the last tick.
    package func usedMemory(with id: GroupID) -> Int {
        self.table.wake(id).map({ self.budget.states(with: $0) }) ?? self.budget.states
    }

    /// The space's use of memory, from the copy that answers here, or else from the leader's last report.
    package func memoryUse(of id: GroupID) -> MemoryUse? {
        guard let guest = self.table.guests[id] else { return self.table.groups[id]?.memoryUse }
        var use = guest.memoryUse
        use.used = guest.size?.bytes ?? 0
        return use
    }

    /// What counts against the space's quota.
    package func quotaUsed(by id: GroupID) -> Int? {
        self.table.groups[id]?.paged?.occupiedBytes(after: UnsafeRawBufferPointer(start: nil, count: 0))
            ?? self.memoryUse(of: id)?.used
    }

    // MARK: Each tick

    func superviseMemory() {
        if self.budget.awaitsVersion { self.budget.awaitsVersion = !self.mayLimitSpaces }
        var hasCompacted = false
        for group in self.table.groups where self.turn.hasAdvanced(group) {
            let use = group.memoryUse
            group.countedMemory = use.used + use.held
            group.countedPinned = use.pinned + use.held
            group.evicts = use.policy != .noEviction
            if group.id != .system { group.countedLog = group.replica.logBytes }
            if group.evicts { self.sendHints(of: group) }
            if !hasCompacted, group.evicting?.compact() ?? false {
                hasCompacted = true
                group.isDue = true
            }
            if self.budget.wantsCheckpoint(of: group), group.paged?.grownBytes ?? 0 > 0,
                group.checkpoint.running == nil, group.checkpoint.pending.isEmpty
            {
                self.table.requestCheckpoint(of: group, atMostEvery: .milliseconds(200))
            }
        }
        let wasFull = self.budget.isFull
        let told = self.budget.toldLevel
        self.budget.count(self.table.groups, limit: self.memoryLimit, hasPlacedSpaces: self.table.hasPlacedSpaces)
        if self.budget.isFull != wasFull {
            for peer in self.roster.peers { self.roster.send(.isFull(!wasFull), of: .system, to: peer.member.node) }
        }
        // The level is repeated, because a message can be lost. This node's other spaces would then wait for an
        // eviction that never comes.
        guard self.budget.toldLevel != told || told != MemoryLevel() && self.turn.ticks % 64 == 0 else { return }
        for at in self.roster.peers.indices { self.tellMemoryLevel(to: at) }
        if self.budget.toldLevel.ceiling < told.ceiling { self.wakeEvictingLeaders() }
    }

    // MARK: Peers

    func resetMemory(ofPeer at: Int) {
        self.roster.peers[at].isFull = false
        self.roster.peers[at].memory = MemoryLevel()
        if self.budget.isFull { self.roster.send(.isFull(true), of: .system, to: self.roster.peers[at].member.node) }
        if self.budget.toldLevel != MemoryLevel() { self.tellMemoryLevel(to: at) }
    }

    private func tellMemoryLevel(to at: Int) {
        guard self.roster.peers[at].version >= Feature.eviction.version else { return }
        let level = self.budget.toldLevel
        self.roster.send(
            .memory(ceiling: UInt64(level.ceiling), unpinned: UInt64(level.unpinned)), of: .system,
            to: self.roster.peers[at].member.node)
    }

    func receiveMemoryLevel(ceiling: UInt64, unpinned: UInt64, fromPeer at: Int) {
        let most = UInt64(MemoryLevel.unlimited)
        if ceiling < self.roster.peers[at].memory.ceiling { self.wakeEvictingLeaders() }
        self.roster.peers[at].memory = MemoryLevel(ceiling: Int(min(ceiling, most)), unpinned: Int(min(unpinned, most)))
    }

    private func wakeEvictingLeaders() {
        for group in self.table.groups where group.evicts && group.isLeader { group.isDue = true }
    }

    /// Whether the process can hold the state. A log of a time when nothing was charged for what it makes, or of a machine
    /// with more memory, must not have the node killed at each start without a word.
    ///
    /// If this returns false, the caller stops applying commands or loading the snapshot, and the event makes the
    /// process exit with a message that asks for more memory. The command is committed, so it is neither refused nor
    /// skipped. Nothing is lost: the node applies it after a start with enough memory.
    func fits(_ machine: any StateMachine, of group: Group) -> Bool {
        let bytes = machine.usedMemory
        guard bytes > self.configuration.memoryCeiling else { return true }
        self.effects.events.append(.stateTooLarge(group.id, bytes: bytes))
        return false
    }

    func maxLogBytes(of group: Group) -> Int {
        self.budget.maxLogBytes(of: group, spaces: self.table.groups.count - 1)
    }

    /// Whether the logs take a quarter of their limit. From then on, a space whose log grows is looked at in every
    /// tick.
    var areLogsLong: Bool { self.budget.logs >= self.configuration.maxLogBytes / 4 }

    func hasRoomForCatchUp(_ group: Group) -> Bool { group.replica.logBytes < self.maxLogBytes(of: group) / 8 * 5 }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            try require(group.pendingMemory.writes >= 0, "more memory was released than proposed")
            try require(!group.awaitsRoom || group.evicting != nil, "writes wait for a state that cannot evict")
        }
    }
}

/// A cache's leader keeps it within its limit. It proposes an eviction ahead of the writes that need the room, so both commit in
/// one round. Writes that still do not fit are held back:
///
/// 1. A pipeline fills the log faster than victims are chosen.
/// 2. The node reaches `max-memory`, and the job queue beside the cache stops.
extension MemoryKeeper {
    /// Evicts if the queued writes need it. Nil if they have to wait.
    func makeRoom(in group: Group) -> WriteRoom? {
        guard let state = group.evicting else { return WriteRoom(stateLimit: self.configuration.maxMemory) }
        group.pendingMemory.applied(through: group.appliedIndex, in: group.replica.term)
        let use = state.memoryUse
        let counted = state.countedBytes(inEntryOf: self.table.entryVersion)
        // A stream counts for more than it takes, because it is compressed. That must not use up `max-memory`. The
        // `min` keeps the sum from overflowing.
        let surplus = max(0, counted - use.used)
        let unchecked = WriteRoom(stateLimit: min(self.configuration.maxMemory, .max - surplus) + surplus)
        // If neither the space nor the node has a limit, there is nothing to make room for.
        let isLimited = use.quota != nil || use.policy != .noEviction
        guard isLimited || self.memoryLimit < MemoryLevel.unlimited else { return unchecked }
        // A new leader does not know the size until it has applied what its predecessor left. A space with a quota or a
        // policy waits for that, or its writes could pass the limit.
        guard group.hasState, group.appliedPosition.term == group.replica.term else {
            return isLimited ? nil : unchecked
        }

        // Writes are refused at `limit`. Eviction aims at `target`, which is lower if a voter is short of memory.
        let limit = min(use.quota ?? .max, self.share(of: group, pinned: use.pinned))
        let target = use.policy == .noEviction ? limit : min(limit, use.pinned + self.ceiling(of: group))
        let hasVictims = use.pinned < use.used
        var next = group.queue.first?.expectedMemory ?? 0
        if hasVictims {
            // A large DEL or PUBLISH must not empty the cache. It still waits while that is over its limit, as scripts
            // do.
            if next > target / 32 { next = max(1, group.queue[0].expectedGrowth(of: group.machine)) }
            self.proposeEviction(in: group, state, used: use.used, target: target, next: next)
        }

        // Entries that are proposed and not applied change the size too: writes take room, and an eviction gives some.
        let pendingWrites = group.pendingMemory.writes
        let credit = group.pendingMemory.eviction?.credit ?? 0
        let room = max(0, target - use.used) + credit - pendingWrites + self.configuration.maxOvershoot
        // If waiting would change nothing, the entry's limit refuses the commands that do not fit, alike on all
        // replicas.
        let mayGetRoom = hasVictims || pendingWrites != 0
        if next > room, mayGetRoom { return nil }

        // The entry carries the limit, so that no replica goes by its own count of memory.
        let stateLimit = max(0, counted + limit - use.pinned)
        let cannotEvictEnough = !hasVictims || use.pinned >= limit
        if cannotEvictEnough { return WriteRoom(bytes: room, stateLimit: stateLimit) }
        // Entries of earlier versions keep the limit that they always had, which is the node's.
        guard self.table.entryVersion >= Feature.undoneTransactions.version else {
            return WriteRoom(bytes: room, stateLimit: unchecked.stateLimit)
        }
        // Nothing is evicted during a command, so it may add as much as the eviction of all victims would make room
        // for.
        let evictingLimit = stateLimit + credit + self.configuration.maxOvershoot
        return WriteRoom(bytes: room, stateLimit: min(evictingLimit, unchecked.stateLimit))
    }

    /// The lowest ceiling of this node and the space's connected voters.
    private func ceiling(of group: Group) -> Int {
        var ceiling = self.budget.level.ceiling
        for at in self.roster.peers.indices
        where self.roster.peers[at].memory.ceiling < ceiling && self.isConnectedVoter(at, of: group) {
            ceiling = self.roster.peers[at].memory.ceiling
        }
        return ceiling
    }

    /// No victims are chosen while the last ones still take memory. Empty decisions drive the freeing:
    ///
    /// 1. A list of 1 GB is evicted, and freed in slices.
    /// 2. The space still looks full, so all other keys would follow.
    private func proposeEviction(in group: Group, _ state: any EvictingState, used: Int, target: Int, next: Int) {
        // Writes may only replace values, so little is evicted on their account in advance.
        let incoming = max(next, min(group.pendingMemory.writes + next + group.queuedBytes, target / 32))
        let excess = used + incoming - target
        // While an eviction is not applied, the size does not show it, and a second one would free the same excess
        // again.
        guard excess > 0, group.pendingMemory.eviction == nil, !group.isMidEntry else { return }
        // A little more, so that not every write needs a decision.
        let wanted = excess + min(target / 128, 128 << 10)
        let time = self.table.timeOfNextEntry(in: group)
        let (decision, freed) = state.isFreeing ? ([], 0) : state.chooseVictims(freeing: wanted, at: time)
        var payload: [UInt8] = []
        payload.append(littleEndian: max(self.table.entryVersion, Feature.eviction.version))
        guard
            case .accepted(let index) = group.replica.propose(
                .decision, payload: payload + decision, wall: time, now: self.now, into: &group.effects)
        else { return }
        // Victims that change meanwhile are spared, perhaps every time. So above the target only proven progress counts. Writes
        // get half of it, and continue while a lowered quota takes effect.
        let credit = used <= target ? freed : min(freed, max(0, group.pendingMemory.sizeAtEviction - used) / 2)
        group.pendingMemory.eviction = (index, credit)
        group.pendingMemory.sizeAtEviction = used
    }

    // MARK: Hints

    /// Sends the cache's hints to the other copies. A peer that is slow to answer gets none, since hints only improve
    /// the choice of victims.
    private func sendHints(of group: Group) {
        guard let hints = group.evicting?.takeHints(), !hints.isEmpty else { return }
        for at in self.roster.peers.indices
        where self.isConnectedCopy(at, of: group) && !self.roster.peers[at].isInDoubt
            && self.roster.peers[at].awaited.waited(now: self.now) < self.roster.patienceForAnswer
        {
            self.roster.send(.hints(hints), of: group.id, to: self.roster.peers[at].member.node)
        }
    }

    func receive(hints: [UInt8], of id: GroupID) {
        guard let group = self.table.groups[id] else { return }
        group.evicting?.note(hints: hints, at: self.table.time(of: group))
    }
}
