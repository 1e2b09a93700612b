import Catalog
import Formats
import Replication

extension NodeCore {
    func groups(ledBy node: NodeID) -> [(group: GroupID, term: Term)] {
        let led = self.groups.filter { $0.replica.leader?.node == node && !$0.isSupervised }
        let own: [(group: GroupID, term: Term)] = led.map { ($0.id, $0.replica.term) }
        return own + self.supervisedGroups(ledBy: node)
            + self.guests.filter { $0.lastHost == node && self.groups[$0.id] == nil }.map { ($0.id, $0.term) }
    }

    func noteSuspicion(of node: NodeID, run: Run, _ cause: SuspicionCause) {
        let led = self.groups(ledBy: node)
        // A node that was removed ends: that is no fault.
        guard !led.isEmpty || !self.register.isLeaving(node) else { return }
        let lastGood = self.peers.first { $0.member.node == node }?.lastGood ?? self.now
        let kind: Incident.Cause =
            switch cause {
            case .refused: .killed
            case .silent: .silent
            case .restarted: .restarted
            }
        self.incidents.suspected(
            node, run: run, cause: kind, lastGood: lastGood, led: led, now: self.now, wall: self.wall)
    }

    func noteLeadership(of group: Group) {
        guard !group.isSupervised else { return }
        if group.isLeader {
            if group.replica.hasCommittedInTerm {
                self.incidents.committed(in: group.id, term: group.replica.term, now: self.now)
            }
        } else if let leader = group.replica.leader {
            let term = group.replica.term
            self.noteLeader(
                leader.node, of: group.id, term: term,
                hasCommitted: group.replica.term(at: group.replica.commitIndex) == term)
        }
    }

    func noteLeader(_ leader: NodeID, of group: GroupID, term: Term, hasCommitted: Bool) {
        self.incidents.ledElsewhere(group, by: leader, term: term, hasCommitted: hasCommitted, now: self.now)
        self.diskAccount.ledElsewhere(group, by: leader, term: term, now: self.now)
        self.clockAccount.ledElsewhere(group, by: leader, term: term, now: self.now)
    }

    package var hasOpenIncidents: Bool {
        self.incidents.count > 0 || self.diskAccount.isOpen || self.clockAccount.isOpen
    }

    /// Measures D. Called before requests are answered or given up, so that no request needs a timer of its own.
    func noteWaiting(at entrance: Entrance) {
        guard self.hasOpenIncidents, entrance.id != .system else { return }
        let read = entrance.reads.batches.first { $0.guest == nil }?.created
        let queued = self.admission.first(in: AdmissionQueue.Lane(group: entrance.id, kind: .write)).map {
            Instant(nanoseconds: $0.deadline.nanoseconds - self.configuration.requestTimeout)
        }
        let since = min(entrance.origin.waitingSince ?? self.now, read ?? self.now, queued ?? self.now)
        guard since < self.now else { return }
        let isAppointed =
            entrance.copy?.replica.strategy.isAppointed ?? (self.catalog.records.ofAppointed(entrance.id) != nil)
        let request = Impact.Waiting(group: entrance.id, since: since, dependsOnAll: isAppointed)
        self.incidents.note(request, now: self.now)
        self.diskAccount.note(request, now: self.now)
        self.clockAccount.note(request, now: self.now)
    }

    /// The spaces that lack a majority or copies while this member of theirs is unreachable.
    private func spacesOut(without node: NodeID) -> [GroupID] {
        if node == self.configuration.me.node { return self.containment?.spacesOut ?? [] }
        guard let at = self.place(ofPeer: node),
            self.peers[at].isUnreachable || self.peers[at].isStale || self.isRefilling(node)
        else { return [] }
        return self.groups.filter { group in
            let voting = group.replica.strategy.isAppointed ? self.system : group
            // With a majority of all nodes, only a space on some of them can lack its own.
            let mayLackMajority = self.isolation.since != nil || voting.placement != nil
            return group.id != .system && (group.shortSince != nil || mayLackMajority && !self.canDecide(voting))
                && group.placement?.admits(node) ?? true
        }.map(\.id)
    }

