import Formats
package import PageStore
package import Replication

// MARK: Reading back

/// Why a snapshot's state could not be taken in.
package struct SnapshotUnreadable: Error {
    package var group: GroupID
    package var index: LogIndex
    package var reason: String
}

/// Receives snapshots from peers. The replica collects the pieces in a file, loads the new state block by block beside
/// the old one, and then swaps them. A restart loads its own snapshot in the same way.
package final class SnapshotReceiver: CorePart {
    private let journal: JournalBatcher
    private let disks: DiskWatch
    private let memory: MemoryKeeper
    private let tails: TailKeeper
    private let bulk: BulkTraffic
    private let checkpoints: CheckpointWriter
    private let loader: StateLoader
    private let healer: SnapshotHealer
    private let judge: StateJudge
    private let sender: SnapshotSender
    private let fetcher: CopyFetcher

    init(
        _ table: GroupTable, journal: JournalBatcher, disks: DiskWatch, memory: MemoryKeeper, tails: TailKeeper,
        bulk: BulkTraffic, checkpoints: CheckpointWriter, loader: StateLoader, healer: SnapshotHealer,
        judge: StateJudge, sender: SnapshotSender, fetcher: CopyFetcher
    ) {
        self.journal = journal
        self.disks = disks
        self.memory = memory
        self.tails = tails
        self.bulk = bulk
        self.checkpoints = checkpoints
        self.loader = loader
        self.healer = healer
        self.judge = judge
        self.sender = sender
        self.fetcher = fetcher
        super.init(table)
    }

    func superviseSnapshots(of group: Group) {
        self.sender.superviseSending(of: group)
        // Files that were kept for peers are deleted when no longer wanted, but not while a snapshot comes in. One that
        // restores a lost state may be older than the one that the journal named last, and would be deleted too.
        if group.incoming == nil, !group.checkpoint.keptSnapshots.allSatisfy({ group.wantedSnapshots.contains($0) }) {
            self.checkpoints.removeObsoleteSnapshots(of: group, below: group.checkpoint.obsoleteBelow)
        }
        if let incoming = group.incoming, incoming.machine == nil, !incoming.isStaging, group.copying == nil,
            self.roster.silence(of: incoming.from.node, since: incoming.lastHeard) > .seconds(10)
        {
            group.incoming = nil
            self.effects.snapshots.append(.abandonStaging(group.id))
        }
    }

    // MARK: Receiving

    func receiveSnapshot(_ piece: SnapshotPiece, from member: MemberID) {
        self.bulk.received(piece.bytes.count, from: member.node)
        // A sick disk takes no snapshot; the leader sends again.
        guard self.disks.disk.isWell, let group = self.table.wake(piece.group) else { return }
        guard self.isFromRightfulSender(piece, member, group) else { return }

        let isBeyondCommit = piece.mark.index > group.replica.commitIndex
        // A halted replica takes no snapshot from before the skip entry. It would have the effect of the skipped
        // command, and replace what may be the only state without it.
        if isBeyondCommit, let least = group.indexPastHalt, piece.mark.index < least { return }
        guard isBeyondCommit || self.restores(piece.mark, group) else {
            // This replica already has these entries, from the log or an earlier transfer. It says so only once they
            // are durable, because the leader counts the reply as an acknowledgement. The sender asks again.
            guard group.replica.durableIndex >= piece.mark.index else { return }
            self.loader.reply(.installed, to: member, group: group.id, index: piece.mark.index, nextOffset: piece.size)
            return
        }
        // A copy stays with its snapshot and its source. Other senders stop when they hear of its progress.
        if let copy = group.copying, piece.mark != copy.mark || piece.size != copy.size || member != copy.source {
            return
        }
        if let incoming = group.incoming, incoming.machine != nil || incoming.isStaging {
            // The disk is busy with an earlier piece or with loading, which may take any time. This reply keeps the
            // sender waiting.
            let isSameSnapshot = incoming.mark == piece.mark && incoming.size == piece.size
            return self.askForMore(of: piece, from: member, at: isSameSnapshot ? incoming.lastOffset : 0)
        }
        // A state that stays in use during the transfer writes snapshots of its own. The piece is ignored while that
        // state is writing a file of the same name, or has yet to pass that checkpoint.
        let replacesState = !isBeyondCommit && group.healing?.lacksState == false && group.halt == nil
        if replacesState, group.appliedIndex < piece.mark.index || group.checkpoint.running?.index == piece.mark.index {
            return
        }
        self.stage(piece, from: member, in: group, replacesState: replacesState)
    }

    /// A piece with a term must come from that term's leader, since a deposed one could replace acknowledged entries. A
    /// piece with the term 0 is lent by any peer, and is taken only if this replica has asked for that snapshot.
    private func isFromRightfulSender(_ piece: SnapshotPiece, _ member: MemberID, _ group: Group) -> Bool {
        guard piece.term != 0 else { return self.fetcher.accepts(piece, in: group) || self.borrows(piece.mark, group) }
        return group.replica.acceptSnapshot(from: member, term: piece.term, now: self.now, into: &group.effects)
    }

    /// Hands the piece to the disk if it is the next one of its snapshot. Otherwise the sender is told where to go on.
    private func stage(_ piece: SnapshotPiece, from member: MemberID, in group: Group, replacesState: Bool) {
        let isOtherSnapshot = group.incoming?.mark != piece.mark || group.incoming?.size != piece.size
        // A copy keeps what it has if a sender starts from the beginning.
        let beginsAgain = piece.offset == 0 && group.copying == nil
        if isOtherSnapshot || beginsAgain {
            guard piece.offset == 0 else { return self.askForMore(of: piece, from: member, at: 0) }
            // Unless a majority has confirmed it, the state is only a copy, and no witness in the comparison of states.
            group.incoming = IncomingSnapshot(
                mark: piece.mark, from: member, term: piece.term, size: piece.size, lastHeard: self.now,
                standing: piece.standing == .confirmed ? .confirmed : .lent)
            self.fetcher.considerBeginning(with: piece, from: member, in: group)
        }
        if replacesState { group.incoming?.replacesState = true }
        group.incoming?.lastHeard = self.now
        group.incoming?.from = member
        // A piece that is repeated or out of order would leave a gap in the file.
        guard piece.offset == group.incoming?.nextOffset else {
            return self.askForMore(of: piece, from: member, at: group.incoming?.nextOffset ?? 0)
        }
        group.incoming?.isStaging = true
        group.incoming?.lastOffset = piece.offset
        self.effects.snapshots.append(.stage(piece))
    }

    private func askForMore(of piece: SnapshotPiece, from member: MemberID, at offset: UInt64) {
        self.loader.reply(.more, to: member, group: piece.group, index: piece.mark.index, nextOffset: offset)
    }

    /// A piece is staged. `isWhole`: all bytes are there, checked and durable. `isDamaged`: they are there and wrong.
    package func snapshotStaged(_ id: GroupID, index: LogIndex, nextOffset: UInt64, isWhole: Bool, isDamaged: Bool) {
        guard let group = self.table.wake(id), group.incoming?.mark.index == index, group.incoming?.isStaging == true,
            let from = group.incoming?.from
        else { return }
        group.incoming?.isStaging = false
        group.incoming?.nextOffset = nextOffset
        group.incoming?.lastHeard = self.now
        if isDamaged {
            group.incoming = nil
            self.loader.reply(.damaged, to: from, group: id, index: index, nextOffset: 0)
        } else if isWhole, let incoming = group.incoming {
            if incoming.replacesState, group.healing?.lacksState != true {
                // The state has gone on serving during the transfer, and is given up only if it still needs this
                // snapshot.
                guard self.restores(incoming.mark, group) else { return group.incoming = nil }
                self.healer.giveUpState(of: group, for: incoming.mark)
            }
            self.loader.load(group)
        } else {
            self.loader.reply(.more, to: from, group: id, index: index, nextOffset: nextOffset)
        }
    }

    /// This node's disk has refused a piece. The sender is not told of damage, because its file may be good. It tries
    /// again after a silence.
    package func snapshotNotStaged(_ id: GroupID, index: LogIndex) {
        guard let group = self.table.wake(id), group.incoming?.mark.index == index, group.incoming?.isStaging == true
        else {
            return
        }
        group.incoming = nil
        self.fetcher.end(copyOf: group)
    }

    /// Whether to take a snapshot that is not sent in a leader's name. It must belong to this very log, and cover
    /// either a hole or the command before which this replica has halted.
    private func borrows(_ mark: SnapshotMark, _ group: Group) -> Bool {
        if group.halt != nil, mark.index <= group.replica.commitIndex, self.restores(mark, group) { return true }
        guard let hole = group.replica.log.holes.first, hole.index <= mark.index else { return false }
        return group.replica.holds(mark)
    }

    /// Whether a snapshot within this replica's log can give the group its state back. Its hash must be that of the
    /// log's entry at its index, or the later entries would be applied to a state of another history.
    private func restores(_ mark: SnapshotMark, _ group: Group) -> Bool {
        if let least = group.indexPastHalt, group.healing?.lacksState != true {
            return mark.index >= least && group.replica.log.hash(at: mark.index) == mark.hash
        }
        guard self.healer.wantsReplacement(group), group.incoming?.machine == nil else { return false }
        guard group.healing!.lacksState || mark.index >= group.checkpoint.durable?.index ?? 0 else { return false }
        return group.replica.log.hash(at: mark.index) == mark.hash
    }

    /// Takes the next block of the file that is being loaded. `isLast` marks the end of the file.
    ///
    /// - Parameters:
    ///   - number: the number of the load. Blocks of an earlier load are ignored.
    ///   - digest: the digest of all blocks, given with the last one.
    ///   - pages: the pages that the file names, given with the last block.
    package func snapshotLoaded(
        _ id: GroupID, number: UInt64, block: UnsafeRawBufferPointer, isLast: Bool, digest: Hash128?,
        pages: StoredPages? = nil
    ) throws(SnapshotUnreadable) {
        guard let group = self.table.wake(id), let incoming = group.incoming, incoming.loadNumber == number,
            let machine = incoming.machine
        else { return }
        if block.count > 0 {
            group.incoming?.loadedBytes += block.count
            if incoming.sessions == nil {
                group.incoming!.sessionBytes.append(contentsOf: block)
                switch group.incoming!.sessionBytes.withUnsafeBytes({ SessionTable.decode($0) }) {
                case .begun: break
                case .whole(let sessions):
                    group.incoming!.sessions = sessions
                    group.incoming!.sessionBytes = []
                case .malformed:
                    throw SnapshotUnreadable(group: id, index: incoming.mark.index, reason: "its sessions do not parse")
                }
            } else {
                guard self.memory.fits(machine, of: group) else { return }
                try self.restore(block, isLast: false, into: machine, incoming.mark, of: id)
            }
        }
        guard isLast else { return }
        guard let sessions = group.incoming?.sessions else {
            throw SnapshotUnreadable(group: id, index: incoming.mark.index, reason: "it is empty")
        }
        if let pages { (machine as? any PagedState)?.rest(on: pages) }
        try self.restore(
            UnsafeRawBufferPointer(start: nil, count: 0), isLast: true, into: machine, incoming.mark, of: id)
        guard let digest else { return }
        // A state that a majority contradicts must not spread. A restart's own snapshot is loaded all the same, and
        // judged afterwards.
        if incoming.from != self.configuration.me || group.healing != nil,
            self.judge.isRefuted(digest, incoming.mark, in: group)
        {
            return self.healer.snapshotUnreadable(id, number: number, reason: "a majority has another state there")
        }
        // A copy's pieces may come from several peers, so only the digest shows that they make the announced state.
        if let copy = group.copying, copy.mark == incoming.mark, let announced = copy.digest, digest != announced {
            return self.healer.snapshotUnreadable(
                id, number: number, reason: "it has not the digest that was announced")
        }
        self.install(incoming, machine: machine, sessions: sessions, digest: digest, in: group)
    }

    private func restore(
        _ block: UnsafeRawBufferPointer, isLast: Bool, into machine: any StateMachine, _ mark: SnapshotMark,
        of id: GroupID
    ) throws(SnapshotUnreadable) {
        do { try machine.restore(block, isLast: isLast) } catch {
            throw SnapshotUnreadable(group: id, index: mark.index, reason: "\(error)")
        }
    }

    private func install(
        _ incoming: IncomingSnapshot, machine: any StateMachine, sessions: SessionTable, digest: Hash128,
        in group: Group
    ) {
        self.checkpoints.abandonCheckpoint(of: group)
        self.loader.replaceState(of: group, with: machine, madeOf: incoming.mark.index)
        group.sessions = sessions
        group.appliedIndex = incoming.mark.index
        group.crashGuard?.reached(LogPoint(after: LogPosition(term: incoming.mark.term, index: incoming.mark.index)))
        group.isMidEntry = false
        group.appliedTime = incoming.mark.time
        group.checkpoint.loaded(incoming)
        group.incoming = nil
        let isRestart = incoming.from == self.configuration.me
        // After a restart, what the journal already holds still counts towards the next checkpoint.
        if !isRestart { group.checkpoint.journalBytes = self.journal.bytes }
        if !isRestart {
            if incoming.mark.index > group.replica.commitIndex {
                group.replica.install(incoming.mark, now: self.now, into: &group.effects)
                // A replica that had stopped writing its journal can resume from this snapshot.
                group.replica.fit(self.disks.disk.fitness, now: self.now, into: &group.effects)
            } else {
                // The log already has this entry and continues from it. Only the state was lost.
                group.replica.compact(through: incoming.mark.index, mark: incoming.mark)
            }
            self.checkpoints.name(incoming.mark, incoming.standing, of: group)
            group.checkpoint.dropPending { $0 <= incoming.mark.index }
            self.effects.records.append(.snapshot(group.id, incoming.mark, incoming.standing))
            self.journal.addMark(of: group.id, at: incoming.mark.index)
            // The leader takes this reply as an acknowledgement up to the mark. So it is sent only once the journal
            // durably names the file, without which a restart would not use the snapshot.
            let reply = SnapshotReply(
                group: group.id, index: incoming.mark.index, nextOffset: incoming.size, verdict: .installed)
            self.journal.sendWhenDurable(.snapshotReply(reply), to: incoming.from.node)
            self.tails.answerFromSession(of: group)
            self.fetcher.installed(incoming.mark, in: group)
        }
        if group.checkpoint.durable?.index == incoming.mark.index { group.checkpoint.pages = group.paged?.stored }
        self.healer.healed(group, by: incoming.mark)
        self.judge.restored(group, incoming.mark, incoming.standing, digest: digest)
        self.effects.events.append(.snapshotInstalled(group.id, incoming.mark.index))
        self.effects.wantsTurn = true
    }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            try require(
                group.incoming?.isStaging != true || group.incoming?.machine == nil,
                "a file is read while it is written")
        }
    }
}
