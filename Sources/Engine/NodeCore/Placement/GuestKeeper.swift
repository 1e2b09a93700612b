import Catalog
import DequeModule
import Formats
import PageStore
package import Replication

/// Serves spaces of which this node has no copy that could answer.
///
/// A guest sends its commands to the leader in a stream like any other node, so they take effect once and in order
/// through any failure. It cannot apply them, so it *visits* the leader, which sends it replies and notices, and
/// answers its reads.
///
/// A visit holds nothing that the next one could not find again, at any copy: replies are in the session until the guest has had
/// them, notices in the `Backlog`, and reads may always be asked again. So whatever goes wrong, the visit ends and another begins.
package final class GuestKeeper: CorePart {
    private static let pauseBetweenQuestions = Nanoseconds.milliseconds(100)

    private let journal: JournalBatcher
    private let proof: DiskProof
    private let disks: DiskWatch
    private let desk: ClientDesk
    private let tails: TailKeeper
    private let checkpoints: CheckpointWriter
    private let reception: Reception
    private var givenUpCopies = GivenUpCopies()
    /// How many SQL sessions read this node's copy of each database.
    private var sqlSessions: [GroupID: Int] = [:]

    init(
        _ table: GroupTable, journal: JournalBatcher, proof: DiskProof, disks: DiskWatch,
        desk: ClientDesk, tails: TailKeeper, checkpoints: CheckpointWriter, reception: Reception
    ) {
        self.journal = journal
        self.proof = proof
        self.disks = disks
        self.desk = desk
        self.tails = tails
        self.checkpoints = checkpoints
        self.reception = reception
        super.init(table)
    }

    // MARK: The turn

    func superviseGuests() {
        for guest in self.table.guests where guest.isWaiting || self.turn.isTurnOfQuiet(guest.id) {
            guest.isDue = true
            self.desk.expireRequests(of: guest)
            self.disks.superviseCopies(of: guest)
            if self.givenUpCopies.isRetryDue(guest.id, now: self.now) { self.table.reviewCopies() }
            // Leave a host that is in doubt without waiting for its successor's announcement, which may be lost.
            if let host = guest.host, self.roster.peers.contains(where: { $0.member.node == host && $0.isInDoubt }) {
                self.endVisit(of: guest)
            }
        }
    }

    /// Returns whether the guest's commands may go out.
    func advanceGuest(_ guest: Guest) -> Bool {
        guest.isDue = false
        if let group = self.table.groups[guest.id], self.servesItself(group) {
            self.endVisit(of: guest)
            if self.takeOver(from: guest, group) { return false }
        } else {
            self.keepVisiting(guest)
        }
        if guest.servedBy != nil {
            guest.unservedSince = nil
        } else if guest.unservedSince == nil {
            guest.unservedSince = self.now
        }
        if self.desk.service.isWatching(guest) { self.desk.measure(at: guest) }
        self.desk.giveTurns(in: guest)
        if guest.paged != nil { self.desk.refuseReads(ofPagesAt: guest) }
        if guest.servedBy != nil {
            self.tellWatched(guest)
            self.sendReads(guest)
        }
        while let host = guest.host, let message = guest.channel?.nextMessage() {
            self.roster.send(message, of: guest.id, to: host)
        }
        // Commands wait until the channel has sent all. A blocking pop that overtook the message about what its client
        // waits for would find nothing, and nobody would wake it.
        guest.origin.seal(now: self.now)
        return (guest.channel?.unsentBytes ?? 0) == 0
    }

    /// No visit begins before a majority has recorded this run, since a report names a stream only by the run's number:
    ///
    /// 1. In its run 2, a node writes through a host. The session keeps the replies.
    /// 2. Its disk is replaced by a copy of run 1. It starts as run 2 again, and a client writes.
    /// 3. The first report would answer that write with the earlier run's reply, although it never left the node.
    private func keepVisiting(_ guest: Guest) {
        if let host = guest.host, guest.channel == nil, self.proof.identity.isProven {
            let ticket = self.turn.nextTicket()
            guest.channel = VisitChannel(number: ticket)
            let mark = guest.bookmark
            self.roster.send(
                .visit(
                    number: ticket, term: guest.term, run: mark.run, next: mark.next, heard: mark.heard),
                of: guest.id, to: host)
        }
        guard guest.askedAt.map({ self.now - $0 >= Self.pauseBetweenQuestions }) ?? true else { return }
        if let host = guest.host {
            if guest.isWaiting { guest.channel?.owesWord = true }
            guard self.offerCopy(of: guest, to: host) || self.offerToLeave(guest) || guest.isWaiting else { return }
        } else {
            for node in guest.placement.holders where node != self.configuration.me.node {
                self.roster.send(.seek, of: guest.id, to: node)
            }
            // Below `min-copies`, a new primary takes no guests until it has this very copy.
            let primary = self.catalog.records.ofAppointed(guest.id)?.primary?.member.node
            if let primary, primary != self.configuration.me.node, self.proof.identity.isProven {
                _ = self.offerCopy(of: guest, to: primary)
            }
        }
        guest.askedAt = self.now
    }

    private func endVisit(of guest: Guest) {
        guard let host = guest.host else { return }
        if let channel = guest.channel { self.roster.send(.end(number: channel.number), of: guest.id, to: host) }
        guest.host = nil
        guest.channel = nil
        guest.servedBy = nil
        guest.askedAt = nil
        guest.isDue = true
    }

    /// Ends all visits to and from a node, because what was on the connection to it is lost.
    func endVisits(with node: NodeID) {
        for guest in self.table.guests {
            if guest.host == node { self.endVisit(of: guest) }
            guest.askedAt = nil
            guest.isDue = true
        }
        for group in self.table.groups {
            if let visitor = group.visitor(from: node) { self.reception.endVisit(of: visitor, to: group) }
            if let reception = group.host?.reception {
                self.roster.send(.leads(reception.term), of: group.id, to: node)
            }
        }
    }

    private func tellWatched(_ guest: Guest) {
        let changed = guest.standIn?.takeWatched()
        guard changed != nil || guest.toldWatched == nil else { return }
        guest.watched = changed ?? guest.watched
        let told = guest.toldWatched ?? []
        guest.toldWatched = guest.watched
        guard told != guest.watched else { return }
        func sorted(_ subjects: Set<[UInt8]>) -> [[UInt8]] { subjects.sorted { $0.lexicographicallyPrecedes($1) } }
        guest.channel?.send(
            .watch(begun: sorted(guest.watched.subtracting(told)), ended: sorted(told.subtracting(guest.watched))))
    }

    private func sendReads(_ guest: Guest) {
        while let at = guest.reads.unasked {
            let ticket = self.turn.nextTicket()
            guest.reads.batches[at].ticket = ticket
            guest.channel?.send(.reads(ticket: ticket, guest.reads.batches[at].unanswered))
        }
    }

    // MARK: Messages

    func receive(_ body: GuestMessage.Body, of id: GroupID, from member: MemberID) {
        switch body {
        case .seek:
            if let reception = self.table.groups[id]?.host?.reception {
                self.roster.send(.leads(reception.term), of: id, to: member.node)
            }
        case .leads(let term):
            // A leader of a term below the floor, or below one already heard of, was deposed, and has an outdated
            // state.
            guard let guest = self.table.guest(id), term >= guest.placement.floor.term else { return }
            let isNews = term > guest.term || term == guest.term && guest.host == nil
            guard isNews else { return }
            self.endVisit(of: guest)
            guest.host = member.node
            guest.term = term
        case .visit(let number, let term, let run, let next, let heard):
            self.reception.beginVisit(
                number, in: term, from: Bookmark(node: member.node, run: run, next: next, heard: heard), to: id)
        case .bytes(let number, let offset, let received, let bytes):
            if let guest = self.table.guest(id), guest.host == member.node, guest.channel?.number == number {
                guard let frames = guest.channel?.receive(bytes, at: offset, acknowledging: received) else {
                    return self.endVisit(of: guest)
                }
                for frame in frames { self.receive(frame, from: member.node, at: guest) }
            } else if let group = self.table.wake(id), let visitor = group.visitor(from: member.node),
                visitor.channel.number == number
            {
                guard let frames = visitor.channel.receive(bytes, at: offset, acknowledging: received) else {
                    return self.reception.endVisit(of: visitor, to: group)
                }
                if bytes.isEmpty { visitor.channel.owesWord = true }
                for frame in frames { self.reception.receive(frame, from: visitor, of: group) }
            } else {
                // The bytes belong to no present visit. The sender is told, so that it does not wait for an answer.
                self.roster.send(.end(number: number), of: id, to: member.node)
            }
        case .end(let number):
            if let guest = self.table.guests[id], guest.host == member.node, guest.channel?.number == number {
                self.endVisit(of: guest)
            } else if let group = self.table.groups[id], let visitor = group.visitor(from: member.node),
                visitor.channel.number == number
            {
                self.reception.endVisit(of: visitor, to: group)
            }
        default: break
        }
    }

    private func receive(_ frame: VisitFrame, from host: NodeID, at guest: Guest) {
        switch frame {
        case .answer(let ticket, let notices, let reply):
            guard let client = guest.reads.removeNext(under: ticket) else { return }
            for notice in notices { self.desk.give(notice, of: guest.id, for: client) }
            guard let reply else { return self.desk.deliver(.noTime, to: client, of: .read) }
            reply.withUnsafeBytes { self.desk.deliver($0, to: client, of: .read, index: 0) }
        case .report(let report):
            guest.standIn?.summary = report.summary
            guest.size = report.size
            self.take(report, at: guest)
            // After a gap between visits, or skipped notices, the servers must look again at what their clients wait
            // for.
            if guest.servedBy == nil || report.hasSkipped {
                self.effects.events.append(.stateReplaced(guest.id, hasSkipped: report.hasSkipped))
            }
            guard guest.servedBy == nil else { return }
            guest.servedBy = (host, guest.term)
            guest.askAgain(ofNewLeader: guest.term != guest.servedTerm, now: self.now)
            guest.servedTerm = guest.term
            guest.toldWatched = nil
            guest.bound = LogBound()
        case .shown(let position): guest.answered = position
        case .reads, .watch: break
        }
    }

    /// Does for this node's clients what applying the reported entries would have done.
    private func take(_ report: Report, at guest: Guest) {
        if self.mayHaveGoneBack(guest, by: report) { self.desk.noteRollback(at: guest) }
        guest.heard = report.end
        // An ending of a later stream than this node's shows that an earlier ending was missed. `takeUpStream` handles
        // that.
        for ending in report.endings where ending.stream.run <= guest.origin.run {
            self.deliver(ending.stream, through: .max, at: guest)
            let isOwn = ending.stream.run == guest.origin.run
            self.tails.endStream(of: guest, applied: isOwn ? ending.stream.lastSequence : nil, before: ending.term)
        }
        let before = guest.origin.run
        // After `space recover` the session may lack commands that were answered: all that follow would be a gap.
        let isCut = report.stream.run == before && report.stream.lastSequence + 1 < guest.origin.firstUnapplied
        self.tails.takeUpStream(of: guest, sessionRun: isCut ? 0 : report.stream.run)
        if report.stream.run == guest.origin.run {
            guest.origin.state = .open
        } else if guest.origin.run != before {
            guest.origin.state = .closed
        }
        for notice in report.notices {
            self.deliver(report.stream, through: notice.after, at: guest)
            let isOwn = notice.isOfNextCommand && report.stream.run == guest.origin.run
            self.desk.give(notice.bytes, of: guest.id, for: isOwn ? guest.origin.client(ofNext: notice.after + 1) : 0)
        }
        self.deliver(report.stream, through: .max, at: guest)
    }

    /// Whether entries that this node has heard of may be lost. A guest has no log to compare, so every change of
    /// leader that can lose entries counts.
    private func mayHaveGoneBack(_ guest: Guest, by report: Report) -> Bool {
        guard guest.heard.index > 0, report.end.term != guest.heard.term else { return false }
        return report.end.term.era != guest.heard.term.era || !report.endings.isEmpty
            || self.catalog.records[guest.id]?.strategy.fateOfTail == .quarantined
    }

    private func deliver(_ stream: Report.Stream, through last: UInt64, at guest: Guest) {
        let first = stream.lastSequence + 1 - UInt64(stream.replies.count)
        // Replies of another stream, or ones that begin after a gap, would be given to the wrong commands.
        guard stream.run == guest.origin.run, first <= guest.origin.firstUnapplied else { return }
        while !guest.origin.isEmpty, case let sequence = guest.origin.firstUnapplied,
            sequence <= min(last, stream.lastSequence)
        {
            self.desk.refuseReads(before: sequence, in: guest)
            let client = guest.origin.applied(sequence, now: self.now)
            stream.replies[Int(sequence - first)].withUnsafeBytes {
                self.desk.deliver($0, to: client, of: .write, index: guest.heard.index)
            }
        }
    }

    /// Says that this node is ready for a copy, if one is wanted here, and returns whether it did.
    ///
    /// The offer goes through the group's leader, and so arrives after everything that an earlier copy has sent there.
    /// Otherwise a late "I have the log up to 100" could be taken for an acknowledgement by the new, empty copy.
    private func offerCopy(of guest: Guest, to host: NodeID) -> Bool {
        let me = self.configuration.me.node
        // An earlier copy must be durably gone, since a restart could otherwise take its log for that of the new one.
        guard guest.placement.wants(me), !guest.placement.holders.contains(me), self.table.followed.isCurrent,
            !self.givenUpCopies.isPending(guest.id), !self.journal.hasPendingMark(of: guest.id),
            self.startsWithPlacement(of: guest)
        else { return false }
        self.roster.send(.ready(version: guest.placement.version), of: guest.id, to: host)
        return true
    }

    /// Whether every later start will read a catalog in which the space is placed. If not, this asks for a snapshot of
    /// the catalog. Without that:
    ///
    /// 1. A space on all nodes is placed. Node 4 deletes its copy, and is later given a new, empty one.
    /// 2. It restarts with an older catalog, opens that copy without a floor, and votes for a log that lacks what it once had.
    func startsWithPlacement(of guest: Guest?) -> Bool {
        guard let guest, guest.placement.wasEverywhere else { return true }
        if case .ready = self.checkpoints.snapshot(of: .system, holding: guest.catalogIndex) { return true }
        return false
    }

    /// Whether this node's own copy should answer its clients, instead of a guest.
    private func servesItself(_ group: Group) -> Bool {
        let me = self.configuration.me
        guard let placement = group.placement, !group.isLeader else { return true }
        return placement.wants(me.node) && placement.members.voters.contains(me) && group.isSound
    }

    /// Moves the guest's clients to the local copy. Returns false while the copy has applied less than the guest has
    /// shown, because the clients would see the state go back.
    private func takeOver(from guest: Guest, _ group: Group) -> Bool {
        guard let host = group.host, group.hasState, !group.isMidEntry, group.appliedPosition >= guest.shownPosition
        else { return false }
        var bookmark = guest.bookmark
        let report = host.backlog.report(since: &bookmark, to: group.appliedPosition, group.sessions, isWatching: false)
        self.take(report, at: guest)
        self.table.guests.remove(at: self.table.guests.place(of: guest.id))
        host.isBesideGuest = false
        group.noticedIndex = group.appliedIndex
        group.takeRequests(of: guest)
        group.askAgain(ofNewLeader: false, now: self.now)
        self.effects.events.append(.stateReplaced(group.id, hasSkipped: report.hasSkipped))
        self.effects.wantsTurn = true
        return true
    }

    /// Moves the clients of a copy that is to go to a guest, while the copy still receives the log. It is called at the
    /// end of the group's turn.
    func considerGuest(of group: Group, _ host: Host) {
        guard !host.isBesideGuest else { return _ = self.table.guest(group.id) }
        if !group.isDraining {
            group.drainingSince = nil
        } else if group.drainingSince == nil {
            group.drainingSince = self.now
        }
        guard group.isDraining, let placement = group.placement, !self.awaitsSQLSessions(of: group) else { return }
        // A guest could not continue an entry that is partly applied, or answer reads that are attached to a write.
        guard !group.isMidEntry, !group.origin.hasAttachedReads else { return }
        self.becomeGuest(of: group, placement)
    }

    func becomeGuest(of group: Group, _ placement: SpacePlacement) {
        let guest = self.addGuest(of: group.id, group.kind, placement)
        guest.takeRequests(of: group)
        guest.heard = group.position(of: max(group.noticedIndex, group.appliedIndex))
        guest.term = guest.heard.term
        group.host?.isBesideGuest = true
        // If an entry is partly applied, it is unknown which of its notices were given, so they count as skipped.
        self.effects.events.append(.stateReplaced(group.id, hasSkipped: group.isMidEntry))
    }

    func addGuest(of id: GroupID, _ kind: SpaceKind?, _ placement: SpacePlacement) -> Guest {
        let guest = Guest(
            id: id, placement: placement, machine: self.table.emptyMachine(kind, id), origin: self.table.noStream)
        guest.catalogIndex = self.system.appliedIndex
        self.table.guests.insert(guest, at: self.table.guests.place(of: id))
        self.effects.wantsTurn = true
        return guest
    }

    func checkInvariants() throws(BrokenInvariant) {
        for guest in self.table.guests {
            try require(guest.channel == nil || guest.host != nil, "a visit has no host")
            try require(guest.servedBy == nil || guest.servedBy?.leader == guest.host, "requests go past the host")
            try require(self.table.groups[guest.id]?.hasClients != true, "both a guest and a copy answer clients")
        }
    }
}

