/// Settings of a replica. Times are lengths; all limits are a replica's or a peer's own.
public struct ReplicaConfiguration: Sendable {
    public var group: GroupID
    /// Until the catalog says otherwise (`Replica.configure`).
    public var strategy = Strategy.consensus
    public var me: MemberID
    public var hashKey: HashKey
    public var seed: UInt64
    /// While no trusted leader is known, a candidacy begins after a time drawn from [this, twice this).
    public var electionTimeout: Nanoseconds = .milliseconds(300)
    /// A peer that leaves appends without an answer for this long is asked whether it has them.
    public var resendAfter: Nanoseconds = .seconds(1)
    /// How long a candidate's request waits for this replica to come to suspect the leader too.
    public var heldVote: Nanoseconds = .milliseconds(100)
    public var maxInflightAppends = 256
    public var maxInflightBytes = 8 << 20
    public var maxAppendBytes = 1 << 20
    /// Entries that are agreed already go to a peer only by `sendBacklog`.
    package var pacesBacklog = false
    /// A leader may have 64 MiB of entries that are not committed yet. A node lowers this to a quarter of `maxLogBytes`
    /// if that is less. Further proposals are refused as `full`, and their commands wait until entries commit.
    public var maxUncommittedBytes = 64 << 20
    /// A replica whose disk is sick keeps up to 64 MiB of entries that wait for that disk. A node lowers this to a
    /// quarter of `maxLogBytes` if that is less.
    ///
    /// From half of the limit the replica detaches from its journal, and continues in memory only, so that its node
    /// still serves reads (decision 0013). Under `primary-backup` it cannot detach (see `mayDetach`). It drops further
    /// entries at the limit, and its clients' reads fail with `NOQUORUM`.
    public var maxMemoryBytes = 64 << 20
    /// A leader whose disk is full still proposes up to so many bytes.
    public var maxLastBytes = 1 << 20
    /// Beyond so many bytes of log in memory (`Log.memoryBytes`), only the few small entries are taken in that lead to a
    /// snapshot (`Replica+Room`).
    public var maxLogBytes = 1 << 30
    /// This member may have had a copy before, and deleted it with all its votes and entries. The floor is an entry that was
    /// committed after that copy had left the group. Until the new log has reached it, the replica does not stand, votes as if
    /// it had that entry, and follows no leader of an earlier term. Otherwise:
    ///
    /// 1. A, B and C found a group. It moves to D, E and F; A and B delete their copies. C is away.
    /// 2. A is to have a copy again, and begins with an empty log.
    /// 3. C comes back. By its log it needs the vote of A alone, and would lead beside D.
    package var floor = LogPosition()
    /// The same on all replicas. With 0 this one neither takes nor grants a lease.
    package var leaseLength: Nanoseconds = 0
    /// An earlier process may have given a `LeasePromise` that lasts until then.
    package var promisedUntil = Instant(nanoseconds: 0)

    public init(group: GroupID, me: MemberID, hashKey: HashKey, seed: UInt64) {
        self.group = group
        self.me = me
        self.hashKey = hashKey
        self.seed = seed
    }
}

/// What a replica starts from.
public struct RestoredReplica: Sendable {
    public var hardState: HardState
    public var snapshot: SnapshotMark?
    /// By index, from the snapshot on; with the holes contiguous.
    public var entries: [Entry]
    /// Members where neither the snapshot nor an entry says otherwise.
    public var membership: Membership
    /// By index. The last entry's term is known, be it a hole.
    public var holes: [Hole]

    public init(
        hardState: HardState, snapshot: SnapshotMark?, entries: [Entry], membership: Membership, holes: [Hole] = []
    ) {
        self.hardState = hardState
        self.snapshot = snapshot
        self.entries = entries
        self.membership = membership
        self.holes = holes
    }
}
