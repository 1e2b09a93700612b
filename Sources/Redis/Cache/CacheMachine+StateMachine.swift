package import Replication

/// The cache as the engine drives it.
extension CacheMachine: StateMachine, DigestedState {
    package func apply(_ command: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        if self.isAnnounced { self.announcer.step(self) }
        if call.time != self.time { self.time = call.time }
        var reply = ReplyBuffer()
        swap(&reply.bytes, &call.reply)
        defer { swap(&reply.bytes, &call.reply) }
        let ticket = LaneTicket(carriedBy: command)
        if let ticket, !self.isPaused, !self.admit(ticket, call, &reply) { return .done }
        guard self.isPaused || call.replyLimit > 0 || !CommandTable.repliesWithValues(command) else {
            reply.error("BUSY nothing was written: too many replies wait for their clients; try again")
            return .done
        }
        self.contentLimit = call.stateLimit
        self.isBeforeVersion5 = call.version < Feature.sealedScripts.version
        self.isBeforeVersion7 = call.version < Feature.eviction.version
        self.isBeforeVersion8 = call.version < Feature.redis74.version
        self.isBeforeVersion9 = call.version < Feature.meteredScripts.version
        self.isBeforeVersion10 = call.version < Feature.undoneTransactions.version
        if !self.isBeforeVersion7 { self.hasVersion7State = true }
        if call.version >= Feature.correctedClocks.version { self.takesCorrections = true }
        self.budget = call.budget
        defer {
            call.budget = self.budget
            self.giveNotices(to: &call)
        }
        guard self.apply(command, index: call.index, random: call.random, reply: &reply) else { return .paused }
        if exchange(&self.hasUndoneAttempt, with: false) { call.hasMetLimit = true }
        if let ticket { self.keep(reply.bytes, for: ticket, of: command) }
        return .done
    }

    package func read(_ query: UnsafeRawBufferPointer, _ call: inout Call) -> Completion {
        if self.isAnnounced { self.announcer.step(self) }
        var reply = ReplyBuffer()
        swap(&reply.bytes, &call.reply)
        defer { swap(&reply.bytes, &call.reply) }
        // The next command would set it. Else a key that is over by the entry's time, and not by the last one's, would want the
        // state's time to move on first.
        if call.clock == nil, call.time > self.time { self.time = call.time }
        self.budget = call.budget
        defer {
            call.budget = self.budget
            self.giveNotices(to: &call)
        }
        switch self.read(query, random: call.random, clock: call.clock ?? self.time, reply: &reply) {
        case .answered:
            self.noteSettled(query)
            return .done
        case .needsTime: return .needsTime
        case .paused: return .paused
        }
    }

    /// Not one that would walk over all keys, nor a script.
    package func isQuick(_ query: UnsafeRawBufferPointer) -> Bool {
        guard query.count <= 4096, let id = CommandReader(query)?.id else { return false }
        switch id {
        case .lcs, .keys, .evalRO, .evalshaRO, .fcallRO, .trial, .definitions: return false
        case .exec:
            return CommandTable.commands(inTransaction: query).allSatisfy {
                CommandReader($0)?.id != .exec && self.isQuick($0)
            }
        default: return true
        }
    }

    /// Below some number it is not worth it.
    package func announce(_ commands: UnsafeRawBufferPointer, count: Int) {
        guard count >= Announcer.distance / 2 else { return }
        self.isAnnounced = true
        self.announcer.begin(commands, self)
    }

    package var wantsReadsAnnounced: Bool { true }

    package func announcedEnd() {
        guard self.isAnnounced else { return }
        self.isAnnounced = false
        self.announcer = Announcer()
    }

    /// When the first key is to be freed; at once where a large value was deleted, which goes in slices, one with each entry:
    ///
    /// 1. A queue fills `max-memory`, and is deleted.
    /// 2. Writes are refused as before, so no entry comes that would free it.
    package var nextChange: WallTime? { self.nodes.hasDropped ? WallTime(nanoseconds: 0) : self.nextExpiry }

    package func advance(_ call: inout Call) {
        // An entry without commands frees keys too, which somebody may have looked at after the last one that had some.
        self.begin(call.index)
        if call.time != self.time { self.time = call.time }
        self.expire()
        self.forgetAbandonedInstallation()
        self.giveNotices(to: &call)
    }

    package func began(_ run: Run, of node: NodeID, after endedRun: Run, _ call: inout Call) {
        self.forgetListeners(of: node.rawValue, before: run)
        // Lines end by the state's time, which a read may have moved on one replica alone.
        if call.time != self.time { self.time = call.time }
        self.forgetWaiters(of: node.rawValue, before: run)
        self.giveNotices(to: &call)
    }

    /// Not those of a command that has paused: the same `call` serves other spaces meanwhile, whose clients would get them.
    private func giveNotices(to call: inout Call) {
        guard !self.notices.isEmpty, !self.isPaused else { return }
        for notice in self.notices { call.notices.append(notice.encoded) }
        self.notices.removeAll(keepingCapacity: true)
    }

    package func nextBlock(maxBytes: Int) -> CheckpointBlock {
        var bytes: [UInt8] = []
        let isMore = self.nextCheckpointBlock(into: &bytes, maxBytes: maxBytes)
        return CheckpointBlock(bytes, isLast: !isMore)
    }

    package func restore(_ block: UnsafeRawBufferPointer, isLast: Bool) throws {
        if self.restoring == nil { self.beginRestore() }
        try self.restore(block: block)
        if isLast { try self.endRestore() }
    }
}