/// SQL reads a database's state directly, so its sessions run only where a copy is. Other nodes relay them
/// (docs/decisions/0052-databases-on-some-nodes.md). A copy that is to go ends in three steps:
///
/// 1. It takes no new sessions, and is still sent the log.
/// 2. When its last session has ended, its node becomes a guest and says so.
/// 3. Only then is it removed from the group, and deleted.
extension GuestKeeper {
    private static let patienceWithSQLSessions = Nanoseconds.seconds(30)

    /// The node at which a new session is to run. Nil while none is known.
    package func sqlHost(of id: GroupID) -> NodeID? {
        if let guest = self.table.guests[id] { return guest.host }
        guard let group = self.table.groups[id] else { return nil }
        return group.isDraining ? group.servedBy?.leader : self.configuration.me.node
    }

    package func beginSQLSession(in id: GroupID) { self.sqlSessions[id, default: 0] += 1 }

    package func endSQLSession(in id: GroupID) {
        self.sqlSessions[id] = self.sqlSessions[id].flatMap { $0 > 1 ? $0 - 1 : nil }
    }

    private func awaitsSQLSessions(of group: Group) -> Bool {
        self.sqlSessions[group.id] != nil && self.now - (group.drainingSince ?? self.now) < Self.patienceWithSQLSessions
    }

