/// How a group commits and recovers: six questions, with an answer for each strategy. No other file asks which one it is.
public enum Strategy: UInt8, Sendable, CaseIterable {
    case primaryBackup = 1
    case inSync = 2
    case consensus = 3
}

extension Strategy {
    /// As the command line has it.
    public var name: String {
        switch self {
        case .primaryBackup: "primary-backup"
        case .inSync: "in-sync"
        case .consensus: "consensus"
        }
    }

    /// What whoever chooses it may rely on, in a sentence.
    public var promise: String {
        switch self {
        case .primaryBackup:
            "a write is acknowledged when the primary has it on disk; writes that a failover truncates are kept for replay"
        case .inSync:
            "a write is acknowledged when every in-sync replica has it on disk, so that any of them can take over"
        case .consensus: "a write is acknowledged when a majority of the copies has it on disk"
        }
    }

    /// Where a write is on disk when it is acknowledged, in few words.
    public var durability: String {
        switch self {
        case .primaryBackup: "the primary's disk"
        case .inSync: "every disk that counts"
        case .consensus: "a majority's disks"
        }
    }

    /// So many copies does it take that as many may be lost, and writes go on.
    public func copies(toLose count: Int) -> Int {
        switch self.authority {
        case .vote: 2 * count + 1
        case .catalog: count + 1
        }
    }

    /// Its groups do not vote: the catalog says who leads.
    public var isAppointed: Bool { self.authority == .catalog }

    /// A lease serves reads that are linearizable, which they are not where a failover may lose writes.
    package var allowsLeases: Bool { self.fateOfTail == .replaced }

    public init?(name: String) {
        guard let strategy = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = strategy
    }
}

extension Strategy {
    /// 1. How far is a leader's log *committed*, so that it is applied and answered?
    /// - Parameters:
    ///   - first: the first entry of the leader's term.
    ///   - durable: how far each member has it on disk.
    func committed(
        _ members: Membership, by leader: MemberID, from first: LogIndex, _ durable: (MemberID) -> LogIndex
    ) -> LogIndex {
        switch self {
        case .consensus: return Quorum.committed(members, durable)  // a majority has it
        case .inSync: return members.voters.lazy.map(durable).min() ?? 0  // all that count have it
        case .primaryBackup:
            // The primary's own disk suffices, but only once all that count have the first entry of its term. So the entries
            // that a crash cuts off are all of one term.
            let agreed = members.voters.lazy.map(durable).min() ?? 0
            return agreed < first ? agreed : durable(leader)
        }
    }

    /// 2. How far is it *agreed*, so that it is never taken back? Snapshots, compaction and digests stop there.
    func agreed(_ members: Membership, committed: LogIndex, _ durable: (MemberID) -> LogIndex) -> LogIndex {
        switch self {
        case .consensus, .inSync: committed
        // Whoever may lead next has it.
        case .primaryBackup: min(committed, members.voters.lazy.map(durable).min() ?? 0)
        }
    }

    /// 3. Who gives out terms, and records whose copies count?
    var authority: Authority {
        switch self {
        case .consensus: .vote
        case .inSync, .primaryBackup: .catalog
        }
    }

    /// 4. Whose word does a leader need that it still leads, before it answers?
    func confirmer(of answer: Answer, _ members: Membership) -> Confirmer {
        switch (self, answer) {
        case (.consensus, .read): .followers
        case (.consensus, .write): .nobody  // who has the entry has confirmed
        case (.inSync, .write): members.voters.count > 1 ? .nobody : .catalog
        case (.inSync, .read), (.primaryBackup, _): .catalog
        }
    }

    /// 5. Can an entry that its leader has lost go, as these members never had it? Elsewhere somebody may have been told
    /// that it counts.
    func mayDiscard(_ members: Membership, _ lacks: (MemberID) -> Bool) -> Bool {
        switch self {
        case .consensus: Quorum.isBlocked(members, lacks)
        case .inSync: members.voters.contains(where: lacks)
        case .primaryBackup: false  // its primary alone may have answered for it
        }
    }

    /// 6. What becomes of entries that the next leader lacks?
    public var fateOfTail: Fate {
        switch self {
        case .consensus, .inSync: .replaced  // nobody was told that they count
        case .primaryBackup: .quarantined  // they may have been acknowledged
        }
    }
}

enum Authority {
    /// The group itself, in its own log.
    case vote
    /// The system group's state.
    case catalog
}

public enum Fate: Sendable {
    case replaced
    /// Kept beside the log, counted, and replayed by whoever wants them. So the next leader is the one that lacks the least.
    case quarantined
}

enum Answer {
    case read
    case write
}

enum Confirmer {
    case nobody
    /// A majority of the group's own voters.
    case followers
    /// A majority of the system group's voters.
    case catalog
}
