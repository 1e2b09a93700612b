import Formats
import Replication

/// What all groups have to make durable, and what waits for that.
extension NodeCore {
    /// Releases of a journal batch.
    struct AwaitingJournal {
        var ticket: UInt64
        var messages: [(to: NodeID, message: PeerMessage)]
        var tickets: [(GroupID, WriteTicket)]
        var marks: [(group: GroupID, index: LogIndex)] = []
    }

    /// One journal batch for all groups' writes of the turn.
    func gatherJournal() {
        var awaiting = AwaitingJournal(ticket: self.lastJournalTicket + 1, messages: [], tickets: [])
        defer { self.advanced.removeAll(keepingCapacity: true) }
        for (at, group) in self.advanced.enumerated() where group.effects.awaitsJournal {
            if awaiting.tickets.isEmpty {
                let most = self.advanced.count - at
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
            for message in group.effects.sendAfterPersist where self.isWorthKeeping(message) {
                awaiting.messages.append((message.to.node, .replica(message)))
            }
            group.effects.sendAfterPersist.empty()
        }
        swap(&awaiting.marks, &self.newMarks)
        awaiting.messages.append(contentsOf: self.afterJournal)
        self.afterJournal.empty()
        self.rewriteRot()
        let isBatch = !self.effects.records.isEmpty || self.effects.beginsSegment
        if !isBatch, self.awaitingJournal.isEmpty {
            // Nothing of this turn nor of an earlier one waits for the disk: what was to follow a write is true already.
            self.effects.messages.append(contentsOf: awaiting.messages)
            for (id, write) in awaiting.tickets {
                guard let group = self.group(id) else { continue }
                group.replica.persisted(write, now: self.now, into: &group.effects)
                self.effects.wantsTurn = true
            }
            return
        }
        if !isBatch, awaiting.messages.isEmpty, awaiting.tickets.isEmpty { return }
        if !isBatch {
            // Follows the newest batch that is still being written.
            let last = self.awaitingJournal.count - 1
            self.awaitingJournal[last].messages.append(contentsOf: awaiting.messages)
            self.awaitingJournal[last].tickets.append(contentsOf: awaiting.tickets)
            return
        }
        self.lastJournalTicket = awaiting.ticket
        self.effects.journalTicket = awaiting.ticket
        self.awaitingJournal.append(awaiting)
        self.rotGathered(ticket: awaiting.ticket)
    }

    /// Everything up to `ticket` is durable. `bytes`: what the disk got since the last call; small batches take several
    /// times what is in them.
    package func journalCompleted(_ ticket: UInt64, bytes: Int) {
        self.journalBytes += bytes
        self.lastJournalled = self.now
        defer { self.rotJournalled(ticket) }
        while let first = self.awaitingJournal.first, first.ticket <= ticket {
            self.awaitingJournal.removeFirst()
            for mark in first.marks {
                guard let named = self.group(mark.group) else {
                    // It is dropped, and its journal says so: its files go.
                    self.effects.obsoleteSnapshots.append((mark.group, below: .max, keeping: []))
                    continue
                }
                named.namedIndex = max(named.namedIndex, mark.index)
                self.removeObsoleteSnapshots(of: named, below: mark.index)
            }
            self.effects.messages.append(contentsOf: first.messages)
            for (id, write) in first.tickets {
                guard let group = self.group(id) else { continue }
                group.persistedIndex = max(group.persistedIndex, write.lastIndex)
                group.replica.persisted(write, now: self.now, into: &group.effects)
            }
        }
    }
}
