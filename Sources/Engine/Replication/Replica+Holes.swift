/// A log with holes (`Log`): after *Protocol-Aware Recovery for Consensus-Based Storage* (Alagappan et al., FAST 2018).
///
/// A replica never denies an entry that it has had. It stands and votes by its last index and term, which are always known,
/// and its log matches a leader's wherever the terms do, whether or not the entries are there. Only what needs the entries
/// themselves has to wait: the replica acknowledges and applies nothing from its first hole on, and does not serve as a leader
/// (`isRecovering`).
///
/// Holes are filled by any peer, with or without a leader (`Filling`), or by the leader's appends, or a snapshot covers them.
/// A recovering leader discards the entries that cannot have been committed (`considerDiscard`).
extension Replica {
    /// Every entry is here, and durable where it was before.
    public var isWhole: Bool { self.log.isWhole && self.repairs.isEmpty }

    /// The first entry that is missing, or here and not yet durable again.
    var firstOpen: LogIndex? {
        var first = self.log.holes.first?.index
        for repair in self.repairs { first = min(first ?? repair.index, repair.index) }
        return first
    }

    /// Up to here the log is durable without a gap.
    public var durableIndex: LogIndex {
        guard !self.isWhole, let firstOpen else { return self.persistedIndex }
        return min(self.persistedIndex, firstOpen - 1)
    }

    /// One of the holes is a membership, or may be: this replica does not know who votes. It answers, and does not stand.
    var isMembershipHidden: Bool {
        !self.log.isWhole && self.strategy.authority == .vote
            && self.log.holes.contains { $0.kind == nil || $0.kind == .membership }
    }

    /// It votes and knows who else does, as far as its log tells.
    public var mayStandForElection: Bool { self.mayStand }

    /// At a leader: whether the peer's log lacks something that it had received, in memory alone or beyond a hole.
    public func isIncomplete(_ member: MemberID) -> Bool {
        for peer in self.peers where peer.member == member { return peer.match < peer.received }
        return false
    }

    // MARK: Following

    /// An append to a log with holes.
    ///
    /// If one of its entries is known to be the one at that index here, so are all before it, and the holes below take the
    /// leader's entries. If one is known to be another, our entries from there on are replaced, as in any conflict.
    ///
    /// Between the two there may be holes of which nothing is known. Such a hole must neither take the leader's entry, nor be
    /// cut off:
    ///
    /// 1. B's log is 1 2 _ _ 5 6. Of 3 and 4 it knows only 4's hash, from entry 5. A leader of term 4 sends 3, of term 2.
    /// 2. Suppose that B took it, and that B's own 3 was another one, never committed. The next leader has B's 5 and 6, and
    ///    finds B's log equal at 6. B then applies a 3 that nobody else has.
    /// 3. Suppose instead that B cut its log after 2, and that 3 to 6 were committed by B's acknowledgement. A candidate that
    ///    has none of them then wins with B's vote.
    ///
    /// So B only says that it has seen it (`assumed`). The leader goes on, and comes to an entry that decides: at the
    /// latest its own first, whose term is above all in B's log. Or the holes are filled from above, where each entry's
    /// `previousHash` tells the one before.
    mutating func receiveAppendOverHoles(
        _ message: Message, _ append: Message.Append, isNewRound: Bool, now: Instant, into effects: inout Effects
    ) {
        let base = self.log.baseIndex
        let previous = append.previousIndex
        // Whether some entry shows that the logs match. Otherwise the append only continues what is `assumed`.
        var isProven = true
        if previous >= base {
            switch self.log.compare(previous, append.previousTerm, append.entries.first?.previousHash) {
            case .same: break
            case .other: return self.reject(append, of: message.from, into: &effects)
            case .unknown:
                guard let assumed, assumed == (previous, append.previousTerm, self.term) else {
                    return self.reject(append, of: message.from, into: &effects)
                }
                isProven = false
            }
        }
        guard self.hasRoomInMemory else {
            if isNewRound { self.answer(message.from, .following, round: append.round, into: &effects) }
            return
        }
        let start = max(previous, base)
        let end = max(previous + UInt64(append.entries.count), base)
        func entry(_ index: LogIndex) -> Entry { append.entries[Int(index - previous - 1)] }

        // The logs are known to be equal up to `same`.
        var same = isProven ? start : 0
        let comparison = self.compareWithLog(append, after: start, through: end)
        if let highestSame = comparison.highestSame {
            same = highestSame
            isProven = true
        }
        // The entries below an equal one are equal too, so they fill our holes. A term or hash that differs there is damage.
        if same > start {
            for index in start + 1...same {
                let entry = entry(index)
                let ownTerm = self.log.term(at: index) ?? entry.term
                let isEqual = ownTerm == entry.term && self.log.mayHave(entry.hash, at: index)
                guard isEqual else {
                    effects.divergences.append((index, message.from))
                    return
                }
                if self.log.hole(at: index) != nil { self.fill(entry, into: &effects) }
            }
        }
        // The leader's entries are taken from the first one that conflicts with ours, or else from the log's end.
        var first = comparison.lowestOther
        if first == nil, end > self.log.lastIndex { first = self.log.lastIndex + 1 }
        var hasAppended = false
        if let first {
            let isReplaced = self.strategy.fateOfTail == .replaced
            // No correct leader replaces an agreed entry, even one that lies beyond a hole.
            let lastAgreed = isReplaced ? max(self.commitIndex, self.knownCommit) : self.agreedIndex
            guard first > lastAgreed else {
                effects.divergences.append((first, message.from))
                return
            }
            // Under primary-backup, the entries that are to be replaced go to the quarantine first.
            guard isReplaced || first > self.log.lastIndex else {
                self.unanswered = message
                return self.beginParting(after: first - 1, into: &effects)
            }
            self.replace(append, from: first, after: max(same, start), into: &effects)
            for index in first...end {
                guard self.log.mayHave(entry(index).previousHash, at: index - 1) else {
                    effects.divergences.append((index, message.from))
                    return
                }
                self.append(entry(index), into: &effects)
            }
            hasAppended = true
            same = end
            isProven = true
        } else if same < end {
            // Nothing has decided about the last entries. The leader's next append may continue after them all the same.
            let lastTerm = end > start ? entry(end).term : append.previousTerm
            self.assumed = (index: end, entryTerm: lastTerm, leaderTerm: self.term)
        }
        if hasAppended { self.awaitLeader(now: now) }
        self.knownCommit = max(self.knownCommit, min(append.commit, same))
        self.settleCommit()
        if same == end, isProven { self.noteMatched(min(same, self.commitIndex), agreed: append.agreed) }

        if !hasAppended, same == end, end <= self.durableIndex {
            if isNewRound || !append.entries.isEmpty {
                self.answer(message.from, .matched(end), round: append.round, into: &effects)
            }
            return
        }
        // The leader may send more, but must not count these entries yet. Only what is proven is acknowledged later.
        if isProven { self.noteReceived(same) }
        self.answer(message.from, .received(end), round: append.round, into: &effects)
    }

