package import NodeCore
package import Replication

/// What must hold in every run.
package enum SimulationInvariant: String, Sendable, CaseIterable {
    /// Each part of a core keeps its own invariants.
    case partsAreConsistent
    /// At most one leader a term and group.
    case oneLeaderATerm
    /// A new leader has every entry that was committed in an earlier term.
    case leaderCompleteness
    /// Once a later leader serves, an earlier one commits nothing that it did not have by then.
    case replacedLeadersAreSilent
    /// No leader would answer a read by its lease once a later one has committed.
    case leasesEndInTime
    /// A primary is not passed over when all nodes have been well for a while.
    case healthyPrimariesStay
    /// What a leader commits is then on the disks of a majority, or of all of an in-sync set, with all before it.
    case majorityHasIt
    /// An entry once committed on a node stands at its index for ever, on every node.
    case committedEntriesStay
    /// Logs that have an entry of one index and term have the same entry there, and the same before it.
    case logMatching
    /// A log in memory keeps within its limit.
    case logBounded
    /// No replica finds its log contradicted by a leader's.
    case noDivergence
    /// No program meets an entry of a later version than it knows, or goes back to an earlier agreed version.
    case programsKnowTheLog
    /// Equal applied indexes, equal states.
    case equalStates
    /// After a start a journal has all that was durable, and nothing that was not written.
    case durableStateSurvives
    /// A journal reports no damage where none was done.
    case journalReadable
    /// A snapshot that the journal names can be read.
    case snapshotReadable
    /// No run of a node is forgotten by its disk.
    case runsGrow
    /// A connection gets one reply a request, in the order asked, of the form that belongs to the command.
    case repliesInOrder
    /// A command takes effect at most once.
    case exactlyOnce
    /// What was acknowledged is there in the end.
    case noAcknowledgedWriteLost
    /// Nobody sees half of a transaction, nor a database that SQLite takes for damaged.
    case transactionsAreWhole
    /// Every acknowledged object has its chunks on some disk, and in the end on all.
    case objectsReadable
    /// A node is `up` only when it holds the chunks that were acknowledged before its start.
    case upWithChunks
    /// A start takes from the index of the chunks only what their segments have.
    case indexListsCopies
    /// A group that a node has dropped does not come back there.
    case droppedStaysDropped
    /// What was refused never takes effect.
    case refusedNeverApplied
    /// A write that its client was told to be given up takes effect soon, or never: not over what was asked for long after.
    case givenUpStaysSo
    /// A key with an expiry ends when it should, whatever single clocks do.
    case keysEndInTime
    /// A key vanishes only by an eviction entry, if its policy allows that and it has not changed since it was chosen.
    case evictionsFollowPolicy
    /// An evicting cache stays near its limit, neither far above nor far below, and refuses no write.
    case cachesStayNearLimit
    /// A transaction does not run if a watched key has come or gone.
    case watchedKeysAbort
    /// A process that answers keeps its number, whoever else comes with it.
    case numbersAreKept
    /// What is published is heard at every node, once, in the order of the log.
    case messagesInOrder
    /// Every read and write of a key takes effect at one instant between its request and its reply.
    case linearizability
    /// Requests of one connection take effect in the order sent.
    case sessionOrder
    /// The checker of linearizability came to a verdict within its steps. Where it did not, no promise is known to be
    /// broken.
    case historyUndecided
    /// Once healed, every group has a leader, every node serves, and states become equal, within a bound.
    case liveness
    /// Where the network alone goes wrong, a majority whose members can talk to each other serves within a bound.
    case majorityServes
    /// A node that reaches no other turns its clients away.
    case cutOffNodesRefuse
    /// Every acknowledged write that primary-backup lost is listed, and every node can show it; no write that took effect is.
    case lostWritesListed
    /// What rotted while its node ran is found and put right.
    case nothingRotten
    /// Every request has an answer within its time.
    case requestsAnswered
    /// The ledger of incidents is the same on all nodes.
    case equalLedgers
    /// A detectable fault is recorded once, with its cause, nodes and figures, and the verdict agrees.
    case faultsRecorded
    /// Each change of leader that committed anything is in the ledger.
    case failoversRecorded
    /// A recorded loss covers the true one, and only narrows. Nothing else changes a closed incident.
    case lossesCovered
    /// Each refusal and each long wait is in the ledger, unless its node has died since.
    case interruptionsRecorded
    /// The ledger has no lost disk and no restart that did not happen.
    case nothingInvented
    /// What a node has written down reaches the ledger, an incident and the totals.
    case factsKept
    /// Messages between nodes survive their own encoding.
    case wireRoundTrip
    /// After the healing, balancing comes to rest with the copies spread over zones and nodes.
    case balanced
    /// No shard serves a slot of another.
    case oneShardASlot
    /// No client keeps a stale value once its invalidations have been delivered.
    case noStaleValues
    /// After a change of users has returned, no node accepts the old right.
    case revocationsHold
    /// Any two running nodes accept each other's key.
    case nodesShareAKey
    /// An allowed change of nodes leaves a majority up, and a new space goes to enough nodes, first to those that are up.
    case plansAreSound
    /// When a database has filled the disks, its rows can be deleted, and it then takes new ones.
    case deletionMakesRoom
    /// A catch-up that no fault interrupts ends in time, and sends at most 1.5 times one snapshot and the log since.
    case catchesUpOnce
    /// A disk that returns with agreed entries of another history is set aside whole, and an incident says where it is.
    case noHistoryVanishes
    /// One sick disk stops no space that has enough other copies.
    case oneDiskStopsNothing
    /// If all disks are equally slow, no leader and no in-sync set changes.
    case equalDisksMoveNothing
    /// Without an operator, only a command is skipped that no replica has got past.
    case skipsOnlyUnseen
    /// The archive holds no entry that a failover has taken back.
    case archiveHoldsAgreed
    /// A replay from any base reaches the end of its chain, and has the replicas' state at every index.
    case archiveReplays
    /// The archive has every chunk that a restorable state names.
    case archiveHasChunks
    /// A chain claims no moment before which it lacks an entry.
    case archivePeriodsAreWhole
    /// A common moment that has a write has all writes that were committed before that one entered its log.
    case archiveHasOneMoment
    /// A chain breaks only if faults took the entries or chunks that follow, or its log is too long to keep.
    case archiveHasNoGap
    /// Once healed, the archive can restore every space as it is.
    case archiveCatchesUp
    /// A promoted site has every batch that the old one counted as archived before it saw the marker.
    case promotionMissesNothing
    /// A node that knows of a promotion acknowledges no new write.
    case fencedNodesRefuse
    /// A proxy's client gets the reply to each request, and stays connected, unless its cache may have lost writes.
    case proxyHidesFaults
    /// The run comes to an end.
    case terminates
}

