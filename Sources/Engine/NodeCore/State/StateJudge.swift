import Catalog
import Formats
package import PageStore
package import Replication

/// Comparison of states (docs/decisions/0015-states-compared-at-checkpoints.md).
///
/// Each replica sends all others the digest of the snapshot that it took at a checkpoint. The snapshot *counts* only
/// when a majority of the voters has the same digest. Only then does the journal name it, is the log shortened for it,
/// and is it sent to peers or loaded at a start. Until then, the previous snapshot and the log since are kept. So a
/// replica whose state went wrong can rebuild it from its own disk, and a wrong state does not spread.
/// `adoptUnconfirmed` is the one exception.
///
/// | at the checkpoint | then |
/// |---|---|
/// | a majority has what I have | my snapshot counts |
/// | a majority has something else | I am the odd one: I drop my state, apply the log again, and am back when I come to what they have; the second time I take the leader's snapshot |
/// | some differ, no majority yet | I serve nothing; after a moment I apply the log again: who comes to the same twice is right, unless another does too |
package final class StateJudge: CorePart {
    /// How long a replica whose state is in doubt waits for the slower voters' digests before it replays its log.
    private static let patience = Nanoseconds.seconds(2)
    /// The longer wait while a connected voter has reported on neither this checkpoint nor a later one. Its disk may be
    /// slow.
    private static let patienceForVoter = Nanoseconds.seconds(8)
    /// How many durable snapshots may wait for confirmation. The oldest is dropped first.
    private static let maxPending = 2
    /// How long snapshots wait for confirmation. The newest then counts all the same, because the log cannot be kept
    /// for ever for replicas that stay silent.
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
        self.book = book
        self.checkpoints = checkpoints
        self.loader = loader
        self.healer = healer
        super.init(table)
    }

    // MARK: Digests

    private func verdict(at index: LogIndex, in group: Group) -> DigestTable.Verdict {
        let me = self.configuration.me
        guard let own = group.digests[me, index] else { return .open }
        return group.digests.verdict(on: own, of: me, group.replica.membership)
    }

    /// Records this replica's digest at a checkpoint, and sends it to the connected peers.
    private func noteOwn(_ digest: Hash128, _ mark: SnapshotMark, _ standing: StateDigest.Standing, in group: Group) {
        let me = self.configuration.me
        var said = StateDigest(
            group: group.id, index: mark.index, entryHash: mark.hash, standing: standing, digest: digest)
        // The same state at the same entry keeps the best standing that it has had.
        if let before = group.digests[me, mark.index], before.digest == digest, before.entryHash == mark.hash {
            said.standing = max(standing, before.standing)
        }
        group.digests.note(said, of: me)
        for peer in self.roster.peers where peer.isConnected {
            self.effects.messages.append((peer.member.node, .stateDigest(said)))
        }
    }

    /// Sends all own digests to a peer that has just connected, since it may have missed them.
    func tellDigests(to node: NodeID) {
        for group in self.table.groups {
            for said in group.digests.all(of: self.configuration.me) {
                self.effects.messages.append((node, .stateDigest(said)))
            }
        }
    }

    /// Repeats the unconfirmed digests while snapshots wait. A peer that knows the confirmed digest answers with it.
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

    /// Takes a snapshot of this replica's own that has become durable. It counts once it is confirmed.
    private func noteSnapshot(_ pending: PendingSnapshot, digest: Hash128, of group: Group) {
        let isAgain = group.divergence.map { $0.stage == .replaying && $0.index == pending.mark.index } ?? false
        let isSame = group.divergence?.doubted == digest
        group.checkpoint.awaitConfirmation(of: pending)
        let isCopy = group.checkpoint.standing == .lent
        group.toldDigestsAt = self.now
        let standing: StateDigest.Standing
        if isCopy {
            // A state that was built on a peer's unconfirmed snapshot only repeats that peer, and is no witness.
            standing = .copied
        } else if isAgain && isSame {
            standing = .reproduced
        } else {
            standing = .computed
        }
        self.noteOwn(digest, pending.mark, standing, in: group)
        if isAgain {
            group.divergence!.stage = .reproduced
            group.divergence!.doubted = digest
        }
        self.compare(group)
        let waiting = group.checkpoint.pending
        // A state in doubt keeps all its pending snapshots, and lets none count unconfirmed.
        guard waiting.count > Self.maxPending, group.divergence == nil else { return }
        if self.now - group.checkpoint.waitsSince >= Self.patienceForConfirmation {
            self.adoptUnconfirmed(pending, of: group)
        } else {
            group.checkpoint.dropOldestPending()
            self.effects.snapshots.append(.drop(group.id, index: waiting[0].mark.index))
        }
    }

    /// Lets a snapshot count although no majority has confirmed it, so that the log can be shortened.
    func adoptUnconfirmed(_ pending: PendingSnapshot, of group: Group) {
        // Entries beyond `agreedIndex` may still be cut off. A rollback starts from the snapshot that counts, so that
        // snapshot must not include them.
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

    /// Whether a peer that rebuilds its file may have bytes of this snapshot. The state in it must not be in doubt, but
    /// the file may be damaged in other places.
    func mayLendBlocks(_ index: LogIndex, of group: Group) -> Bool {
        guard let durable = group.checkpoint.durable, index <= durable.index else { return false }
        if let divergence = group.divergence, index >= divergence.index { return false }
        switch self.verdict(at: index, in: group) {
        case .open, .confirmed: return true
        case .odd, .disputed: return false
        }
    }

    /// Whether a majority has another digest than the state that was just loaded. Such a state is not accepted from a
    /// peer.
    func isRefuted(_ digest: Hash128, _ mark: SnapshotMark, in group: Group) -> Bool {
        let said = StateDigest(
            group: group.id, index: mark.index, entryHash: mark.hash, standing: .copied, digest: digest)
        if case .odd = group.digests.verdict(on: said, of: self.configuration.me, group.replica.membership) {
            return true
        }
        return false
    }

    /// Notes that a state was loaded: at a start, in place of one that was dropped, or because the log did not reach
    /// back far enough.
    ///
    /// A confirmed digest must stay confirmed across restarts, or nobody would remember the majority:
    ///
    /// 1. The states of 1 and 2 are equal, and confirmed. 3, whose disk stood still, has another one.
    /// 2. 1 and 2 are started again, and each reads its snapshot back. 3's own is bad: it waits for the leader's.
    /// 3. If 1 reported only a copy, it would be in doubt against what 3 computed, and could lend nothing.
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

    /// Whether the snapshot may be sent to peers: its file is not being healed, and no replica is known to have another
    /// state there. A snapshot with bad pages may be sent all the same. A peer that lags asks only for the pages that
    /// have changed, and may then be able to supply the bad ones.
    func mayLend(_ index: LogIndex, of group: Group) -> Bool {
        (group.hasBadPages || !(group.healing?.isOfRot ?? false)) && self.mayLendBlocks(index, of: group)
    }

    // MARK: Judgement

    /// Judges this replica's state again, after something new has become known about a checkpoint.
    func compare(_ group: Group) {
        // The newest confirmed snapshot comes to count, unless its entries may still be cut off (`agreedIndex`).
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
        // A detached replica has dropped the log from which its state would be rebuilt.
        guard !group.replica.isDetached else { return }
        // A state that is lost or being loaded cannot be judged.
        guard group.incoming?.machine == nil, !(group.healing?.lacksState ?? false) else { return }
        // The newest checkpoint with a verdict decides. If the states are equal there, an earlier difference has left
        // no trace.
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

    /// Acts on the verdict at the disputed checkpoint. While the state is being replayed or fetched, it has no digest
    /// there to judge.
    private func judgeDivergence(of group: Group) {
        guard let divergence = group.divergence, divergence.stage == .waiting || divergence.stage == .reproduced else {
            return
        }
        let verdict = self.verdict(at: divergence.index, in: group)
        switch verdict {
        case .confirmed:
            self.endDivergence(of: group, "state of \(group.id) made anew from the log, as a majority has it")
        case .odd(let digest):
            group.divergence!.expected = digest
            self.dropState(of: group)
        case .disputed, .open:
            guard let own = group.digests[self.configuration.me, divergence.index] else { return }
            let isUncontested = verdict == .open
            if divergence.stage == .reproduced {
                self.judgeReplay(own, of: group, expected: divergence.expected, isUncontested: isUncontested)
            } else if isUncontested {
                self.considerEndingDoubt(about: own, of: group)
            }
        }
    }

    /// Nobody differs any more, because the replica that did has corrected itself, or its digest is gone. The second
    /// case proves nothing. So the doubt ends only if another voter shares this state, or if no replay is possible.
    /// Otherwise a replay decides.
    private func considerEndingDoubt(about own: StateDigest, of group: Group) {
        let isShared = group.digests.isSharedByOther(own, of: self.configuration.me, group.replica.membership)
        guard isShared || !self.canReplay(group) else { return }
        self.endDivergence(of: group, "nobody differs any more in \(group.id)")
    }

    /// Judges the state that a replay has made, while no majority is known.
    private func judgeReplay(_ own: StateDigest, of group: Group, expected: Hash128?, isUncontested: Bool) {
        if let expected {
            // The remembered digest is used, because the majority that reported it may be away by now.
            guard own.digest == expected else { return self.dropState(of: group) }
            return self.endDivergence(of: group, "state of \(group.id) made anew from the log")
        }
        // A replay that came to a new state, from which another replica differs, has shown nothing.
        guard isUncontested || own.standing >= .reproduced else { return self.becomeStuck(group) }
        // If two replicas have each come to their own state twice, neither can claim to be right. Both would otherwise
        // serve different data.
        guard !group.digests.isContradictedByProof(own, of: self.configuration.me, group.replica.membership) else {
            return self.becomeStuck(group)
        }
        self.endDivergence(of: group, "log of \(group.id) applied again, with the same state")
    }

    /// Reports that an operator is needed: there is no majority, and a replay did not decide.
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

    /// Discards the state, and replays the log from the last snapshot that counts. If a replay was just tried, or there
    /// is no good snapshot before the checkpoint, the leader's snapshot is fetched instead.
    private func dropState(of group: Group) {
        guard let divergence = group.divergence else { return }
        // Only one snapshot is loaded at a time, and the one that is being loaded may end the divergence anyway.
        guard group.incoming?.machine == nil else {
            group.divergence!.isDropDue = true
            return
        }
        group.divergence!.isDropDue = false
        group.divergence!.isStuck = false
        self.bookIncident(group)
        self.checkpoints.abandonCheckpoint(of: group)
        // The old state is freed first. No client is served from it any more, and memory may not hold two states.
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
        // Replays and fetches alternate, because a second replay would only repeat what the first one did.
        guard isGood, group.rebuilds % 2 == 1 else { return self.fetchState(of: group) }
        group.divergence!.stage = .replaying
        self.loader.replay(group)
        self.effects.wantsTurn = true
    }

    /// Whether there is a confirmed snapshot from before the checkpoint, and so also the log since. A replay from an
    /// unconfirmed snapshot could repeat that snapshot's error, and the result would pass for a proof.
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

    /// The mark of the log's entry at `index`, or nil if the log does not have that entry.
    private func mark(at index: LogIndex, in group: Group) -> SnapshotMark? {
        guard index >= group.replica.log.firstIndex, index <= group.replica.lastIndex else { return nil }
        let entry = group.replica.log.entry(at: index)
        return SnapshotMark(
            index: index, term: entry.term, hash: entry.hash, time: entry.time,
            membership: group.replica.membership(at: index))
    }

    /// Ends a divergence whose checkpoint was cut off the log.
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

    /// Whether a connected voter has yet to report on the disputed checkpoint. Its digest could make a majority, and
    /// save the replay.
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
            // The replay has reached the checkpoint, but the disk refused the snapshot. It is taken again.
            group.divergence!.began = self.now
            return self.checkpoints.beginCheckpoint(group, at: group.replica.log.entry(at: divergence.index))
        }
        if divergence.isDropDue, group.incoming?.machine == nil { return self.dropState(of: group) }
        guard divergence.stage == .waiting,
            self.now - divergence.began >= (self.awaitsWord(of: group) ? Self.patienceForVoter : Self.patience)
        else { return }
        if self.canReplay(group) { return self.dropState(of: group) }
        // This replica cannot replay, so it goes by a replica that has reproduced its state.
        let me = self.configuration.me
        guard let own = group.digests[me, divergence.index] else { return }
        if group.digests.isContradictedByProof(own, of: me, group.replica.membership) {
            self.dropState(of: group)
        } else if group.digests.isSharedByOther(own, of: me, group.replica.membership, atLeast: .reproduced) {
            // Without this, a leader in doubt would propose no further checkpoint, and voters that skipped this one
            // would never make a majority.
            self.endDivergence(of: group, "another node has applied the log of \(group.id) again, with this state")
        } else {
            self.becomeStuck(group)
        }
    }

    /// The snapshot's file is durable. It counts once a majority is known to have the same state.
    ///
    /// - Parameter digest: the digest of the state in the file.
    package func snapshotDurable(_ id: GroupID, index: LogIndex, digest: Hash128, pages: StoredPages? = nil) {
        guard let group = self.table.wake(id), let mark = group.checkpoint.running, mark.index == index else { return }
        group.checkpoint.end()
        self.checkpoints.snapshotTried(group, isDurable: true)
        let pending = PendingSnapshot(
            mark: mark, size: group.checkpoint.runningSize, pages: pages, began: group.checkpoint.lastAt)
        guard group.checkpoint.isForced else { return self.noteSnapshot(pending, digest: digest, of: group) }
        // A forced snapshot can never be confirmed, so it counts at once. If the state has come into doubt meanwhile,
        // it does not: the replay needs the previous snapshot and the log since.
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