    /// Announces that a database's copy has no sessions left, and returns whether it did. All peers are told, because
    /// for some groups it is the system group's leader that changes the members.
    private func offerToLeave(_ guest: Guest) -> Bool {
        guard guest.paged != nil, self.table.groups[guest.id]?.isLeaving == true else { return false }
        for node in self.roster.peerNodes {
            self.roster.send(.ready(version: guest.placement.version), of: guest.id, to: node)
        }
        return true
    }

    /// Whether a member of a placed space may be removed without ending a session.
    func hasDrained(_ member: MemberID, of id: GroupID, _ placement: SpacePlacement) -> Bool {
        guard let entrance = self.table.guests[id] ?? self.table.groups[id] as Entrance?, entrance.paged != nil else {
            return true
        }
        if member == self.configuration.me { return entrance.copy == nil }
        return self.roster.isGone(member) || entrance.drained[member.node] == placement.version
    }
}

extension GuestKeeper {
    /// Whether this node's copy may be deleted now. If it has to be set aside first, that begins.
    func mayDeleteCopy(of id: GroupID) -> Bool {
        if self.givenUpCopies.takeKept(id) { return true }
        if self.givenUpCopies.isPending(id), !self.givenUpCopies.isRetryDue(id, now: self.now) { return false }
        let group = self.table.groups[id]
        let stored = self.table.recovered[id]
        let lastIndex = group?.replica.lastIndex ?? stored?.end.index ?? 0
        let lastTerm = group?.replica.lastTerm ?? stored?.end.term ?? 0
        // An ordinary copy's data is on the other holders. Only if the space has since begun anew, empty, may this be
        // the last of it.
        guard lastIndex > 0, self.catalog.records[id]?.history.startedEmpty(after: lastTerm) == true else {
            return true
        }

        var snapshot = stored?.snapshot?.index ?? 0
        var entries = stored?.entries ?? []
        if let group {
            snapshot = group.checkpoint.durable?.index ?? 0
            for index in group.replica.log.baseIndex..<lastIndex where group.replica.log.hole(at: index + 1) == nil {
                entries.append(group.replica.entry(at: index + 1))
            }
        }
        self.givenUpCopies.begin(id)
        let name = "lost-\(id.rawValue)-\(lastTerm)-\(lastIndex)"
        self.effects.snapshots.append(.keepCopy(id, snapshot: snapshot, name: name, Quarantine.encode(id, entries)))
        self.effects.events.append(.copySetAside(id, name: name))
        return false
    }

    /// The disk has answered. False if no copy of that space was being written.
    func copySetAside(_ id: GroupID, isDurable: Bool) -> Bool {
        self.givenUpCopies.written(id, isDurable: isDurable, now: self.now)
    }
}