/// A run in which something did not hold. Running the same options again ends at the same event.
package struct SimulationFailure: Error, Sendable, CustomStringConvertible {
    /// The run in one word: `SimulationOptions(token:)` runs it again.
    package var token: String
    package var seed: UInt64
    /// Simulated time since the run began.
    package var time: Nanoseconds
    /// Number of the event, from 1.
    package var step: Int
    package var invariant: SimulationInvariant
    package var detail: String
    /// What happened to nodes, roles and links, and the faults, oldest first.
    package var story: [TraceEvent]
    /// Every event just before it, oldest first.
    package var trace: [TraceEvent]

    package var description: String {
        "seed \(self.token), \(self.time / 1_000_000) ms, step \(self.step): \(self.invariant.rawValue): "
            + "\(self.detail)\n\(self.account)"
    }

    /// The story up to the last events, and those in full.
    package var account: String { TraceEvent.account(story: self.story, tail: self.trace) }
}

/// What a check found, before the world adds where and when.
package struct Violation: Error {
    package var invariant: SimulationInvariant
    package var detail: String

    init(_ invariant: SimulationInvariant, _ detail: String) {
        self.invariant = invariant
        self.detail = detail
    }
}

/// What a run that held came to.
package struct SimulationReport: Sendable {
    package var seed: UInt64 = 0
    /// Of every event of the run.
    package var traceHash: UInt64 = 0
    package var marks = CoverageMarks()
    package var events = 0
    /// Simulated time.
    package var duration: Nanoseconds = 0
    package var operations = 0
    package var acknowledged = 0
    /// Operations whose outcome stayed open to their client.
    package var open = 0
    package var refused = 0
    package var faults = 0
    /// Those that waited for a moment, and had it.
    package var ambushes = 0
    /// Changes of leader seen, over all groups.
    package var leaders = 0
    package var restarts = 0
    /// How far the clock of the cache `default` has been set back.
    package var undoneMilliseconds: UInt64 = 0
    package var snapshotsInstalled = 0
    package var checkpoints = 0
    package var incidents = 0
    /// Times that a disk became sick, and that hard states were written to a full one.
    package var sickDisks = 0
    package var promises = 0
    /// Groups that went on in memory alone, and those that came to a journal again.
    package var detached = 0
    package var attached = 0
    /// Disks found to be lost, and memberships that brought a node back as a voter of a group.
    package var disksLost = 0
    package var promotions = 0
    package var votingChanges = 0
    package var nodeChanges = 0
    /// Files of snapshots that were damaged, rebuilt, and groups that have had a bad one and are well again.
    package var journalsRotten = 0
    package var filesRotten = 0
    package var readErrors = 0
    package var holesFound = 0
    package var snapshotsRotten = 0
    package var snapshotsRebuilt = 0
    package var statesHealed = 0
    /// States that went wrong in memory, states found to be wrong or in doubt, and snapshots that counted without a
    /// majority's word.
    package var statesFlipped = 0
    package var statesDiverged = 0
    package var snapshotsUnconfirmed = 0
    /// Times that a log came near its limit.
    package var logsClosed = 0
    /// Times that somebody had what the next leader lacked; acknowledged entries that were lost so, and writes that their own
    /// nodes found to be.
    package var tailsCutOff = 0
    package var entriesLost = 0
    package var writesLost = 0
    /// Changes of strategy that were carried out, of the groups that are there in the end.
    package var strategyChanges = 0
    /// From the healing to full service with equal states.
    package var recovery: Nanoseconds = 0
    /// That went back with a majority of the others, and were accepted again.
    package var disksRestored = 0
    /// Turns at whose end a leader held a read lease.
    package var turnsWithLease = 0
    /// The run had a `SlownessTrial`, which came to its end.
    package var hasPassedTrial = false
    package var traps = TrapReport()
    /// Of spaces on some of the nodes.
    package var copiesDeleted = 0
    /// Moves that balancing began while faults happened.
    package var copiesBalanced = 0
    package var leadersBalanced = 0
    /// Of a database, that wrote and were seen.
    package var transactions = 0
    /// Objects of files that were acknowledged.
    package var objects = 0
    /// Bytes of the largest object, or attachment of a transaction, that took effect.
    package var largestWrite = 0
    /// Writes that a bucket refused for lack of room, and entries that moved extents out of sparse chunks.
    package var bucketRefusals = 0
    package var relocations = 0
    package var evictedKeys = 0
    package var answeredWithoutCopy = 0
    /// That tracking clients had values of, and were told to forget one by one.
    package var invalidatedKeys = 0
    /// Changes of users that returned, and rotations of the key that ended.
    package var revocations = 0
    package var keyRotations = 0
    package var archive: ArchiveReport?
    package var proxy = ProxyReport()
}
