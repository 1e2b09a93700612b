package import Formats
package import PageStore
package import Replication

/// What the core wants done: the outbox that all its parts share. The shell empties it after each turn.
package final class NodeEffects {
    /// To be sent in this order.
    package var messages: [(to: NodeID, message: PeerMessage)] = []
    /// To be written as one batch or as part of one; completed by `NodeCore.journalCompleted(journalTicket)`.
    package var records: [JournalRecord] = []
    /// Ticket of `records`; 0 where there are none.
    package var journalTicket: UInt64 = 0
    /// Whether `records` must begin a new segment. They may be empty then.
    package var beginsSegment = false
    /// All replies of the turn, one after the other.
    package var replyBytes: [UInt8] = []
    package var replies: [Reply] = []
    package var snapshots: [SnapshotRequest] = []
    /// Large states that nothing uses any more. Freeing one takes long, so the shell does that on another thread.
    package var retiredStates: [any StateMachine] = []
    /// The journal durably names a newer snapshot of the group: files of older ones may go, and not before.
    ///
    /// 1. The journal names the snapshot at 50. The one at 100 is finished; its mark waits behind a slow sync.
    /// 2. The one at 150 is finished too. Were all but the newest two files removed now, 50 would be gone.
    /// 3. The power goes before the marks are durable: the journal names 50, and nobody can read it.
    ///
    /// The snapshots in `keeping` stay, because they are being sent to peers.
    package var obsoleteSnapshots: [(group: GroupID, below: LogIndex, keeping: [LogIndex])] = []
    /// To take the place of the file `peer.runs`; answered by `DiskProof.peerRunsDurable(version)`, or `peerRunsFailed`.
    package var peerRuns: (bytes: [UInt8], version: UInt64)?
    /// Small files to be written anew from what the shell has in memory. Each is answered by
    /// `RotRepairer.fileRewritten`.
    package var rewrites: [NodeFile] = []
    /// To take the place of the file of open incidents; answered by `IncidentReporter.openIncidentsDurable(number)`, or
    /// `openIncidentsFailed`. Nothing waits for it but the ledger.
    package var openIncidents: (bytes: [UInt8], number: UInt64)?
    /// To take the place of the file `landmarks`. Nothing waits for it, and it need not be durable.
    package var landmarks: [UInt8]?
    /// `NodeCore.register` has changed. The shell takes the peers' addresses from it, and saves it beside the journal.
    package var hasNewRegister = false
    package var events: [NodeEvent] = []
    /// There is more to do: run another turn at once.
    package var wantsTurn = false
    /// The coverage marks that this run has reached.
    package internal(set) var marks = CoverageMarks()

    package init() {}

    package func removeAll() {
        self.messages.empty()
        self.records.empty()
        self.journalTicket = 0
        self.beginsSegment = false
        self.rewrites.empty()
        self.replyBytes.empty()
        self.replies.empty()
        self.snapshots.empty()
        self.retiredStates.empty()
        self.obsoleteSnapshots.empty()
        self.peerRuns = nil
        self.openIncidents = nil
        self.landmarks = nil
        self.hasNewRegister = false
        self.events.empty()
        self.wantsTurn = false
    }
}

/// One client's reply: a range of `NodeEffects.replyBytes`, empty where no state machine answered.
package struct Reply: Sendable, BitwiseCopyable {
    package var client: ClientID
    package var offset: Int
    package var count: Int
    package var outcome: Outcome

    /// What became of the request. Each server words it for its clients.
    package enum Outcome: Equatable, Sendable, BitwiseCopyable {
        /// The state machine answered.
        case answered
        /// Nothing was written: no leader could be reached in time.
        case notWritten
        /// The write may or may not take effect: its outcome did not arrive in time.
        case unknown
        /// No majority confirmed the read in time.
        case notRead
        /// The read needs a later time than the log has, and no entry can be written to advance it
        /// (`Refusal.disksFull`).
        case noTime
        /// The answer to a wait: this many other nodes hold the client's earlier writes.
        case copies(Int)
        /// The client's queued request has left the queue, and its reply will follow.
        case admitted
        /// The client's queued request is refused. This may overtake the replies to its earlier requests.
        case refused(Refusal)
        /// Not a reply, but a notice from the group's state machine (`Call.notices`). The client is the sender of the
        /// command that caused it, or 0 if that is no client of this node.
        case notice(GroupID)
    }
}

