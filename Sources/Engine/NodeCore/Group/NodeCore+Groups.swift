import Catalog
import DequeModule
import Formats
import PageStore
import Replication

/// Groups come and go as the catalog has it. The system group is there from the beginning.
///
/// What a journal has of other groups waits until this node's copy of the catalog shows them: only that says what they hold
/// and who their first members were. A group goes when the catalog *says* that it is dropped, never because an old copy of
/// the catalog lacks it:
///
/// 1. The space `a` is made by entry 150 of the system group, and written to.
/// 2. A node starts again, from its catalog's snapshot at 100, which knows nothing of `a`.
/// 3. Did it drop what it does not find there, it would forget what it has acknowledged in `a`.
extension NodeCore {
    private static let maxEarlyMessages = 256

    /// A state of the catalog, and a version of it.
    struct CatalogSeen: Equatable {
        var state: UInt64 = 0
        var changes: UInt64 = 0
        var isCurrent = false
    }

    /// Brings the groups in line with the catalog, where that has changed.
    func followCatalog() {
        let system = self.system
        guard system.hasState else { return }
        let catalog = self.catalog
        let version = CatalogSeen(
            state: system.stateVersion, changes: catalog.changes, isCurrent: self.isCatalogCurrent)
        guard version != self.followed else { return }
        self.followed = version
        self.effects.events.append(.catalogChanged)
        self.adopt(catalog.register)
        for member in catalog.retired where member != self.configuration.me { self.retire(member) }
        for guest in self.guests where catalog.spaces.hasDropped(guest.id) {
            self.guests.remove(at: self.guests.place(of: guest.id))
            if let group = self.groups[guest.id] { self.close(group) }
            self.turnAway(at: guest)
        }
        for group in self.groups where catalog.spaces.hasDropped(group.id) {
            self.close(group)
            self.turnAway(at: group)
        }
        for group in self.recovered.values where !group.isDropped && catalog.spaces.hasDropped(group.group) {
            // Dropped while this node was away.
            self.recovered[group.group] = nil
            self.forget(group.group)
        }
        self.hasPlacedSpaces = false
        self.contents.diskQuotas = [:]
        for space in catalog.spaces.spaces {
            self.slots[space.group.id] = space.shard?.slots
            if let placement = space.placement {
                self.hasPlacedSpaces = true
                self.departures.mayRetire = true
                self.controller.requestReview()
                self.follow(placement, of: space)
            } else if self.entrance(space.group.id) == nil, !(self.recovered[space.group.id]?.isDropped ?? false) {
                self.open(space)
            }
            self.groups[space.group.id]?.quota = space.quota
            self.groups[space.group.id]?.diskQuota = space.diskQuota
            if let quota = space.diskQuota { self.contents.diskQuotas[space.group.id] = quota }
            if let group = self.groups[space.group.id] { self.followReadPolicy(of: space, in: group) }
        }
        self.containment?.followCatalog()
    }

    private func followReadPolicy(of space: Space, in group: Group) {
        guard space.reads != group.replica.readPolicy else { return }
        group.isDue = true
        group.replica.follow(space.reads, now: self.now, into: &group.effects)
    }

    func open(_ space: Space) {
        // While it changes the space has the next one already.
        let strategy = self.catalog.records[space.group.id]?.strategy ?? space.strategy
        let founders = space.group.id == .default ? self.configuration.founders : space.group.members
        self.open(space.group.id, space.kind, strategy, founders: founders, placement: space.placement)
        let group = self.wake(space.group.id)!
        self.followReadPolicy(of: space, in: group)
        self.welcome(group)
    }

    func firstStream(into id: GroupID) -> OriginStream {
        OriginStream(
            node: self.configuration.me.node,
            run: OriginStream.firstRun(of: self.configuration.run, mayBreak: id != .system))
    }

    /// Of an entrance that no client uses: no run has the number 0, so no entry concerns it.
    var noStream: OriginStream { OriginStream(node: self.configuration.me.node, run: 0) }

