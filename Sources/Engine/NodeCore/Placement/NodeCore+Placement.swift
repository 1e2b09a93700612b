import Catalog
import Formats
import Replication

/// Spaces on some of the nodes: what each node does about `SpacePlacement`.
///
/// | who | does |
/// |---|---|
/// | the system group's leader | says where copies are wanted |
/// | a node that is wanted | tells the group's leader that it is ready; as a holder it opens a copy |
/// | who changes the group's members | goes by the placement as others go by the register (`Roster`) |
/// | the group's leader | tells the catalog who is ready, and who its members are |
/// | a node that is a holder no more | deletes its copy |
///
/// All the while a node's clients are answered: by its copy while that counts, else as a guest.
extension NodeCore {
    func roster(of group: Group) -> any Roster { group.placement ?? self.register }

    /// Whether this node's copy of the catalog has all that this disk has ever acted on. No copy is opened or deleted by an older one:
    ///
    /// 1. Entry 120 of the system group lets go of node 4. Entry 150 makes it a holder again, and it votes.
    /// 2. It starts again, from its catalog's snapshot at 100, and comes to entry 120 once more.
    var isCatalogCurrent: Bool {
        let system = self.system
        return (system.origin.state == .open || self.catalogQuestion == .answered) && system.hasState
            && system.appliedIndex >= system.noticedIndex
    }

    /// Where disks are full no session opens: a read tells as much.
    enum CatalogQuestion { case none, asked, answered }

    // MARK: This node's copy

    func follow(_ placement: SpacePlacement, of space: Space) {
        let id = space.group.id
        if self.groups[id] == nil, self.guests[id] == nil {
            self.addGuest(of: id, space.kind, placement).origin = self.firstStream(into: id)
        }
        guard self.isCatalogCurrent else {
            if self.catalogQuestion == .none { self.askWhetherCatalogIsCurrent() }
            return
        }
        if self.guests[id]?.placement != placement { self.guest(id)?.placement = placement }
        let isHolder = placement.holders.contains(self.configuration.me.node)
        if self.isHeir(of: space) {
            // It is made the holder first.
            return
        } else if let group = self.groups[id] {
            if group.placement == nil { group.beginHosting() }
            group.follow(placement)
            guard !isHolder else { return }
            if self.guests[id] == nil { self.becomeGuest(of: group, placement) }
            guard self.mayDeleteCopy(of: id) else { return }
            self.close(group)
            self.effects.events.append(.copyDeleted(id))
        } else if isHolder {
            self.open(space)
        } else if self.recovered[id]?.isDropped == false, self.mayDeleteCopy(of: id) {
            // Let go of while it was away.
            self.forget(id)
            self.effects.events.append(.copyDeleted(id))
        }
    }

    /// Says that this node is ready for a copy, where one is wanted here. By way of the group's leader, and so behind all that an
    /// earlier copy has said to it: a late "I have the log up to 100" is never taken for the word of the new, empty one.
    /// - Returns: whether it did.
    func offerCopy(of guest: Guest, to host: NodeID) -> Bool {
        let me = self.configuration.me.node
        guard guest.placement.wants(me), !guest.placement.holders.contains(me), self.followed.isCurrent,
            !self.givenUpCopies.isPending(guest.id), !self.journal.hasPendingMark(of: guest.id),
            self.startsWithPlacement(of: guest)
        else { return false }
        self.send(.ready(version: guest.placement.version), of: guest.id, to: host)
        return true
    }

    /// Whether each later start reads a catalog in which the space is placed. If not, it asks for a snapshot of one:
    ///
    /// 1. A space on all nodes is placed. Node 4 deletes its copy, and is later given a new, empty one.
    /// 2. It restarts with an older catalog, opens that copy without a floor, and votes for a log that lacks what it once had.
    func startsWithPlacement(of guest: Guest?) -> Bool {
        guard let guest, guest.placement.wasEverywhere else { return true }
        if case .ready = self.snapshot(of: .system, holding: guest.catalogIndex) { return true }
        return false
    }

    // MARK: Who answers this node's clients

    /// Whether this node's copy is the one to do it.
    func servesItself(_ group: Group) -> Bool {
        let me = self.configuration.me
        guard let placement = group.placement, !group.isLeader else { return true }
        return placement.wants(me.node) && placement.members.voters.contains(me) && group.isSound
    }

    /// - Returns: false while the copy has applied less than the guest has heard of.
    func takeOver(from guest: Guest, _ group: Group) -> Bool {
        guard let host = group.host, group.hasState, !group.isMidEntry, group.appliedPosition >= guest.heard else {
            return false
        }
        var bookmark = guest.bookmark
        let report = host.backlog.report(since: &bookmark, to: group.appliedPosition, group.sessions, isWatching: false)
        self.take(report, at: guest)
        self.guests.remove(at: self.guests.place(of: guest.id))
        host.isBesideGuest = false
        group.noticedIndex = group.appliedIndex
        group.takeRequests(of: guest)
        group.askAgain(ofNewLeader: false, now: self.now)
        self.effects.events.append(.stateReplaced(group.id, hasSkipped: report.hasSkipped))
        self.effects.wantsTurn = true
        return true
    }