    private func isBack(_ node: NodeID, from cause: Incident.Cause) -> Bool {
        if node == self.configuration.me.node {
            if cause == .diskSlow, self.slowDisk.isSlow { return false }
            // A shortage outlasts a restart. Only the catalog tells whether a space suffers from it.
            if cause == .diskFull, !self.isCatalogCurrent || self.stopsGrowth { return false }
            return self.isInPlace(self.configuration.me) && self.groups.allSatisfy { $0.healing == nil }
        }
        // One that was removed is missed by nobody.
        guard self.register[node] != nil else { return true }
        return self.peers.contains { $0.member.node == node && self.isServing($0) && !$0.shows(cause, now: self.now) }
    }

    /// Nodes in full service as far as this one can tell: they answer, and where this one leads, they are at most 1,000
    /// entries behind.
    func isServing(_ peer: Peer) -> Bool {
        guard peer.isConnected, !peer.isUnreachable, !peer.isStale, self.isInPlace(peer.member) else {
            return false
        }
        guard self.hasContents(peer.member.node), self.hasSupervisedCopies(peer.member.node) else { return false }
        return self.groups.allSatisfy { group in
            !group.isLeader || group.placement?.isLeaving(peer.member.node) ?? false
                || (group.replica.matchIndex(of: peer.member) + 1000 >= group.replica.lastIndex
                    && !group.replica.isIncomplete(peer.member) && !group.replica.isBehind(peer.member))
        }
    }

    /// The account follows the repair and never holds it up: reports go into the system group's stream like any command.
    func tickIncidents() {
        if self.hasAgreed(on: .recovery) {
            self.incidents.isDetailed = true
            self.diskAccount.isDetailed = true
        }
        self.bookLostDisks()
        self.watchLinks()
        self.considerOwnReturn()
        self.incidents.measure(now: self.now) { self.spacesOut(without: $0) }
        // Who is in full service takes a look at every group, and only an incident asks.
        let isAsked = self.hasOpenIncidents
        let peers = isAsked ? self.peers.count(where: self.isServing) : 0
        self.tickDiskAccount(serving: peers + 1)
        self.tickClockAccount(serving: peers + 1)
        let isWhole =
            isAsked && self.groups.allSatisfy(\.isSound) && !self.lacksContents && !self.slowDisk.isSlow
            && self.hasSupervisedCopies(self.configuration.me.node)
        let serving = peers + (isWhole ? 1 : 0)
        let system = self.wake(.system)!
        let spaces = self.catalog.spaces
        self.incidents.dropped { spaces.hasDropped($0) }
        // A guest may have heard of the next leader while a copy here, which is deleted by now, still named the last one.
        for guest in self.guests where isAsked && self.groups[guest.id] == nil {
            if let host = guest.host { self.noteLeader(host, of: guest.id, term: guest.term, hasCommitted: true) }
        }
        self.incidents.tick(
            serving: serving, all: self.countedPeers + 1,
            isBack: { self.isBack($0, from: $1) },
            isLeading: { node, id, term in
                if let space = self.supervised[id] { return space.isServing && space.term == term }
                return self.groups[id].map { $0.replica.term == term && $0.replica.leader?.node == node }
                    ?? self.guests[id].map { $0.term == term && $0.host == node } ?? false
            },
            leadsSystem: system.isLeader, now: self.now)
        self.saveIncidents()
        self.confirmIncidents(system)
        let evenIfNotNoted = self.incidentFile.hasFailed || !self.disk.isWell
        guard
            self.incidents.hasReports(evenIfNotNoted: evenIfNotNoted) || self.diskAccount.hasReport
                || self.clockAccount.hasReport,
            system.origin.outstandingCommands < 256
        else { return }
        let taken = system.origin.firstUnapplied
        for report in self.incidents.takeReports(now: self.now, taken: taken, evenIfNotNoted: evenIfNotNoted) {
            report.withUnsafeBytes { system.origin.append($0, for: 0, now: self.now) }
        }
        for (incident, detectedAt) in [self.diskAccount.takeReport(), self.clockAccount.takeReport()].compactMap(\.self)
        {
            CatalogCommand.report(incident).encoded().withUnsafeBytes {
                system.origin.append($0, for: 0, now: self.now)
            }
            if incident.accounts[0].closed != nil {
                self.incidents.keep(incident, detectedAt: detectedAt, now: self.now, taken: taken)
            }
        }
        self.effects.wantsTurn = true
    }

