import DequeModule
import Formats
import PageStore
import Replication

/// The part of a placed space's copy that serves nodes without one.
final class Host {
    var backlog = Backlog()
    /// While the copy takes guests: its term as the leader, and the version of the state that answers them.
    var reception: (term: Term, stateVersion: UInt64)?
    var visitors: [Visitor] = []
    /// This node's own clients are still served by a `Guest`.
    var isBesideGuest = true
    /// The sequence of the latest report about the placement, in this node's stream into the system group.
    var lastWord: UInt64 = 0
}

/// A guest, as its host knows it.
final class Visitor {
    var channel: VisitChannel
    var bookmark: Bookmark
    /// What the last report to the guest said, and when it was sent.
    var told: (run: Run, end: LogPosition, summaryVersion: UInt64, at: Instant)?
    /// What the last frame `shown` said.
    var shown = LogPosition()
    let state: (any HostedState)?
    var watched: Set<[UInt8]> = []
    /// The guest still gets what is queued for it. Its visit then ends, and it has to begin another.
    var isDismissed = false

    init(number: UInt64, _ bookmark: Bookmark, state: (any HostedState)?) {
        self.channel = VisitChannel(number: number)
        self.bookmark = bookmark
        self.state = state
    }

    /// Whether over 16 MiB wait to be sent to the guest. A slow guest must not fill the leader's memory with replies,
    /// so it then gets no further reports, and an answer that exceeds the limit ends its visit. The guest asks for the
    /// rest in its next visit.
    var isBehind: Bool { self.channel.unsentBytes > 16 << 20 }
}

/// Lets the leader of a placed space answer nodes that keep no copy (`GuestKeeper`). Their commands arrive like any
/// others. The leader tells each guest what it would have learned by applying the log, and runs the guest's reads among
/// its own.
final class Reception: CorePart {
    /// How old a guest's figures about the space may get while no entry concerns that guest.
    private static let reportInterval = Nanoseconds.milliseconds(100)

    /// Reports to the visitors, at the end of the group's turn.
    func attendVisitors(of group: Group, _ host: Host) {
        let applied = group.appliedPosition
        // A leader takes guests only once it has applied an entry of its own term. Only then does its state have
        // everything that earlier leaders have reported.
        let isOpen = group.isLeader && group.hasState && !host.isBesideGuest && applied.term == group.replica.term
        // The visits end with the term or with the state that they began on. What they watch is noted only in that
        // state.
        if let reception = host.reception, !isOpen || reception != (applied.term, group.stateVersion) {
            host.reception = nil
            for visitor in host.visitors { self.endVisit(of: visitor, to: group) }
        }
        if isOpen, host.reception == nil {
            host.reception = (applied.term, group.stateVersion)
            for peer in self.roster.peers where peer.isConnected {
                self.roster.send(.leads(applied.term), of: group.id, to: peer.member.node)
            }
        }
        for visitor in host.visitors {
            // A state in the middle of an entry matches no position that could be reported.
            if !group.isMidEntry { self.report(to: visitor, of: group, host) }
            while let message = visitor.channel.nextMessage() {
                self.roster.send(message, of: group.id, to: visitor.bookmark.node)
            }
            if visitor.isDismissed, visitor.channel.unsentBytes == 0 { self.endVisit(of: visitor, to: group) }
        }
        if !group.isMidEntry { host.backlog.trim(now: self.now) }
    }

