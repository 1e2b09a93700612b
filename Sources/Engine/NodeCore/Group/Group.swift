import Catalog
import DequeModule
import Formats
import PageStore
import Replication

/// One node's member of a group: its replica, its state, and what waits on either.
final class Group: Entrance {
    /// The kind of the group's space, or nil for the system group.
    let kind: SpaceKind?
    var replica: Replica
    /// What the replica wants done, gathered over a turn.
    var effects = Effects()
    /// `host` and `placement` are both nil if the space is on all nodes.
    private(set) var host: Host?
    private(set) var placement: SpacePlacement?
    /// Cached from the placement, because every turn asks: whether no copy is to move, and whether this copy is to go.
    private(set) var isPlacementSettled = true
    private(set) var isLeaving = false
    var drainingSince: Instant?
    var sessions = SessionTable()
    var appliedIndex: LogIndex = 0
    /// How far a bucket had applied at its last turn; nil if it had no state to show.
    var shownIndex: LogIndex?
    let isBucket: Bool
    var appliedTime = WallTime(nanoseconds: 0)
    /// The present, as the state will have it with the next entry.
    var clock = StateClock()
    /// The notices of all entries up to here have been given to this node's clients, and a replay does not repeat them.
    var noticedIndex: LogIndex = 0
    /// The entry after `appliedIndex` is partly applied. The state then matches no index, and must not be read.
    var isMidEntry = false
    /// The replica's deadline, as of the group's last turn.
    var deadline: Instant? {
        didSet { if self.deadline != oldValue { self.agenda?.retime(self) } }
    }
    /// The group's position among the agenda's groups that have a deadline.
    var timedAt: Int?
    /// The node's agenda, while the group is open.
    unowned var agenda: Agenda?
    /// `isQuiet` at the first tick after its last part in a turn.
    var wasQuiet = false
    /// At that tick, this node led the group, and its state was one that changes with time.
    var awaitsTime = false
    /// Bytes of its state, and of a space's log, at the last tick.
    var countedMemory = 0
    var countedLog = 0
    /// From `memoryUse`, at the last tick.
    var countedPinned = 0
    var evicts = false
    /// The last tick before the group's last turn. What ticks ask of a group changes only in its turns.
    var advancedAfter: UInt64 = 0

    /// Blocks of all origins to go into the next entry, while this node leads.
    var queue: Deque<OriginBlock> = []
    var queuedBytes = 0
    var pendingMemory = PendingMemory()
    /// The queue is held back for lack of memory.
    var awaitsRoom = false
    /// What has come of other nodes' streams while this node leads.
    var received = ReceivedStreams()
    /// Runs that asked for their session while this node leads.
    var sessionsAsked: [(NodeID, Run)] = []

