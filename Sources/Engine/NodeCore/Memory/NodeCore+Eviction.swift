import DequeModule
import Formats
import Replication

/// What a cache's leader has proposed and not yet applied, in bytes of memory.
struct PendingMemory {
    private var term: Term = 0
    private var entries: Deque<(index: LogIndex, bytes: Int)> = []
    /// What the writes are expected to add.
    private(set) var writes = 0
    /// `credit`: the room that writes behind this entry may count on.
    var eviction: (index: LogIndex, credit: Int)?
    /// The space's size when victims were last chosen.
    var sizeAtEviction = 0

    mutating func proposed(_ bytes: Int, at index: LogIndex) {
        self.entries.append((index, bytes))
        self.writes += bytes
    }

    mutating func applied(through index: LogIndex, in term: Term) {
        if term != self.term {
            self = PendingMemory()
            self.term = term
        }
        while let first = self.entries.first, first.index <= index { self.writes -= self.entries.removeFirst().bytes }
        if let eviction, eviction.index <= index { self.eviction = nil }
    }
}

/// What the leader may put into its next entry.
struct WriteRoom {
    /// For the blocks' `expectedMemory`. The first block goes in regardless.
    var bytes = Int.max
    /// See `Call.stateLimit`.
    var stateLimit: Int
}

extension OriginBlock {
    /// An estimate, with headers and size classes.
    var expectedMemory: Int { Self.memory(bytes: self.commands.count, commands: Int(self.count)) }

    /// The same, for only those commands that are known to add data. O(commands).
    fileprivate func expectedGrowth(of machine: any StateMachine) -> Int {
        self.commands.withUnsafeBytes { bytes in
            var (cursor, sum) = (ByteCursor(bytes), 0)
            while let command = CommandsPayload.nextCommand(&cursor) {
                if (try? machine.growth(by: command)) != 0 { sum += Self.memory(bytes: command.count, commands: 1) }
            }
            return sum
        }
    }

    private static func memory(bytes: Int, commands: Int) -> Int { bytes + bytes / 8 + 48 * commands }
}

/// A cache's leader keeps it within its limit. It proposes an eviction ahead of the writes that need the room, so both commit in
/// one round. Writes that still do not fit are held back:
///
/// 1. A pipeline fills the log faster than victims are chosen.
/// 2. The node reaches `max-memory`, and the job queue beside the cache stops.
extension NodeCore {
    /// Evicts if the queued writes need it. Nil if they have to wait.
    func makeRoom(in group: Group) -> WriteRoom? {
        let unchecked = WriteRoom(stateLimit: self.configuration.maxMemory)
        guard let state = group.evicting else { return unchecked }
        group.pendingMemory.applied(through: group.appliedIndex, in: group.replica.term)
        let use = state.memoryUse
        let isLimited = use.quota != nil || use.policy != .noEviction
        guard isLimited || self.memoryLimit < MemoryLevel.unlimited else { return unchecked }
        // A new leader does not know the size until it has applied what its predecessor left.
        guard group.hasState, group.appliedPosition.term == group.replica.term else {
            return isLimited ? nil : unchecked
        }
        let limit = min(use.quota ?? .max, self.share(of: group, pinned: use.pinned))
        let target = use.policy == .noEviction ? limit : min(limit, use.pinned + self.ceiling(of: group))
        let hasVictims = use.pinned < use.used
        var next = group.queue.first?.expectedMemory ?? 0
        // A large DEL or PUBLISH must not empty the cache. It still waits while that is over its limit, as scripts do.
        if hasVictims, next > target / 32 { next = max(1, group.queue[0].expectedGrowth(of: group.machine)) }
        if hasVictims { self.proposeEviction(in: group, state, used: use.used, target: target, next: next) }

        let (writes, credit) = (group.pendingMemory.writes, group.pendingMemory.eviction?.credit ?? 0)
        let room = max(0, target - use.used) + credit - writes + self.configuration.maxOvershoot
        // If waiting would change nothing, the entry's limit refuses the commands that do not fit, alike on all replicas.
        guard next <= room || !hasVictims && writes == 0 else { return nil }
        let isBounded = !hasVictims || use.pinned >= limit
        return WriteRoom(
            bytes: room, stateLimit: isBounded ? max(0, state.contentBytes + limit - use.pinned) : unchecked.stateLimit)
    }

    /// The lowest among the connected voters.
    private func ceiling(of group: Group) -> Int {
        var ceiling = self.memory.level.ceiling
        for at in self.peers.indices
        where self.peers[at].memory.ceiling < ceiling && self.isConnectedVoter(at, of: group) {
            ceiling = self.peers[at].memory.ceiling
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
        guard excess > 0, group.pendingMemory.eviction == nil, !group.isMidEntry else { return }
        // A little more, so that not every write needs a decision.
        let wanted = excess + min(target / 128, 128 << 10)
        let time = self.time(of: group)
        let (decision, freed) = state.isFreeing ? ([], 0) : state.chooseVictims(freeing: wanted, at: time)
        var payload: [UInt8] = []
        payload.append(littleEndian: max(self.agreedVersion, Feature.eviction.version))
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

    /// The payload is the u16 version, followed by the state's decision. False if this program is too old for it.
    func applyEviction(_ entry: Entry, to state: any EvictingState) -> Bool {
        guard state.evict(by: entry.payload, &self.call, knows: self.knows) else { return false }
        // About half a microsecond for each victim.
        self.call.budget -= entry.payload.count * 64
        return true
    }

    // MARK: Hints

    /// They are dropped for a peer that is slow to answer, since they only improve the choice of victims.
    func sendHints(of group: Group) {
        guard let hints = group.evicting?.takeHints(), !hints.isEmpty else { return }
        for at in self.peers.indices
        where self.isConnectedCopy(at, of: group) && !self.peers[at].isInDoubt
            && self.peers[at].awaited.waited(now: self.now) < self.patienceForAnswer
        {
            self.send(.hints(hints), of: group.id, to: self.peers[at].member.node)
        }
    }

    func receive(hints: [UInt8], of id: GroupID) {
        guard let group = self.groups[id] else { return }
        group.evicting?.note(hints: hints, at: self.time(of: group))
    }
}
