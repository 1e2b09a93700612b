package import Catalog
package import Formats
package import Replication

/// What a node's core needs to know of itself before its first event. Immutable for the life of a run.
package struct NodeConfiguration: Sendable {
    /// How many bytes of replies a session keeps for retries before it refuses commands whose reply may be large. Every
    /// replica holds these replies in memory and in its snapshots, until the origin says that it has had them.
    ///
    /// This value and the next shape the replicated state or its digest, so every node must have the same.
    package static let standardKeptReplyBytes = 32 << 20
    package static let standardSnapshotBlockBytes = 64 << 10

    package var cluster: ClusterID
    package var me: MemberID
    package var run: Run { self.history.last.run }
    /// The starts of this disk; the last is this one.
    package var history: RunHistory
    /// The highest version that this program knows (`NodeCore+Versions`).
    package var version = WireCodec.highestVersion
    /// The members of every group at the cluster's birth; where a group's log or snapshot says otherwise, that counts.
    package var founders: [MemberID]
    /// False if the node is known to have served: its empty disk is then no sign that the cluster is new.
    package var mayFound = true
    /// The cluster's nodes as this one last knew them; nil: as at its birth.
    package var register: NodeRegister?
    /// The contents of the file of peers' runs. They are marked incomplete if the file was missing or unreadable.
    package var peerRuns = PeerRuns()
    /// The contents of the file of open incidents. They are empty if the file was missing or unreadable.
    package var openIncidents = OpenIncidents()
    /// The entries that changes of primary have cut off, and that this node keeps in files.
    package var keptTails: [KeptTail] = []
    /// The contents of the restoration file, if there is one.
    package var restoration: Restoration?
    /// The contents of the landmarks file.
    package var landmarks = LandmarkTable()
    /// The wall clock at the start.
    package var wall = WallTime(nanoseconds: 0)
    /// When an earlier run was last known to serve.
    package var lastAlive: WallTime?
    package var clockRules = ClockRules()
    /// Seeds every random choice of the core (election timeouts).
    package var seed: UInt64
    /// How long a client's request is held before it is answered with an error.
    package var requestTimeout: Nanoseconds = .seconds(5)
    /// Bytes of log, in memory or in the journal, after which the leader proposes a checkpoint; more where the state is
    /// large.
    package var checkpointBytes = 64 << 20
    /// Bytes of log in memory that the spaces share (`LogLimit`). A log is shortened only by a snapshot, so without
    /// this limit, failing snapshots would exhaust the memory of all replicas together.
    package var maxLogBytes = 1 << 30
    /// The log of the system group, whose entries are few, has this limit. Beyond it, incident reports wait on their
    /// node.
    package var maxSystemLogBytes: Int { min(self.maxLogBytes, 64 << 20) }
    /// Bytes of a group's log that may wait in memory for a sick disk, but at most a quarter of the log's limit. From
    /// half of this, the replica stops writing its journal and drops applied entries, so that it can go on serving
    /// reads in bounded memory. Under `primary-backup` it stops at the limit instead.
    package var maxUnwrittenBytes = 64 << 20
    /// Bytes that a leader still proposes when its disk is full: a small part of the journal's reserve.
    package var maxLastBytes = 1 << 20
    /// What the journal holds at the start.
    package var journalBytes = 0
    /// See `standardKeptReplyBytes`. An origin normally stays far below this limit, because it holds back commands that
    /// may bring large replies (`OriginStream.maxReplyBytes`).
    package var maxKeptReplyBytes = Self.standardKeptReplyBytes
    /// The time after which the leader proposes a checkpoint, if anything has changed.
    package var checkpointInterval: Nanoseconds = .seconds(60)
    /// Bytes of state past which growing writes are refused.
    package var maxMemory = Int.max
    /// Bytes that a leader's unapplied writes may exceed a cache's limit by.
    package var maxOvershoot = 0
    /// Bytes of state past which nothing more is applied or read back: the process could not hold it.
    package var memoryCeiling = Int.max
    /// This many commands of this node's stream may wait for their outcome. The node keeps each one for a retry, and
    /// every replica keeps its reply, so this also bounds the number of small replies in a session. Further clients
    /// wait, and get `BUSY` after `requestTimeout`.
    package var maxOutstandingCommands = 131_072
    /// The same limit in bytes. It also bounds the commands that wait in a leader's queue, where all nodes' streams
    /// meet. The leader drops forwarded commands beyond it. That loses nothing, because their origin keeps them, and
    /// sends them again after about a second (`ReceivedStreams`).
    package var maxOutstandingBytes = 64 << 20
    /// Bytes of a command that enters the log. At worst it has an entry, and a frame between nodes, to itself: a frame has to
    /// hold it, and a segment of the usual size too.
    package var maxCommandBytes = 14 << 20
    /// Requests of this many bytes may wait for room, in all groups. Further ones are refused with `BUSY`, S3's
    /// `SlowDown` or a SQL error.
    package var maxQueuedBytes = 1 << 30
    /// Reads that may wait for an index.
    package var maxWaitingReads = 131_072
    /// Work of the state machine (about a nanosecond each) in one turn, but for the step that exceeds it.
    /// Much less than from one tick to the next: a loop whose turns take as long never looks at its sockets.
    package var maxTurnWork = 2 << 20
    /// Blocks of a snapshot handed to the disk and not yet written.
    package var maxSnapshotBlocksInFlight = 8
    /// Serialised in one turn: half a millisecond, which others wait for.
    package var snapshotBlockBytes = Self.standardSnapshotBlockBytes
    /// States are compared this often even if nothing is written, because memory can be corrupted all the same.
    package var comparisonInterval: Nanoseconds = .seconds(3600)

    /// Timeouts follow measured round trips up to this.
    package var maxRoundTrip: Nanoseconds = .seconds(2)

    /// After a start, elections need all voters for so long (`Replica.awaitAllVoters`).
    package var startGrace: Nanoseconds = .seconds(1)

    /// The system group's leader replaces a primary that it alone has not reached for so long, plus some round trips.
    package var primaryTimeout: Nanoseconds = .milliseconds(1500)

    /// A peer that is silent, or does not answer, is waited for at least so long.
    package var failoverAfter: Nanoseconds = 0
    /// Bytes of snapshots, chunks and clones that go from one node to another in a second.
    package var maxRebuildRate: Int?
    /// The same on all nodes. With 0 this one neither takes nor grants a `ReadLease`.
    package var leaseLength: Nanoseconds = 0

    /// After so long a spare takes a lost node's place; nil: nobody does.
    package var replaceAfter: Nanoseconds?

    package var zone = Zone.unnamed
    /// Nil: this node neither reports its site nor balances.
    package var balance: BalanceRules?

    /// The strategy of the space `default` at the cluster's birth. It is the same on all nodes.
    package var strategy = Strategy.consensus
    /// The lag that `default` is allowed at the cluster's birth, if its strategy allows any.
    package var maxLag = MaxLag()

    /// Makes the empty state of a space's group.
    package var makeMachine: @Sendable (SpaceKind, GroupID) -> any StateMachine
    /// The same for a cache's shard, with its slots.
    package var makeShard: (@Sendable (Range<Int>) -> any StateMachine)?
    /// False where `default` is a library user's state machine, which stays on every node.
    package var mayPlaceDefault = false

    package init(
        cluster: ClusterID, me: MemberID, history: RunHistory, founders: [MemberID], seed: UInt64,
        makeMachine: @escaping @Sendable (SpaceKind, GroupID) -> any StateMachine
    ) {
        self.cluster = cluster
        self.me = me
        self.history = history
        self.founders = founders
        self.seed = seed
        self.makeMachine = makeMachine
    }
}

/// Names a client's connection for as long as the process lives. 0 is the node itself.
package typealias ClientID = UInt64

package enum RequestKind: UInt8, Sendable {
    /// Changes nothing; answered from an applied state no older than the request.
    case read = 1
    /// Enters the log.
    case write = 2
    /// Answered when other nodes hold the client's earlier writes (WAIT). Nothing of the client goes on meanwhile.
    case wait = 3
}
