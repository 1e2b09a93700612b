import Catalog
import Formats
import NodeCore
import Replication

/// A machine and the process on it, when there is one.
final class SimulatedNode {
    enum Power {
        /// The process runs, or is paused.
        case up
        /// The machine runs, the process does not: dials are refused.
        case down
        /// Nothing answers.
        case off
    }

    struct Peer {
        var link: SimulatedConnection?
        /// The peer's, as it said when the connection was made.
        var linkRun = RunMark.none
        var linkMember: MemberID?
        var linkedAt: Nanoseconds = 0
        var outbox = PeerOutbox(pieceBytes: nil)
        var assembler: FrameAssembler?
        /// The outbox waits for room on a narrow link.
        var isFlushDue = false
        var dialling = PeerDialling(dials: false)
        /// Number of the last dial; of an earlier one nothing counts any more.
        var dial: UInt64 = 0
        /// Heartbeats under way to this node or in its socket: when each arrives, and what it says.
        var beats: [(at: Nanoseconds, beat: Beat)] = []
        /// When the last one came.
        var heardAt: Nanoseconds = 0
    }

    let index: Int
    /// As the disk has it since the last start.
    var member: MemberID
    /// What an empty disk is formatted with.
    var founder: MemberID
    var disk: SimulatedDisk
    /// Counts starts and ends of processes: an event of an earlier life is void.
    var life = 0
    var power = Power.down
    var isPaused = false {
        didSet { self.wasPaused = self.wasPaused || self.isPaused }
    }
    private(set) var wasPaused = false
    /// Since when it has run without standing still.
    var awakeSince: Nanoseconds = 0
    /// Events that wait for a paused process.
    var deferred: [World.Event] = []
    /// It is no node of the cluster: not yet, or not any more. See `NodeChanges`.
    var isOutside = false
    /// It is to be let in under this name.
    var joinsAs: MemberID?
    /// Nobody counts on it, and it has ended by itself; or it is to be ended.
    var hasLeft = false
    var isGoing = false
    /// The copy of the register beside the journal, or of the file that it joined with.
    var register: NodeRegister?
    /// What the journal may hold at the next start.
    var expected = [DurableState()]
    var acknowledgements = Acknowledgements()
    var lastRun: Run = 0
    /// The last run whose number may be on the disk: a start may have died between the two copies of it.
    var begunRun: Run = 0

    /// Of its program.
    var version = WireCodec.highestVersion
    /// The cluster's version when its last process ended.
    var lastAgreedVersion: UInt16?

    // The clocks: what is added to the simulated time.
    var bootOffset: Nanoseconds = 0
    var wallOffset: Nanoseconds = 0
    /// The wall clock at its last tick.
    var lastAlive: WallTime?
    /// How much faster its clocks run, in parts of a million.
    var drift: Int64 = 0
    /// The same of the boot-time clock, if a time daemon slews that by more.
    var slew: Int64?

    // The process.
    var core: NodeCore?
    var run = RunMark.none
    var identity: NodeIdentity
    var journal: SimulatedJournal?
    var snapshots: SimulatedSnapshots?
    var peers: [Peer] = []
    var isTurnScheduled = false
    var startedAt: Nanoseconds = 0
    var hasBegun = false
    /// What its clock showed at the first input of this turn.
    var begunAt = Instant(nanoseconds: 0)
    var wakeAt: Instant?
    var lastTurn: Nanoseconds = 0
    var isSnapshotBusy = false
    var isStopping = false
    /// What its primary says to the others is held back.
    var heldLog: [(to: NodeID, message: PeerMessage)]?
    /// Except from this node.
    var heldLogReaches: NodeID?
    /// By their first sequence, the blocks that it forwarded: for a planted bug.
    var forwarded: [UInt64: [UInt8]] = [:]
    /// Under which it began to forward: for another one.
    var firstStream: Run?
    /// The core has found that it has to begin anew, after this run; on another disk, where it is lost.
    var beginsAnew: (after: Run, isLost: Bool)?
    /// The core has found that its disk went back with a majority's, and goes on with it.
    var restores: (Restoration, after: Run)?
    /// Up to this index of each group commits were checked in this life.
    var checkedCommit: [LogIndex] = [0, 0]
    var checkedMajority: [LogIndex] = [0, 0]
    /// Of each group that it leads, as of its last turn.
    var lastMembers: [LedMembers] = []
    var wasLeader = [false, false]
    var checkedApplied: [LogIndex] = [0, 0]

