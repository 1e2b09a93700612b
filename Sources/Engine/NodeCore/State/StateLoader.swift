import Formats
import PageStore
package import Replication

/// Begins to replace a group's state, with an empty one or with that of a snapshot file.
package final class StateLoader: CorePart {
    /// A larger state is handed over to be freed outside the core. A smaller one is freed within a few milliseconds.
    private static let largeStateBytes = 32 << 20

    /// Numbers the loads of snapshot files, so that late blocks of an abandoned load can be ignored.
    private var loads: UInt64 = 0

    /// Prepares an empty state machine for the incoming snapshot. `load` also asks for the file to be read.
    func beginRestore(of group: Group) {
        self.loads += 1
        group.replay.begin()
        group.incoming?.loadNumber = self.loads
        group.incoming?.machine = self.table.emptyMachine(group.kind, group.id)
        group.incoming?.sessions = nil
        group.incoming?.sessionBytes = []
    }

    /// Reads back the file of `group.incoming`.
    func load(_ group: Group) {
        self.beginRestore(of: group)
        guard let incoming = group.incoming else { return }
        self.effects.snapshots.append(.load(group.id, incoming.mark, number: incoming.loadNumber))
    }

    /// Rebuilds a state that was emptied, from this node's own snapshot and the log after it.
    func replay(_ group: Group) {
        if let durable = group.checkpoint.durable {
            group.incoming = IncomingSnapshot(
                mark: durable, from: self.configuration.me, term: 0, size: 0, lastHeard: self.now,
                standing: group.checkpoint.standing)
            self.load(group)
        } else {
            // Without a snapshot, the log is still complete, and is applied from its beginning.
            invariant(group.replica.log.baseIndex == 0, "\(group.id): log gone without a snapshot")
            group.sessions = SessionTable()
            group.appliedIndex = 0
            group.appliedTime = WallTime(nanoseconds: 0)
        }
    }

    /// Puts `machine` in the place of the group's state.
    ///
    /// - Parameters:
    ///   - index: the last entry that the new state already includes.
    ///   - hasGoneBack: clients have heard of entries that were cut off.
    func replaceState(
        of group: Group, with machine: any StateMachine, madeOf index: LogIndex = 0, hasGoneBack: Bool = false
    ) {
        // A new catalog begins at the first version, so the agreed one is noted before it is lost.
        if group.id == .system { self.table.willReplaceCatalog() }
        self.retireState(of: group)
        group.machine = machine
        group.halt = nil
        group.replay.begin()
        group.crashGuard?.stateReplaced()
        // The new state's notices begin after its index. Guests that have heard less are told that they have missed
        // some.
        group.host?.backlog = Backlog(after: index)
        // While a guest answers this node's clients, they see nothing of this copy.
        guard group.hasClients else { return }
        self.effects.events.append(.stateReplaced(group.id, hasSkipped: hasGoneBack || index > group.noticedIndex))
    }

    /// Hands over a large state that is about to be replaced, so that freeing it does not stall the core loop. Only
    /// caches and buckets qualify, because they share nothing with that loop.
    func retireState(of group: Group) {
        guard group.evicting != nil || group.isBucket, group.machine.usedMemory > Self.largeStateBytes else { return }
        self.effects.retiredStates.append(group.machine)
    }

    /// The snapshots that must be loaded after a start before their groups can serve, each with the number of its load.
    package var snapshotsToLoad: [(GroupID, SnapshotMark, UInt64)] {
        self.table.groups.compactMap { group in
            guard let incoming = group.incoming, incoming.machine != nil else { return nil }
            return (group.id, incoming.mark, incoming.loadNumber)
        }
    }

    func reply(
        _ verdict: SnapshotReply.Verdict, to member: MemberID, group: GroupID, index: LogIndex, nextOffset: UInt64
    ) {
        self.effects.messages.append(
            (
                member.node,
                .snapshotReply(SnapshotReply(group: group, index: index, nextOffset: nextOffset, verdict: verdict))
            ))
    }
}
