import Catalog
import DequeModule
import Formats
import PageStore
import Replication

/// One node's member of a group: its replica, its state, and what waits on either.
final class Group: Entrance {
    /// Of its space; nil: the system's.
    let kind: SpaceKind?
    var replica: Replica
    /// What the replica wants done, gathered over a turn.
    var effects = Effects()
    /// Both nil where it is on all nodes.
    private(set) var host: Host?
    private(set) var placement: SpacePlacement?
    /// What each turn asks of the placement: nothing is to move; this copy is to go.
    private(set) var (isPlacementSettled, isLeaving) = (true, false)
    var drainingSince: Instant?
    var sessions = SessionTable()
    var appliedIndex: LogIndex = 0
    /// How far a bucket had applied at its last turn; nil if it had no state to show.
    var shownIndex: LogIndex?
    let isBucket: Bool
    var appliedTime = WallTime(nanoseconds: 0)
    /// The present, as the state will have it with the next entry.
    var clock = StateClock()
    /// Up to here what concerns this node's clients was said.
    var noticedIndex: LogIndex = 0
    /// Some of the commands of the entry after `appliedIndex` are applied, or part of one: nobody looks at the state.
    var isMidEntry = false
    /// The replica's, as it was when the group was last looked at in a turn.
    var deadline: Instant? {
        didSet { if self.deadline != oldValue { self.agenda?.retime(self) } }
    }
    /// Its place among those of the agenda that have one.
    var timedAt: Int?
    /// Its node's, while it is open.
    unowned var agenda: Agenda?
    /// `isQuiet` at the first tick after its last part in a turn.
    var wasQuiet = false
    /// It then led a state that changes with time.
    var awaitsTime = false
    /// Bytes of its state, and of a space's log, at the last tick.
    var countedMemory = 0
    var countedLog = 0
    /// From `memoryUse`, at the last tick.
    var countedPinned = 0
    var evicts = false
    /// The last tick before its last part in a turn: what ticks ask of every group changes in turns alone.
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

    /// The latest that this run has known, for the ledger.
    var leaders: [(leader: NodeID, term: Term)] = []
    static let maxLeaders = 8
    /// Role and leader as last told to the shell.
    var announced: (role: Role, term: Term, leader: NodeID?)?
    /// Last index that this leader proposed and whose own write is not yet durable.
    var proposedIndex: LogIndex = 0
    var persistedIndex: LogIndex = 0
    var wantsTime = false
    var lastTimeIndex: LogIndex = 0
    /// The last entry with a client's or a run's doing in it, to know whether a checkpoint has anything new.
    var lastEffectiveIndex: LogIndex = 0
    var checkpoint = Checkpointer()
    var incoming: IncomingSnapshot?
    /// The copy that this replica is making, and those that its peers are making.
    var copying: IncomingCopy?
    var lent = LentCopies()
    var brake = WriteBrake()
    /// Its snapshot file is bad, and something is done about it.
    var healing: SnapshotHealing? {
        didSet { self.replica.isReluctant = self.isRebuildingState }
    }
    /// Entries of its log are missing, and something is done about it.
    var holes: HoleRepair?
    /// What is known of the states at the last checkpoints, here and elsewhere.
    var digests = DigestTable()
    /// Its state differs from the others'.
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
    /// As its leader in this term: who has committed entries that are not this log's.
    var contradicting: (term: Term, members: Set<MemberID>) = (0, [])
    var landmarks = Landmarks()
    /// When this replica last said what its state is at checkpoints that nobody confirmed.
    var toldDigestsAt = Instant(nanoseconds: 0)
    /// Checkpoints up to here are not judged any more.
    var settledIndex: LogIndex = 0
    /// How often the state was made anew since a checkpoint was confirmed.
    var rebuilds = 0
    /// When the state was last as a majority has it: the beginning of the last checkpoint that was confirmed.
    var confirmedAt = Instant(nanoseconds: 0)
    var backoff = TransferBackoff()
    var probation = Probation()
    var outgoing: [OutgoingSnapshot] = []
    /// Entries that the leader lacks, on their way to a file.
    var tail: TailKeeping?
    /// The last entry that ended this node's stream.
    var streamsEndedAt: LogIndex = 0
    /// At a primary.
    var setRequest: SetRequest?
    var setPenalties: [SetPenalty] = []
    /// Since when writes are held for a change of strategy, and until when that is left alone.
    var conversion = (heldSince: Instant(nanoseconds: 0), pausedUntil: Instant(nanoseconds: 0))
    /// Peers that need a snapshot while there is none to send, and when to look again; the soonest first.
    var withheld: [(member: MemberID, until: Instant)] = []
    /// Suspicions told to the replica and not yet taken back: the run that was suspected, and the group's term then.
    var suspected: [(node: NodeID, run: Run, term: Term)] = []

    /// Those that committed memberships named and that are not retired; and the last one that was looked at.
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

    /// A space that was on all nodes is placed. This node's clients stay with its copy.
    func beginHosting() {
        let host = Host()
        (host.isBesideGuest, host.backlog) = (false, Backlog(after: self.appliedIndex + (self.isMidEntry ? 1 : 0)))
        self.host = host
    }

    /// This copy is to go, and takes no new SQL sessions.
    var isDraining: Bool { self.isLeaving && !self.isLeader }

    override var copy: Group? { self }
    /// Whether this node's clients are answered from it.
    var hasClients: Bool { !(self.host?.isBesideGuest ?? false) }
    var isLeader: Bool { self.replica.role == .leader }
    var isSupervised: Bool { self.kind?.rules.isSupervised == true }
    /// It knows a commit of the present term, and so all earlier ones.
    var isCurrent: Bool {
        self.replica.leader != nil && self.replica.term(at: self.replica.commitIndex) == self.replica.term
    }
    /// There is an applied state to serve from: none is being read back, none is lost, and it is neither in doubt nor halted.
    var hasState: Bool {
        self.incoming?.machine == nil && !(self.healing?.lacksState ?? false) && self.divergence == nil
            && self.halt == nil
    }
    /// How far the log may be applied; nil: not at all. A state that is made anew is not served from, so it goes no
    /// further than the checkpoint that tells whether it is right: what follows has replies that clients wait for.
    var applyLimit: LogIndex? {
        guard self.incoming?.machine == nil, !(self.healing?.lacksState ?? false) else { return nil }
        guard let divergence = self.divergence else { return .max }
        return divergence.stage == .replaying ? divergence.index : nil
    }
    /// Nothing is under way: no request, no entry, no snapshot, no repair.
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
    /// Of a placed space, and there is nobody to hand over to.
    var isOnlyCopy: Bool { self.host != nil && self.replica.membership.voters.count == 1 }
    /// A state, and a log without holes.
    var isSound: Bool { self.hasState && self.replica.isWhole }
    /// Sound, or only halted. Every way out of a halt needs a leader, and there may be no other.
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
    /// It is for a state with bad pages, which is served from until all of it is there.
    var replacesState = false
    /// A stretch is with the disk.
    var isStaging = false
    /// All bytes are here; the state is being read into `machine`.
    var machine: (any StateMachine)?
    /// Tells this reading from another one, even of the same file.
    var loadNumber: UInt64 = 0
    var sessions: SessionTable?
    /// Of them, as far as they are read.
    var sessionBytes: [UInt8] = []
    /// Of blocks read into them.
    var loadedBytes = 0
    var lastHeard: Instant
    /// Where the state comes from, as its sender knows it.
    var standing: SnapshotStanding
}
