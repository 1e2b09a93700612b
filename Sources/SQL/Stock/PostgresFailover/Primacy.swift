package import Replication

/// The primary's side of one term: which replies may leave (rule 5), and how the quorum changes (rule 7).
///
/// A quorum changes as in Raft's joint consensus:
///
/// 1. Replies begin to wait for the new quorum as well as the recorded one.
/// 2. The new quorum flushes all that was released before.
/// 3. The record takes the new quorum. Whichever of the two a failover finds there has every acknowledged commit.
package struct Primacy: Sendable {
    private struct Change {
        let quorum: CommitQuorum
        /// What had been released when the change began. The new quorum must flush this much before it is proposed.
        let mark: LSN
        /// Once proposed, the change may take effect at any time until the epoch changes. So it cannot be withdrawn or
        /// replaced before then, and replies must go on waiting for its quorum.
        var isProposed = false
    }

    /// How often `demand` is sampled. Under `in-sync` and `primary-backup`, a standby that is one to two intervals
    /// behind leaves the quorum.
    private static let sampleInterval = Nanoseconds.seconds(1)

    package let term: Int
    private let me: Int
    /// Where this term's timeline begins. All WAL beyond it belongs to this term.
    private let fork: LSN
    private var quorum: CommitQuorum
    private var epoch: Int
    private var isServing = false
    private var change: Change?
    /// How far each standby that streams this term's timeline has flushed, and has replayed.
    private var flushed: [Int: LSN] = [:]
    private var replayed: [Int: LSN] = [:]
    /// The end of a record that the quorum has flushed. `released` may lie within a record.
    package private(set) var acknowledged: WALPosition?
    /// The greatest position that a reply has been released for. It starts just beyond the fork, so that the term
    /// serves only when a quorum has a record of it (rule 4).
    private var released: LSN
    /// The end of a record that clients may have heard of before the quorum had it.
    package private(set) var exposed: WALPosition?
    /// The greatest position that a reply has waited for: now, at the last sample, and at the one before.
    private var demand: (now: LSN, recent: LSN, old: LSN) = (0, 0, 0)
    private var sampledAt = Instant(nanoseconds: 0)

    package init(_ record: FailoverRecord, fork: LSN) {
        self.term = record.term
        self.me = record.primary
        self.fork = fork
        self.quorum = record.quorum
        self.epoch = record.epoch
        self.released = fork + 1
    }

    /// Notes a standby's progress. A standby counts only once it has replayed a record of this term. Before that it
    /// would report an older timeline when fenced, and could lose the choice to a copy without its commits.
    package mutating func standby(_ node: Int, flushed: LSN, replayed: LSN) {
        guard replayed > self.fork else { return }
        self.flushed[node] = flushed
        self.replayed[node] = replayed
        self.noteAcknowledged(replayed)
    }

    package mutating func standbyLeft(_ node: Int) {
        self.flushed[node] = nil
        self.replayed[node] = nil
    }

    /// The lags of the standbys that count, when the primary has flushed up to `end`.
    package func lags(behind end: LSN) -> [Int: CopyReport.Lag] {
        self.flushed.reduce(into: [:]) { lags, standby in
            let replayed = self.replayed[standby.key] ?? 0
            lags[standby.key] = CopyReport.Lag(flush: end - min(end, standby.value), replay: end - min(end, replayed))
        }
    }

    /// The standbys that are more than `lag` bytes behind the slowest standby that a commit needs.
    package func stragglers(beyond lag: LSN) -> [Int] {
        let members = self.quorum.members.compactMap { self.flushed[$0] }.sorted(by: >)
        // The primary is a member too, so a commit needs `size - 1` standbys. While fewer stream, none can be spared.
        guard members.count >= self.quorum.size - 1 else { return [] }
        let needed = members.prefix(self.quorum.size - 1).last ?? self.released
        return self.flushed.filter { $0.value < needed - min(needed, lag) }.keys.sorted()
    }

    package func quorumHas(_ lsn: LSN) -> Bool { self.quorum.isMet { self.has($0, lsn) } }

    /// The stretch from which to read on: `stretch` itself, unless the quorum is known to have a later record.
    package func resuming(_ stretch: InvisibleWAL) -> InvisibleWAL {
        let known = self.replayed.values.filter(self.quorumHas).max() ?? self.acknowledged?.lsn ?? self.fork
        return known > stretch.next ? InvisibleWAL(at: known) : stretch
    }

    package func counts(_ node: Int) -> Bool { self.flushed[node] != nil }
    package var isChanging: Bool { self.change != nil }

    /// Whether a reply may leave that depends on no WAL beyond `lsn`.
    package mutating func release(_ lsn: LSN) -> Bool {
        guard self.admit(lsn) else { return false }
        // `exposed` must be the end of a record. A flush position can lie within a record only at the end of a page, so
        // such positions are skipped.
        let isBeyondExposed = lsn > (self.exposed?.lsn ?? self.fork)
        let endsRecord = lsn % WALReader.pageBytes != 0
        if isBeyondExposed, endsRecord, self.quorum.lag > 0, !self.quorumHas(lsn) {
            self.exposed = WALPosition(timeline: self.term, lsn: lsn)
        }
        return true
    }

    private mutating func admit(_ lsn: LSN) -> Bool {
        self.demand.now = max(self.demand.now, lsn)
        // Until a quorum has a record of this term, a failover could still take back what this copy shows (rule 4).
        guard self.isServing else { return false }
        guard self.acknowledges(self.quorum, lsn) else { return false }
        // A failover may find either quorum in the record, so both must have the commit (rule 7).
        if let change, !self.acknowledges(change.quorum, lsn) { return false }
        if lsn > self.released {
            self.released = lsn
            for replayed in self.replayed.values { self.noteAcknowledged(replayed) }
        }
        return true
    }

    /// Whether no failover can take back the WAL up to `lsn`. Unlike a reply, the archive allows the quorum no lag.
    package mutating func mayArchive(_ lsn: LSN) -> Bool {
        let quorums = [self.quorum, self.change?.quorum].compactMap { $0 }
        return self.admit(lsn) && quorums.allSatisfy { $0.isMet { self.has($0, lsn) } }
    }

    /// Follows the record, and returns the change that it needs next.
    package mutating func next(_ record: FailoverRecord, in surroundings: Surroundings, now: Instant)
        -> FailoverCommand?
    {
        // A record of another term is not this primary's to change, and one of an older epoch has an outdated quorum.
        guard record.term == self.term, record.epoch >= self.epoch, let specification = record.specification else {
            return nil
        }
        // A new epoch has either recorded the proposed change or made it void, so only the record's quorum counts now.
        if record.epoch > self.epoch {
            self.quorum = record.quorum
            self.epoch = record.epoch
            self.change = nil
        }
        self.isServing = record.phase == .serving
        if now - self.sampledAt >= Self.sampleInterval {
            self.demand.old = self.demand.recent
            self.demand.recent = self.demand.now
            self.sampledAt = now
        }
        // The proposal may have been lost, so it is repeated until the epoch changes.
        if let change, change.isProposed { return .count(epoch: self.epoch, quorum: change.quorum) }

        // Recording a quorum would let the term serve, and an upgraded primary must first have all its clones.
        guard !record.awaitsUpgradedCopies else { return nil }
        let holders =
            record.isStoppedForUpgrade ? record.holders : record.placement(of: specification, in: surroundings)
        if holders != record.holders, !holders.isEmpty { return .place(epoch: self.epoch, holders: holders) }
        // An unchanged quorum is still proposed once, because that command is what lets the term serve.
        guard let wanted = self.wantedQuorum(record, in: surroundings), wanted != self.quorum || !self.isServing else {
            self.change = nil
            return nil
        }
        if wanted != self.change?.quorum { self.change = Change(quorum: wanted, mark: self.released) }
        // Recorded any earlier, the new quorum could lack acknowledged commits, and a failover among its members would
        // lose them.
        guard let mark = self.change?.mark, wanted.isMet(by: { self.has($0, mark) }) else { return nil }
        self.change?.isProposed = true
        return .count(epoch: self.epoch, quorum: wanted)
    }

    /// The quorum that the space should have now, or nil if too few copies are present for any.
    package func wantedQuorum(_ record: FailoverRecord, in surroundings: Surroundings) -> CommitQuorum? {
        guard let specification = record.specification else { return nil }
        let staying = self.stayingMembers(record, specification, in: surroundings)
        let joining = record.holders.filter { self.keepsUp($0, in: surroundings) && !self.isWithdrawn($0, by: record) }
        let members = Set([self.me] + staying + joining).sorted()

        func quorum(of members: [Int], metBy isFit: (Int) -> Bool) -> CommitQuorum? {
            let quorum = specification.quorum(of: members)
            // With fewer members, a commit would be on fewer copies than the operator has asked for.
            guard members.count >= specification.needed(of: record.holders.count) else { return nil }
            // A quorum that cannot be met now would hold up every reply.
            guard quorum.isMet(by: isFit) else { return nil }
            return quorum
        }

        // A copy that wants to delete itself leaves only if sound ones suffice (rule 11). Otherwise it stays a member,
        // and so keeps its data.
        let remaining = members.filter { !self.isWithdrawn($0, by: record) }
        let withoutWithdrawn = quorum(of: remaining) { node in
            self.keepsUp(node, in: surroundings) && record.nodes[node]?.isDamaged != true
        }
        if let withoutWithdrawn { return withoutWithdrawn }
        return quorum(of: members) { self.keepsUp($0, in: surroundings) }
    }

    /// The members of the recorded quorum that keep their place.
    private func stayingMembers(
        _ record: FailoverRecord, _ specification: Specification, in surroundings: Surroundings
    ) -> [Int] {
        // A copy that is to be removed stays in the quorum until the copies that replace it have joined.
        let isFilling = record.holders.contains {
            !self.quorum.members.contains($0) && surroundings.available.contains($0)
        }
        return self.quorum.members.filter { node in
            guard isFilling || record.holders.contains(node) else { return false }
            // Under `consensus` a majority commits without a slow member. The other strategies wait for every member,
            // so a slow one has to leave.
            return specification.strategy == .consensus || self.keepsUp(node, in: surroundings)
        }
    }

    /// Whether the copy is present, and has the WAL that replies have lately waited for. A member is measured against
    /// an older sample than a newcomer, so that a copy that has just joined does not leave again at once.
    private func keepsUp(_ node: Int, in surroundings: Surroundings) -> Bool {
        if node == self.me { return true }
        let mark = self.quorum.members.contains(node) ? self.demand.old : self.demand.recent
        return surroundings.available.contains(node) && self.has(node, mark)
    }

    /// Whether the copy asks to leave the quorum, in order to delete itself. The primary never leaves.
    private func isWithdrawn(_ node: Int, by record: FailoverRecord) -> Bool {
        node != self.me && record.nodes[node]?.isWithdrawn == true
    }

    /// Advances `acknowledged` to `end` if the quorum has it. The position must also have been released, because a
    /// change of the quorum carries over only what was released (rule 7).
    private mutating func noteAcknowledged(_ end: LSN) {
        guard self.isServing, end <= self.released else { return }
        guard end > (self.acknowledged?.lsn ?? 0), self.quorumHas(end) else { return }
        if let change, !change.quorum.isMet(by: { self.has($0, end) }) { return }
        self.acknowledged = WALPosition(timeline: self.term, lsn: end)
    }

    private func acknowledges(_ quorum: CommitQuorum, _ lsn: LSN) -> Bool {
        quorum.isMet { self.has($0, lsn - min(lsn, quorum.lag)) }
    }

    private func has(_ node: Int, _ lsn: LSN) -> Bool {
        // Every position that is asked about is one that the primary has flushed.
        if node == self.me { return true }
        guard let flushed = self.flushed[node] else { return false }
        return flushed >= lsn
    }
}
