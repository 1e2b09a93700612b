import DequeModule
import Formats
import Replication

extension NodeCore {
    /// Asks for an index for the reads of this turn. Two questions may be open: while one makes its round, the reads
    /// that come in gather for the next.
    func askForReads(_ group: Group) {
        guard group.servedBy != nil, !self.outages.bars(group), let at = group.reads.unasked, group.reads.asked < 2
        else { return }
        let ticket = self.turn.nextTicket()
        // Each guest's reads have a batch of their own, and one round serves all batches.
        for at in at..<(group.host == nil ? at + 1 : group.reads.batches.count)
        where group.reads.batches[at].ticket == 0 && group.reads.batches[at].index == nil {
            group.reads.batches[at].ticket = ticket
            group.reads.batches[at].asked = self.now
        }
        group.replica.read(ticket: ticket, now: self.now, into: &group.effects)
    }

    /// Answers the reads whose index the state has reached, in the order asked.
    func serveReads(_ group: Group) {
        // A state that is in doubt, or in the middle of an entry, must not be shown to a client.
        guard group.hasState, !group.isMidEntry else { return }
        self.call.budget = self.configuration.maxTurnWork
        // The index comes from the leader. Under `primary-backup` this replica may have applied other entries up to it,
        // which the leader lacks, so its log must also be known to be the leader's.
        while let batch = group.reads.batches.first, let index = batch.index, index <= group.appliedIndex,
            group.replica.isOfLeader(through: index)
        {
            guard batch.bytes.withUnsafeBytes({ self.serve(batch, $0, in: group) }) else { return }
            group.reads.removeFirst()
        }
    }

    /// Answers the batch's reads. Returns false if the one at `batch.next` needs a later time than the state's, or
    /// another turn.
    private func serve(_ batch: ReadQueue.Batch, _ queries: UnsafeRawBufferPointer, in group: Group) -> Bool {
        let machine = group.machine
        let isAnnounced = batch.next < batch.items.count && machine.wantsReadsAnnounced
        if isAnnounced {
            let rest = queries[(batch.items[batch.next].offset - ReadQueue.Batch.lengthBytes)...]
            machine.announce(UnsafeRawBufferPointer(rebasing: rest), count: batch.items.count - batch.next)
        }
        defer { if isAnnounced { machine.announcedEnd() } }
        while batch.next < batch.items.count {
            // A dismissed guest asks again in its next visit. A paused read is finished first, since the state machine
            // is in the middle of it.
            if batch.guest?.visitor.isDismissed ?? false, !group.isReadPaused {
                group.reads.answered(batch.items.count - batch.next)
                break
            }
            guard self.call.budget > 0 else {
                self.effects.wantsTurn = true
                return false
            }
            let item = batch.items[batch.next]
            // A read that needs a later time is tried again only when an entry has been applied, or none can be.
            guard
                batch.awaitedTime.isWorthTrying(at: group.appliedIndex) || group.isReadPaused
                    || self.commitsNothing(group)
            else { return false }
            let isSettled = batch.awaitedTime.isSettled(at: group.appliedIndex)
            let clock = isSettled ? group.appliedTime : max(self.table.time(of: group), group.appliedTime)
            self.call.clearReply()
            self.call.index = group.appliedIndex
            self.call.time = group.appliedTime
            self.call.clock = clock
            self.call.random = self.turn.random.next()
            let completion = group.read(
                UnsafeRawBufferPointer(rebasing: queries[item.offset..<item.offset + item.count]), from: item.client,
                &self.call)
            group.isReadPaused = false
            switch completion {
            case .done:
                batch.awaitedTime = AwaitedTime()
                batch.next += 1
                group.reads.answered(1)
                self.call.budget -= self.call.reply.count + Self.readWork
                if let guest = batch.guest {
                    self.reception.answer(
                        guest.visitor, of: group, ticket: guest.ticket, with: self.call.reply,
                        notices: &self.call.notices)
                    continue
                }
                self.giveNotices(of: group, for: item.client)
                self.call.reply.withUnsafeBytes { self.desk.deliver($0, to: item.client, of: .read, index: 0) }
            case .paused:
                group.isReadPaused = true
                self.effects.wantsTurn = true
                return false
            case .working:
                group.isReadPaused = true
                return false
            case .needsTime where self.commitsNothing(group):
                // No entry can be committed to advance the time, and other reads wait behind this one. So it fails.
                batch.awaitedTime = AwaitedTime()
                batch.next += 1
                group.reads.answered(1)
                if let guest = batch.guest {
                    self.reception.answer(
                        guest.visitor, of: group, ticket: guest.ticket, with: nil, notices: &self.call.notices)
                }
                self.desk.deliver(.noTime, to: item.client, of: .read)
            case .needsTime:
                let asks = batch.awaitedTime.triedInVain(at: group.appliedIndex, logEnd: group.replica.lastIndex)
                self.effects.marks.reach(.readAsksForTimeAgain, if: asks && batch.awaitedTime.isSettled(at: .max))
                if asks { self.askForTime(group) }
                return false
            }
        }
        return true
    }

    private func commitsNothing(_ group: Group) -> Bool {
        self.disks.lacksDisks(group) || group.replica.strategy.isAppointed && self.disks.lacksCopies(group)
    }

    /// The work that is charged for handing over a reply, besides its bytes.
    private static let readWork = 256

    func askForTime(_ group: Group) {
        guard let served = group.servedBy else { return }
        if served.leader == self.configuration.me.node {
            group.wantsTime = true
            self.effects.wantsTurn = true
        } else {
            self.effects.messages.append((served.leader, .advanceTime(group: group.id)))
        }
    }
}
