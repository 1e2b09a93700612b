import Catalog
import DequeModule
import Formats
import Replication

/// A space as a node serves it that keeps no copy, or whose copy does not count yet: an origin without a state.
final class Guest: Entrance {
    var placement: SpacePlacement
    /// The latest term that anybody has said it leads, and who did.
    var term: Term = 0
    var lastHost: NodeID?
    /// The same while it is visited, or is about to be.
    var host: NodeID?
    /// With `host`. Requests go there (`servedBy`) once its first report has come.
    var channel: VisitChannel?
    /// Of the last leader that has served.
    var servedTerm: Term = 0
    /// Up to here all that concerns this node has been heard.
    var heard = LogPosition()
    var size: StateSize?
    /// The catalog has the space placed from this entry on, if not earlier.
    var catalogIndex: LogIndex = 0
    /// When it last asked who leads, or whether anything is missing.
    var askedAt: Instant?
    /// What this node's clients wait for, and what the host knows of it.
    var watched: Set<[UInt8]> = []
    var toldWatched: Set<[UInt8]>?
    let standIn: (any HostedState)?

    init(id: GroupID, placement: SpacePlacement, machine: any StateMachine, origin: OriginStream) {
        self.placement = placement
        self.standIn = machine as? any HostedState
        super.init(id: id, machine: machine, origin: origin)
    }

    /// Somebody here waits for the host.
    var isWaiting: Bool {
        self.servedBy == nil || !self.origin.isEmpty || self.reads.count > 0 || !self.watched.isEmpty
    }

    var bookmark: Bookmark {
        Bookmark(node: self.origin.node, run: self.origin.run, next: self.origin.firstUnapplied, heard: self.heard)
    }
}

/// A guest's commands go to the leader in a stream of its own, as everybody's do, so they take effect once and in order whoever dies.
/// What it cannot do is apply them: it *visits* the leader, who sends it replies and notices, and answers its reads.
///
/// A visit holds nothing that the next one could not find again, at any copy: replies are in the session until the guest has had
/// them, notices in the `Backlog`, and reads may always be asked again. So whatever goes wrong, the visit ends and another begins.
extension NodeCore {
    private static let pauseBetweenQuestions = Nanoseconds.milliseconds(100)

    /// The guest that something has come for: it has a part in this turn.
    func guest(_ id: GroupID) -> Guest? {
        let guest = self.guests[id]
        guest?.isDue = true
        return guest
    }

    /// Where this node's clients' requests for a group go.
    func entrance(_ id: GroupID) -> Entrance? { self.guest(id) ?? self.wake(id) }

    func send(_ body: GuestMessage.Body, of group: GroupID, to node: NodeID) {
        if self.isWithinReach(node) { self.effects.messages.append((node, .guest(GuestMessage(group, body)))) }
    }

    // MARK: The turn

    func superviseGuests() {
        for guest in self.guests where guest.isWaiting || self.isTurnOfQuiet(guest.id) {
            guest.isDue = true
            self.expireRequests(of: guest)
            self.superviseCopies(of: guest)
            if self.givenUpCopies.isRetryDue(guest.id, now: self.now) { self.reviewCopies() }
            // Its successor says so when it leads, but that word may be lost.
            if let host = guest.host, self.peers.contains(where: { $0.member.node == host && $0.isInDoubt }) {
                self.endVisit(of: guest)
            }
        }
    }

    func advance(_ guest: Guest) {
        guest.isDue = false
        if let group = self.groups[guest.id], self.servesItself(group) {
            self.endVisit(of: guest)
            if self.takeOver(from: guest, group) { return }
        } else {
            self.keepVisiting(guest)
        }
        guest.unservedSince = guest.servedBy == nil ? guest.unservedSince ?? self.now : nil
        self.giveTurns(in: guest)
        if guest.paged != nil { self.refuseReads(ofPagesAt: guest) }
        if guest.servedBy != nil {
            self.tellWatched(guest)
            self.sendReads(guest)
        }
        while let host = guest.host, let message = guest.channel?.nextMessage() {
            self.send(message, of: guest.id, to: host)
        }
        // A pop that overtook the word of what its client waits for would find nothing, and nobody would wake it.
        if guest.channel?.unsentBytes ?? 0 == 0 { self.sendOrQueue(guest) } else { guest.origin.seal(now: self.now) }
    }

