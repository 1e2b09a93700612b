import DequeModule
import Formats
import Replication

/// Writes on their way from the origin's stream into the leader's log.
extension NodeCore {
    /// Passes the stream's unsent blocks to the leader, after opening the stream's session if necessary.
    func sendOrQueue(_ group: Entrance) {
        group.origin.seal(now: self.now)
        // Nothing is sent until this run is proven. Otherwise its number could be used a second time, and two streams
        // would share one session. Nor is anything sent to a leader out of reach: a command that has never left this
        // node can still be refused with the certain answer "nothing was written".
        guard let served = group.servedBy, self.proof.identity.isProven, self.roster.isWithinReach(served.leader),
            !self.outages.bars(group), !group.awaitsStreamEnd
        else { return }
        let me = self.configuration.me.node
        switch group.origin.state {
        case .closed:
            // A session is opened only when needed, so that a space without clients on this node gets none.
            let isAlwaysUsed = group.id <= .default && group.copy != nil && group.copy?.placement == nil
            guard isAlwaysUsed || group.origin.hasUnsent else { return }
            group.origin.state = .opening
            group.origin.openAsked = self.now
            if served.leader == me, let group = group.copy {
                group.sessionsAsked.append((me, group.origin.run))
            } else {
                // A block without commands asks for the session.
                let block = OriginBlock(
                    origin: me, run: group.origin.run, firstSequence: 0, lowestUnanswered: 0, count: 0,
                    commands: [])
                self.effects.messages.append((served.leader, .forward(Forward(group: group.id, block: block))))
            }
        case .opening:
            // The request may have been lost, so it is made again.
            if self.now - group.origin.openAsked > self.roster.patienceForAnswer { group.origin.state = .closed }
        case .open:
            group.origin.takeUnsent { block in
                if served.leader == me, let group = group.copy {
                    // A block that finds the queue full stays in the stream, and is passed on later.
                    guard group.queuedBytes < self.configuration.maxOutstandingBytes else { return false }
                    group.queue.append(block)
                    group.queuedBytes += block.commands.count
                } else {
                    self.effects.messages.append((served.leader, .forward(Forward(group: group.id, block: block))))
                }
                return true
            }
        }
    }

    /// Puts the blocks that wait into entries.
    ///
    /// While this leader's last entry is neither durable here nor committed, blocks gather for the next. On a busy
    /// node, a few large entries cost far less than many small ones. An idle node waits for nothing.
    func proposeQueued(_ group: Group) {
        // A handover, or a change of strategy, waits for the log to stand still.
        guard group.isLeader, !group.replica.isTransferring, !group.replica.holdsProposals else { return }
        // The state's time is about to jump, so a key or lock that got its time now would expire early.
        guard !self.table.awaitsClocks(of: group), !self.peerWatch.clocks.awaitsCorrection(of: group) else { return }
        for (node, run) in group.sessionsAsked {
            _ = group.replica.propose(
                .session, payload: SessionPayload.encode(node, run), wall: self.table.timeOfNextEntry(in: group),
                now: self.now,
                into: &group.effects)
        }
        group.sessionsAsked.empty()
        // One time entry is under way at a time, however many reads ask for one.
        if group.wantsTime, group.lastTimeIndex <= group.replica.commitIndex {
            group.wantsTime = false
            let payload = self.peerWatch.clocks.changeDue(in: group)?.payload ?? []
            if case .accepted(let index) = group.replica.propose(
                .time, payload: payload, wall: self.table.timeOfNextEntry(in: group), now: self.now,
                into: &group.effects)
            {
                group.lastTimeIndex = index
            }
        }
        group.awaitsRoom = false
        // An in-sync set below `min-copies` would commit writes on too few disks. A hold keeps writes out while a
        // backup pins one moment.
        guard !self.disks.hasSmallSet(group), !self.desk.holds.bars(group) else { return }
        if group.evicts, group.queue.isEmpty { _ = self.memory.makeRoom(in: group) }
        guard !group.brake.holds(now: self.now) else { return }
        while !group.queue.isEmpty {
            let isIdle =
                group.persistedIndex >= group.proposedIndex || group.replica.commitIndex >= group.proposedIndex
            guard isIdle || group.queuedBytes >= 256 << 10 else { return }
            // The version must be known first, because it decides what the entry's memory limit counts.
            self.table.learnVersion(fromLogOf: group)
            guard let room = self.memory.makeRoom(in: group) else { return group.awaitsRoom = true }
            // The last entry may exceed the log's limit, so an entry must be small compared with that limit.
            let maxBytes = min(OriginStream.maxBlockBytes, self.configuration.maxLogBytes / 2)
            var memory = 0
            var size = 0
            var count = 0
            for block in group.queue {
                let bytes = block.commands.count + CommandsPayload.blockHeaderBytes
                // The first block is always taken, so a large block gets an entry to itself.
                guard count == 0 || size + bytes <= maxBytes else {
                    self.effects.marks.reach(.batchCutForLog)
                    break
                }
                // Further blocks join the entry only while a cache has memory for them.
                guard count == 0 || memory + block.expectedMemory <= room.bytes else { break }
                memory += block.expectedMemory
                size += bytes
                count += 1
                if size >= 512 << 10 { break }
            }
            var payload: [UInt8] = []
            payload.reserveCapacity(size + 18)
            self.effects.marks.reach(.entryAheadOfCatalog, if: !self.system.hasState)
            CommandsPayload.begin(limit: room.stateLimit, version: self.table.entryVersion, in: &payload)
            var writes = 0
            for at in 0..<count {
                CommandsPayload.append(group.queue[at], to: &payload)
                writes += Int(group.queue[at].count)
            }
            guard
                case .accepted(let index) = group.replica.propose(
                    .commands, payload: payload, writes: writes, wall: self.table.timeOfNextEntry(in: group),
                    now: self.now,
                    into: &group.effects)
            else { return }
            group.proposedIndex = index
            group.brake.charge(payload.count, now: self.now)
            if group.evicting != nil { group.pendingMemory.proposed(memory, at: index) }
            for _ in 0..<count {
                let block = group.queue.removeFirst()
                group.queuedBytes -= block.commands.count
                if block.origin != self.configuration.me.node { group.replica.hasten(block.origin, through: index) }
            }
        }
    }
}