    /// Makes this node's member of a group, from what the journal has of it.
    func open(
        _ id: GroupID, _ kind: SpaceKind, _ strategy: Strategy, founders: [MemberID], placement: SpacePlacement? = nil
    ) {
        let recovered = self.recovered.removeValue(forKey: id).flatMap { $0.isDropped ? nil : $0 }
        let me = self.configuration.me
        var replica = ReplicaConfiguration(
            group: id, me: me, hashKey: HashKey(self.configuration.cluster), seed: self.random.next())
        replica.strategy = strategy
        replica.pacesBacklog = true
        if let placement { replica.floor = placement.floor }
        if let end = self.restoration?[id] { replica.floor = max(replica.floor, end.position) }
        replica.maxLogBytes = id == .system ? self.configuration.maxSystemLogBytes : self.configuration.maxLogBytes
        replica.maxUncommittedBytes = min(replica.maxUncommittedBytes, replica.maxLogBytes / 4)
        replica.maxMemoryBytes = min(self.configuration.maxUnwrittenBytes, replica.maxLogBytes / 4)
        replica.maxLastBytes = self.configuration.maxLastBytes
        if id != .system {
            // Whatever the catalog says: this node's copy may be older than the space's choice of leases.
            replica.leaseLength = self.configuration.leaseLength
            replica.promisedUntil = self.startedAt + LeasePromise.length(ofLease: replica.leaseLength)
        }
        let restored = RestoredReplica(
            hardState: recovered?.hardState ?? .initial, snapshot: recovered?.snapshot,
            entries: recovered?.entries ?? [], membership: Membership(voters: founders), holes: recovered?.holes ?? [])
        let group = Group(
            id: id, kind: id == .system ? nil : kind, replica: Replica(replica, restored: restored, now: self.now),
            machine: self.emptyMachine(id == .system ? nil : kind, id),
            origin: placement == nil ? self.firstStream(into: id) : self.noStream)
        if let placement { group.follow(placement) }
        self.groups.insert(group, at: self.groups.place(of: id))
        group.agenda = self.agenda
        self.agenda.add(group)
        self.controller.groupOpened()
        self.containment?.opened(group)
        group.replica.abstain(!self.identity.isProven)
        group.replica.roundTrip = self.roundTrip
        group.replica.isSlow = self.slowDisk.isSlow
        group.namedMembers.formUnion(founders)
        group.namedMembers.formUnion(group.replica.membership(at: group.replica.log.baseIndex).all)
        group.persistedIndex = group.replica.lastIndex
        // Of what the journal held before, nothing is a new group's.
        let isNew = recovered == nil && (id > .default || placement != nil)
        group.checkpoint.open(now: self.now, journalBytes: isNew ? self.journalBytes : 0)
        self.beginHoleRepair(of: group)
        group.confirmedAt = self.now
        if let mark = recovered?.snapshot, let standing = recovered?.standing {
            // The state at the mark comes block by block from its file: see `snapshotLoaded`.
            self.name(mark, standing, of: group)
            group.checkpoint.recovered(at: mark.index)
            group.incoming = IncomingSnapshot(
                mark: mark, from: me, term: 0, size: 0, lastHeard: self.now, standing: standing)
            self.beginRestore(of: group)
        }
    }

    func emptyMachine(_ kind: SpaceKind?, _ id: GroupID) -> any StateMachine {
        if let slots = self.slots[id], let shard = self.configuration.makeShard?(slots) { return shard }
        return kind.map { self.configuration.makeMachine($0, id) }
            ?? CatalogMachine(
                hashKey: HashKey(self.configuration.cluster), strategy: self.configuration.strategy,
                maxLag: self.configuration.maxLag, founders: self.configuration.founders)
    }

    /// `index`: of the last entry that went into the new state elsewhere. `hasGoneBack`: clients have heard of entries that
    /// were cut off.
    func replaceState(
        of group: Group, with machine: any StateMachine, madeOf index: LogIndex = 0, hasGoneBack: Bool = false
    ) {
        group.machine = machine
        group.halt = nil
        group.crashGuard?.stateReplaced()
        group.host?.backlog = Backlog(after: index)
        guard group.hasClients else { return }
        self.effects.events.append(.stateReplaced(group.id, hasSkipped: hasGoneBack || index > group.noticedIndex))
    }