    /// No visit begins before a majority has recorded this run, since a report names a stream only by the run's number:
    ///
    /// 1. In its run 2, a node writes through a host. The session keeps the replies.
    /// 2. Its disk is replaced by a copy of run 1. It starts as run 2 again, and a client writes.
    /// 3. The first report would answer that write with the earlier run's reply, although it never left the node.
    private func keepVisiting(_ guest: Guest) {
        if let host = guest.host, guest.channel == nil, self.identity.isProven {
            self.lastReadTicket += 1
            guest.channel = VisitChannel(number: self.lastReadTicket)
            let mark = guest.bookmark
            self.send(
                .visit(
                    number: self.lastReadTicket, term: guest.term, run: mark.run, next: mark.next, heard: mark.heard),
                of: guest.id, to: host)
        }
        guard guest.askedAt.map({ self.now - $0 >= Self.pauseBetweenQuestions }) ?? true else { return }
        if let host = guest.host {
            if guest.isWaiting { guest.channel?.owesWord = true }
            guard self.offerCopy(of: guest, to: host) || self.offerToLeave(guest) || guest.isWaiting else { return }
        } else {
            for node in guest.placement.holders where node != self.configuration.me.node {
                self.send(.seek, of: guest.id, to: node)
            }
        }
        guest.askedAt = self.now
    }

    func endVisit(of guest: Guest) {
        guard let host = guest.host else { return }
        if let channel = guest.channel { self.send(.end(number: channel.number), of: guest.id, to: host) }
        guest.host = nil
        guest.channel = nil
        guest.servedBy = nil
        guest.askedAt = nil
        guest.isDue = true
    }

    /// What was on the connection to a node is lost.
    func endVisits(with node: NodeID) {
        for guest in self.guests {
            if guest.host == node { self.endVisit(of: guest) }
            guest.askedAt = nil
            guest.isDue = true
        }
        for group in self.groups {
            if let visitor = group.visitor(from: node) { self.endVisit(of: visitor, to: group) }
            if let reception = group.host?.reception { self.send(.leads(reception.term), of: group.id, to: node) }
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
            self.lastReadTicket += 1
            guest.reads.batches[at].ticket = self.lastReadTicket
            guest.channel?.send(.reads(ticket: self.lastReadTicket, guest.reads.batches[at].unanswered))
        }
    }

    // MARK: Messages

    func receive(_ message: GuestMessage, fromPeer at: Int) {
        let (id, member) = (message.group, self.peers[at].member)
        switch message.body {
        case .seek:
            if let reception = self.groups[id]?.host?.reception {
                self.send(.leads(reception.term), of: id, to: member.node)
            }
        case .leads(let term):
            guard let guest = self.guest(id), term >= guest.placement.floor.term,
                term > guest.term || term == guest.term && guest.host == nil
            else {
                return
            }
            self.endVisit(of: guest)
            guest.host = member.node
            guest.lastHost = member.node
            guest.term = term
            self.noteLeader(member.node, of: id, term: term, hasCommitted: true)
        case .visit(let number, let term, let run, let next, let heard):
            self.beginVisit(
                number, in: term, from: Bookmark(node: member.node, run: run, next: next, heard: heard), to: id)
        case .bytes(let number, let offset, let received, let bytes):
            if let guest = self.guest(id), guest.host == member.node, guest.channel?.number == number {
                guard let frames = guest.channel?.receive(bytes, at: offset, acknowledging: received) else {
                    return self.endVisit(of: guest)
                }
                for frame in frames { self.receive(frame, from: member.node, at: guest) }
            } else if let group = self.wake(id), let visitor = group.visitor(from: member.node),
                visitor.channel.number == number
            {
                guard let frames = visitor.channel.receive(bytes, at: offset, acknowledging: received) else {
                    return self.endVisit(of: visitor, to: group)
                }
                if bytes.isEmpty { visitor.channel.owesWord = true }
                for frame in frames { self.receive(frame, from: visitor, of: group) }
            } else {
                self.send(.end(number: number), of: id, to: member.node)
            }
        case .end(let number):
            if let guest = self.guests[id], guest.host == member.node, guest.channel?.number == number {
                self.endVisit(of: guest)
            } else if let group = self.groups[id], let visitor = group.visitor(from: member.node),
                visitor.channel.number == number
            {
                self.endVisit(of: visitor, to: group)
            }
        case .ready(let version):
            self.entrance(id)?.drained[member.node] = version
            self.acceptCopy(of: id, at: member.node, madeOf: version)
        case .standing(let term, let end): self.hear(Standing(member, term: term, end: end), of: id)
        case .isFull(let isFull): self.peers[at].isFull = isFull
        case .memory(let ceiling, let unpinned):
            self.receiveMemoryLevel(ceiling: ceiling, unpinned: unpinned, fromPeer: at)
        case .disk(let level): self.peers[at].disk = level
        case .hints(let hints): self.receive(hints: hints, of: id)
        case .askContents(let ticket, let catalog):
            self.receiveContentsQuestion(ticket, catalog: catalog, from: member.node)
        case .hasContents(let ticket): self.receiveContentsAnswer(ticket, from: member.node)
        }
    }

