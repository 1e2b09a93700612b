import Catalog
import Formats
import Replication

extension NodeCore {
    /// Applies what is committed, in slices: a long stretch (a restart, a catch-up), and a long command, leave room for other
    /// work between.
    func apply(_ group: Group) {
        guard let limit = group.applyLimit, group.halt == nil else { return }
        // Until the catalog has told the crash guard which commands are suspect, any of them could be run by mistake.
        guard group.crashGuard?.isInformed != false else { return }
        let commit = min(group.replica.applicableIndex, limit)
        var budget = 1 << 20
        // A paused read must finish first, or it would see parts of two states.
        guard !group.isReadPaused else { return }
        self.call.budget = self.configuration.maxTurnWork
        while group.appliedIndex < commit {
            // A long stretch is applied over several turns, or the node would answer no peer or client meanwhile.
            guard budget > 0, self.call.budget > 0 else {
                self.effects.wantsTurn = true
                break
            }
            let entry = group.replica.entry(at: group.appliedIndex + 1)
            guard self.apply(entry, to: group) else { break }
            budget -= entry.payload.count + 512
            group.checkpoint.applied(entry)
        }
        // Replies may have let held requests in.
        if group.servedBy != nil {
            if group.origin.state == .open, group.origin.hasUnsent { self.effects.wantsTurn = true }
            if group.reads.unasked != nil, group.reads.asked < 2 { self.effects.wantsTurn = true }
        }
    }

    /// Returns false if the entry must be continued in a later turn. Commands that are already applied are then skipped
    /// as retries.
    private func apply(_ entry: Entry, to group: Group) -> Bool {
        invariant(entry.index == group.appliedIndex + 1, "\(group.id): \(entry.index) after \(group.appliedIndex)")
        invariant(entry.time >= group.appliedTime, "\(group.id): time goes back at \(entry.index)")
        group.appliedTime = entry.time
        _ = self.table.time(of: group)
        group.clock.follow(entry.time)
        self.call.begin(entry)
        switch entry.kind {
        case .empty:
            self.book.noteTerm(begunBy: entry, in: group)
            if !entry.payload.isEmpty { self.tails.endStreams(of: group, at: entry.index) }
        case .membership:
            break
        case .time:
            guard let change = ClockChange(payload: entry.payload), let state = group.clocked else { break }
            change.apply(to: state, &self.call)
            group.lastEffectiveIndex = entry.index
        case .commands:
            group.isMidEntry = !self.applyCommands(entry, to: group)
            if group.isMidEntry { return false }
            group.lastEffectiveIndex = entry.index
        case .session:
            self.applySession(entry, to: group)
            group.lastEffectiveIndex = entry.index
        case .decision:
            self.call.clearReply()
            if let state = group.evicting {
                guard self.applyEviction(entry, to: state) else { return false }
            } else if let state = group.machine as? any SnapshottingState {
                guard state.decide(by: entry.payload, &self.call, knows: self.table.knows) else { return false }
            } else {
                _ = entry.payload.withUnsafeBytes { group.machine.apply($0, &self.call) }
            }
            group.lastEffectiveIndex = entry.index
        case .checkpoint:
            // This state has run a command that the others have skipped, so it is wrong, and must be replaced.
            if let key = entry.skippedCommand, group.crashGuard?.reachedSkipEntry(of: key) == false {
                self.containment?.halt(group, .missedSkip)
                return false
            }
        }
        group.appliedIndex = entry.index
        group.machine.advance(&self.call)
        self.takeNotices(of: group)
        group.noticedIndex = max(group.noticedIndex, entry.index)
        if entry.kind == .checkpoint { self.state.checkpoints.beginCheckpoint(group, at: entry) }
        return true
    }

    /// Passes on the notices of the entry that is being applied, to this node's clients and to nodes that keep no copy.
    private func takeNotices(of group: Group, for client: ClientID = 0, from origin: NodeID? = nil) {
        guard !self.call.notices.isEmpty else { return }
        group.host?.backlog.note(
            self.call.notices, from: self.call.version >= Feature.redis74.version ? origin : nil,
            at: group.position(of: self.call.index), group.sessions, now: self.now)
        self.giveNotices(of: group, for: client)
    }

    /// Gives the notices to this node's clients. Those of entries that were applied before are dropped, so that a
    /// rebuilt state announces nothing twice.
    ///
    /// - Parameter client: the sender of the command, if it is this node's client and still awaits its reply, or else
    ///   0.
    func giveNotices(of group: Group, for client: ClientID) {
        guard !self.call.notices.isEmpty else { return }
        if group.hasClients, self.call.index > group.noticedIndex || client != 0 {
            for notice in self.call.notices { self.desk.give(notice, of: group.id, for: client) }
        }
        self.call.notices.removeAll(keepingCapacity: true)
    }

    private func applySession(_ entry: Entry, to group: Group) {
        guard let (node, run) = SessionPayload.decode(entry.payload) else { return }
        let isOpen = group.sessions.open(node, run, in: group.machine, &self.call)
        // Only the session of this node's present stream concerns its own commands.
        guard node == self.configuration.me.node, run == group.origin.run else { return }
        if isOpen {
            if group.origin.state != .open {
                group.origin.state = .open
                group.origin.resend(toNewLeader: false, now: self.now)
                self.effects.wantsTurn = true
            }
        } else {
            self.noteRefusal(of: node, run, by: group)
            self.proof.foundLaterSession(OriginStream.nodeRun(group.sessions.run(of: node)))
        }
    }

