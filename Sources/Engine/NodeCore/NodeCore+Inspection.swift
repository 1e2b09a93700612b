package import Catalog
package import Formats
package import Replication

/// What a replica shows to checks of the whole cluster: the simulator's, after every turn.
package struct ReplicaInspection: Sendable {
    package var role: Role
    package var term: Term
    package var commit: LogIndex
    package var applied: LogIndex
    /// The index up to which no failover takes entries back.
    package var agreed: LogIndex
    /// The term of the last applied entry, under a strategy that may take applied entries back. Otherwise 0.
    package var appliedTerm: Term
    /// Last index that is gone from memory.
    package var base: LogIndex
    package var last: LogIndex
    /// Bytes of log in memory, about, and its limit.
    package var logBytes: Int
    package var maxLogBytes: Int
    /// The voters of the committed membership. Empty while a change is under way.
    package var voters: [MemberID]
    /// Whether the group elects its leader, instead of having one appointed by the catalog.
    package var isElected: Bool
    /// The first entry that is missing.
    package var firstHole: LogIndex?
    /// The replica leads and has committed in its term, so its commit index is the group's.
    package var hasCommittedInTerm: Bool
    /// Changes whenever the state is rebuilt or replaced.
    package var stateVersion: UInt64
    /// There is an applied state to serve from.
    package var hasState: Bool
}

extension NodeCore {
    package func inspect(_ id: GroupID) -> ReplicaInspection? {
        guard let group = self.table.groups[id] else { return nil }
        return ReplicaInspection(
            role: group.replica.role, term: group.replica.term, commit: group.replica.commitIndex,
            applied: group.appliedIndex, agreed: group.replica.agreedIndex,
            appliedTerm: group.replica.strategy.fateOfTail == .replaced
                ? 0 : group.replica.log.term(at: group.appliedIndex) ?? 0, base: group.replica.log.baseIndex,
            last: group.replica.lastIndex,
            logBytes: group.replica.log.memoryBytes, maxLogBytes: group.replica.configuration.maxLogBytes,
            voters: group.replica.isMembershipChanging ? [] : group.replica.membership.voters,
            isElected: !group.replica.strategy.isAppointed, firstHole: group.replica.log.holes.first?.index,
            hasCommittedInTerm: group.replica.hasCommittedInTerm, stateVersion: group.stateVersion,
            hasState: group.hasState)
    }

    /// The groups whose reads this node would answer by lease at `now`, which defaults to the time of its last turn.
    package func leases(at now: Instant? = nil) -> [(group: GroupID, term: Term)] {
        self.table.groups.filter { $0.replica.holdsLease(at: now ?? self.now) }.map { ($0.id, $0.replica.term) }
    }

    /// The groups that this node leads, and in whose present term it has committed.
    package var servedTerms: [(group: GroupID, term: Term)] {
        self.table.groups.filter { $0.replica.hasCommittedInTerm }.map { ($0.id, $0.replica.term) }
    }

    /// Unlike `machine(of:)`, it does not schedule the group.
    package func inspectMachine(_ id: GroupID) -> (any StateMachine)? { self.table.groups[id]?.machine }

    /// The snapshot that the journal names for a group that the catalog has not shown yet.
    package func snapshotOfUnopened(_ id: GroupID) -> LogIndex? { self.table.recovered[id]?.snapshot?.index }

    /// How far the group's log is durable here.
    package func durableIndex(of id: GroupID) -> LogIndex? { self.table.groups[id]?.replica.persistedIndex }

    /// The hash of the entry at an index, and so of all before it; nil where it is not in memory. O(1).
    package func entryHash(_ id: GroupID, at index: LogIndex) -> Hash128? {
        self.table.groups[id]?.replica.log.hash(at: index)
    }

    package func entryTerm(_ id: GroupID, at index: LogIndex) -> Term? {
        self.table.groups[id]?.replica.log.term(at: index)
    }

    /// Which terms its log is made of, by this node's copy of the catalog.
    package func termHistory(of id: GroupID) -> TermHistory? { self.catalog.records[id]?.history }

    /// Whose copies count, by this node's copy of the catalog.
    package func counting(in id: GroupID) -> [MemberID] { self.catalog.records.ofAppointed(id)?.counting ?? [] }

    /// Names the change of the in-sync set that this node has asked for, while its outcome is not known.
    package func pendingSetRequest(in id: GroupID) -> UInt64? { self.table.groups[id]?.setRequest?.sequence }

    /// The log had an entry there, and its bytes are gone.
    package func isHole(_ id: GroupID, at index: LogIndex) -> Bool {
        self.table.groups[id]?.replica.log.holes.contains { $0.index == index } ?? false
    }

    /// The digest of the applied state, including its sessions. It is equal on all replicas at equal applied indexes,
    /// and nil while there is no complete state. O(sessions), and for the catalog O(state).
    package func stateDigest(_ id: GroupID) -> Hash128? {
        // A state that is in the middle of an entry matches no index, so no other replica's digest could equal it.
        guard let group = self.table.groups[id], group.hasState, !group.isMidEntry else { return nil }
        return group.sessions.digest(
            with: group.machine, at: group.appliedTime, key: HashKey(self.configuration.cluster))
    }

    /// Answers a read from what is applied here, however old that is. Never for a client.
    package func localRead(_ command: UnsafeRawBufferPointer, in id: GroupID = .default) -> [UInt8] {
        // A read must not see a part of an entry, or disturb a read that has paused.
        guard let group = self.table.groups[id], !group.isMidEntry, !group.isReadPaused else { return [] }
        var call = Call(index: group.appliedIndex, time: group.appliedTime, clock: group.appliedTime)
        _ = group.machine.read(command, &call)
        return call.reply
    }
}

/// Faults of memory, for simulations: nothing that a node hears or reads leads here.
extension NodeCore {
    /// The state machine takes a command that is in no log. False where there is no state.
    package func misapply(_ id: GroupID, _ command: UnsafeRawBufferPointer) -> Bool {
        guard let group = self.table.groups[id], group.hasState, !group.isMidEntry else { return false }
        var call = Call(index: group.appliedIndex, time: group.appliedTime)
        _ = group.machine.apply(command, &call)
        return true
    }

    /// The most bytes of replies that any one session of the group keeps.
    package func keptReplyBytes(_ id: GroupID) -> Int {
        self.table.groups[id]?.sessions.sessions.map(\.keptBytes).max() ?? 0
    }

    /// What this node said of its state at a checkpoint.
    package func ownDigest(_ id: GroupID, at index: LogIndex) -> StateDigest? {
        self.table.groups[id]?.digests[self.configuration.me, index]
    }
}

extension NodeCore {
    package var ledger: Ledger { self.catalog.ledger }
    package var ledgerTime: WallTime { self.book.reading.wall }

    package func hasLegacyRecord(of condition: NodeCondition) -> Bool { self.catalog.hasLegacyRecord(of: condition) }

    /// Facts that are not over, or that the ledger may lack.
    package var followedIncidents: Int { self.book.outbox.count }
    package var isMeasuring: Bool { self.book.hasServed }
    package var isMeasuringAnything: Bool { self.book.hasOpenIncidents || !self.desk.service.meter.groups.isEmpty }
}
