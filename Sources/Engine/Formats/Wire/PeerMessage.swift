public import Replication

/// Everything that travels on the data connection between two nodes.
public enum PeerMessage: Sendable, Equatable {
    case replica(Message)
    case forward(Forward)
    /// The answer to a block without commands that begins at `asked`: the group's leader has the run's commands up to
    /// `through`.
    case forwarded(group: GroupID, run: Run, asked: UInt64, through: UInt64)
    case snapshot(SnapshotPiece)
    case snapshotReply(SnapshotReply)
    /// Asks the group's leader for a time entry: a reader's clock is past a key's expiry, the state's time is not.
    case advanceTime(group: GroupID)
    /// Asks how many other nodes hold an entry durably, and answers (the Redis command WAIT).
    case copies(group: GroupID, index: LogIndex, ticket: UInt64)
    case copiesReply(ticket: UInt64, count: UInt32)
    /// Asks the group's leader to hand over; 0 leaves the choice to it.
    case transfer(group: GroupID, to: NodeID)
    /// What the sender remembers of everyone's runs, durably: the receiver's own among them.
    case runs(PeerRuns)
    /// Asks for bytes of the file of the snapshot at this index, to rebuild one's own, and answers; without bytes where
    /// there is no such file, or it ends before.
    case snapshotBlocksWanted(group: GroupID, index: LogIndex, offset: UInt64)
    case snapshotBlocks(group: GroupID, index: LogIndex, offset: UInt64, bytes: [UInt8])
    /// Asks the group's leader for a snapshot at or after this index: the sender has lost its state.
    case snapshotWanted(group: GroupID, atLeast: LogIndex)
    /// Asks the group's leader for a new checkpoint: the sender's newest snapshot is bad, and nobody has another copy.
    case checkpointWanted(group: GroupID)
    /// The group's leader refuses clients' writes.
    case writesRefused(group: GroupID, term: Term, WriteObstacle)
    /// The sender holds this run of a node for lost, or no more.
    case suspicion(of: NodeID, run: Run, isLost: Bool)
    /// What the sender knows to be committed contradicts the log of the group's leader in this term, the receiver; or the sender
    /// leads, and a majority has its log.
    case contradiction(group: GroupID, term: Term)
    /// Of a space that is on some of the nodes.
    case guest(GuestMessage)
    /// Between a replica that copies its group and its peers.
    case copy(CopyMessage)
    /// A file of the quarantine on its way to another node.
    case quarantine(TailTransfer)
    /// Who is connected to the floating address. The core has no part in it.
    case clients(ClientReport)
    /// Exchanged when a disk turns out to be an older copy of itself.
    case logReport(LogReport)
    /// Whether two nodes' disks are of one history.
    case history(HistoryMessage)
    /// What the sender's state at a checkpoint is, for everyone to compare with theirs.
    case stateDigest(StateDigest)
    /// Does your core answer? It does so at once, with what its heartbeat says.
    case question(UInt64)
    case answer(UInt64, Beat)
    /// The cluster's nodes (`NodeRegister`, encoded) and the members of the system group, with that entry's index, as far as the
    /// sender knows. Said before its `runs`, where the nodes are not those of the cluster's birth.
    case nodes([UInt8], system: Membership, index: LogIndex)
    /// Asks for what the receiver tells operators of itself, and answers with that JSON. The core has no part in it.
    case reportWanted(ticket: UInt64)
    /// Ticket 0 is never asked for, and marks padding.
    case report(ticket: UInt64, json: [UInt8])

    /// An append that tells what is committed, or asks who still follows.
    public var hasNoEntries: Bool {
        if case .replica(let message) = self, case .append(let append) = message.body {
            append.entries.isEmpty
        } else {
            false
        }
    }
}

/// Why a leader takes no writes of clients.
public enum WriteObstacle: UInt8, Sendable {
    /// There is no room for more log until a snapshot is written.
    case log = 1
    /// The disks of so many nodes are full, or refuse, that nothing can be committed.
    case disks = 2
}

/// A stretch of one origin run's stream into one group, on its way to the leader.
public struct Forward: Sendable, Equatable {
    public var group: GroupID
    public var block: OriginBlock

    public init(group: GroupID, block: OriginBlock) {
        self.group = group
        self.block = block
    }
}

/// Commands of one origin run with consecutive sequences: the unit in which commands are forwarded, put into an entry,
/// retried and applied exactly once.
public struct OriginBlock: Sendable, Equatable {
    public var origin: NodeID
    public var run: Run
    public var firstSequence: UInt64
    /// The origin has had the replies of all sequences below this one.
    public var lowestUnanswered: UInt64
    public var count: UInt32
    /// `count` times: u32 length, command.
    public var commands: [UInt8]

    public init(
        origin: NodeID, run: Run, firstSequence: UInt64, lowestUnanswered: UInt64, count: UInt32, commands: [UInt8]
    ) {
        self.origin = origin
        self.run = run
        self.firstSequence = firstSequence
        self.lowestUnanswered = lowestUnanswered
        self.count = count
        self.commands = commands
    }
}

/// A stretch of a snapshot file on its way to a replica that needs what the log no longer has.
public struct SnapshotPiece: Sendable, Equatable {
    public var group: GroupID
    /// The sending leader's term.
    public var term: Term
    public var mark: SnapshotMark
    /// At the sender.
    public var standing: SnapshotStanding
    /// Size of the whole file in bytes.
    public var size: UInt64
    public var offset: UInt64
    public var bytes: [UInt8]

    public init(
        group: GroupID, term: Term, mark: SnapshotMark, standing: SnapshotStanding, size: UInt64, offset: UInt64,
        bytes: [UInt8]
    ) {
        self.group = group
        self.term = term
        self.mark = mark
        self.standing = standing
        self.size = size
        self.offset = offset
        self.bytes = bytes
    }
}

public struct SnapshotReply: Sendable, Equatable {
    public enum Verdict: UInt8, Sendable {
        /// Go on at `nextOffset`.
        case more = 1
        /// The state is installed.
        case installed = 2
        /// The bytes did not add up: start again.
        case damaged = 3
    }

    public var group: GroupID
    public var index: LogIndex
    public var nextOffset: UInt64
    public var verdict: Verdict

    public init(group: GroupID, index: LogIndex, nextOffset: UInt64, verdict: Verdict) {
        self.group = group
        self.index = index
        self.nextOffset = nextOffset
        self.verdict = verdict
    }
}
