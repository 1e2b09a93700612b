/// What a replica may do with the disk that it has.
public enum Fitness: UInt8, Sendable {
    case fit = 1
    /// Terms, votes and a few entries can be made durable: it votes and follows. It stands after others, and leads where nobody
    /// else does: for reads, and to finish what was under way.
    case votes = 2
    /// Nothing can be made durable: it follows, and neither votes nor stands nor proposes.
    case follows = 3
}

/// A replica whose disk is sick goes on following, so that its node still serves reads and forwards writes: it takes the
/// leader's entries and applies what is committed, in memory. What rests on its disk waits, by the two outboxes: votes
/// and acknowledgements leave when the writes before them are durable, if they ever are.
///
/// The replica may follow a leader in a later term without having that term on disk:
///
/// 1. The leader of term 7 was elected, so a majority has its votes on disk. Nobody can win term 7 again, or an earlier one,
///    whatever this replica forgets.
/// 2. What the replica answers at once promises less than a vote. It says that it follows term 7 now, and how far the entries
///    on its disk go. An entry of term 7 on disk brings the term back at the next start.
/// 3. That does not hold for a term from a candidate or from a denial, in which nobody may have been elected. So a replica
///    adopts such a term only if it can write it down.
///
/// A full disk has some room left (the journal's reserve). Where all disks become full together, the first entry of the next term
/// goes there, without which nobody could read:
///
/// 1. A, B and C have the same data. A's disk is full, and A hands over to B.
/// 2. B has the votes. Its disk is full before its term's first entry is written; so is C's.
/// 3. If B gave up now, or nobody took that entry, there would be no leader that may answer reads until somebody has made
///    room. Redis and PostgreSQL go on reading.
///
/// What is acknowledged is on disk all the same: there is no other rule for these entries.
extension Replica {
    /// Tells what the disk can do. A candidate that cannot vote gives up; a leader is to be told to hand over, which
    /// needs no write.
    public mutating func fit(_ fitness: Fitness, now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        // A detached replica has no journal to write to, so a disk that has recovered does not make it fit before
        // `attach`.
        guard fitness != self.fitness, !self.isDetached else { return }
        self.fitness = fitness
        if fitness == .follows, self.role == .candidate || self.role == .preCandidate {
            self.role = self.restingRole
            self.isTransferCandidate = false
            self.granted.removeAll(keepingCapacity: true)
            self.armElection(now: now)
        }
        if fitness == .fit {
            self.memoryBytes = 0
            self.lastBytes = 0
            self.acknowledgeReceived(into: &effects)
        }
    }

    // MARK: Entries in memory

    var hasRoomInMemory: Bool {
        self.fitness == .fit || self.isDetached || self.memoryBytes < self.configuration.maxMemoryBytes
    }

    /// Whether the leader's disk allows it to add an entry. A full disk has a little room left for the writes that were sent
    /// before the other nodes knew. A time entry for each key that expires would soon use that room up.
    func mayPropose(_ kind: EntryKind) -> Bool {
        switch self.fitness {
        case .fit: true
        case .votes: self.lastBytes < self.configuration.maxLastBytes && kind != .time && kind != .checkpoint
        case .follows: false
        }
    }

    mutating func noteProposed(_ index: LogIndex) {
        guard self.fitness != .fit else { return }
        // A batch of the journal has four blocks at least.
        self.lastBytes += max(Log.memoryBytes(of: self.log.entry(at: index)), 16 << 10)
    }

    /// At the leader: so many members' disks refuse that no write can be committed.
    public var lacksDisks: Bool {
        guard self.role == .leader else { return false }
        let me = self.configuration.me
        let isFit = self.fitness == .fit
        let peers = self.peers
        // Suppose that each working disk had taken entry 1, and ask the strategy whether that would commit it.
        let committed = self.strategy.committed(self.membership, by: me, from: 0) { member in
            let takesWrites = member == me ? isFit : peers.first { $0.member == member }?.readiness != .unable
            return takesWrites ? 1 : 0
        }
        return committed == 0
    }

    /// Tells the leader that the entries have arrived, but are not durable. The leader does not count them, but goes on
    /// sending. Without an answer its window would fill up, and a sick disk would stop this replica from following.
    mutating func answerFromMemory(
        _ leader: MemberID, _ upTo: LogIndex, round: UInt64, into effects: inout Effects
    ) {
        self.noteReceived(upTo)
        self.answer(leader, .received(upTo), round: round, into: &effects)
    }

    /// Up to here the log equals the leader's, and is to be acknowledged as it becomes durable.
    mutating func noteReceived(_ upTo: LogIndex) {
        if let received = self.receivedUpTo, received.term == self.term {
            self.receivedUpTo = (max(received.index, upTo), self.term)
        } else {
            self.receivedUpTo = (upTo, self.term)
            self.acknowledgedUpTo = 0
        }
    }

    /// Acknowledges what was only reported as received, as far as it has become durable. A leader that has nothing more to
    /// send would never ask for that.
    mutating func acknowledgeReceived(into effects: inout Effects) {
        guard let received = self.receivedUpTo else { return }
        // What was received in an earlier term may have been replaced since, and must not be acknowledged to a new
        // leader.
        guard received.term == self.term, let leader = self.leader, self.role != .leader else {
            self.receivedUpTo = nil
            return
        }
        let upTo = min(received.index, self.durableIndex)
        if upTo == received.index {
            self.receivedUpTo = nil
        } else if upTo <= self.acknowledgedUpTo {
            return
        }
        self.acknowledgedUpTo = upTo
        self.answer(leader, .matched(upTo), round: 0, into: &effects)
    }

    /// At the leader: the peer has the entries in memory. They leave the window; its disk is as it was.
    mutating func received(_ index: LogIndex, at: Int, now: Instant) {
        self.peers[at].lastProgress = now
        self.peers[at].received = max(self.peers[at].received, index)
        self.peers[at].acknowledged(through: index)
        self.peers[at].next = max(self.peers[at].next, index + 1)
        if case .probe = self.peers[at].state {
            self.peers[at].state = .replicate
            self.peers[at].isProbing = false
        }
    }

    /// The hard state of a write is durable, although the entries before it are not yet.
    public mutating func promised(_ ticket: WriteTicket, now: Instant, into effects: inout Effects) {
        defer { self.checkInvariants() }
        self.persistedHardStateVersion = max(self.persistedHardStateVersion, ticket.hardStateVersion)
        if self.role == .candidate { self.considerElected(now: now, into: &effects) }
    }

    /// Neither votes nor adopts a term that nobody is known to lead.
    var abstains: Bool { self.isAbstaining || self.fitness == .follows }
}
