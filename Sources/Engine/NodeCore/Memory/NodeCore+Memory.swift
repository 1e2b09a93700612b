import Catalog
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
extension NodeCore {
    /// Whether all nodes know quotas and eviction.
    package var mayLimitSpaces: Bool { self.hasAgreed(on: .eviction) }

    var memoryLimit: Int { min(self.configuration.maxMemory, MemoryLevel.unlimited) }

    func checkMemory(for command: UnsafeRawBufferPointer, in entrance: Entrance) throws(Refusal) {
        let growth = try entrance.machine.growth(by: command)
        guard growth > 0 else {
            // In a cluster's first moments, a setting waits for the version that knows it.
            if self.memory.awaitsVersion, entrance.evicting?.changesSettings(command) ?? false,
                self.supports(.eviction)
            {
                throw .busy
            }
            return
        }
        let use = entrance.memoryUse
        // A value that fits only without its overhead would evict all other keys, and then itself.
        let needed = use.policy == .noEviction ? growth : growth + growth / 4
        if let quota = use.quota, entrance.paged?.occupiedBytes(after: command) ?? use.pinned + needed > quota {
            throw .outOfMemory
        }
        guard growth <= self.share(of: entrance, pinned: use.pinned) - use.pinned else { throw .outOfMemory }
        // There is room once caches have evicted, or databases have written their pages.
        if use.policy == .noEviction, let group = entrance.copy,
            self.memory.states - group.countedMemory + use.used > self.memoryLimit
        {
            throw .busy
        }
    }

    /// The most that a space may pin, whatever its quota. Where nodes hold different spaces, this node's memory is not enough to go by:
    ///
    /// 1. Node 3 holds the spaces `a` and `b`. Node 1 holds only `a`, and node 5 only `b`.
    /// 2. Clients of 1 and 5 fill them. Node 3 has to take both.
    func share(of entrance: Entrance, pinned: Int) -> Int {
        var available = self.memoryLimit
        if let group = entrance.copy {
            available -= self.memory.pinned - group.countedPinned
            // A library user's state machine has its node to itself.
            if group.evicting == nil, group.kind?.rules.holdsKeys == true { return available }
        }
        guard self.hasPlacedSpaces else { return MemoryLevel.share(of: available) }
        for at in self.peers.indices {
            let there = self.peers[at].isFull ? 0 : self.peers[at].memory.unpinned + pinned
            if there < available, self.isConnectedVoter(at, of: entrance) { available = there }
        }
        return MemoryLevel.share(of: available)
    }

    /// Only these limit a space. A spare, a drained node or a copy that is being made has to take what the others hold.
    func isConnectedVoter(_ peer: Int, of entrance: Entrance) -> Bool {
        let node = self.peers[peer].member.node
        return self.isConnectedCopy(peer, of: entrance)
            && self.members(of: entrance.id).voters.contains { $0.node == node }
    }

    func isConnectedCopy(_ peer: Int, of entrance: Entrance) -> Bool {
        let placement = entrance.copy?.placement ?? self.guests[entrance.id]?.placement
        return self.peers[peer].isConnected && placement?.admits(self.peers[peer].member.node) ?? true
    }

    package var peakMemory: Int { self.memory.peak }
    package var pinnedMemory: Int { self.memory.pinned }

    /// Some space has all but used up its share of this node's memory.
    package var isMemoryFull: Bool {
        let largest = self.groups.lazy.map(\.countedPinned).max() ?? 0
        return largest + largest / 64 >= MemoryLevel.share(of: self.memoryLimit - self.memory.pinned + largest)
    }

    /// What `max-memory` is compared with, the group's state being the one that changes.
    package func usedMemory(with id: GroupID) -> Int {
        self.wake(id).map({ self.memory.states(with: $0) }) ?? self.memory.states
    }

    /// By the copy that answers here, or by the leader's last report.
    package func memoryUse(of id: GroupID) -> MemoryUse? {
        guard let guest = self.guests[id] else { return self.groups[id]?.memoryUse }
        var use = guest.memoryUse
        use.used = guest.size?.bytes ?? 0
        return use
    }

    /// What counts against the space's quota.
    package func quotaUsed(by id: GroupID) -> Int? {
        self.groups[id]?.paged?.occupiedBytes(after: UnsafeRawBufferPointer(start: nil, count: 0))
            ?? self.memoryUse(of: id)?.used
    }

    // MARK: Each tick

    func superviseMemory() {
        if self.memory.awaitsVersion { self.memory.awaitsVersion = !self.mayLimitSpaces }
        var hasCompacted = false
        for group in self.groups where self.hasAdvanced(group) {
            let use = group.memoryUse
            group.countedMemory = use.used
            group.countedPinned = use.pinned
            group.evicts = use.policy != .noEviction
            if group.id != .system { group.countedLog = group.replica.logBytes }
            if group.evicts { self.sendHints(of: group) }
            if !hasCompacted, group.evicting?.compact() ?? false { (hasCompacted, group.isDue) = (true, true) }
            if self.memory.wantsCheckpoint(of: group), group.paged?.grownBytes ?? 0 > 0,
                group.checkpoint.running == nil, group.checkpoint.pending.isEmpty
            {
                self.requestCheckpoint(of: group, atMostEvery: .milliseconds(200))
            }
        }
        let (wasFull, told) = (self.memory.isFull, self.memory.toldLevel)
        self.memory.count(self.groups, limit: self.memoryLimit, hasPlacedSpaces: self.hasPlacedSpaces)
        if self.memory.isFull != wasFull {
            for peer in self.peers { self.send(.isFull(!wasFull), of: .system, to: peer.member.node) }
        }
        // It is repeated, because a message can be lost. This node's other spaces would wait for an eviction that never comes.
        guard self.memory.toldLevel != told || told != MemoryLevel() && self.ticks % 64 == 0 else { return }
        for at in self.peers.indices { self.tellMemoryLevel(to: at) }
        if self.memory.toldLevel.ceiling < told.ceiling { self.wakeEvictingLeaders() }
    }

    // MARK: Peers

    func resetMemory(ofPeer at: Int) {
        (self.peers[at].isFull, self.peers[at].memory) = (false, MemoryLevel())
        if self.memory.isFull { self.send(.isFull(true), of: .system, to: self.peers[at].member.node) }
        if self.memory.toldLevel != MemoryLevel() { self.tellMemoryLevel(to: at) }
    }

    private func tellMemoryLevel(to at: Int) {
        guard self.peers[at].version >= Feature.eviction.version else { return }
        let level = self.memory.toldLevel
        self.send(
            .memory(ceiling: UInt64(level.ceiling), unpinned: UInt64(level.unpinned)), of: .system,
            to: self.peers[at].member.node)
    }

    func receiveMemoryLevel(ceiling: UInt64, unpinned: UInt64, fromPeer at: Int) {
        let most = UInt64(MemoryLevel.unlimited)
        if ceiling < self.peers[at].memory.ceiling { self.wakeEvictingLeaders() }
        self.peers[at].memory = MemoryLevel(ceiling: Int(min(ceiling, most)), unpinned: Int(min(unpinned, most)))
    }

    private func wakeEvictingLeaders() {
        for group in self.groups where group.evicts && group.isLeader { group.isDue = true }
    }
}
