import Catalog
import DequeModule
import Formats
import PageStore
import Replication

/// Groups come and go as the catalog has it. The system group is there from the beginning.
///
/// The journal's records of other groups wait until this node's catalog lists those groups, because only the catalog
/// says what they hold and who their first members were. A group is deleted only when the catalog *says* that it is
/// dropped, and never because an old copy of the catalog lacks it:
///
/// 1. The space `a` is made by entry 150 of the system group, and written to.
/// 2. A node starts again, from its catalog's snapshot at 100, which knows nothing of `a`.
/// 3. If it dropped the groups that it does not find there, it would forget what it has acknowledged in `a`.
final class CatalogFollower: CorePart {
    private static let maxEarlyMessages = 256

    private let journal: JournalBatcher
    private let book: IncidentBook
    private let decisions: Decisions
    private let proof: DiskProof
    private let disks: DiskWatch
    private let contents: ContentsWatch
    private let desk: ClientDesk
    private let confirmer: Confirmer
    private let bulk: BulkTraffic
    private let state: StateKeeper
    private let containment: Containment?
    private let reception: Reception
    private let visits: GuestKeeper
    private let control: ClusterController
    /// Messages for groups that this node's copy of the catalog does not have yet; oldest first.
    private var early: [Message] = []

    init(
        _ table: GroupTable, journal: JournalBatcher, book: IncidentBook, decisions: Decisions, proof: DiskProof,
        disks: DiskWatch, contents: ContentsWatch, desk: ClientDesk, confirmer: Confirmer, bulk: BulkTraffic,
        state: StateKeeper, containment: Containment?, reception: Reception, visits: GuestKeeper,
        control: ClusterController
    ) {
        self.journal = journal
        self.book = book
        self.decisions = decisions
        self.proof = proof
        self.disks = disks
        self.contents = contents
        self.desk = desk
        self.confirmer = confirmer
        self.bulk = bulk
        self.state = state
        self.containment = containment
        self.reception = reception
        self.visits = visits
        self.control = control
        super.init(table)
    }

    /// Brings the groups in line with the catalog, where that has changed.
    func followCatalog() {
        let system = self.system
        // A catalog that is being loaded or is in doubt says nothing that could be acted on.
        guard system.hasState else { return }
        let catalog = self.catalog
        let version = CatalogSeen(
            state: system.stateVersion, changes: catalog.changes, isCurrent: self.table.isCatalogCurrent)
        guard version != self.table.followed else { return }
        self.table.followed = version
        self.effects.events.append(.catalogChanged)
        self.adopt(catalog.register)
        for member in catalog.retired where member != self.configuration.me { self.proof.retire(member) }
        for guest in self.table.guests where catalog.spaces.hasDropped(guest.id) {
            self.table.guests.remove(at: self.table.guests.place(of: guest.id))
            if let group = self.table.groups[guest.id] { self.close(group) }
            self.turnAway(at: guest)
        }
        for group in self.table.groups where catalog.spaces.hasDropped(group.id) {
            self.close(group)
            self.turnAway(at: group)
        }
        let dropped = self.table.recovered.values.filter { !$0.isDropped && catalog.spaces.hasDropped($0.group) }
        for group in dropped.sorted(by: { $0.group < $1.group }) {
            self.effects.marks.reach(.droppedWhileAway)
            self.table.recovered[group.group] = nil
            self.forget(group.group)
        }
        self.table.hasPlacedSpaces = false
        self.contents.forgetQuotas()
        for space in catalog.spaces.spaces {
            self.table.slots[space.group.id] = space.shard?.slots
            if let placement = space.placement {
                self.table.hasPlacedSpaces = true
                self.control.changer.reviewRetirements()
                self.decisions.requestReview()
                self.follow(placement, of: space)
                // A group that this disk has recorded as dropped is not opened again by a catalog that is being
                // replayed.
            } else if self.table.entrance(space.group.id) == nil,
                !(self.table.recovered[space.group.id]?.isDropped ?? false)
            {
                self.open(space)
            }
            self.table.groups[space.group.id]?.quota = space.quota
            self.table.groups[space.group.id]?.diskQuota = space.diskQuota
            self.contents.follow(diskQuota: space.diskQuota, of: space.group.id)
            if let group = self.table.groups[space.group.id] { self.followReadPolicy(of: space, in: group) }
        }
        self.containment?.followCatalog()
    }

