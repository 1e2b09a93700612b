import Catalog
import Formats
import NodeCore
import PageStore
import Replication

/// What `Runtime` does with an event loop, threads, sockets and files is done here by events, in the same order.
extension World {
    /// To be called before any input of the core.
    func begin(_ node: SimulatedNode) {
        guard !node.hasBegun else { return }
        node.hasBegun = true
        node.begunAt = node.instant(at: self.now)
        node.core!.begin(now: node.begunAt, wall: node.wall(at: self.now))
    }

    /// Some input is in: a turn runs when this pass of the loop has read all there is.
    func scheduleTurn(_ node: SimulatedNode) {
        guard !node.isTurnScheduled else { return }
        node.isTurnScheduled = true
        self.after(10_000 + node.turnRandom.below(60_000), .turn(node.index, life: node.life))
    }

    func turn(_ node: SimulatedNode) throws {
        node.isTurnScheduled = false
        self.begin(node)
        self.successionBugs.forestall(node)
        if self.options.bug == .forgetsPromise, self.now - node.startedAt < self.leaseLength {
            node.core!.forgetPromises()
        }
        node.core!.endTurn(now: self.options.bug == .readsByOldClock ? node.begunAt : node.instant(at: self.now))
        node.hasBegun = false
        if self.traps?.endsTurn(of: node) == true { return }
        self.successionBugs.repeatDecision(of: node)
        self.faults.ambushes.spring(at: node)
        try self.carryOut(node)
        node.lastTurn = self.now
        try self.checks.checkInvariants(node)
        self.archive?.turned(node)
        try self.access?.endTurn(at: node)
        self.armDeadline(node)
        if let (restoration, run) = node.restores { return self.restore(node, by: restoration, after: run) }
        if let anew = node.beginsAnew { return try self.beginAnew(node, after: anew.after, isLost: anew.isLost) }
        if node.core!.isStopped { try self.end(node, .stopped) }
    }

    private func armDeadline(_ node: SimulatedNode) {
        guard let deadline = node.core!.deadline else { return }
        let now = node.instant(at: self.now)
        guard deadline < now + (Self.tickInterval - 2_000_000) else { return }
        if let wakeAt = node.wakeAt, wakeAt <= deadline, wakeAt > now { return }
        node.wakeAt = deadline
        self.after(max(deadline - now, 100_000), .wake(node.index, life: node.life))
    }

    func wake(_ node: SimulatedNode) {
        node.wakeAt = nil
        self.begin(node)
        node.core!.tick()
        self.scheduleTurn(node)
    }

    func tick(_ node: SimulatedNode) {
        self.begin(node)
        self.readHeartbeats(node)
        if self.options.bug == .hearsNoDoubt {
            // As if whoever is waited for had only been busy.
            for peer in self.nodes where peer !== node {
                node.core!.peerWatch.isBusy(peer.member.node, for: .seconds(3600))
            }
        }
        if node.core!.isMeasuring { node.lastAlive = node.wall(at: self.now) }
        let isFull = if case .full = node.disk.condition { true } else { false }
        node.core!.disks.checkedFreeSpace(isExhausted: isFull || node.disk.freeBytes == 0)
        self.ballast?.measureRoom(of: node)
        self.archive?.ticked(node)
        self.options.bug?.misleadLedger(of: node.core!, isDiskFull: isFull)
        node.core!.tick()
        self.access?.followAccounts(at: node)
        self.scheduleTurn(node)
        self.after(Self.tickInterval, .tick(node.index, life: node.life))
    }

    // MARK: Effects

    private func carryOut(_ node: SimulatedNode) throws {
        let core = node.core!
        if core.effects.journalTicket > 0 || !core.effects.messages.isEmpty || !core.effects.replies.isEmpty {
            self.note(
                .turn, node, UInt64(core.effects.records.count) << 32 | UInt64(core.effects.messages.count),
                UInt64(core.effects.replies.count))
        }
        self.trace.mix(core.effects)
        self.counts.marks.formUnion(core.effects.marks)
        try self.invariants.note(records: core.effects.records, node: node)
        self.checks.tails.noteWritten(core.effects.records)
        self.trial?.turned(core)
        self.archive?.history.note(core.effects.records)
        self.checks.majorities.noteAcknowledgements(of: core, node)
        if core.effects.journalTicket > 0 {
            var records: [JournalRecord] = []
            swap(&records, &core.effects.records)
            switch self.options.bug {
            case .losesHardState: records.removeAll { if case .hardState = $0 { true } else { false } }
            case .forgetsDrops: records.removeAll { if case .drop = $0 { true } else { false } }
            default: break
            }
            node.journal!.submit(
                records, ticket: core.effects.journalTicket, beginsSegment: core.effects.beginsSegment)
            if self.options.bug == .completesBeforeSync {
                self.after(
                    1_000,
                    .journalTold(node.index, life: node.life, .durable(ticket: core.effects.journalTicket, bytes: 0)))
            }
            self.writeOn(node)
        }
        for (to, message) in core.effects.messages { self.post(message, from: node, to: to) }
        self.flush(node)
        if core.effects.hasNewRegister { self.keepRegister(of: node) }
        for load in self.loads { load.noteSkips(core.effects.events, node) }
        for var reply in core.effects.replies where reply.client < NodeChanges.firstClient {
            let bytes = core.effects.replyBytes[reply.offset..<reply.offset + reply.count]
            if self.traps != nil, bytes.elementsEqual(SimulatedTraps.replyToSkipped) { reply.outcome = .notWritten }
            for load in self.loads.reversed() where reply.outcome != .admitted || load.hearsAdmissions {
                if try load.take(reply, bytes, node) { break }
            }
        }
        try self.tracking?.endTurn(core.effects.events, node)
        for action in core.effects.snapshots {
            if case .setAside(let group, let index) = action { self.faults.stateFlips.noteSetAside(node, group, index) }
            if self.options.bug == .losesTails, case .keepTail(let group, let index, _, _) = action {
                // As if it were done.
                let life = node.life
                self.after(1_000_000) { world in
                    guard node.life == life, node.isAwake else { return }
                    world.begin(node)
                    node.core!.state.rewinder.tailKept(group, after: index, isDurable: true)
                    world.scheduleTurn(node)
                }
                continue
            }
            self.add(.action(action), to: node)
        }
        if let (bytes, version) = core.effects.peerRuns { self.add(.peerRuns(bytes, version: version), to: node) }
        if let bytes = core.effects.landmarks, node.disk.condition == .well { node.disk.landmarks = bytes }
        if let (bytes, number) = core.effects.openIncidents {
            self.add(.openIncidents(bytes, number: number), to: node)
        }
        for (group, index, kept) in core.effects.obsoleteSnapshots {
            if index == .max { self.spaces?.noteDropped(group, node) }
            self.add(.removeOlder(group, than: index, keeping: kept), to: node)
        }
        for file in core.effects.rewrites { self.add(.rewrite(file, self.content(of: file, node)), to: node) }
        for event in core.effects.events { try self.took(event, node) }
        self.faults.stateFlips.forgetStatesMadeAnew(of: node)
        let wantsTurn = core.effects.wantsTurn
        core.effects.removeAll()
        if wantsTurn { self.scheduleTurn(node) }
    }
}