    /// Compares the append's entries after `start` with those of this log. It goes downwards, and stops at the first entry
    /// that is equal, because that one vouches for all below it.
    private func compareWithLog(
        _ append: Message.Append, after start: LogIndex, through end: LogIndex
    ) -> (highestSame: LogIndex?, lowestOther: LogIndex?) {
        let top = min(end, self.log.lastIndex)
        guard top > start else { return (highestSame: nil, lowestOther: nil) }
        var lowestOther: LogIndex?
        // Terms only rise along a log, so a hole's term is at most that of the nearest known entry above it.
        var bound = self.log.termBound(at: top)
        for index in (start + 1...top).reversed() {
            let entry = append.entries[Int(index - append.previousIndex - 1)]
            bound = min(bound, self.log.term(at: index) ?? .max)
            switch self.log.compare(index, entry.term, entry.hash, bound: bound) {
            case .same: return (highestSame: index, lowestOther: lowestOther)
            case .other: lowestOther = index
            case .unknown: break
            }
        }
        return (highestSame: nil, lowestOther: lowestOther)
    }

    /// Makes room for the leader's entries from `first` on. The unknown holes between `start` and `first` take the leader's
    /// entries. They are filled before the rest is cut off, so that the log never ends before what it had.
    private mutating func replace(
        _ append: Message.Append, from first: LogIndex, after start: LogIndex, into effects: inout Effects
    ) {
        for index in stride(from: start + 1, to: first, by: 1) where self.log.hole(at: index) != nil {
            self.fill(append.entries[Int(index - append.previousIndex - 1)], into: &effects)
        }
        // The log is about to end at this hole, and the term of a log's last entry has to be known.
        if first == append.previousIndex + 1, let hole = self.log.hole(at: append.previousIndex), hole.term == nil {
            self.log.adopt(append.previousTerm, append.entries[0].previousHash, at: hole.index)
        }
        if first <= self.log.lastIndex { self.truncate(after: first - 1, into: &effects) }
    }

    /// Advances the commit index to what the leaders have told, but not into a hole, which could not be applied.
    mutating func settleCommit() {
        let beforeFirstHole = (self.log.holes.first?.index ?? .max) - 1
        let reach = min(self.knownCommit, beforeFirstHole, self.log.lastIndex)
        self.commitIndex = max(self.commitIndex, reach)
    }

    // MARK: Filling

    /// Puts an entry back into its hole. It is not acknowledged before the repair is durable (`repairs`).
    mutating func fill(_ entry: Entry, into effects: inout Effects) {
        self.log.fill(entry)
        effects.writes.append(.repair(entry))
        effects.filled.append((entry.index, entry.payload.count))
        self.repairsWritten += 1
        self.repairs.append((entry.index, self.repairsWritten))
        if self.fitness != .fit { self.memoryBytes += Log.memoryBytes(of: entry) }
        if entry.kind == .membership, let membership = Membership(encoded: entry.payload) {
            let at = self.memberships.firstIndex { $0.index > entry.index } ?? self.memberships.count
            self.memberships.insert((entry.index, membership), at: at)
            self.membershipChanged()
        }
        self.noteTicket(into: &effects)
        self.settleCommit()
    }

