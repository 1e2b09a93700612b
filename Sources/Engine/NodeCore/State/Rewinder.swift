import Catalog
import Formats
import PageStore
package import Replication

/// Entries that the leader lacks, and that clients may have been told of: on their way to a file of `quarantine/`.
struct TailKeeping {
    var after: LogIndex
    var entries: Int
    var file: KeptTail
    /// When the disk refused it: it is asked again.
    var failedAt: Instant?
}

/// Going back, where a leader may acknowledge what others lack (`Strategy.fateOfTail`). Whoever has what the next leader lacks
///
/// 1. writes it to a file of its own, which is synced;
/// 2. cuts it off its log;
/// 3. makes its state anew, from its last snapshot, which never holds any of it, and the log;
/// 4. only then acknowledges what the leader sends.
///
/// A crash anywhere begins with 1 again.
///
/// **Streams** of commands go on from what the state has seen. Of a stream the newest commands may be cut off, though they were
/// answered; what followed them would be a gap for ever:
///
/// 1. Node 3's command 57 is acknowledged by A, and lost with it. B has seen 56.
/// 2. Node 3 sends 58, and B waits for 57 without end.
///
/// So the first entry of a leader's term ends all streams, and each goes on as the next one of its node, empty. A node that
/// applies that entry knows what of its commands took effect: the others go out anew, each once, and those that it had answered
/// are lost. It tells the catalog where the answers ended (`TailLedger.StreamEnd`), so that no replay repeats what went out anew.
package final class Rewinder: CorePart {
    private static let pauseBeforeKeeping = Nanoseconds.milliseconds(200)

    private let tails: TailKeeper
    private let checkpoints: CheckpointWriter
    private let loader: StateLoader
    private let judge: StateJudge

    init(_ table: GroupTable, tails: TailKeeper, checkpoints: CheckpointWriter, loader: StateLoader, judge: StateJudge)
    {
        (self.tails, self.checkpoints, self.loader, self.judge) = (tails, checkpoints, loader, judge)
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

    /// The file is durable, or the disk refused it.
    package func tailKept(_ id: GroupID, after index: LogIndex, isDurable: Bool) {
        guard let group = self.table.wake(id), let tail = group.tail, tail.after == index else { return }
        guard isDurable else {
            group.tail?.failedAt = self.now
            return
        }
        group.tail = nil
        guard group.replica.part(after: index, now: self.now, into: &group.effects) else {
            // The group has moved on, and may have them all the same.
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
        // What waited for nothing but to be agreed.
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

    /// Nothing after `index` ever was.
    private func goBack(_ group: Group, to index: LogIndex) {
        self.tails.noteRollback(of: group)
        group.noticedIndex = min(group.noticedIndex, index)
        group.lastEffectiveIndex = min(group.lastEffectiveIndex, index)
        group.lastTimeIndex = min(group.lastTimeIndex, index)
        group.checkpoint.truncated(after: index)
        group.persistedIndex = min(group.persistedIndex, index)
        group.proposedIndex = min(group.proposedIndex, index)
        if let running = group.checkpoint.running, running.index > index {
            self.checkpoints.abandonCheckpoint(of: group)
        }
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
    /// Streams of one run of a node: its number is in the upper part, where they may break off by the group's strategy or its next
    /// one.
    private static let streamBits: UInt64 = 24

    static func firstRun(of run: Run, mayBreak: Bool) -> Run { mayBreak ? run << Self.streamBits : run }

    /// Whose stream it is.
    static func nodeRun(_ run: Run) -> Run { run >> Self.streamBits == 0 ? run : run >> Self.streamBits }
}
