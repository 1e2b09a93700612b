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
extension NodeCore {
    private static let pauseBeforeKeeping = Nanoseconds.milliseconds(200)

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
        if self.givenUpCopies.written(id, isDurable: isDurable, now: self.now) { return self.reviewCopies() }
        guard let group = self.wake(id), let tail = group.tail, tail.after == index else { return }
        guard isDurable else {
            group.tail?.failedAt = self.now
            return
        }
        group.tail = nil
        guard group.replica.part(after: index, now: self.now, into: &group.effects) else {
            // The group has moved on, and may have them all the same.
            if !self.tails.kept.contains(where: { $0.name == tail.file.name }) {
                self.effects.snapshots.append(.dropTail(name: tail.file.name))
            }
            return
        }
        self.tails.kept.removeAll { $0.name == tail.file.name }
        self.tails.kept.append(tail.file)
        self.effects.events.append(.tailCutOff(id, after: index, entries: tail.entries, file: tail.file.name))
        self.goBack(group, to: index)
        self.effects.wantsTurn = true
    }

    func superviseTail(of group: Group) {
        // What waited for nothing but to be agreed.
        if !group.checkpoint.pending.isEmpty, group.replica.strategy.fateOfTail == .quarantined { self.judge(group) }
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
        group.noticedIndex = min(group.noticedIndex, index)
        group.lastEffectiveIndex = min(group.lastEffectiveIndex, index)
        group.lastTimeIndex = min(group.lastTimeIndex, index)
        group.checkpoint.truncated(after: index)
        group.persistedIndex = min(group.persistedIndex, index)
        group.proposedIndex = min(group.proposedIndex, index)
        if let running = group.checkpoint.running, running.index > index { self.abandonCheckpoint(of: group) }
        let isAnew = group.appliedIndex > index || (group.appliedIndex == index && group.isMidEntry)
        self.dropPendingSnapshots(of: group, after: isAnew ? 0 : index)
        group.digests.forget(self.configuration.me, after: index)
        if let divergence = group.divergence, divergence.index > index { self.forgetDivergence(of: group) }
        group.settledIndex = min(group.settledIndex, index)
        guard isAnew else { return }
        self.abandonCheckpoint(of: group)
        self.replaceState(of: group, with: self.emptyMachine(group.kind, group.id), hasGoneBack: true)
        group.isMidEntry = false
        if let durable = group.checkpoint.durable { group.appliedIndex = durable.index }
        self.replay(group)
    }

    // MARK: Streams

    /// The first entry of a leader's term is applied; perhaps once more, as the state was made anew.
    func endStreams(of group: Group, at index: LogIndex) {
        defer { group.sessions.endStreams() }
        let position = group.position(of: index)
        group.host?.backlog.noteEnding(of: group.sessions, at: position)
        guard index > group.streamsEndedAt else { return }
        group.streamsEndedAt = index
        let session = group.sessions.index(of: self.configuration.me.node, run: group.origin.run)
        self.endStream(of: group, applied: session.map { group.sessions[$0].lastSequence }, before: position.term)
    }

    /// - Parameter applied: the last command of this node's stream that the next leader has; nil: not even its beginning.
    func endStream(of group: Entrance, applied: UInt64?, before term: Term) {
        guard applied != nil || group.origin.state == .open else { return }
        let answered = group.origin.firstUnapplied - 1
        let lost = answered - min(answered, applied ?? 0)
        if lost > 0 {
            self.effects.events.append(.writesLost(group.id, count: Int(lost)))
            self.tails.lost.append((group.id, term, lost))
        }
        if lost > 0 || group.origin.hasSent { self.noteEnd(of: group, isCounted: true) }
        group.origin.beginAnew(as: group.origin.run + 1, now: self.now)
        if applied == nil { group.origin.state = .closed }
        self.effects.wantsTurn = true
    }

    /// A cache's replay leaves alone keys that were written since. A database's cannot tell a transaction that ran again from a new
    /// one, so nothing runs again there before the catalog knows:
    ///
    /// 1. An insert is in the old primary's log, unanswered. It runs again at the new primary, with another id, and is acknowledged.
    /// 2. Its node dies before it has told the catalog.
    /// 3. The old primary returns. The insert looks lost, and a replay makes the row a second time.
    private func noteEnd(of group: Entrance, isCounted: Bool) {
        self.tails.ends.append(
            TailLedger.StreamEnd(
                group: group.id, node: self.configuration.me.node, stream: group.origin.run,
                answered: group.origin.firstUnapplied - 1, isCounted: isCounted))
        if self.tails.ends.count > TailLedger.maxStreamEnds { self.tails.ends.removeFirst() }
        guard self.hasAgreed(on: .recovery), self.catalog.spaces[group.id]?.rules.hasLocalSessions == true else {
            return
        }
        group.awaitsStreamEnd = true
        self.tails.isUrgent = true
    }

    /// A snapshot took the place of entries that this node never applied, the end of its stream among them: what became of
    /// commands that were under way nobody knows.
    func takeUpStream(of group: Entrance, sessionRun: Run) {
        var run = sessionRun
        guard run != group.origin.run else { return }
        if run < group.origin.run {
            guard group.origin.state == .open else { return }
            run = group.origin.run + 1
        }
        guard OriginStream.nodeRun(run) == OriginStream.nodeRun(group.origin.run) else { return }
        // Which of the answered ones were lost only the files of the quarantine can tell.
        if group.origin.firstUnapplied > 1 || group.origin.hasSent { self.noteEnd(of: group, isCounted: false) }
        var given: [(ClientID, Int)] = []
        group.origin.giveUpSent { given.append(($0, $1)) }
        group.origin.beginAnew(as: run, now: self.now)
        for (client, reads) in given {
            for _ in 0..<reads { self.deliver(.notRead, to: client, of: nil) }
            self.deliver(.unknown, to: client, of: .write)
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