    /// This node's copy of the ledger is as new as its own reports where its session is open and nothing is under way:
    /// then it has everything that this run and those before have told.
    private func confirmIncidents(_ system: Group) {
        guard self.incidents.awaitsLedger, system.hasState, system.origin.state == .open, system.origin.isEmpty
        else { return }
        let catalog = self.catalog
        self.incidents.confirm(now: self.now, taken: system.origin.firstUnapplied) { catalog.has($0) }
    }

    // MARK: The file

    /// Writes share the disk with the votes of an election: they come after it, or half a second later.
    private static let patienceForElection = Nanoseconds.milliseconds(500)

    private func saveIncidents() {
        func isRotten(_ file: NodeFile) -> Bool { self.rot.files.contains(file) }
        guard
            self.incidents.hasUnsaved || self.diskAccount.hasUnsaved || self.clockAccount.hasUnsaved
                || isRotten(.incidentsA) || isRotten(.incidentsB)
        else { return }
        let isElecting = self.incidents.awaitsLeader || self.groups.contains { $0.servedBy == nil }
        let patience = self.isStopping || !isElecting ? 0 : Self.patienceForElection
        guard let number = self.incidentFile.begin(now: self.now, patience: patience, isBad: isRotten) else { return }
        var file = OpenIncidents()
        file.number = number
        file.boot = self.configuration.boot
        file.items = self.incidents.save()
        file.items += [self.diskAccount.save(), self.clockAccount.save()].compactMap(\.self)
        let bytes = file.file
        self.incidentFile.bytes = bytes.count
        self.effects.openIncidents = (bytes, number)
    }

    /// The file holds what `effects.openIncidents` asked for under this number.
    package func openIncidentsDurable(_ number: UInt64) {
        guard self.incidentFile.ended(number, failedAt: nil) else { return }
        self.incidents.saved()
        self.fileRewritten(.incidents(number), bytes: self.incidentFile.bytes)
        self.effects.wantsTurn = true
    }

    /// It could not be written. It is tried again; meanwhile incidents are told to the ledger all the same.
    package func openIncidentsFailed(_ number: UInt64) {
        guard self.incidentFile.ended(number, failedAt: self.now) else { return }
        self.incidents.notSaved()
    }
}

/// When the file of open incidents is written: one writing at a time, after one that failed a second's pause.
struct IncidentFile {
    private var number: UInt64
    private var isWriting = false
    private var wantedSince: Instant?
    private var failedAt: Instant?
    /// Of the writing under way.
    var bytes = 0

    /// - Parameter number: of the last writing.
    init(after number: UInt64) { self.number = number }

    var hasFailed: Bool { self.failedAt != nil }

    /// - Parameter isBad: a copy that rotted.
    /// - Returns: the number of the writing that may begin now.
    mutating func begin(now: Instant, patience: Nanoseconds, isBad: (NodeFile) -> Bool) -> UInt64? {
        if self.wantedSince == nil { self.wantedSince = now }
        guard !self.isWriting, now - self.wantedSince! >= patience else { return nil }
        if let failedAt, now - failedAt < .seconds(1) { return nil }
        self.isWriting = true
        self.wantedSince = nil
        // Two copies are written in turn, by the number's parity. One that failed may have spoiled its copy: the other is
        // good, and left alone until this one is too. So with one that rotted.
        self.number += self.hasFailed || isBad(.incidents(self.number)) ? 2 : 1
        return self.number
    }

    /// - Returns: whether it was the writing under way.
    mutating func ended(_ number: UInt64, failedAt: Instant?) -> Bool {
        guard self.isWriting, number == self.number else { return false }
        self.isWriting = false
        self.failedAt = failedAt
        return true
    }
}