    /// The latest leaders that this run has known, for the ledger.
    var leaders: [(leader: NodeID, term: Term)] = []
    static let maxLeaders = 8
    /// Role and leader as last told to the shell.
    var announced: (role: Role, term: Term, leader: NodeID?)?
    /// The last index of commands that this leader has proposed. `proposeQueued` compares it with `persistedIndex`.
    var proposedIndex: LogIndex = 0
    var persistedIndex: LogIndex = 0
    var wantsTime = false
    var lastTimeIndex: LogIndex = 0
    /// The last entry that may have changed the state or its sessions. It tells whether a checkpoint would have
    /// anything new.
    var lastEffectiveIndex: LogIndex = 0
    var checkpoint = Checkpointer()
    var incoming: IncomingSnapshot?
    /// The copy that this replica is making, and those that its peers are making.
    var copying: IncomingCopy?
    var lent = LentCopies()
    var brake = WriteBrake()
    /// The repair under way, if the snapshot file is bad.
    var healing: SnapshotHealing? {
        didSet { self.replica.isReluctant = self.isRebuildingState }
    }
    /// The repair under way, if entries of the log are missing.
    var holes: HoleRepair?
    /// What is known of the states at the last checkpoints, here and elsewhere.
    var digests = DigestTable()
    /// Set while the state differs from the other replicas', or may differ.
    var divergence: Divergence? {
        didSet { self.replica.isReluctant = self.isRebuildingState }
    }
    var replay = ReplayWatch() {
        didSet { self.replica.isReluctant = self.isRebuildingState }
    }
    /// Nil if crashes are not contained.
    var crashGuard: ReplicaGuard?
    var halt: Halt? {
        didSet {
            self.replica.isReluctant = self.isRebuildingState
            self.replica.isHalted = self.halt != nil
        }
    }
    /// The members that have committed entries which this log lacks, as this node found while leading that term.
    var contradicting: (term: Term, members: Set<MemberID>) = (0, [])
    var landmarks = Landmarks()
    /// When this replica last said what its state is at checkpoints that nobody confirmed.
    var toldDigestsAt = Instant(nanoseconds: 0)
    /// Checkpoints up to here are not judged any more.
    var settledIndex: LogIndex = 0
    /// How often the state was made anew since a checkpoint was confirmed.
    var rebuilds = 0
    /// When the state was last known to be the majority's: the beginning of the last confirmed checkpoint.
    var confirmedAt = Instant(nanoseconds: 0)
    var backoff = TransferBackoff()
    var probation = Probation()
    var outgoing: [OutgoingSnapshot] = []
    /// Entries that the leader lacks, on their way to a file.
    var tail: TailKeeping?
    /// The last entry that ended this node's stream.
    var streamsEndedAt: LogIndex = 0
    /// Only at a primary: its request to change the in-sync set.
    var setRequest: SetRequest?
    var setPenalties: [SetPenalty] = []
    /// Since when writes are held for a change of strategy, and until when that is left alone.
    var conversion = (heldSince: Instant(nanoseconds: 0), pausedUntil: Instant(nanoseconds: 0))
    /// Peers that need a snapshot while there is none to send, and when to look again; the soonest first.
    var withheld: [(member: MemberID, until: Instant)] = []
    /// Suspicions told to the replica and not yet taken back: the run that was suspected, and the group's term then.
    var suspected: [(node: NodeID, run: Run, term: Term)] = []

    /// The members that committed memberships have named and that are not retired. `checkedMembership` is the last
    /// membership that was examined for them.
    var namedMembers: Set<MemberID> = []
    var checkedMembership: Membership?

    init(
        id: GroupID, kind: SpaceKind?, replica: consuming Replica, machine: any StateMachine, origin: OriginStream
    ) {
        self.kind = kind
        self.isBucket = kind?.rules.isBucket == true
        self.replica = replica
        super.init(id: id, machine: machine, origin: origin)
    }

    func follow(_ placement: SpacePlacement) {
        guard placement != self.placement else { return }
        self.placement = placement
        self.host = self.host ?? Host()
        self.isPlacementSettled = placement.isSettled
        self.isLeaving = placement.isLeaving(self.origin.node)
        self.isDue = true
    }

    /// Notes that a space that was on all nodes now has a placement. This node's clients stay with its copy.
    func beginHosting() {
        let host = Host()
        host.isBesideGuest = false
        // Notices of an entry that is partly applied have been given already, and are not in the backlog.
        host.backlog = Backlog(after: self.appliedIndex + (self.isMidEntry ? 1 : 0))
        self.host = host
    }

    /// This copy is to go, and takes no new SQL sessions.
    var isDraining: Bool { self.isLeaving && !self.isLeader }