    private func report(to visitor: Visitor, of group: Group, _ host: Host) {
        let end = group.appliedPosition
        // A guest that has heard more from an earlier host must not see the state go back.
        guard end != visitor.told?.end, end >= visitor.bookmark.heard, !visitor.isBehind, !visitor.isDismissed else {
            return
        }
        var report = host.backlog.report(
            since: &visitor.bookmark, to: end, group.sessions, isWatching: !visitor.watched.isEmpty)
        let summaryVersion = visitor.state?.summaryVersion ?? 0
        // A report without news for this guest is sent only now and then, to refresh its figures.
        if let told = visitor.told, told.run == report.stream.run, told.summaryVersion == summaryVersion,
            report.stream.replies.isEmpty,
            report.notices.isEmpty, !report.hasSkipped, self.now - told.at < Self.reportInterval
        {
            return
        }
        report.summary = visitor.state?.summary ?? []
        report.size = StateSize(keys: visitor.state?.count ?? 0, bytes: group.paged?.size ?? group.machine.usedMemory)
        visitor.told = (report.stream.run, end, summaryVersion, self.now)
        visitor.channel.send(.report(report))
    }

    func beginVisit(_ number: UInt64, in term: Term, from bookmark: Bookmark, to id: GroupID) {
        // A leader that does not take guests in that very term could answer from an outdated state.
        guard let group = self.table.wake(id), let host = group.host, host.reception?.term == term else {
            return self.roster.send(.end(number: number), of: id, to: bookmark.node)
        }
        if let before = group.visitor(from: bookmark.node) { self.endVisit(of: before, to: group) }
        host.visitors.append(Visitor(number: number, bookmark, state: group.machine as? any HostedState))
    }

    func endVisit(of visitor: Visitor, to group: Group) {
        for subject in visitor.watched { visitor.state?.watch(subject, isWatched: false) }
        visitor.isDismissed = true
        group.host?.visitors.removeAll { $0 === visitor }
        self.roster.send(.end(number: visitor.channel.number), of: group.id, to: visitor.bookmark.node)
    }

    func receive(_ frame: VisitFrame, from visitor: Visitor, of group: Group) {
        switch frame {
        case .reads(let ticket, let queries):
            group.reads.append(queries, for: visitor, ticket: ticket, now: self.now)
        case .watch(let begun, let ended):
            for subject in begun where visitor.watched.insert(subject).inserted {
                visitor.state?.watch(subject, isWatched: true)
            }
            for subject in ended where visitor.watched.remove(subject) != nil {
                visitor.state?.watch(subject, isWatched: false)
            }
        case .answer, .report, .shown: break
        }
    }

    /// Sends the answer to a guest's read. A guest that is behind is dismissed, because other clients' reads are queued
    /// behind its own. It asks for the rest again once it has taken these answers.
    func answer(_ visitor: Visitor, of group: Group, ticket: UInt64, with reply: [UInt8]?, notices: inout [[UInt8]]) {
        self.tellShownPosition(of: group, to: visitor)
        visitor.channel.send(.answer(ticket: ticket, notices: notices, reply: reply))
        notices.removeAll(keepingCapacity: true)
        if visitor.isBehind { visitor.isDismissed = true }
    }

    /// Lets the guest tell a proxy exactly what its clients may have seen (`EntryFate`).
    private func tellShownPosition(of group: Group, to visitor: Visitor) {
        guard group.replica.strategy.fateOfTail == .quarantined else { return }
        let position = group.shownPosition
        guard position != visitor.shown, self.roster.shares(.proxyLanes, with: visitor.bookmark.node) else { return }
        visitor.shown = position
        visitor.channel.send(.shown(position))
    }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            try require(
                group.host?.reception != nil || group.host?.visitors.isEmpty != false,
                "a copy has visitors, and takes none")
        }
    }
}

extension Group {
    func visitor(from node: NodeID) -> Visitor? { self.host?.visitors.first { $0.bookmark.node == node } }

    func position(of index: LogIndex) -> LogPosition {
        LogPosition(term: self.replica.term(at: index) ?? 0, index: index)
    }

    var appliedPosition: LogPosition { self.position(of: self.appliedIndex) }

    /// The last entry whose effects a client may have seen, also if it is only partly applied.
    var shownPosition: LogPosition { self.position(of: self.appliedIndex + (self.isMidEntry ? 1 : 0)) }
}
