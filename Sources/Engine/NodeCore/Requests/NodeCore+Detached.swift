import Formats
import Replication

/// A group whose replica has let go of the journal (`Replica+Detached`): it is read from, and takes no snapshot before the disk
/// takes writes again. Its states are not compared meanwhile: one that is in doubt is made anew from the log, which is gone.
extension NodeCore {
    func superviseJournalling(of group: Group) {
        if group.replica.mayDetach, group.isSound, group.incoming == nil, group.healing == nil {
            self.abandonCheckpoint(of: group)
            group.replica.detach(now: self.now, into: &group.effects)
            self.effects.events.append(.detached(group.id))
        }
        guard group.replica.isDetached, group.hasState else { return }
        let first = group.checkpoint.pending.first?.mark.index ?? .max
        let needed = min(group.appliedIndex, group.checkpoint.running?.index ?? .max, first)
        group.replica.forget(through: max(needed, 1) - 1)
        guard self.disk.isWell, !group.isMidEntry else { return }
        guard let mark = group.checkpoint.durable, mark.index == group.replica.log.baseIndex,
            mark.index == group.appliedIndex
        else { return self.snapshotApplied(of: group) }
        // This snapshot came to count while the disk was sick. Waiting for a later one could be waiting for ever: nothing more is
        // applied without a leader, and there may be no leader without this replica's vote.
        self.effects.records.append(.snapshot(group.id, mark, group.checkpoint.standing))
        self.considerAttaching(group, after: mark)
    }

    /// A snapshot that counts is durable.
    func considerAttaching(_ group: Group, after mark: SnapshotMark) {
        guard group.replica.isDetached, self.disk.isWell else { return }
        group.replica.attach(after: mark, into: &group.effects)
        group.replica.fit(self.disk.fitness, now: self.now, into: &group.effects)
        self.effects.events.append(.attached(group.id, mark.index))
        self.effects.wantsTurn = true
    }
}