    /// At the end of a group's part in a turn. A copy that is to go gives its clients to a guest while it is still sent the log.
    func considerGuest(of group: Group, _ host: Host) {
        guard !host.isBesideGuest else { return _ = self.guest(group.id) }
        group.drainingSince = group.isDraining ? group.drainingSince ?? self.now : nil
        guard group.isDraining, let placement = group.placement, !self.awaitsSQLSessions(of: group), !group.isMidEntry,
            !group.origin.hasAttachedReads
        else { return }
        self.becomeGuest(of: group, placement)
    }

    private func becomeGuest(of group: Group, _ placement: SpacePlacement) {
        let guest = self.addGuest(of: group.id, group.kind, placement)
        guest.takeRequests(of: group)
        guest.heard = group.position(of: max(group.noticedIndex, group.appliedIndex))
        guest.term = guest.heard.term
        group.host?.isBesideGuest = true
        // Of an entry that is applied in part nobody knows which notices were given.
        self.effects.events.append(.stateReplaced(group.id, hasSkipped: group.isMidEntry))
    }

    private func addGuest(of id: GroupID, _ kind: SpaceKind?, _ placement: SpacePlacement) -> Guest {
        let guest = Guest(id: id, placement: placement, machine: self.emptyMachine(kind, id), origin: self.noStream)
        guest.catalogIndex = self.system.appliedIndex
        self.guests.insert(guest, at: self.guests.place(of: id))
        self.effects.wantsTurn = true
        return guest
    }

    // MARK: The group's leader

    func acceptCopy(of id: GroupID, at node: NodeID, madeOf version: UInt64) {
        guard let group = self.wake(id), let placement = group.placement, group.isLeader,
            placement.version == version, placement.wants(node), group.replica.term >= placement.floor.term
        else { return }
        self.tell(.take(node), of: group, placement)
    }

    /// Tells the catalog who the members are, where it has others, or holders that are none.
    func considerSettling(_ group: Group) {
        guard group.isLeader, let placement = group.placement, group.replica.hasCommittedInTerm,
            !group.replica.isMembershipChanging, self.followed.isCurrent
        else { return }
        var members = group.replica.membership
        if group.replica.strategy.isAppointed {
            // The catalog's own, and as new as the placement.
            guard let appointment = group.replica.appointment else { return }
            members = appointment.members
            members.registerVersion = placement.version
        }
        if placement.surplus(beside: members).isEmpty {
            guard (members.voters, members.learners) != (placement.members.voters, placement.members.learners) else {
                return
            }
        } else if members.registerVersion < placement.version {
            guard self.mayChangeMembers(of: group) else { return }
            self.change(group, voters: members.voters, learners: members.learners, nil)
            return
        }
        self.tell(.settle(members, group.position(of: group.replica.commitIndex)), of: group, placement)
    }

    /// One word at a time.
    private func tell(_ change: SpacePlacement.Change, of group: Group, _ placement: SpacePlacement) {
        let system = self.wake(.system)!
        guard let host = group.host, system.origin.isEmpty || system.origin.firstUnapplied > host.lastWord else {
            return
        }
        host.lastWord = system.origin.nextSequence
        CatalogCommand.place([PlacementChange(group.id, madeOf: placement.version, change)]).encoded()
            .withUnsafeBytes { system.origin.append($0, for: 0, now: self.now) }
        self.effects.wantsTurn = true
    }

    // MARK: The system group's leader

    /// What placements were last found to need no change by.
    struct PlacementsSeen: Equatable {
        var catalog: CatalogSeen
        var nodes: [NodeID]
        var writers: [NodeID]
    }

    /// A disk may fill while a copy moves to it.
    private static let ticksBetweenLooksAtMoves: UInt64 = 50

    /// This node leads the system group, and its catalog has the results of all earlier decisions.
    var mayDecidePlacements: Bool {
        let system = self.system
        return system.isLeader && system.replica.hasCommittedInTerm && self.isCatalogCurrent
            && system.appliedIndex == system.replica.commitIndex && !self.controller.hasUndecided(system)
            && self.register.version == self.catalog.register.version
    }

    /// Wants copies elsewhere where nodes come or go, or a space is to have more or fewer. O(nodes) where nothing has changed.
    func considerPlacements() {
        let system = self.wake(.system)!
        guard self.hasPlacedSpaces, self.mayDecidePlacements else { return }
        let nodes = self.candidates(in: self.register)
        let seen = PlacementsSeen(catalog: self.followed, nodes: nodes, writers: nodes.filter { self.takesWrites($0) })
        let mayHaveStalled =
            self.ticks % Self.ticksBetweenLooksAtMoves == 0 && self.spaces.contains { $0.placement?.isSettled == false }
        guard seen != self.placementsSeen || mayHaveStalled else { return }
        let changes = self.moves(of: self.spaces, by: self.register).changes
        if changes.isEmpty { self.placementsSeen = seen } else { self.decide(.place(changes), in: system) }
    }