    /// A snapshot covers the holes up to `index`, once its mark is durable, as this turn's ticket says.
    mutating func closeHoles(through index: LogIndex) {
        guard let firstOpen, firstOpen <= index else { return }
        self.repairsWritten += 1
        self.repairs.removeAll { $0.index <= index }
        self.repairs.append((firstOpen, self.repairsWritten))
    }

    /// Whether the entries after another replica's snapshot stay. They do if the log has the snapshot's last entry, or has a
    /// hole there that may be it. Cutting the log at such a hole could deny acknowledged entries.
    func continues(_ mark: SnapshotMark) -> Bool {
        if self.log.isWhole { return self.log.hash(at: mark.index) == mark.hash }
        guard mark.index <= self.log.lastIndex else { return false }
        return self.log.compare(mark.index, mark.term, mark.hash, bound: self.log.termBound(at: mark.index)) != .other
    }

    /// Whether a snapshot is of this very log, by whomever it was taken.
    public func holds(_ mark: SnapshotMark) -> Bool {
        if let hash = self.log.hash(at: mark.index) { return hash == mark.hash }
        return self.log.term(at: mark.index) == mark.term
    }

    mutating func repairsPersisted(through number: UInt64, into effects: inout Effects) {
        self.repairs.removeAll { $0.number <= number }
        if self.role == .leader {
            self.considerRecovered(into: &effects)
        } else {
            self.acknowledgeReceived(into: &effects)
        }
    }

    // MARK: Leading

    /// A replica with holes can be elected, because its log may be the best there is. It serves only once they are closed.
    mutating func beginRecovery(now: Instant) {
        self.isRecovering = true
        self.round = 1
        self.filling.beginTerm(now: now)
    }

    /// A recovering leader that gets nothing gives up, so that whoever can lead does: one whose log was out of reach when
    /// this replica was elected, or that has the entries in a state that it cannot lend.
    ///
    /// 1. B's log ends with entry 7, of term 2; A's with a 7 of term 1, and that is a hole. C has neither.
    /// 2. B is away: C elects A. B comes back, and C goes.
    /// 3. B says that it never had A's 7, and one word of three discards nothing. If A stayed, nobody would ever serve.
    ///
    /// It asks for votes without standing, which says that it leads no more (`receivePreVote`). Its followers stand within
    /// two election timeouts, and need the vote of a majority as ever; it lets them go first, as it has holes. Where none
    /// comes to lead it stands again, and goes on recovering: nobody was served meanwhile that was served before.
    public mutating func resign(now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        guard self.role == .leader, self.isRecovering, self.strategy.authority == .vote else { return }
        self.becomeFollower(of: nil, term: self.term, now: now, into: &effects)
        self.hasHeldBack = false
        self.askAll(.preVote(self.candidacy), term: self.term + 1, into: &effects)
    }

    mutating func considerRecovered(into effects: inout Effects) {
        guard self.isRecovering, self.isWhole else { return }
        self.isRecovering = false
        // The peers have only seen appends that match every log. The logs most likely meet at the end.
        for at in self.peers.indices { self.peers[at].probe(from: self.log.lastIndex + 1) }
        self.beginTerm(into: &effects)
    }

    /// Discards the lowest missing entry that cannot have been committed, and all entries after it. It looks only at the
    /// `denied` ones, of which a member has just said that it never had them.
    ///
    /// An entry is committed if a majority has it. So it is not committed, and never will be, if so many voters never had it
    /// that the others are no majority. Each has to say so in this leader's term, which it has durably adopted. Otherwise:
    ///
    /// 1. A leads term 5 and misses entry 7, of term 3. B, in term 4, says that it never had it.
    /// 2. D, which leads term 4 and has entry 7, is slow: it sends it to B now, which acknowledges. With D's and E's own
    ///    that is a majority of five: entry 7 is committed.
    /// 3. C says that it never had it either. If B's denial counted, A would discard a committed entry.
    ///
    /// A voter of term 5 acknowledges nothing of term 4 any more. And whoever leads later takes the entry from a log that
    /// still has it, or replaces it there, as with anything uncommitted: nothing rests on it. That this leader cuts its own
    /// log harms nobody, as it has added nothing to it in its term, and acknowledgements of this term do not reach there.
    mutating func considerDiscard(_ denied: [LogIndex], into effects: inout Effects) {
        guard self.isRecovering else { return }
        let filling = self.filling
        for index in denied.sorted() where index > self.knownCommit {
            guard self.log.hole(at: index) != nil,
                self.strategy.mayDiscard(self.membership, { filling.denies($0, index) })
            else { continue }
            effects.discarded.append(index...self.log.lastIndex)
            self.truncate(after: index - 1, into: &effects)
            for at in self.peers.indices {
                self.peers[at].match = min(self.peers[at].match, index - 1)
                self.peers[at].received = 0
            }
            return self.considerRecovered(into: &effects)
        }
    }
}