/// What the shell writes to its log.
package enum NodeEvent: Sendable {
    case roleChanged(GroupID, Role, Term, leader: NodeID?)
    case suspected(NodeID, SuspicionCause)
    case trusted(NodeID)
    case checkpointBegun(GroupID, LogIndex)
    case checkpointDone(GroupID, LogIndex)
    case snapshotSent(GroupID, LogIndex, to: NodeID)
    case snapshotInstalled(GroupID, LogIndex)
    /// Another state has taken the place of the group's. It knows nothing of this node's clients and what they wait for.
    /// `hasSkipped`: it has entries that this node never applied, and what they had to say to clients (`Call.notices`) is lost.
    case stateReplaced(GroupID, hasSkipped: Bool)
    /// This disk is empty, or an older copy: a peer remembers a later run of it, or another disk in its place. The node
    /// ends, and begins anew with another incarnation and a run after the latest that is known of it.
    case diskLost(seenBy: NodeID, after: Run)
    /// This disk is an older copy, and so many others are, or are absent, that it is kept: see `DiskProof.rollbackStatus`.
    case rollbackWaits
    /// A majority of the disks went back, and the cluster continues with them. The node writes the restoration to its file, makes
    /// its identity supersede all runs up to this one, and starts again.
    case diskRestored(Restoration, after: Run)
    /// All groups have caught up: that file is to be removed.
    case restorationEnded
    /// `OutageWatch.outage` has changed.
    case outageChanged
    /// The number of this run was the former disk's, or its session is lost. The node begins a run after the given one.
    case runBehind(Run)
    /// Another process has taken over this node's number while this one was frozen or cut off: it ends, and moves no file.
    case superseded
    /// The disk has been sick for so long that nothing is kept for it any more: the group goes on in memory alone.
    case detached(GroupID)
    /// A snapshot at this index is durable, and the journal goes on after it.
    case attached(GroupID, LogIndex)
    /// A copy's spool is so long that the replica takes it without its journal, until it is `attached` again.
    case appliesSpool(GroupID, bytes: Int)
    /// This node was removed while it was cut off: it ends.
    case removed
    /// True if a node's heartbeats no longer arrive as datagrams, so that its answers on the data connection take their
    /// place. False when they arrive again.
    case datagramsLost(NodeID, Bool)
    /// After a while, too few peers have noted this run. `isNewborn`: the node is a founder, which waits for all of
    /// them.
    case unproven(missing: [NodeID], isNewborn: Bool)
    /// A disk that has been replaced has come back. Nothing that it says counts.
    case retiredPeer(MemberID)
    case learnerAdded(GroupID, MemberID)
    /// `old`: the disk whose place it takes.
    case promoted(GroupID, MemberID, old: MemberID?)
    /// The node has been lost for long, and a spare takes its place.
    case replaced(NodeID, by: NodeID)
    /// Balancing has begun to move a copy, or a leader.
    case movingCopy(GroupID, from: NodeID, to: NodeID)
    case movingLeader(GroupID, to: NodeID)
    /// A member is to vote from now on, or to follow without a vote.
    case votingChanged(GroupID, MemberID, votes: Bool)
    /// A node that was removed has stopped, and follows the group no more.
    case memberLeft(GroupID, MemberID)
    /// This node was removed from the cluster, and votes nowhere any more: it stops.
    case left
    case sessionRefused(GroupID, NodeID, Run)
    case sequenceGap(GroupID, expected: UInt64, found: UInt64)
    case handedOver(GroupID)
    case diverged(GroupID, LogIndex, NodeID)
    /// This node's own disk has failed.
    case diskFailed(DiskHealth.Fault)
    case diskRecovered
    /// This node's disk has become much slower than its peers', or is so no longer.
    case diskSlow(Bool)
    /// This machine's clock is so far ahead of a majority's, in nanoseconds; nil: it is right again.
    case clock(ahead: Int64?)
    /// A snapshot file of this node is bad.
    case snapshotDamaged(GroupID, LogIndex, String)
    /// A snapshot file was rebuilt, with this many bytes from peers.
    case snapshotRepaired(GroupID, LogIndex, bytes: Int)
    /// Nobody within reach has that snapshot or another to take its place: the group stays without a state.
    case snapshotLost(GroupID, LogIndex)
    /// A small file is bad, and is written anew.
    case fileDamaged(NodeFile, String)
    /// A place of the journal is bad. All that stood there is in memory.
    case journalDamaged(file: UInt32, block: Int, String)
    /// All that a bad segment held is durable elsewhere.
    case journalRepaired(file: UInt32, bytes: Int)
    /// The group has a good state and a good snapshot again.
    case healed(GroupID)
    /// Entries of the log are missing.
    case holesFound(GroupID, HoleSpan)
    /// This many missing entries, with this many bytes, have come from peers.
    case holesFilled(GroupID, count: Int, bytes: Int)
    /// No peer within reach has these entries. The group goes no further than the first.
    case holesUnrecoverable(GroupID, HoleSpan)
    /// This node resigns as the leader, because no peer within reach has these entries.
    case recoveryGivenUp(GroupID, HoleSpan)
    /// Entries that nobody can have acknowledged are gone from this leader's log.
    case entriesDiscarded(GroupID, first: LogIndex, last: LogIndex)
    /// So many entries that the leader lacks were put aside, in this file, and are gone from the log.
    case tailCutOff(GroupID, after: LogIndex, entries: Int, file: String)
    /// A file of the quarantine is missing or corrupt here. It is fetched again if another node has it.
    case tailDamaged(file: String, reason: String)
    /// So many acknowledged writes of this run's clients were cut off.
    case writesLost(GroupID, count: Int)
    /// The log is whole, and durable.
    case logWhole(GroupID)
    /// The state at a checkpoint is not what a majority has, or no majority is known: it is made anew.
    case stateDiverged(GroupID, LogIndex)
    /// The state is now the majority's, or was shown to be right.
    case divergenceEnded(GroupID, LogIndex)
    /// Replicas differ, no majority says which is right, and applying the log again did not tell.
    case divergenceStuck(GroupID, LogIndex)
    /// The replica goes no further than this entry: a command in it crashes, or it skips one that the state has run.
    case halted(GroupID, LogIndex, hasMissedSkip: Bool)
    /// The replica has left a command of this entry out.
    case commandSkipped(GroupID, LogIndex, CommandKey)
    /// These requests are refused from now on, and no others.
    case bansChanged([Ban])
    /// Writes are refused because the log is near its limit: no snapshot can be written, or none is confirmed.
    /// `logOpened` ends that.
    case logClosed(GroupID, bytes: Int)
    case logOpened(GroupID, bytes: Int)
    /// A snapshot counts without a majority's word, as the log cannot wait longer.
    case snapshotUnconfirmed(GroupID, LogIndex)
    /// The state takes more than `NodeConfiguration.memoryCeiling`. The node ends; nothing is lost.
    case stateTooLarge(GroupID, bytes: Int)
    /// The cluster has agreed on a version that this program does not know. The node ends; nothing is lost.
    case programTooOld(agreed: UInt16)
    /// Other nodes keep the space now.
    case copyDeleted(GroupID)
    /// The space was started empty while this node was away. Its copy goes to files of this name in `quarantine/`.
    case copySetAside(GroupID, name: String)
    /// This node has opened a copy of a space. `groupClosed` means that the catalog has dropped the space.
    case groupOpened(GroupID)
    case groupClosed(GroupID)
    /// This node's copy of the catalog has changed.
    case catalogChanged
    /// `ContentsWatch.contentsView` has changed.
    case contentsDue
    /// A space with contents outside the log has applied entries. At most once a tick.
    case contentsApplied
}

package enum SuspicionCause: UInt8, Sendable {
    /// The connection ended and the re-dial was refused.
    case refused = 1
    /// No heartbeat within the link's timeout.
    case silent = 2
    /// A later run of the node answers: the one before is gone.
    case restarted = 3
}

extension SpaceAnswer {
    /// A reply as a node's own servers get it.
    package init(_ outcome: Reply.Outcome, _ bytes: some Sequence<UInt8>) {
        switch outcome {
        case .answered: self = .reply(Array(bytes))
        case .unknown: self = .unknown
        case .noTime: self = .refused(.disksFull)
        case .refused(let refusal): self = .refused(refusal)
        case .notWritten, .notRead, .copies, .notice, .admitted: self = .notDone
        }
    }
}