    /// Who may be given a copy: not one that was added and has never come.
    func candidates(in register: NodeRegister) -> [NodeID] {
        register.nodes.filter {
            $0.part == .member && (self.isUp($0.node) || self.system.replica.membership.names($0.node))
        }.map(\.node)
    }

    /// What it takes to have spaces where they belong.
    struct Moves {
        var changes: [PlacementChange] = []
        /// With the copies that the changes give out.
        var budgets: [NodeID: NodeBudget]
        /// A clause about the first node that gets a copy for which it has no room, as no other has any.
        var shortage: String?
    }

    func footprint(of space: Space) -> Footprint {
        Footprint(of: space.kind, self.status(of: space).size, self.memoryUse(of: space.group.id))
    }

    /// With the copies that the nodes have, and those that are on their way. A node that has not reported its
    /// `max-memory` is taken to have this one's.
    func budgets(of nodes: [NodeID], with spaces: some Sequence<(Space, Footprint)>) -> [NodeID: NodeBudget] {
        var budgets: [NodeID: NodeBudget] = [:]
        for node in nodes {
            let maxMemory = self.layout.sites[node]?.maxMemory ?? self.memoryLimit
            budgets[node] = NodeBudget(node, maxMemory: maxMemory, disk: self.diskLevel(of: node))
        }
        for (space, size) in spaces {
            for node in nodes {
                if self.isMakingCopy(of: space, at: node) {
                    budgets[node]?.add(size)
                } else if space.placement.map({ $0.wants(node) || $0.holders.contains(node) }) ?? true {
                    budgets[node]?.keep(size)
                }
            }
        }
        return budgets
    }

    /// Not of a copy that has only left its in-sync set, unless another waits to be replaced.
    private func isMakingCopy(of space: Space, at node: NodeID) -> Bool {
        guard let placement = space.placement, placement.wants(node),
            !placement.members.voters.contains(where: { $0.node == node })
        else { return false }
        return !space.strategy.isAppointed || !placement.holders.contains(node)
            || placement.holders.contains(where: placement.isLeaving)
    }

    /// Also of spaces and nodes as a command would have them. O(spaces x nodes).
    func moves(of spaces: [Space], by register: NodeRegister) -> Moves {
        let (nodes, layout) = (self.candidates(in: register), self.layout)
        let sizes = spaces.map(self.footprint)
        var moves = Moves(budgets: self.budgets(of: register.nodes.map(\.node), with: zip(spaces, sizes)))
        var loads: [NodeID: Int] = [:]
        func count(_ copies: Int, at nodes: [NodeID]) { for node in nodes { loads[node, default: 0] += copies } }
        for space in spaces { count(1, at: space.placement?.wanted ?? nodes) }
        var overfilled: [NodeID] = []
        for (space, size) in zip(spaces, sizes) {
            guard var placement = space.placement else { continue }
            count(-1, at: placement.wanted)
            defer { count(1, at: placement.wanted) }
            let candidates = nodes.map { node in
                let budget = moves.budgets[node]!
                var candidate = SpacePlacement.Candidate(
                    node, isUp: self.takesWrites(node), load: loads[node] ?? 0, hasRoom: budget.hasRoom(for: size),
                    zone: layout.zone(of: node))
                candidate.isStalled =
                    self.isUp(node) && self.isMakingCopy(of: space, at: node) && !budget.mayComplete(size)
                return candidate
            }
            let change =
                self.isHeir(of: space)
                ? .inherit(self.configuration.me)
                : placement.wish(copies: Int(space.copies), among: candidates, by: register)
            guard let change else { continue }
            moves.changes.append(PlacementChange(space.group.id, madeOf: placement.version, change))
            let counted = placement.wanted + placement.holders
            _ = placement.apply(change, madeOf: placement.version)
            for candidate in candidates where placement.wants(candidate.node) && !counted.contains(candidate.node) {
                moves.budgets[candidate.node]?.add(size)
                if !candidate.hasRoom { overfilled.append(candidate.node) }
            }
        }
        moves.shortage = overfilled.first.flatMap { moves.budgets[$0] }.flatMap { $0.diskShortage ?? $0.memoryShortage }
        return moves
    }

    /// `kintsugi recover` has made a cluster of this disk, with a copy of the space on it.
    private func isHeir(of space: Space) -> Bool {
        let id = space.group.id
        guard self.isAlone, space.placement?.members.all.contains(self.configuration.me) == false else { return false }
        // It is open if the catalog began with it on all nodes. `default` cannot be dropped, and starts empty without a copy.
        return self.groups[id].map { $0.placement == nil } ?? (self.recovered[id]?.isDropped == false || id == .default)
    }

    /// Whether some placed or supervised space has a copy at a node still: the cluster does not let go of it.
    func holdsCopies(_ node: NodeID) -> Bool {
        if let member = self.register[node]?.member,
            self.groups.contains(where: { $0.isSupervised && $0.machine.needs(member) })
        {
            return true
        }
        return self.hasPlacedSpaces
            && self.catalog.spaces.spaces.contains { $0.placement?.holders.contains(node) ?? false }
    }
}