    // Faults under way.
    /// An earlier image of the disk, and what its journal may hold.
    var image: DiskImage?
    /// Files of its quarantine that were deleted or corrupted.
    var rottenTails: Set<String> = []
    /// The disk was wiped or put back: under whose name it must not go on. Nil once another disk is a voter in its place.
    var lostMember: MemberID?
    var isDamaged: Bool { self.lostMember != nil }
    /// All that its disk has held in the file of them: none may be missing in the end.
    var notedFacts = FactSet()
    /// Groups whose state here went wrong, as nobody has found out yet or set right.
    var wrongStates: [GroupID: WrongState] = [:]
    /// Snapshots of such a state that came to count, as nobody said what it is to be: the next start reads them back.
    var wrongFiles: [GroupID: WrongFile] = [:]
    /// Its journal has been hit by rot, and may still be damaged.
    var hasJournalRot = false
    /// Blocks of its journal that are what rot made of them, until they are written again. They may lie where nothing
    /// reads them yet.
    var rottenBlocks: [RottenBlock] = []
    /// Of the segments in which the last start found batches that rot had damaged.
    var damagedGenerations: [UInt64] = []
    /// Snapshots that the journal may name and whose files are gone: older marks name them again, since rot took the newest
    /// mark; or they were put aside, as a majority has another state there.
    var goneSnapshots: [GroupID: LogIndex] = [:]
    /// Files of a database have rotted on this disk, at some time.
    var hasPageRot = false
    /// Its journal was hit by one bad sector alone, since its journal was last without damage.
    var wasHitBySingleRot = false
    /// Small files that are what rot made of them, until they are written again.
    var rottenFiles: [RottenFile] = []
    /// It has forgotten others' runs by rot, and has not heard of them again.
    var hasForgottenRuns = false
    var diskExtra: Nanoseconds = 0
    /// Added to every sync of the journal.
    var slowSync: Nanoseconds = 0
    /// Counts the disk's sicknesses: the end of an earlier one ends no later one.
    var sicknesses = 0
    var isRetryArmed = false
    var lastJournalEvent: Nanoseconds = 0

    /// For how long its disk and its turns take.
    var diskRandom: Random
    var turnRandom: Random

    init(index: Int, cluster: ClusterID, member: MemberID, disk: SimulatedDisk, _ options: SimulationOptions) {
        self.diskRandom = options.generator(of: "disk \(index)")
        self.turnRandom = options.generator(of: "turns \(index)")
        self.index = index
        self.member = member
        self.founder = member
        self.identity = NodeIdentity(
            cluster: cluster, node: member.node, incarnation: member.incarnation, run: 0)
        self.disk = disk
    }

    var number: UInt32 { self.member.node.rawValue }
    var isRunning: Bool { self.power == .up }
    var isAwake: Bool { self.isRunning && !self.isPaused }
    var takesRequests: Bool { self.isAwake && !self.isStopping }

    func instant(at time: Nanoseconds) -> Instant {
        Instant(nanoseconds: Self.elapsed(time, drift: self.slew ?? self.drift) + self.bootOffset)
    }

    func wall(at time: Nanoseconds) -> WallTime {
        WallTime(nanoseconds: Self.elapsed(time, drift: self.drift) + self.wallOffset)
    }

    /// The time since the run began, as this machine counts it.
    private static func elapsed(_ time: Nanoseconds, drift: Int64) -> Nanoseconds {
        Nanoseconds(Int64(time) + Int64(time / 1000) * drift / 1000)
    }
}
