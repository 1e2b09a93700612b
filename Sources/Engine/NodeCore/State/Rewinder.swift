import Catalog
import Formats
import PageStore
package import Replication

/// Entries that the leader lacks, and that clients may have been told of: on their way to a file of `quarantine/`.
struct TailKeeping {
    var after: LogIndex
    var entries: Int
    var file: KeptTail
    /// When the disk last refused the file. The write is repeated after a pause.
    var failedAt: Instant?
}

/// Rolls a replica back, under strategies whose leader may acknowledge entries that others lack
/// (`Strategy.fateOfTail`). A replica that has entries which the next leader lacks
///
/// 1. writes them to a file of their own, and syncs it;
/// 2. cuts them off its log;
/// 3. rebuilds its state from the log and its last snapshot, which never includes such entries;
/// 4. only then acknowledges what the leader sends.
///
/// After a crash at any point, the replica begins again with step 1.
///
/// **Streams** of commands continue from the last command that the state has seen. A stream's newest commands may be
/// cut off although they were answered, and would leave a gap that is never filled:
///
/// 1. Node 3's command 57 is acknowledged by A, and lost with it. B has seen 56.
/// 2. Node 3 sends 58, and B waits for 57 without end.
///
/// So the first entry of a leader's term ends all streams, and each node begins a new, empty one. A node that applies
/// that entry knows which of its commands took effect. Of the rest, it sends the unanswered ones again, once each, and
/// the answered ones are lost. It tells the catalog where the answers ended (`TailLedger.StreamEnd`), so that a replay
/// does not repeat the commands that were sent again.
package final class Rewinder: CorePart {
    private static let pauseBeforeKeeping = Nanoseconds.milliseconds(200)

    private let tails: TailKeeper
    private let checkpoints: CheckpointWriter
    private let loader: StateLoader
    private let judge: StateJudge

    init(_ table: GroupTable, tails: TailKeeper, checkpoints: CheckpointWriter, loader: StateLoader, judge: StateJudge)
    {
        self.tails = tails
        self.checkpoints = checkpoints
        self.loader = loader
        self.judge = judge
        super.init(table)
    }

    func keepTail(of group: Group, after index: LogIndex) {
        var entries: [Entry] = []
        for at in index..<group.replica.lastIndex where group.replica.log.hole(at: at + 1) == nil {
            entries.append(group.replica.log.entry(at: at + 1))
        }
        let name = Quarantine.name(of: group.id, entries, after: index)
        group.tail = TailKeeping(
            after: index, entries: entries.count,
            file: KeptTail(name: name, Quarantine.Item(group: group.id, entries: entries.map(Quarantine.Record.init))))
        self.effects.snapshots.append(
            .keepTail(group.id, after: index, name: name, Quarantine.encode(group.id, entries)))
    }

    /// Takes the outcome of writing the tail's file. The log is cut only if the file is durable, because it may then be
    /// the only copy of acknowledged writes.
    package func tailKept(_ id: GroupID, after index: LogIndex, isDurable: Bool) {
        guard let group = self.table.wake(id), let tail = group.tail, tail.after == index else { return }
        guard isDurable else {
            group.tail?.failedAt = self.now
            return
        }
        group.tail = nil
        guard group.replica.part(after: index, now: self.now, into: &group.effects) else {
            // The group has moved on, so nothing was cut, and the entries may survive after all. The file is deleted,
            // unless an earlier cut has kept it under the same name.
            if !self.tails.keptTails.contains(tail.file.name) {
                self.effects.snapshots.append(.dropTail(name: tail.file.name))
            }
            return
        }
        self.tails.keep(tail.file)
        self.effects.events.append(.tailCutOff(id, after: index, entries: tail.entries, file: tail.file.name))
        self.goBack(group, to: index)
        self.effects.wantsTurn = true
    }

    func superviseTail(of group: Group) {
        // A confirmed snapshot may be waiting only for `agreedIndex` to reach it, so it is judged again.
        if !group.checkpoint.pending.isEmpty, group.replica.strategy.fateOfTail == .quarantined {
            self.judge.compare(group)
        }
        guard let tail = group.tail else { return }
        guard group.replica.isParting else {
            group.tail = nil
            return
        }
        if let failed = tail.failedAt, self.now - failed >= Self.pauseBeforeKeeping {
            self.keepTail(of: group, after: tail.after)
        }
    }

    /// Undoes all effects of the entries after `index`. If any of them was applied, the state is rebuilt.
    private func goBack(_ group: Group, to index: LogIndex) {
        self.tails.noteRollback(of: group)
        // New entries will use the indexes after the cut. A mark that stayed beyond it would take them for done
        // already.
        group.noticedIndex = min(group.noticedIndex, index)
        group.lastEffectiveIndex = min(group.lastEffectiveIndex, index)
        group.lastTimeIndex = min(group.lastTimeIndex, index)
        group.checkpoint.truncated(after: index)
        group.persistedIndex = min(group.persistedIndex, index)
        group.proposedIndex = min(group.proposedIndex, index)
        if let running = group.checkpoint.running, running.index > index {
            self.checkpoints.abandonCheckpoint(of: group)
        }
        // A state cannot undo a command. So it is rebuilt if it has any part of an entry after the cut.
        let isAnew = group.appliedIndex > index || (group.appliedIndex == index && group.isMidEntry)
        self.checkpoints.dropPendingSnapshots(of: group, after: isAnew ? 0 : index)
        group.digests.forget(self.configuration.me, after: index)
        if let divergence = group.divergence, divergence.index > index { self.judge.forgetDivergence(of: group) }
        group.settledIndex = min(group.settledIndex, index)
        guard isAnew else { return }
        self.checkpoints.abandonCheckpoint(of: group)
        self.loader.replaceState(of: group, with: self.table.emptyMachine(group.kind, group.id), hasGoneBack: true)
        group.isMidEntry = false
        if let durable = group.checkpoint.durable { group.appliedIndex = durable.index }
        self.loader.replay(group)
    }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            try require(
                group.noticedIndex <= group.replica.lastIndex, "notices count as given for entries that were cut off")
        }
    }
}

extension OriginStream {
    /// How many low bits of a stream's run number count the streams within one run of a node. The node's own run number
    /// is shifted above them if streams can break off, under the group's present or next strategy.
    private static let streamBits: UInt64 = 24

    static func firstRun(of run: Run, mayBreak: Bool) -> Run { mayBreak ? run << Self.streamBits : run }

    /// The run of the node to which a stream's run number belongs.
    static func nodeRun(_ run: Run) -> Run { run >> Self.streamBits == 0 ? run : run >> Self.streamBits }
}