    private func followReadPolicy(of space: Space, in group: Group) {
        guard space.reads != group.replica.readPolicy else { return }
        group.isDue = true
        group.replica.follow(space.reads, now: self.now, into: &group.effects)
    }

    private func open(_ space: Space) {
        // During a change of strategy, the space already names the next strategy, so the group's record comes first.
        let strategy = self.catalog.records[space.group.id]?.strategy ?? space.strategy
        let founders = space.group.id == .default ? self.configuration.founders : space.group.members
        self.open(space.group.id, space.kind, strategy, founders: founders, placement: space.placement)
        let group = self.table.wake(space.group.id)!
        self.followReadPolicy(of: space, in: group)
        self.welcome(group)
    }

    /// Makes this node's member of a group, from what the journal has of it.
    func open(
        _ id: GroupID, _ kind: SpaceKind, _ strategy: Strategy, founders: [MemberID], placement: SpacePlacement? = nil
    ) {
        let recovered = self.table.recovered.removeValue(forKey: id).flatMap { $0.isDropped ? nil : $0 }
        let me = self.configuration.me
        var replica = ReplicaConfiguration(
            group: id, me: me, hashKey: HashKey(self.configuration.cluster), seed: self.turn.random.next())
        replica.strategy = strategy
        replica.pacesBacklog = true
        // With a floor, the replica votes as if its log reached that far. Otherwise empty or restored copies could
        // elect each other.
        if let placement { replica.floor = placement.floor }
        if let end = self.proof.restoration?[id] { replica.floor = max(replica.floor, end.position) }
        replica.maxLogBytes = id == .system ? self.configuration.maxSystemLogBytes : self.configuration.maxLogBytes
        replica.maxUncommittedBytes = min(replica.maxUncommittedBytes, replica.maxLogBytes / 4)
        replica.maxMemoryBytes = min(self.configuration.maxUnwrittenBytes, replica.maxLogBytes / 4)
        replica.maxLastBytes = self.configuration.maxLastBytes
        if id != .system {
            // A restarted replica assumes that it has promised a lease, whatever the catalog says. This node's catalog
            // may be older than the space's choice of leases.
            replica.leaseLength = self.configuration.leaseLength
            replica.promisedUntil = self.turn.startedAt + LeasePromise.length(ofLease: replica.leaseLength)
        }
        let restored = RestoredReplica(
            hardState: recovered?.hardState ?? .initial, snapshot: recovered?.snapshot,
            entries: recovered?.entries ?? [], membership: Membership(voters: founders), holes: recovered?.holes ?? [])
        let group = Group(
            id: id, kind: id == .system ? nil : kind, replica: Replica(replica, restored: restored, now: self.now),
            machine: self.table.emptyMachine(id == .system ? nil : kind, id),
            origin: placement == nil ? self.table.firstStream(into: id) : self.table.noStream)
        if let placement { group.follow(placement) }
        group.landmarks = recovered?.landmarks ?? Landmarks()
        self.table.insert(group)
        self.decisions.groupOpened()
        self.containment?.opened(group)
        // Until the disk is proven to be no old copy, the replica must not vote or acknowledge.
        group.replica.abstain(!self.proof.identity.isProven)
        group.replica.roundTrip = self.roster.roundTrip
        group.replica.isSlow = self.disks.slowDisk.isSlow
        group.namedMembers.formUnion(founders)
        group.namedMembers.formUnion(group.replica.membership(at: group.replica.log.baseIndex).all)
        group.persistedIndex = group.replica.lastIndex
        // A new group has nothing in the journal so far, so those bytes do not count towards its first checkpoint.
        let isNew = recovered == nil && (id > .default || placement != nil)
        group.checkpoint.open(now: self.now, journalBytes: isNew ? self.journal.bytes : 0)
        self.state.holes.beginHoleRepair(of: group)
        group.confirmedAt = self.now
        if let mark = recovered?.snapshot, let standing = recovered?.standing {
            // The state at the mark comes block by block from its file: see `snapshotLoaded`.
            self.state.checkpoints.name(mark, standing, of: group)
            group.checkpoint.recovered(at: mark.index)
            group.incoming = IncomingSnapshot(
                mark: mark, from: me, term: 0, size: 0, lastHeard: self.now, standing: standing)
            self.state.loader.beginRestore(of: group)
        }
    }

