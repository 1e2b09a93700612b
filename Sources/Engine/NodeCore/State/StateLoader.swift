import Formats
import PageStore
package import Replication

/// Begins to replace a group's state, with an empty one or with that of a snapshot file.
package final class StateLoader: CorePart {
    /// A smaller state is freed within a few milliseconds.
    private static let largeStateBytes = 32 << 20

    /// Numbers the readings of snapshot files.
    private var loads: UInt64 = 0

    /// Makes room for what is read; `load` reads it.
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

    /// Makes an empty state anew from this node's own snapshot, and its log from there on.
    func replay(_ group: Group) {
        if let durable = group.checkpoint.durable {
            group.incoming = IncomingSnapshot(
                mark: durable, from: self.configuration.me, term: 0, size: 0, lastHeard: self.now,
                standing: group.checkpoint.standing)
            self.load(group)
        } else {
            // From the beginning: no log is gone yet.
            invariant(group.replica.log.baseIndex == 0, "\(group.id): log gone without a snapshot")
            group.sessions = SessionTable()
            group.appliedIndex = 0
            group.appliedTime = WallTime(nanoseconds: 0)
        }
    }

    /// `index`: of the last entry that went into the new state elsewhere. `hasGoneBack`: clients have heard of entries that
    /// were cut off.
    func replaceState(
        of group: Group, with machine: any StateMachine, madeOf index: LogIndex = 0, hasGoneBack: Bool = false
    ) {
        if group.id == .system { self.table.willReplaceCatalog() }
        self.retireState(of: group)
        group.machine = machine
        group.halt = nil
        group.replay.begin()
        group.crashGuard?.stateReplaced()
        group.host?.backlog = Backlog(after: index)
        guard group.hasClients else { return }
        self.effects.events.append(.stateReplaced(group.id, hasSkipped: hasGoneBack || index > group.noticedIndex))
    }

    /// The state is about to lose its group. Only caches and buckets share nothing with the core loop.
    func retireState(of group: Group) {
        guard group.evicting != nil || group.isBucket, group.machine.usedMemory > Self.largeStateBytes else { return }
        self.effects.retiredStates.append(group.machine)
    }

    /// Groups whose snapshot is to be read before they can serve, after a start; with the number of the reading.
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