    private func receive(_ frame: VisitFrame, from host: NodeID, at guest: Guest) {
        switch frame {
        case .answer(let ticket, let notices, let reply):
            guard let client = guest.reads.removeNext(under: ticket) else { return }
            for notice in notices { self.give(notice, of: guest.id, for: client) }
            guard let reply else { return self.deliver(.noTime, to: client, of: .read) }
            reply.withUnsafeBytes { self.deliver($0, to: client, of: .read, index: 0) }
        case .report(let report):
            guest.standIn?.summary = report.summary
            guest.size = report.size
            self.take(report, at: guest)
            // Nobody has looked meanwhile at what clients wait for.
            if guest.servedBy == nil || report.hasSkipped {
                self.effects.events.append(.stateReplaced(guest.id, hasSkipped: report.hasSkipped))
            }
            guard guest.servedBy == nil else { return }
            guest.servedBy = (host, guest.term)
            guest.askAgain(ofNewLeader: guest.term != guest.servedTerm, now: self.now)
            guest.servedTerm = guest.term
            guest.toldWatched = nil
            guest.bound = LogBound()
        case .reads, .watch: break
        }
    }

    /// Does for this node's clients what applying the stretch would have done.
    func take(_ report: Report, at guest: Guest) {
        guest.heard = report.end
        // The ending of a later stream than this node's shows that one before it is missing: `takeUpStream` sees to that.
        for ending in report.endings where ending.stream.run <= guest.origin.run {
            self.deliver(ending.stream, through: .max, at: guest)
            let isOwn = ending.stream.run == guest.origin.run
            self.endStream(of: guest, applied: isOwn ? ending.stream.lastSequence : nil, before: ending.term)
        }
        let before = guest.origin.run
        // After `space recover` the session may lack commands that were answered: all that follow would be a gap.
        let isCut = report.stream.run == before && report.stream.lastSequence + 1 < guest.origin.firstUnapplied
        self.takeUpStream(of: guest, sessionRun: isCut ? 0 : report.stream.run)
        if report.stream.run == guest.origin.run {
            guest.origin.state = .open
        } else if guest.origin.run != before {
            guest.origin.state = .closed
        }
        for notice in report.notices {
            self.deliver(report.stream, through: notice.after, at: guest)
            let isOwn = notice.isOfNextCommand && report.stream.run == guest.origin.run
            self.give(notice.bytes, of: guest.id, for: isOwn ? guest.origin.client(ofNext: notice.after + 1) : 0)
        }
        self.deliver(report.stream, through: .max, at: guest)
    }

    private func deliver(_ stream: Report.Stream, through last: UInt64, at guest: Guest) {
        let first = stream.lastSequence + 1 - UInt64(stream.replies.count)
        guard stream.run == guest.origin.run, first <= guest.origin.firstUnapplied else { return }
        while !guest.origin.isEmpty, case let sequence = guest.origin.firstUnapplied,
            sequence <= min(last, stream.lastSequence)
        {
            self.refuseReads(before: sequence, in: guest)
            let client = guest.origin.applied(sequence, now: self.now)
            stream.replies[Int(sequence - first)].withUnsafeBytes {
                self.deliver($0, to: client, of: .write, index: guest.heard.index)
            }
        }
    }
}