    /// Tells a group that is opened at run time what the other groups already know: the disk's health and the peers'
    /// state. It also delivers the messages that came early.
    private func welcome(_ group: Group) {
        if let incoming = group.incoming {
            self.effects.snapshots.append(.load(group.id, incoming.mark, number: incoming.loadNumber))
        }
        group.replica.fit(self.disks.disk.fitness, now: self.now, into: &group.effects)
        for peer in self.roster.peers where peer.isConnected {
            group.replica.connected(peer.member, now: self.now, into: &group.effects)
        }
        for peer in self.roster.peers where peer.isMute || peer.isDeaf {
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

    /// The node that stands for election without waiting. It is the catalog's leader, which made the space, if that
    /// node has a copy. A shard takes the node that is first for the fewest of the space's earlier shards.
    private func firstCandidate(of group: Group) -> NodeID? {
        let maker = self.table.wake(.system)!.replica.leader?.node
        guard let wanted = group.placement?.wanted else { return maker }
        let up = wanted.filter(self.roster.isUp)
        guard let space = self.catalog.spaces[group.id], space.shard != nil, !up.isEmpty else {
            return wanted.first { $0 == maker } ?? up.first
        }
        var chosen: [NodeID] = []
        for part in self.table.parts(of: space) where part.group.id <= group.id {
            let candidates = part.group.id == group.id ? up : part.placement?.wanted.filter(self.roster.isUp) ?? []
            let counts = candidates.map { node in (chosen.count { $0 == node }, node) }
            if let fewest = counts.min(by: <) { chosen.append(fewest.1) }
        }
        return chosen.last
    }

    /// Keeps a message for a group that the other nodes have opened a moment before this one. Two kinds are kept: a
    /// candidate's request, because it waits for this node's vote, and an appointed primary's first append, because the
    /// primary would dismiss this copy before it sent that again. All other messages are repeated in time.
    ///
    /// A leader of era 0 was elected. Its append is not kept: delivered late, it could make this node follow a leader that is gone.
    func keepEarly(_ message: Message) {
        switch message.body {
        case .preVote, .vote: break
        case .append(let append) where append.previousIndex == 0 && message.term.era > 0: break
        default: return
        }
        guard !self.catalog.spaces.hasDropped(message.group) else { return }
        if self.early.count == Self.maxEarlyMessages { self.early.removeFirst() }
        self.early.append(message)
    }

    /// Deletes this node's copy of the group. Later messages and results for it are ignored.
    private func close(_ group: Group) {
        self.table.remove(group)
        // Without its guard, the closed group records nothing more for crash notes.
        group.crashGuard = nil
        for transfer in group.outgoing { self.bulk.end(.snapshot(group.id), to: transfer.to.node) }
        for visitor in group.host?.visitors ?? [] { self.reception.endVisit(of: visitor, to: group) }
        self.state.checkpoints.groupClosed(group)
        self.effects.snapshots.append(.abandonRepair(group.id))
        if group.incoming != nil { self.effects.snapshots.append(.abandonStaging(group.id)) }
        self.state.fetcher.end(copyOf: group)
        self.state.loader.retireState(of: group)
        // The copy's open incidents end with it.
        self.state.judge.endDivergence(of: group, "the copy of \(group.id) is not needed any more")
        if group.healing?.isScrubbed ?? false { self.book.countRot(repaired: 1) }
        if group.healing != nil || group.holes != nil { self.book.settleRot() }
        self.forget(group.id)
    }

    private func turnAway(at group: Entrance) {
        self.desk.abandonRequests(at: group)
        self.decisions.groupDropped(group.id)
        self.table.slots[group.id] = nil
        self.effects.events.append(.groupClosed(group.id))
    }

    /// Records in the journal that the group is dropped. Its files are deleted only after that.
    private func forget(_ id: GroupID) {
        self.effects.records.append(.drop(id))
        self.journal.addMark(of: id, at: .max)
        var dropped = RecoveredGroup(group: id)
        dropped.isDropped = true
        self.table.recovered[id] = dropped
    }

    /// Takes over a register, the catalog's or another node's, where it is newer than the one that is known here.
    private func adopt(_ register: NodeRegister) {
        guard register.version > self.roster.register.version else { return }
        self.roster.register = register
        self.effects.hasNewRegister = true
        let gone = self.roster.peers.map(\.member.node).filter { register[$0] == nil }
        for node in gone {
            // A removed node is told first, so that it learns of its removal and exits.
            if self.roster.peers.contains(where: { $0.member.node == node && $0.isConnected }) {
                self.table.tellNodes(to: node)
            }
            for group in self.table.wakeAll() { group.replica.disconnected(node, now: self.now, into: &group.effects) }
        }
        self.roster.peers.removeAll { gone.contains($0.member.node) }
        for node in gone {
            self.control.changer.forgetLeaver(node)
            self.visits.endVisits(with: node)
        }
        for node in register.nodes
        where node.node != self.configuration.me.node
            && !self.roster.peers.contains(where: { $0.member.node == node.node })
        {
            self.roster.peers.append(Peer(member: node.member))
        }
        self.roster.peers.sort { $0.member.node < $1.member.node }
        // Pass the register on. A peer whose leader has moved reaches nobody who could send it the catalog's entry.
        for peer in self.roster.peers where peer.isConnected { self.table.tellNodes(to: peer.member.node) }
        self.effects.wantsTurn = true
    }

    func receiveNodes(_ bytes: [UInt8], system membership: Membership, index: LogIndex) {
        self.roster.noteMembers(membership, at: index)
        if let register = NodeRegister(encoded: bytes) { self.adopt(register) }
    }

    private func follow(_ placement: SpacePlacement, of space: Space) {
        let id = space.group.id
        if self.table.groups[id] == nil, self.table.guests[id] == nil {
            self.visits.addGuest(of: id, space.kind, placement).origin = self.table.firstStream(into: id)
        }
        // An outdated placement could delete a copy that is needed, or open one that was given up.
        guard self.table.isCatalogCurrent else {
            if self.table.catalogQuestion == .none { self.confirmer.askWhetherCatalogIsCurrent() }
            return
        }
        if self.table.guests[id]?.placement != placement { self.table.guest(id)?.placement = placement }
        let isHolder = placement.holders.contains(self.configuration.me.node)
        if self.control.placer.isHeir(of: space) {
            // The copy stays untouched until the catalog has made this node its holder.
            return
        } else if let group = self.table.groups[id] {
            if group.placement == nil { group.beginHosting() }
            group.follow(placement)
            guard !isHolder else { return }
            if self.table.guests[id] == nil { self.visits.becomeGuest(of: group, placement) }
            // A copy that may be the last of its data is written to the quarantine first.
            guard self.visits.mayDeleteCopy(of: id) else { return }
            self.close(group)
            self.effects.events.append(.copyDeleted(id))
        } else if isHolder {
            self.open(space)
        } else if self.table.recovered[id]?.isDropped == false, self.visits.mayDeleteCopy(of: id) {
            // The copy was given up while this node was away.
            self.forget(id)
            self.effects.events.append(.copyDeleted(id))
        }
    }

    func checkInvariants() throws(BrokenInvariant) {
        try require(self.early.count <= Self.maxEarlyMessages, "too many early messages are kept")
        for group in self.table.groups {
            try require(self.table.recovered[group.id] == nil, "an open group could be opened again")
        }
    }
}
