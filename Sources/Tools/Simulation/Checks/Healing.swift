import Catalog
import NodeCore
import Replication

/// The second phase: everything is healed, and progress demanded.
final class Healing: WorldPart {
    private(set) var healedAt: Nanoseconds = 0
    private(set) var recoveredAt: Nanoseconds = 0

    func heal() {
        self.note(.healed, nil)
        self.world.phase = .recovering
        self.world.era += 1
        self.healedAt = self.now
        self.faults.heal()
        for node in self.nodes where !node.isRunning {
            self.after(self.random.below(50_000_000), .start(node.index, life: node.life))
        }
        self.after(.milliseconds(20), .poll)
    }

    /// Looks how far the recovery is, and moves on to the next phase.
    func poll() throws {
        self.after(.milliseconds(20), .poll)
        self.faults.votes.restoreVotes()
        try self.world.archive?.considerEnding()
        switch self.phase {
        case .recovering:
            guard self.present.allSatisfy({ $0.isRunning && $0.core!.health.isReady }), self.isLed else { break }
            self.enter(.demanding)
        case .demanding:
            if self.world.clientLoad.isSatisfied { self.enter(.settling) }
        case .settling:
            // The other demands read all of the disks, which are large then.
            guard self.world.ballast?.isUnfinished != true, self.unsettled.isEmpty else { break }
            self.recoveredAt = self.now
            self.enter(.done)
        case .faults, .done:
            break
        }
        let timeForRoom = self.world.ballast?.timeForRoom ?? 0
        let timeForArchive = self.world.archive == nil ? 0 : SimulatedArchive.patience
        // Copies and chunks of these sizes take seconds each.
        let timeForBytes: Nanoseconds = self.options.workload.drawsSizes ? .seconds(40) : 0
        let extraTime = timeForRoom + timeForArchive + timeForBytes + (self.world.traps?.timeForRetries ?? 0)
        guard self.now - self.healedAt < self.options.recoveryBound + extraTime else {
            if let ballast = self.world.ballast, self.phase != .recovering, ballast.isUnfinished {
                throw Violation(.deletionMakesRoom, "the database is at \(ballast.stage); \(self.stateOfAffairs)")
            }
            if self.phase == .settling, self.world.files?.cleanup.needsRoom == true {
                throw Violation(.deletionMakesRoom, "the bucket stays full; \(self.stateOfAffairs)")
            }
            if self.phase == .settling, self.world.zones?.isBalanceAtRest == false {
                throw Violation(.balanced, self.stateOfAffairs)
            }
            if self.phase == .settling, self.isSettled, !self.world.scrubber.isClean {
                throw Violation(.nothingRotten, self.stateOfAffairs)
            }
            throw Violation(self.phase == .demanding ? .requestsAnswered : .liveness, self.stateOfAffairs)
        }
    }

    private func enter(_ phase: World.Phase) {
        self.world.phase = phase
        self.note(.phase, nil, phase == .demanding ? 2 : phase == .settling ? 3 : 4)
    }

    /// Every group has one leader, known to all.
    private var isLed: Bool {
        (self.world.groupsOfAll ?? World.groups).allSatisfy { group in
            let leaders = self.nodes.filter { $0.core?.inspect(group)?.role == .leader }
            return leaders.count == 1
        }
    }

    private var isSettled: Bool {
        guard let groups = self.world.groupsOfAll else { return false }
        return groups.allSatisfy { group in
            let views = self.present.map { $0.core?.inspect(group) }
            guard let first = views.first ?? nil else { return false }
            return views.allSatisfy {
                guard let view = $0 else { return false }
                return view.last == first.last && view.commit == first.last && view.applied == first.last
                    && view.term == first.term
            }
        }
    }

    /// What has not come about of all that a healed cluster comes to.
    private var unsettled: [String] {
        func lacking(_ demands: [(String, Bool)]) -> [String] { demands.filter { !$0.1 }.map(\.0) }
        let ofGroups = lacking([
            ("equal logs", self.isSettled), ("all votes", self.hasAllVoters),
            ("no node on its way", self.world.changes?.isUnderWay != true),
        ])
        let ofLoads = self.world.loads.compactMap { $0.lack }
        let others = lacking([
            ("an archive that has caught up", self.world.archive?.isOver ?? true),
            ("no halted replica", self.world.traps?.isSettled ?? true),
            ("a complete ledger", self.checks.ledger.isComplete),
            ("the quarantine on all nodes", self.checks.quarantine.isCopied),
            (
                "right states",
                self.present.allSatisfy { !self.faults.stateFlips.isWrong($0) && $0.core?.health.isReady ?? false }
            ),
        ])
        let lacks = ofGroups + ofLoads + others
        // The last demand reads every file of every node, so it waits until all others are met.
        guard lacks.isEmpty else { return lacks }
        return lacking([("nothing rotten", self.world.scrubber.isClean)])
    }

    /// For a failure of progress: who is where.
    private var stateOfAffairs: String {
        var text = "\((self.now - self.healedAt) / 1_000_000) ms after the healing, phase \(self.phase):"
        if self.phase == .settling { text += " lacks \(self.unsettled.joined(separator: ", "))" }
        text += self.world.scrubber.remainingRot
        for node in self.nodes {
            text += "\n  node \(node.number) \(node.power)\(node.isPaused ? ", paused" : "")"
            guard let core = node.core else { continue }
            text += ", ready \(core.health.isReady)"
            if node.disk.capacity != nil { text += ", \(node.disk.freeBytes) bytes free" }
            for group in core.groupStatus {
                text +=
                    "; \(group.id) \(group.role) term \(group.term) leader \(group.leader.map { "\($0)" } ?? "none") "
                text += "last \(group.last) commit \(group.commit) applied \(group.applied)"
            }
            text += "; facts followed \(core.followedIncidents)"
            text += "; tails untold \(core.tails.untoldTails)"
            for subject in core.containment?.openCases ?? [] { text += "; halted \(subject)" }
            if self.world.zones != nil { text += "; \(core.control.balancer.pendingBalance)" }
            if !node.wrongStates.isEmpty { text += "; wrong \(node.wrongStates.keys.map { "\($0)" }.sorted())" }
            if !node.wrongFiles.isEmpty { text += "; wrong on disk \(node.wrongFiles.keys.map { "\($0)" }.sorted())" }
            text += "; incarnation \(node.member.incarnation)"
            let links = self.nodes.filter { node.peers[$0.index].link != nil }.map { "\($0.number)" }
            text += "; connected to \(links.joined(separator: ", "))"
        }
        for space in self.present[0].core?.spaces ?? [] {
            if let placement = space.placement { text += "\n  \(space.group.id), \(space.copies) copies: \(placement)" }
        }
        for (at, slot) in self.world.clientLoad.clients.slots.enumerated()
        where !slot.owed.isEmpty || slot.satisfied < ClientLoad.demandedOfEach {
            text += "\n  client \(at) of node \(slot.node + 1): \(slot.owed) unanswered, \(slot.satisfied) satisfied"
        }
        return text + (self.checks.ledger.isComplete ? "" : self.present[0].core?.ledger.story ?? "")
    }

    /// Every group's voters are the nodes as they are, one each, and nobody waits to become one.
    private var hasAllVoters: Bool {
        let members = self.voting.map(\.member)
        return self.world.firstGroupsOfAll.allSatisfy { group in
            self.present.allSatisfy { $0.core.map { self.world.counts(members, in: group, by: $0) } ?? false }
        }
    }
}
