import Catalog
import Formats
package import PageStore
package import Replication

/// Comparison of states (docs/decisions/0015-states-compared-at-checkpoints.md).
///
/// Each replica tells all others the digest of the snapshot that it took at a checkpoint. A snapshot counts, that is, the
/// journal names it, log goes for it, it is lent to others and read back at a start, only when a majority of the voters
/// came to the same. Until then there are the one before, which was confirmed, and the log since: so a replica whose state
/// went wrong makes it anew from what it has, and a wrong state goes nowhere.
///
/// | at the checkpoint | then |
/// |---|---|
/// | a majority has what I have | my snapshot counts |
/// | a majority has something else | I am the odd one: I drop my state, apply the log again, and am back when I come to what they have; the second time I take the leader's snapshot |
/// | some differ, no majority yet | I serve nothing; after a moment I apply the log again: who comes to the same twice is right, unless another does too |
package final class StateJudge: CorePart {
    /// So long the slower voters have for their word, before a replica whose state is in doubt applies the log again.
    private static let patience = Nanoseconds.seconds(2)
    /// The same where a voter is connected that has said nothing of the checkpoint or a later one: its disk is slow.
    private static let patienceForVoter = Nanoseconds.seconds(8)
    /// Snapshots that are durable here and wait for the others' word: the newest.
    private static let maxPending = 2
    /// So long they wait. Then the newest counts all the same: the log cannot be kept for ever for replicas that say nothing.
    private static let patienceForConfirmation = Nanoseconds.seconds(60)
    private static let pauseBeforeTelling = Nanoseconds.seconds(5)

    private let book: IncidentBook
    private let checkpoints: CheckpointWriter
    private let loader: StateLoader
    private let healer: SnapshotHealer

    init(
        _ table: GroupTable, book: IncidentBook, checkpoints: CheckpointWriter, loader: StateLoader,
        healer: SnapshotHealer
    ) {
        (self.book, self.checkpoints, self.loader, self.healer) = (book, checkpoints, loader, healer)
        super.init(table)
    }

    // MARK: Digests

    private func verdict(at index: LogIndex, in group: Group) -> DigestTable.Verdict {
        let me = self.configuration.me
        guard let own = group.digests[me, index] else { return .open }
        return group.digests.verdict(on: own, of: me, group.replica.membership)
    }

    /// This replica's state at a checkpoint is known.
    private func noteOwn(_ digest: Hash128, _ mark: SnapshotMark, _ standing: StateDigest.Standing, in group: Group) {
        let me = self.configuration.me
        var said = StateDigest(
            group: group.id, index: mark.index, entryHash: mark.hash, standing: standing, digest: digest)
        if let before = group.digests[me, mark.index], before.digest == digest, before.entryHash == mark.hash {
            said.standing = max(standing, before.standing)
        }
        group.digests.note(said, of: me)
        for peer in self.roster.peers where peer.isConnected {
            self.effects.messages.append((peer.member.node, .stateDigest(said)))
        }
    }

    /// To a peer that has just connected: it may have been away when it was said.
    func tellDigests(to node: NodeID) {
        for group in self.table.groups {
            for said in group.digests.all(of: self.configuration.me) {
                self.effects.messages.append((node, .stateDigest(said)))
            }
        }
    }

    /// As long as snapshots wait for a word it is asked for, by saying ours again.
    private func tellAgain(_ group: Group) {
        guard !group.checkpoint.pending.isEmpty, self.now - group.toldDigestsAt >= Self.pauseBeforeTelling else {
            return
        }
        group.toldDigestsAt = self.now
        for said in group.digests.all(of: self.configuration.me) where said.standing != .confirmed {
            for peer in self.roster.peers where peer.isConnected {
                self.effects.messages.append((peer.member.node, .stateDigest(said)))
            }
        }
    }

    func receiveStateDigest(_ said: StateDigest, from member: MemberID) {
        guard let group = self.table.wake(said.group) else { return }
        group.digests.note(said, of: member)
        if said.standing != .confirmed, let own = group.digests[self.configuration.me, said.index],
            own.standing == .confirmed
        {
            self.effects.messages.append((member.node, .stateDigest(own)))
        }
        self.compare(group)
    }

    // MARK: Snapshots that count

    /// A snapshot of our own is durable. It counts from the time that it is confirmed.
    private func noteSnapshot(_ pending: PendingSnapshot, digest: Hash128, of group: Group) {
        let isAgain = group.divergence.map { $0.stage == .replaying && $0.index == pending.mark.index } ?? false
        let isSame = group.divergence?.doubted == digest
        group.checkpoint.awaitConfirmation(of: pending)
        let isCopy = group.checkpoint.standing == .lent
        group.toldDigestsAt = self.now
        self.noteOwn(
            digest, pending.mark, isCopy ? .copied : isAgain && isSame ? .reproduced : .computed, in: group)
        if isAgain {
            group.divergence!.stage = .reproduced
            group.divergence!.doubted = digest
        }
        self.compare(group)
        let waiting = group.checkpoint.pending
        guard waiting.count > Self.maxPending, group.divergence == nil else { return }
        if self.now - group.checkpoint.waitsSince >= Self.patienceForConfirmation {
            self.adoptUnconfirmed(pending, of: group)
        } else {
            group.checkpoint.dropOldestPending()
            self.effects.snapshots.append(.drop(group.id, index: waiting[0].mark.index))
        }
    }

    /// It counts all the same.
    func adoptUnconfirmed(_ pending: PendingSnapshot, of group: Group) {
        // It may have to go back behind it.
        guard pending.mark.index <= group.replica.agreedIndex else { return }
        self.effects.events.append(.snapshotUnconfirmed(group.id, pending.mark.index))
        self.adoptPending(pending, group.checkpoint.standing == .lent ? .lent : .own, of: group)
    }

    private func adoptPending(_ pending: PendingSnapshot, _ standing: SnapshotStanding, of group: Group) {
        group.checkpoint.adopt(pending)
        self.checkpoints.adopt(pending.mark, standing, of: group)
        self.healer.healedByCheckpoint(group, at: pending.mark.index)
        self.effects.events.append(.checkpointDone(group.id, pending.mark.index))
    }

    /// Bytes for a file that a peer rebuilds: also of one that is bad in other places.
    func mayLendBlocks(_ index: LogIndex, of group: Group) -> Bool {
        guard let durable = group.checkpoint.durable, index <= durable.index else { return false }
        if let divergence = group.divergence, index >= divergence.index { return false }
        switch self.verdict(at: index, in: group) {
        case .open, .confirmed: return true
        case .odd, .disputed: return false
        }
    }

    /// A state was read back from a file. Of what a majority holds for wrong nothing is taken in from others.
    func isRefuted(_ digest: Hash128, _ mark: SnapshotMark, in group: Group) -> Bool {
        let said = StateDigest(
            group: group.id, index: mark.index, entryHash: mark.hash, standing: .copied, digest: digest)
        if case .odd = group.digests.verdict(on: said, of: self.configuration.me, group.replica.membership) {
            return true
        }
        return false
    }

    /// A state was taken in: at a start, in place of one that was dropped, or because the log did not reach so far.
    ///
    /// What a majority came to stays confirmed from start to start, or nobody knows it any more:
    ///
    /// 1. The states of 1 and 2 are equal, and confirmed. 3, whose disk stood still, has another one.
    /// 2. 1 and 2 are started again, and each reads its snapshot back. 3's own is bad: it waits for the leader's.
    /// 3. Did 1 say no more than that it has a copy, it would be in doubt against what 3 computed, and could lend nothing.
    func restored(_ group: Group, _ mark: SnapshotMark, _ standing: SnapshotStanding, digest: Hash128) {
        self.noteOwn(digest, mark, standing == .confirmed ? .confirmed : .copied, in: group)
        if let divergence = group.divergence {
            if mark.index >= divergence.index {
                self.endDivergence(of: group, "state of \(group.id) replaced by a snapshot at \(mark.index)")
            } else {
                group.divergence!.stage = .replaying
                group.divergence!.isDropDue = false
            }
        }
        self.compare(group)
    }

    /// Whether the newest snapshot may go to others: nobody is known to have come to another state there. One with bad pages may: a
    /// peer that lags asks only for those that have changed, and may then be the one who has the bad ones.
    func mayLend(_ index: LogIndex, of group: Group) -> Bool {
        (group.hasBadPages || !(group.healing?.isOfRot ?? false)) && self.mayLendBlocks(index, of: group)
    }

    // MARK: Judgement

    /// Something new is known of the states at a checkpoint.
    func compare(_ group: Group) {
        // What a majority came to may count.
        let agreed = group.replica.agreedIndex
        let confirmed = group.checkpoint.pending.last {
            $0.mark.index <= agreed && self.verdict(at: $0.mark.index, in: group) == .confirmed
        }
        if let confirmed {
            let me = self.configuration.me
            if var said = group.digests[me, confirmed.mark.index] {
                said.standing = .confirmed
                group.digests.note(said, of: me)
            }
            group.confirmedAt = confirmed.began
            self.adoptPending(confirmed, .confirmed, of: group)
            if confirmed.mark.index > group.settledIndex { group.rebuilds = 0 }
        }
        if group.divergence != nil { return self.judgeDivergence(of: group) }
        guard !group.replica.isDetached else { return }
        guard group.incoming?.machine == nil, !(group.healing?.lacksState ?? false) else { return }
        // The newest word decides: of what differed before and is equal since nothing is left.
        for own in group.digests.all(of: self.configuration.me).reversed() where own.index > group.settledIndex {
            let verdict = self.verdict(at: own.index, in: group)
            switch verdict {
            case .open: continue
            case .confirmed: return
            case .odd, .disputed:
                group.divergence = Divergence(
                    index: own.index, stage: .waiting, doubted: own.digest, began: self.now)
                return self.judgeDivergence(of: group)
            }
        }
    }

    private func judgeDivergence(of group: Group) {
        guard let divergence = group.divergence, divergence.stage == .waiting || divergence.stage == .reproduced else {
            return
        }
        switch self.verdict(at: divergence.index, in: group) {
        case .confirmed:
            self.endDivergence(of: group, "state of \(group.id) made anew from the log, as a majority has it")
        case .odd(let digest):
            group.divergence!.expected = digest
            self.dropState(of: group)
        case .disputed, .open:
            let me = self.configuration.me
            guard let own = group.digests[me, divergence.index] else { return }
            guard divergence.stage == .reproduced else {
                // Who differed may have come to the same since, or be away with what it said. Then the log tells, where
                // it reaches back so far.
                let isOpen = self.verdict(at: divergence.index, in: group) == .open
                let isAgreed = group.digests.isSharedByOther(own, of: me, group.replica.membership)
                if isOpen, isAgreed || !self.canReplay(group) {
                    self.endDivergence(of: group, "nobody differs any more in \(group.id)")
                }
                return
            }
            if let expected = divergence.expected {
                // The majority that said so may be away by now.
                guard own.digest != expected else {
                    return self.endDivergence(of: group, "state of \(group.id) made anew from the log")
                }
                return self.dropState(of: group)
            }
            let isOpen = self.verdict(at: divergence.index, in: group) == .open
            guard isOpen || own.standing >= .reproduced,
                !group.digests.isContradictedByProof(own, of: me, group.replica.membership)
            else { return self.becomeStuck(group) }
            self.endDivergence(of: group, "log of \(group.id) applied again, with the same state")
        }
    }

    /// No majority, and applying the log again did not decide.
    private func becomeStuck(_ group: Group) {
        guard let divergence = group.divergence, !divergence.isStuck else { return }
        group.divergence!.isStuck = true
        self.bookIncident(group)
        self.effects.events.append(.divergenceStuck(group.id, divergence.index))
    }

    // MARK: Making a state anew

    private func bookIncident(_ group: Group) {
        guard let divergence = group.divergence, !divergence.isBooked else { return }
        group.divergence!.isBooked = true
        self.effects.events.append(.stateDiverged(group.id, divergence.index))
        self.book.damaged(.diverged, window: self.now - group.confirmedAt)
        self.book.repaired(
            .diverged, bytes: 0, action: "state of \(group.id) differs at \(divergence.index): put aside")
    }

    /// The state goes. From the last snapshot that counts the log is applied again; where that was done already, or there
    /// is no good snapshot before the checkpoint, the leader's takes its place.
    private func dropState(of group: Group) {
        guard let divergence = group.divergence else { return }
        // What a snapshot of the leader's brings may end it too. And where one is being read, no other is.
        guard group.incoming?.machine == nil else {
            group.divergence!.isDropDue = true
            return
        }
        group.divergence!.isDropDue = false
        group.divergence!.isStuck = false
        self.bookIncident(group)
        self.checkpoints.abandonCheckpoint(of: group)
        // Nobody is served from it any more, and memory is not to hold two of them.
        self.loader.replaceState(of: group, with: self.table.emptyMachine(group.kind, group.id))
        group.isMidEntry = false
        group.divergence!.isStateDiscarded = true
        group.rebuilds += 1
        let durable = group.checkpoint.durable
        let hadFile = group.checkpoint.pending.contains { $0.mark.index == divergence.index }
        if hadFile || durable?.index == divergence.index {
            self.effects.snapshots.append(.setAside(group.id, index: divergence.index))
        }
        group.checkpoint.dropPending { _ in true }
        let isGood = self.canReplay(group)
        group.digests.forget(
            self.configuration.me, after: min(durable?.index ?? 0, divergence.index - 1))
        guard isGood, group.rebuilds % 2 == 1 else { return self.fetchState(of: group) }
        group.divergence!.stage = .replaying
        self.loader.replay(group)
        self.effects.wantsTurn = true
    }

    /// Whether there is a good snapshot from before the checkpoint, and so the log since. It is one that a majority came to:
    /// else what is made of it may be wrong again, and be held for a proof.
    private func canReplay(_ group: Group) -> Bool {
        guard let divergence = group.divergence, group.healing == nil, group.checkpoint.standing == .confirmed else {
            return false
        }
        return (group.checkpoint.durable?.index ?? 0) < divergence.index
    }

    private func fetchState(of group: Group) {
        guard let divergence = group.divergence else { return }
        group.divergence!.stage = .fetching
        if group.healing != nil {
            group.healing!.lacksState = true
            return
        }
        let mark = self.mark(at: divergence.index, in: group) ?? group.checkpoint.durable
        guard let mark else { return }
        self.healer.beginReplacing(group, mark)
    }

    /// Of the log's entry at an index; nil where that is gone.
    private func mark(at index: LogIndex, in group: Group) -> SnapshotMark? {
        guard index >= group.replica.log.firstIndex, index <= group.replica.lastIndex else { return nil }
        let entry = group.replica.log.entry(at: index)
        return SnapshotMark(
            index: index, term: entry.term, hash: entry.hash, time: entry.time,
            membership: group.replica.membership(at: index))
    }

    /// Its checkpoint was cut off the log.
    func forgetDivergence(of group: Group) {
        self.endDivergence(of: group, "the checkpoint of \(group.id) at which states differed is gone from the log")
    }

    func endDivergence(of group: Group, _ action: String) {
        guard let divergence = group.divergence else { return }
        group.divergence = nil
        group.settledIndex = max(group.settledIndex, divergence.index)
        self.effects.wantsTurn = true
        guard divergence.isBooked else { return }
        self.book.repaired(.diverged, bytes: 0, action: action)
        if !self.table.groups.contains(where: { $0.divergence?.isBooked ?? false }) {
            self.book.repairedAll(.diverged)
        }
        self.effects.events.append(.divergenceEnded(group.id, divergence.index))
    }

    // MARK: Time

    /// Whether a voter that is connected may still say what it has there: then there is a majority, and nothing need be
    /// applied again.
    private func awaitsWord(of group: Group) -> Bool {
        guard let divergence = group.divergence else { return false }
        let membership = group.replica.membership
        return self.roster.peers.contains { peer in
            peer.isConnected && membership.voters.contains(peer.member)
                && !group.digests.all(of: peer.member).contains { $0.index >= divergence.index }
        }
    }

    func superviseDivergence(of group: Group) {
        self.tellAgain(group)
        guard let divergence = group.divergence else { return }
        if divergence.stage == .replaying, group.incoming?.machine == nil, group.checkpoint.running == nil,
            group.appliedIndex == divergence.index, self.now - divergence.began >= Self.patience
        {
            // The disk did not take the file.
            group.divergence!.began = self.now
            return self.checkpoints.beginCheckpoint(group, at: group.replica.log.entry(at: divergence.index))
        }
        if divergence.isDropDue, group.incoming?.machine == nil { return self.dropState(of: group) }
        guard divergence.stage == .waiting,
            self.now - divergence.began >= (self.awaitsWord(of: group) ? Self.patienceForVoter : Self.patience)
        else { return }
        if self.canReplay(group) { return self.dropState(of: group) }
        // The log does not reach back: who has reproduced a state is right.
        let me = self.configuration.me
        guard let own = group.digests[me, divergence.index] else { return }
        if group.digests.isContradictedByProof(own, of: me, group.replica.membership) {
            self.dropState(of: group)
        } else if group.digests.isSharedByOther(own, of: me, group.replica.membership, atLeast: .reproduced) {
            // Else a leader in doubt proposes no further checkpoint, and voters that skipped this one never make a majority.
            self.endDivergence(of: group, "another node has applied the log of \(group.id) again, with this state")
        } else {
            self.becomeStuck(group)
        }
    }

    /// The file is durable: it counts when it is known to be what a majority has.
    /// - Parameter digest: of the state in it.
    package func snapshotDurable(_ id: GroupID, index: LogIndex, digest: Hash128, pages: StoredPages? = nil) {
        guard let group = self.table.wake(id), let mark = group.checkpoint.running, mark.index == index else { return }
        group.checkpoint.end()
        self.checkpoints.snapshotTried(group, isDurable: true)
        let pending = PendingSnapshot(
            mark: mark, size: group.checkpoint.runningSize, pages: pages, began: group.checkpoint.lastAt)
        guard group.checkpoint.isForced else { return self.noteSnapshot(pending, digest: digest, of: group) }
        // Doubts have come up meanwhile: then the log since the snapshot before is what tells.
        if group.divergence == nil { self.adoptUnconfirmed(pending, of: group) }
    }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            guard let divergence = group.divergence else { continue }
            try require(divergence.stage != .fetching || divergence.isStateDiscarded, "a refuted state is kept")
            try require(
                !divergence.isStateDiscarded || divergence.isBooked, "a state was discarded without an incident")
        }
    }
}
