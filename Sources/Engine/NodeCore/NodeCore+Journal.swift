package import Formats
package import Replication

/// What all groups have to make durable, and what waits for that.
extension NodeCore {
    package var journalBytes: Int { self.journal.bytes }

    /// One journal batch for all groups' writes of the turn.
    func gatherJournal() {
        defer { self.table.advanced.empty() }
        // Most turns write nothing, and must not pay for a batch.
        let isDue =
            self.table.advanced.contains { $0.effects.awaitsJournal } || self.journal.hasUnsealed
            || !self.effects.records.isEmpty || self.effects.beginsSegment || self.state.scrub.hasRot
        if isDue { self.gatherBatch() }
    }

    private func gatherBatch() {
        var awaiting = self.journal.makeBatch()
        for (at, group) in self.table.advanced.enumerated() where group.effects.awaitsJournal {
            if awaiting.tickets.isEmpty {
                let most = self.table.advanced.count - at
                awaiting.tickets.reserveCapacity(most)
                self.effects.records.reserveCapacity(most)
                if !group.effects.sendAfterPersist.isEmpty { awaiting.messages.reserveCapacity(most) }
            }
            for write in group.effects.writes {
                switch write {
                case .append(let entry): self.effects.records.append(.entry(entry))
                case .repair(let entry): self.effects.records.append(.repair(entry))
                case .truncate(let id, let after): self.effects.records.append(.truncate(id, after: after))
                case .hardState(let id, let state): self.effects.records.append(.hardState(id, state))
                }
            }
            group.effects.writes.empty()
            if let ticket = group.effects.ticket {
                awaiting.tickets.append((group.id, ticket))
                group.effects.ticket = nil
            }
            // These messages promise that something is durable, so they wait for the batch.
            for message in group.effects.sendAfterPersist where self.disks.isWorthKeeping(message) {
                awaiting.messages.append((message.to.node, .replica(message)))
            }
            group.effects.sendAfterPersist.empty()
        }
        self.journal.seal(&awaiting)
        self.state.scrub.rewriteRot()
        let isBatch = !self.effects.records.isEmpty || self.effects.beginsSegment
        if !isBatch, self.journal.isIdle {
            // No write of this or an earlier turn waits for the disk, so what these messages promise is durable
            // already.
            self.effects.messages.append(contentsOf: awaiting.messages)
            for (id, write) in awaiting.tickets {
                guard let group = self.table.wake(id) else { continue }
                group.replica.persisted(write, now: self.now, into: &group.effects)
                self.effects.wantsTurn = true
            }
            return
        }
        if !isBatch, awaiting.messages.isEmpty, awaiting.tickets.isEmpty { return }
        // Without records of its own, the turn's messages may still rest on writes in flight, so they wait for the
        // newest batch.
        guard isBatch else { return self.journal.attachToNewest(awaiting) }
        self.journal.submit(awaiting)
        self.effects.journalTicket = awaiting.ticket
        self.state.scrub.rotGathered(ticket: awaiting.ticket)
    }

    /// Releases what waited for the batches up to `ticket`, which are durable now.
    ///
    /// - Parameter bytes: what the disk has written since the last call. Small batches take several times their
    ///   contents.
    package func journalCompleted(_ ticket: UInt64, bytes: Int) {
        self.journal.wrote(bytes, now: self.now)
        self.disks.noteSync(of: bytes)
        defer { self.state.scrub.rotJournalled(ticket) }
        while let first = self.journal.takeCompleted(through: ticket) {
            for mark in first.marks {
                guard let named = self.table.wake(mark.group) else {
                    // The group is dropped. Its files are deleted only once the record of the drop is durable. An
                    // earlier snapshot's mark does not suffice, because a restart would still need that snapshot.
                    if mark.index == .max {
                        self.effects.obsoleteSnapshots.append((mark.group, below: .max, keeping: []))
                    }
                    continue
                }
                // Only now does a restart use the new snapshot, so only now may the older files go.
                named.checkpoint.journalled(mark.index)
                self.state.checkpoints.removeObsoleteSnapshots(of: named, below: mark.index)
            }
            self.effects.messages.append(contentsOf: first.messages)
            for (id, write) in first.tickets {
                guard let group = self.table.wake(id) else { continue }
                group.persistedIndex = max(group.persistedIndex, write.lastIndex)
                group.replica.persisted(write, now: self.now, into: &group.effects)
            }
        }
    }

    /// The journal could not write, and goes on trying. Everything that is not completed is not durable, except, where
    /// `canPromise`, hard states that `journalPromised` names.
    package func journalFailed(_ fault: JournalFault, canPromise: Bool) {
        if self.disks.changeDisk({ $0.failed(fault, canPromise: canPromise) }) {
            self.eligibility.superviseEligibility()
        }
    }

    /// The journal writes again. What waited becomes durable, as completions will tell.
    package func journalRecovered() {
        if self.disks.changeDisk({ $0.recovered() }) { self.eligibility.superviseEligibility() }
    }

    /// Up to `ticket`, the hard states are durable, though nothing else is known to be. That is enough to send the
    /// votes.
    package func journalPromised(_ ticket: UInt64) {
        let promised = self.journal.takeVotes(through: ticket)
        self.effects.messages.append(contentsOf: promised.messages)
        for (id, write) in promised.tickets {
            guard let group = self.table.wake(id) else { continue }
            group.replica.promised(write, now: self.now, into: &group.effects)
        }
    }

    /// Judges this node's disk by how long its oldest write has been waiting, which is 0 if there is none. A leader
    /// that cannot write hands over: its followers could commit without it, but nothing that it promises would outlive
    /// it.
    ///
    /// Time in which the node was frozen does not count:
    ///
    /// 1. A laptop with the whole cluster on it sleeps for an hour, each node's disk with a write under way.
    /// 2. It wakes. No disk has taken an hour, and none is to be called stuck before it has had time to answer.
    package func judgeOwnDisk(syncAge: Nanoseconds) {
        let isPaused = self.roster.presence.isPaused(now: self.now)
        let syncAge = min(syncAge, isPaused ? 0 : self.now - self.roster.presence.awakeSince)
        if self.disks.observe(syncAge: syncAge, sickAfter: self.peerWatch.detector.sickAfter) {
            self.eligibility.superviseEligibility()
        }
    }
}