    /// Reports a refused run. The rest of a stream that ended with its primary's term is not reported, because its node
    /// simply continues in a new stream.
    private func noteRefusal(of node: NodeID, _ run: Run, by group: Group) {
        guard OriginStream.nodeRun(run) != OriginStream.nodeRun(group.sessions.run(of: node)) else { return }
        self.effects.events.append(.sessionRefused(group.id, node, run))
    }

    private func applyCommands(_ entry: Entry, to group: Group) -> Bool {
        entry.payload.withUnsafeBytes { bytes in
            var cursor = ByteCursor(bytes)
            let head = CommandsPayload.head(&cursor)
            self.call.stateLimit = head.limit
            self.call.version = head.version
            // A program that does not know the entry's version could compute another state, so it stops here.
            guard self.table.knows(self.call.version) else { return false }
            self.table.willApply(version: self.call.version)
            while !cursor.isAtEnd, let block = CommandsPayload.next(&cursor) {
                let start = LogPoint(
                    LogPosition(term: entry.term, index: entry.index),
                    offset: UInt32(cursor.offset - block.commands.count))
                guard self.applyBlock(block, at: start, to: group) else { return false }
            }
            return true
        }
    }

    /// Applies each command of a block exactly once. After a gap, the origin sends again from the first command that is
    /// missing, when it applies this entry itself.
    ///
    /// - Returns: false where the turn's work is done before the block is, or a command is worked on elsewhere.
    private func applyBlock(_ block: CommandsPayload.Block, at start: LogPoint, to group: Group) -> Bool {
        let isOwn = block.origin == self.configuration.me.node && block.run == group.origin.run
        switch group.sessions.begin(block) {
        case .refused:
            self.noteRefusal(of: block.origin, block.run, by: group)
        case .gap(let expected):
            self.effects.events.append(.sequenceGap(group.id, expected: expected, found: block.firstSequence))
            if isOwn { group.origin.resend(toNewLeader: false, now: self.now) }
            // The session lacks commands that this run has already answered, and this is no replay. They will never be
            // sent again, so the gap cannot close, and only a new run can write.
            if isOwn, expected < group.origin.firstUnapplied, self.call.index > group.noticedIndex {
                self.proof.foundForgottenSession()
            }
            // A guest sends its commands again when its next visit begins, so its visit is ended.
            group.visitor(from: block.origin)?.isDismissed = true
        case .new(let at, var sequence, var commands):
            group.machine.announce(commands.rest, count: Int(block.end - sequence))
            defer { group.machine.announcedEnd() }
            while sequence < block.end, let command = CommandsPayload.nextCommand(&commands) {
                let point = LogPoint(start.entry, offset: start.offset + UInt32(commands.offset - command.count))
                guard self.apply(command, sequence, at: point, of: block, session: at, isOwn: isOwn, to: group) else {
                    return false
                }
                sequence += 1
            }
        }
        return true
    }

    /// Applies the next command of a session, and hands its reply on where it is this node's own.
    private func apply(
        _ command: UnsafeRawBufferPointer, _ sequence: UInt64, at point: LogPoint, of block: CommandsPayload.Block,
        session at: Int, isOwn: Bool, to group: Group
    ) -> Bool {
        guard self.call.budget > 0 else {
            self.effects.wantsTurn = true
            return false
        }
        guard self.memory.fits(group.machine, of: group) else { return false }
        // Reads that the client sent before this write are answered first, so that they do not see it.
        if isOwn { self.answerReads(before: sequence, in: group) }
        let replyLimit = group.sessions[at].replyLimit(
            keeping: self.configuration.maxKeptReplyBytes, version: self.call.version)
        self.call.beginCommand(sequence, of: block.run, replyLimit: replyLimit)
        let key = CommandKey(origin: block.origin, run: block.run, sequence: sequence)
        if group.crashGuard?.isSuspect(key) == true {
            let suspect = CrashLedger.Command(key, in: group.id, at: point)
            guard self.containment?.leavesOut(suspect, command, in: group) == true else { return false }
            self.call.reply = group.machine.replyToSkipped
            // A command without an address is void: its origin gave it up. It only uses up its sequence.
        } else if command.baseAddress != nil {
            let sender = isOwn ? group.origin.client(ofNext: sequence) : 0
            switch group.run(command, as: key, at: point, from: sender, &self.call) {
            case .done, .needsTime: break
            case .paused:
                self.effects.wantsTurn = true
                return false
            case .working: return false
            }
        }
        // A sequence below `firstUnapplied` was answered before. It comes again because the state went back to a
        // snapshot.
        let client =
            isOwn && sequence >= group.origin.firstUnapplied ? group.origin.applied(sequence, now: self.now) : nil
        self.takeNotices(of: group, for: client ?? 0, from: block.origin)
        if self.call.hasMetLimit, let client { self.desk.service.limited(client, in: group.id) }
        self.call.budget -= self.call.reply.count
        self.call.reply.withUnsafeBytes { reply in
            group.sessions[at].remember(reply)
            if let client { self.desk.deliver(reply, to: client, of: .write, index: self.call.index) }
        }
        return true
    }

    /// The payload is the u16 version, followed by the state's decision. False if this program is too old for it.
    func applyEviction(_ entry: Entry, to state: any EvictingState) -> Bool {
        guard state.evict(by: entry.payload, &self.call, knows: self.table.knows) else { return false }
        // About half a microsecond for each victim.
        self.call.budget -= entry.payload.count * 64
        return true
    }
}