    override var copy: Group? { self }
    /// Whether this node's clients are answered from it.
    var hasClients: Bool { !(self.host?.isBesideGuest ?? false) }
    var isLeader: Bool { self.replica.role == .leader }
    var isSupervised: Bool { self.kind?.rules.isSupervised == true }
    /// Whether the replica knows a commit of the present term, and so all earlier commits.
    var isCurrent: Bool {
        self.replica.leader != nil && self.replica.term(at: self.replica.commitIndex) == self.replica.term
    }
    /// There is an applied state to serve from: none is being read back, none is lost, and it is neither in doubt nor halted.
    var hasState: Bool {
        self.incoming?.machine == nil && !(self.healing?.lacksState ?? false) && self.divergence == nil
            && self.halt == nil
    }
    /// How far the log may be applied, or nil if not at all. A state that is being rebuilt stops at the checkpoint that
    /// shows whether it is right. Later entries have replies that clients wait for, and those must not come from a
    /// state in doubt.
    var applyLimit: LogIndex? {
        // Entries must not be applied to a state that is about to be replaced, or to the empty one that stands in for a
        // lost state.
        guard self.incoming?.machine == nil, !(self.healing?.lacksState ?? false) else { return nil }
        guard let divergence = self.divergence else { return .max }
        return divergence.stage == .replaying ? divergence.index : nil
    }
    /// Nothing is under way: no request, no entry, no snapshot, no repair.
    /// Most ticks skip a quiet group, so whatever needs a timeout or a retry must be listed here.
    var isQuiet: Bool {
        self.origin.isEmpty && self.reads.count == 0 && self.queue.isEmpty && !self.wantsTime
            && (self.clock.isSet || self.sessionsAsked.isEmpty)
            && self.appliedIndex == self.replica.lastIndex && self.servedBy != nil
            && self.checkpoint.running == nil && self.checkpoint.pending.isEmpty && self.bound.failures == 0
            && self.bound.closedAt == nil
            && self.incoming == nil && self.outgoing.isEmpty && self.withheld.isEmpty
            && self.copying == nil && self.lent.isIdle && !self.brake.isEngaged
            && self.healing == nil && self.holes == nil && self.divergence == nil && self.isPlacementSettled
            && !self.hasBadPages && self.crashGuard?.needsReadIndex != true
    }
    var newestSnapshot: LendableSnapshot? {
        guard let mark = self.checkpoint.durable else { return nil }
        let size = self.paged?.size ?? self.checkpoint.durableSize
        return LendableSnapshot(mark: mark, standing: self.checkpoint.standing, size: UInt64(size))
    }
    /// The snapshots whose files peers need.
    var wantedSnapshots: [LogIndex] { self.outgoing.map(\.mark.index) + self.lent.keptSnapshots }
    /// Some pages of its state cannot be read from the disk. All else is served, and the log applied.
    var hasBadPages: Bool { self.paged?.stored?.isDamaged ?? false }
    /// Bytes of memory that a checkpoint would let go, beyond those of the last one.
    var bytesSinceCheckpoint: Int { max(self.checkpoint.bytesSince, self.paged?.grownBytes ?? 0) }
    /// Whether this is a placed space's only voter, so that there is nobody to hand over to.
    var isOnlyCopy: Bool { self.host != nil && self.replica.membership.voters.count == 1 }
    /// Whether the replica has a state, and a log without holes.
    var isSound: Bool { self.hasState && self.replica.isWhole }
    /// Whether the replica is sound, or merely halted. A halted one may lead because every way out of a halt needs a
    /// leader, and there may be no other.
    var canLead: Bool { self.isSound || self.halt != nil && self.replica.isWhole }

    /// A detached replica keeps only the entries that have to follow a snapshot under way into the journal.
    func forgetAppliedEntries() {
        let firstPending = self.checkpoint.pending.first?.mark.index ?? .max
        let needed = min(self.appliedIndex, self.checkpoint.running?.index ?? .max, firstPending)
        self.replica.forget(through: max(needed, 1) - 1)
    }
}

/// A snapshot on its way from the leader.
struct IncomingSnapshot {
    var mark: SnapshotMark
    var from: MemberID
    var term: Term
    var nextOffset: UInt64 = 0
    /// Of the last piece that went to the disk.
    var lastOffset: UInt64 = 0
    var size: UInt64
    /// The snapshot replaces a state with bad pages, which goes on serving until the whole snapshot has arrived.
    var replacesState = false
    /// A piece is being written to the disk.
    var isStaging = false
    /// All bytes are here; the state is being read into `machine`.
    var machine: (any StateMachine)?
    /// Tells this reading from another one, even of the same file.
    var loadNumber: UInt64 = 0
    var sessions: SessionTable?
    /// The bytes of the sessions that have been read so far.
    var sessionBytes: [UInt8] = []
    /// The bytes of all blocks that have been loaded so far.
    var loadedBytes = 0
    var lastHeard: Instant
    /// Where the state comes from, as its sender knows it.
    var standing: SnapshotStanding
}