    /// A group that is opened while the node runs catches up with what the others did meanwhile.
    private func welcome(_ group: Group) {
        if let incoming = group.incoming {
            self.effects.snapshots.append(.load(group.id, incoming.mark, number: incoming.loadNumber))
        }
        group.replica.fit(self.disk.fitness, now: self.now, into: &group.effects)
        for peer in self.peers where peer.isConnected {
            group.replica.connected(peer.member, now: self.now, into: &group.effects)
        }
        for peer in self.peers where peer.isMute || peer.isDeaf {
            group.replica.doubt(
                peer.member.node, isMute: peer.isMute, isDeaf: peer.isDeaf, now: self.now, into: &group.effects)
        }
        if self.firstCandidate(of: group) == self.configuration.me.node {
            group.replica.standAtOnce(now: self.now, into: &group.effects)
        }
        let messages = self.early
        self.early.removeAll()
        for message in messages {
            if message.group == group.id {
                group.replica.receive(message, now: self.now, into: &group.effects)
            } else {
                self.early.append(message)
            }
        }
        self.effects.events.append(.groupOpened(group.id))
        self.effects.wantsTurn = true
    }

    /// Who stands without waiting: the node that made the space, if it has a copy. Shards take the node that has the fewest.
    private func firstCandidate(of group: Group) -> NodeID? {
        let maker = self.wake(.system)!.replica.leader?.node
        guard let wanted = group.placement?.wanted else { return maker }
        let up = wanted.filter(self.isUp)
        guard let space = self.catalog.spaces[group.id], space.shard != nil, !up.isEmpty else {
            return wanted.first { $0 == maker } ?? up.first
        }
        var chosen: [NodeID] = []
        for part in self.parts(of: space) where part.group.id <= group.id {
            let candidates = part.group.id == group.id ? up : part.placement?.wanted.filter(self.isUp) ?? []
            let counts = candidates.map { node in (chosen.count { $0 == node }, node) }
            if let fewest = counts.min(by: <) { chosen.append(fewest.1) }
        }
        return chosen.last
    }

    /// The others may have a group a moment before this node's catalog does: whoever stands there waits for this node's vote.
    /// Anything else is sent again.
    func keepEarly(_ message: Message) {
        switch message.body {
        case .preVote, .vote: break
        default: return
        }
        guard !self.catalog.spaces.hasDropped(message.group) else { return }
        if self.early.count == Self.maxEarlyMessages { self.early.removeFirst() }
        self.early.append(message)
    }

    /// This node's copy goes. What still comes for it finds nobody.
    func close(_ group: Group) {
        self.groups.remove(at: self.groups.place(of: group.id))
        group.deadline = nil
        group.agenda = nil
        group.crashGuard = nil
        for transfer in group.outgoing { self.bulk.end(.snapshot(group.id), to: transfer.to.node) }
        self.namedSnapshotsVersion += 1
        for visitor in group.host?.visitors ?? [] { self.endVisit(of: visitor, to: group) }
        // What it wrote in this turn must not follow the record that it is gone: the journal would have it again.
        self.advanced.removeAll { $0 === group }
        if group.checkpoint.running != nil { self.effects.snapshots.append(.abandon(group.id)) }
        self.effects.snapshots.append(.abandonRepair(group.id))
        if group.incoming != nil { self.effects.snapshots.append(.abandonStaging(group.id)) }
        // What was wrong with it is over too.
        self.endDivergence(of: group, "the copy of \(group.id) is not needed any more")
        if group.healing?.isScrubbed ?? false { self.rot.repaired += 1 }
        if group.healing != nil || group.holes != nil { self.settleRot() }
        self.forget(group.id)
    }

    /// The space is dropped: what was under way for its clients is answered.
    private func turnAway(at group: Entrance) {
        group.origin.abandon { client, mayTakeEffect, reads in
            for _ in 0..<reads { self.deliver(.notRead, to: client, of: nil) }
            self.deliver(mayTakeEffect ? .unknown : .notWritten, to: client, of: .write)
        }
        for waiting in group.largeWrites { self.release(waiting.client) }
        while let batch = group.reads.batches.first {
            for item in batch.items[batch.next...] { self.deliver(.notRead, to: item.client, of: .read) }
            group.reads.removeFirst()
        }
        for wait in self.waits.all where wait.group == group.id {
            self.deliver(.copies(wait.best), to: wait.client, of: .wait)
        }
        self.waits.removeAll(in: group.id)
        self.controller.groupDropped(group.id)
        self.slots[group.id] = nil
        self.effects.events.append(.groupClosed(group.id))
    }

    /// Its journal says that it is gone, then its files go.
    func forget(_ id: GroupID) {
        self.effects.records.append(.drop(id))
        self.journal.addMark(of: id, at: .max)
        var dropped = RecoveredGroup(group: id)
        dropped.isDropped = true
        self.recovered[id] = dropped
    }
}
