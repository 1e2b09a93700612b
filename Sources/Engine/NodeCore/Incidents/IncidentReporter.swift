import Catalog
import Formats
package import Replication

/// When all nodes die together, none is left to record it. So each node checks, after a start, that the ledger has its absence.
enum OwnReturn {
    case starting
    case serving(since: Instant)
    case checked
}

/// Follows the incidents of `IncidentBook` to their end, keeps them in a file, and reports them to the ledger. It only
/// reads the other parts.
package final class IncidentReporter: CorePart {
    private let journal: JournalBatcher
    private let book: IncidentBook
    private let proof: DiskProof
    private let disks: DiskWatch
    private let contents: ContentsWatch
    private let outages: OutageWatch
    private let eligibility: LeaderEligibility
    private let bulk: BulkTraffic
    private let scrub: RotRepairer
    private let containment: Containment?
    private var incidentFile: IncidentFile
    private var ownReturn = OwnReturn.starting
    private var ledgerCheckedAt = Instant(nanoseconds: 0)

    init(
        _ table: GroupTable, journal: JournalBatcher, book: IncidentBook, proof: DiskProof, disks: DiskWatch,
        contents: ContentsWatch, outages: OutageWatch, eligibility: LeaderEligibility, bulk: BulkTraffic,
        scrub: RotRepairer, containment: Containment?
    ) {
        (self.journal, self.book, self.proof, self.disks) = (journal, book, proof, disks)
        (self.contents, self.outages, self.eligibility, self.bulk) = (contents, outages, eligibility, bulk)
        (self.scrub, self.containment) = (scrub, containment)
        self.incidentFile = IncidentFile(after: table.configuration.openIncidents.number)
        super.init(table)
    }

    /// The spaces that lack a majority or copies while this member of theirs is unreachable.
    private func spacesOut(without node: NodeID) -> [GroupID] {
        if node == self.configuration.me.node { return self.containment?.spacesOut ?? [] }
        guard let at = self.roster.place(ofPeer: node),
            self.roster.peers[at].isUnreachable || self.roster.peers[at].isStale || self.table.isRefilling(node)
        else { return [] }
        return self.table.groups.filter { group in
            let voting = group.replica.strategy.isAppointed ? self.system : group
            // With a majority of all nodes, only a space on some of them can lack its own.
            let mayLackMajority = self.outages.isolation.since != nil || voting.placement != nil
            return group.id != .system && (group.shortSince != nil || mayLackMajority && !self.table.canDecide(voting))
                && group.placement?.admits(node) ?? true
        }.map(\.id)
    }

    private func isBack(_ node: NodeID, from cause: Incident.Cause) -> Bool {
        if node == self.configuration.me.node {
            if cause == .diskSlow, self.disks.slowDisk.isSlow { return false }
            // A shortage outlasts a restart. Only the catalog tells whether a space suffers from it.
            if cause == .diskFull, !self.table.isCatalogCurrent || self.disks.stopsGrowth { return false }
            return self.isInPlace(self.configuration.me) && self.table.groups.allSatisfy { $0.healing == nil }
        }
        // One that was removed is missed by nobody.
        guard self.roster.register[node] != nil else { return true }
        return self.roster.peers.contains {
            $0.member.node == node && self.isServing($0) && !$0.shows(cause, now: self.now)
        }
    }

    /// Nodes in full service as far as this one can tell: they answer, and where this one leads, they are at most 1,000
    /// entries behind.
    private func isServing(_ peer: Peer) -> Bool {
        guard peer.isConnected, !peer.isUnreachable, !peer.isStale, self.isInPlace(peer.member) else {
            return false
        }
        guard self.contents.hasContents(peer.member.node), self.book.hasSupervisedCopies(peer.member.node) else {
            return false
        }
        return self.table.groups.allSatisfy { group in
            !group.isLeader || group.placement?.isLeaving(peer.member.node) ?? false
                || (group.replica.matchIndex(of: peer.member) + 1000 >= group.replica.lastIndex
                    && !group.replica.isIncomplete(peer.member) && !group.replica.isBehind(peer.member))
        }
    }

    /// The account follows the repair and never holds it up: reports go into the system group's stream like any command.
    func tickIncidents() {
        if self.table.hasAgreed(on: .recovery) {
            self.book.incidents.isDetailed = true
            self.book.diskAccount.isDetailed = true
        }
        self.bookLostDisks()
        self.watchLinks()
        self.considerOwnReturn()
        self.book.incidents.measure(now: self.now) { self.spacesOut(without: $0) }
        // Who is in full service takes a look at every group, and only an incident asks.
        let isAsked = self.book.hasOpenIncidents
        let peers = isAsked ? self.roster.peers.count(where: self.isServing) : 0
        self.tickDiskAccount(serving: peers + 1)
        self.tickClockAccount(serving: peers + 1)
        let isWhole =
            isAsked && self.table.groups.allSatisfy(\.isSound) && !self.contents.lacksContents
            && !self.disks.slowDisk.isSlow
            && self.book.hasSupervisedCopies(self.configuration.me.node)
        let serving = peers + (isWhole ? 1 : 0)
        let system = self.table.wake(.system)!
        let spaces = self.catalog.spaces
        self.book.incidents.dropped { spaces.hasDropped($0) }
        // A guest may have heard of the next leader while a copy here, which is deleted by now, still named the last one.
        for guest in self.table.guests where isAsked && self.table.groups[guest.id] == nil {
            if let host = guest.host { self.book.noteLeader(host, of: guest.id, term: guest.term, hasCommitted: true) }
        }
        self.book.incidents.tick(
            serving: serving, all: self.table.countedPeers + 1,
            isBack: { self.isBack($0, from: $1) },
            isLeading: { node, id, term in
                if let space = self.book.supervised[id] { return space.isServing && space.term == term }
                return self.table.groups[id].map { $0.replica.term == term && $0.replica.leader?.node == node }
                    ?? self.table.guests[id].map { $0.term == term && $0.host == node } ?? false
            },
            leadsSystem: system.isLeader, now: self.now)
        self.saveIncidents()
        self.confirmIncidents(system)
        let evenIfNotNoted = self.incidentFile.hasFailed || !self.disks.disk.isWell
        guard
            self.book.incidents.hasReports(evenIfNotNoted: evenIfNotNoted) || self.book.diskAccount.hasReport
                || self.book.clockAccount.hasReport,
            system.origin.outstandingCommands < 256
        else { return }
        let taken = system.origin.firstUnapplied
        for report in self.book.incidents.takeReports(now: self.now, taken: taken, evenIfNotNoted: evenIfNotNoted) {
            report.withUnsafeBytes { system.origin.append($0, for: 0, now: self.now) }
        }
        for (incident, detectedAt) in [self.book.diskAccount.takeReport(), self.book.clockAccount.takeReport()]
            .compactMap(\.self)
        {
            self.table.tellCatalog(.report(incident))
            if incident.accounts[0].closed != nil {
                self.book.incidents.keep(incident, detectedAt: detectedAt, now: self.now, taken: taken)
            }
        }
        self.effects.wantsTurn = true
    }

    /// This node's copy of the ledger is as new as its own reports where its session is open and nothing is under way:
    /// then it has everything that this run and those before have told.
    private func confirmIncidents(_ system: Group) {
        guard self.book.incidents.awaitsLedger, system.hasState, system.origin.state == .open, system.origin.isEmpty
        else { return }
        let catalog = self.catalog
        self.book.incidents.confirm(now: self.now, taken: system.origin.firstUnapplied) { catalog.has($0) }
    }

    // MARK: The file

    /// Writes share the disk with the votes of an election: they come after it, or half a second later.
    private static let patienceForElection = Nanoseconds.milliseconds(500)

    private func saveIncidents() {
        func isRotten(_ file: NodeFile) -> Bool { self.scrub.rot.files.contains(file) }
        guard
            self.book.incidents.hasUnsaved || self.book.diskAccount.hasUnsaved || self.book.clockAccount.hasUnsaved
                || isRotten(.incidentsA) || isRotten(.incidentsB)
        else { return }
        let isElecting = self.book.incidents.awaitsLeader || self.table.groups.contains { $0.servedBy == nil }
        let patience = self.turn.isStopping || !isElecting ? 0 : Self.patienceForElection
        guard let number = self.incidentFile.begin(now: self.now, patience: patience, isBad: isRotten) else { return }
        var file = OpenIncidents()
        file.number = number
        file.boot = self.configuration.boot
        file.items = self.book.incidents.save()
        file.items += [self.book.diskAccount.save(), self.book.clockAccount.save()].compactMap(\.self)
        let bytes = file.file
        self.incidentFile.bytes = bytes.count
        self.effects.openIncidents = (bytes, number)
    }

    /// The file holds what `effects.openIncidents` asked for under this number.
    package func openIncidentsDurable(_ number: UInt64) {
        guard self.incidentFile.ended(number, failedAt: nil) else { return }
        self.book.incidents.saved()
        self.scrub.fileRewritten(.incidents(number), bytes: self.incidentFile.bytes)
        self.effects.wantsTurn = true
    }

    /// It could not be written. It is tried again; meanwhile incidents are told to the ledger all the same.
    package func openIncidentsFailed(_ number: UInt64) {
        guard self.incidentFile.ended(number, failedAt: self.now) else { return }
        self.book.incidents.notSaved()
    }

    /// Whether some group still counts an earlier disk of the member's node. Quiet ones are asked in turn.
    private func isDisplacing(_ member: MemberID) -> Bool {
        self.table.groups.contains { group in
            guard !group.wasQuiet || self.turn.isTurnOfQuiet(group.id) else { return false }
            return group.replica.committedMembership.all.contains { $0.node == member.node && $0 != member }
        }
    }

    /// Whether every group has this incarnation as it is wanted, for good: as a voter, or without a vote where it is a spare or
    /// drained.
    private func isInPlace(_ member: MemberID) -> Bool {
        let mayFollow = self.roster.register.isAside(member.node)
        guard
            self.table.guests.allSatisfy({
                !$0.placement.wants(member.node) || $0.placement.members.voters.contains(member)
            })
        else { return false }
        return self.table.groups.allSatisfy { group in
            if group.placement?.isLeaving(member.node) ?? false { return true }
            let committed = group.replica.committedMembership
            return committed.outgoing.isEmpty
                && (committed.voters.contains(member) || mayFollow && committed.learners.contains(member))
        }
    }

    /// The leader of the system group books each node whose disk is not the one that the groups count.
    private func bookLostDisks() {
        guard let system = self.table.wake(.system) else { return }
        let leads = system.isLeader && system.replica.hasCommittedInTerm
        guard leads || self.hasOutlivedMostDisks else { return }
        for peer in self.roster.peers where peer.isConnected && (peer.isStale || self.isDisplacing(peer.member)) {
            // The last run of the disk that is gone.
            var run: Run = 0
            for known in self.proof.runMemory.runs.members where known.member.node == peer.member.node {
                if peer.isStale || known.member != peer.member { run = max(run, known.marks.last?.run ?? 0) }
            }
            self.book.incidents.diskLost(
                peer.member.node, run: run, lastGood: peer.goodBefore, now: self.now, wall: self.wall)
        }
        if leads { self.adoptLostDisks(system) }
    }

    /// Then there will be no leader to record it. A node that has just started may know only an outdated membership.
    private var hasOutlivedMostDisks: Bool {
        guard self.system.replica.leader == nil, self.proof.identity.isProven,
            self.now - self.turn.startedAt > .seconds(3)
        else {
            return false
        }
        let members = self.system.replica.membership
        return members.voters.contains(self.configuration.me)
            && !Quorum.decides(members) { !self.table.isRefilling($0.node) }
    }

    /// Incidents whose teller may be gone: this leader follows them to their end. Not one that this run has told of
    /// itself, as the word of its end may be under way.
    private func adoptLostDisks(_ system: Group) {
        guard self.now - self.ledgerCheckedAt >= .seconds(1) else { return }
        self.ledgerCheckedAt = self.now
        let me = self.configuration.me.node
        for incident in self.catalog.incidents.suffix(64) where incident.cause == .diskLost && incident.closed == nil {
            let isOwn = incident.accounts.contains { $0.observer == me && $0.episode >> 20 == self.configuration.run }
            guard !isOwn else { continue }
            self.book.incidents.diskLost(
                incident.node, run: incident.run, lastGood: Instant(nanoseconds: 0), now: self.now, wall: self.wall)
        }
    }

    /// P_r: the fraction of the nodes that are in full service, as far as this one can tell.
    package var recoveryRate: Double {
        let isServing =
            self.table.groups.allSatisfy(\.isSound) && !self.contents.lacksContents && self.disks.disk.isWell
            && !self.disks.slowDisk.isSlow
        return Double(self.roster.peers.count(where: self.isServing) + (isServing ? 1 : 0))
            / Double(self.roster.peers.count + 1)
    }

    /// Whether this node serves: it knows who leads each group, its run's sessions are open, its state is read back and
    /// its log is whole.
    package var isReady: Bool { self.table.groups.allSatisfy(self.isReady) }

    /// A placed space may be without its majority while the cluster has one: the others do not wait for it.
    private func isReady(_ group: Group) -> Bool {
        guard group.placement == nil else { return group.incoming?.machine == nil }
        return (group.origin.state == .open || (group.id > .default && group.origin.isEmpty)) && group.servedBy != nil
            && group.isSound
    }

    /// Whether a node that has started is to take clients: it is ready, but for spaces that wait for other nodes.
    ///
    /// 1. Node 1 alone counts in `carts`, and dies. Nobody leads that space; all others serve.
    /// 2. Nodes 2 and 3 are restarted, one after the other. Were they to wait for `carts`, nothing would be served any more.
    package var mayServe: Bool {
        self.table.groups.allSatisfy { self.isReady($0) || self.table.isStranded($0) || $0.halt != nil }
            && self.containment?.delaysService != true
    }

    /// Whether a node that has served still does, but for spaces that are between two primaries, or have none.
    package var isReadyForOthers: Bool {
        self.table.groups.allSatisfy {
            self.isReady($0) || ($0.replica.strategy.isAppointed && $0.unservedSince != nil)
        }
    }

    private func tickClockAccount(serving: Int) {
        self.book.clockAccount.tick(
            isWell: self.eligibility.clockCheck.ahead == nil, isBack: true, serving: serving,
            all: self.table.countedPeers + 1,
            now: self.now)
    }

    private func tickDiskAccount(serving: Int) {
        guard self.book.diskAccount.isOpen else { return }
        let spacesOut = self.table.groups.filter { $0.id != .system && self.disks.lacksDisks($0) }.map(\.id)
        self.book.diskAccount.note(spacesOut: spacesOut, now: self.now)
        let isBack =
            self.disks.disk.isWell && !self.disks.lacksFreeSpace && spacesOut.isEmpty && self.journal.isIdle
            && self.table.groups.allSatisfy {
                $0.servedBy != nil && $0.incoming == nil && $0.isSound && !$0.replica.isDetached
            }
        self.book.diskAccount.tick(
            isWell: self.disks.disk.isWell, isBack: isBack, serving: serving - (isBack ? 0 : 1),
            all: self.table.countedPeers + 1,
            now: self.now)
    }
}

extension IncidentReporter {
    /// The reports of peers that saw this node die are in the ledger by then.
    private static let patienceForWitnesses = Nanoseconds.milliseconds(1500)
    /// PostgreSQL starts after the node, and may fail over then.
    private static let patienceForSupervised = Nanoseconds.seconds(30)

    private func considerOwnReturn() {
        guard let lastAlive = self.configuration.lastAlive, !self.proof.identity.beganEmpty else { return }
        switch self.ownReturn {
        case .starting:
            if self.mayServe { self.ownReturn = .serving(since: self.now) }
        case .serving(let since):
            guard self.now - since >= Self.patienceForWitnesses, self.system.hasState else { return }
            guard self.book.supervised.values.allSatisfy(\.isServing) || self.now - since >= Self.patienceForSupervised
            else { return }
            self.ownReturn = .checked
            guard self.book.incidents.isDetailed, !self.catalog.incidents.contains(where: self.coversOwnAbsence) else {
                return
            }
            let start = self.configuration.wall
            self.book.incidents.wasDown(
                run: self.configuration.run - 1, window: start.nanoseconds - min(lastAlive, start).nanoseconds,
                repair: since - self.turn.startedAt, changes: self.lossyFailovers(after: lastAlive),
                start: self.turn.startedAt,
                wall: start)
        case .checked: break
        }
    }

    /// The ledger counts lost writes by these.
    private func lossyFailovers(after time: WallTime) -> [Incident.GroupChange] {
        var changes = self.catalog.records.successions.values.filter { $0.at > time }.map(\.change)
        // Each start of PostgreSQL begins a new term.
        for (group, space) in self.book.supervised where space.isServing {
            guard let loss = space.losses.last, loss.term == space.term, let primary = space.primary else { continue }
            changes.append(Incident.GroupChange(group: group, from: loss.node, to: primary, term: space.term))
        }
        return changes.sorted { $0.group < $1.group }
    }

    /// Peers may not have seen the runs in between, so the time counts as well as the run.
    private func coversOwnAbsence(_ incident: Incident) -> Bool {
        guard incident.node == self.configuration.me.node, incident.kind == .node, incident.cause != .allDown,
            incident.cause != .crashed,
            incident.run < self.configuration.run
        else { return false }
        if incident.run == self.configuration.run - 1, incident.cause != .silent { return true }
        guard let closed = incident.closed else { return true }
        return incident.authority.detected.nanoseconds &+ closed &+ .seconds(1) >= self.configuration.wall.nanoseconds
    }
}

extension IncidentReporter {
    /// The shell probes a peer's chunk port while transfers to it get no answer.
    package func probedChunkPort(of node: NodeID, isOpen: Bool) {
        if let at = self.roster.place(ofPeer: node) {
            self.roster.peers[at].link.probedChunkPort(isOpen: isOpen, now: self.now)
        }
    }

    private func watchLinks() {
        for at in self.roster.peers.indices {
            let roundTrip = self.roster.peers[at].awaited.roundTrip.estimate
            if self.roster.peers[at].isRefused || !self.roster.peers[at].isConnected {
                self.roster.peers[at].link.excuse(now: self.now)
            }
            // A catch-up fills the link on purpose.
            if self.bulk.isFilling(linkTo: self.roster.peers[at].member.node) {
                self.roster.peers[at].link.excuse(now: self.now)
            }
            self.roster.peers[at].link.measure(roundTrip: roundTrip, now: self.now)
            self.noteMissingAnswers(of: at)
            self.note(.slowLink, of: at, window: 2 * max(roundTrip, AwaitedAnswer.probeInterval))
            self.note(.chunkPort, of: at, window: .seconds(3))
        }
        self.book.incidents.reviewLinks(now: self.now) { node, cause in
            self.roster.place(ofPeer: node).map { self.roster.peers[$0].shows(cause, now: self.now) } ?? false
        }
    }

    /// Also called before the replicas hear of it, while they still know what the peer led.
    func noteMissingAnswers(of at: Int) {
        // Without recent heartbeats it may be dead, which the failure detector finds out.
        guard self.now - self.roster.peers[at].lastBeat < .milliseconds(200) else { return }
        self.note(
            .noAnswer, of: at,
            window: max(self.roster.peers[at].awaited.waited(now: self.now), self.roster.peers[at].waitedForUs))
    }

    private func note(_ cause: Incident.Cause, of at: Int, window: Nanoseconds) {
        let node = self.roster.peers[at].member.node
        guard self.roster.peers[at].shows(cause, now: self.now), self.book.incidents.mayOpen(cause, of: node),
            self.proof.identity.isProven,
            !self.turn.isStopping, !self.roster.peers[at].isStale, !self.roster.register.isLeaving(node)
        else { return }
        self.book.incidents.linkFailed(
            to: node, run: self.roster.peers[at].run, cause: cause, window: window,
            led: cause == .noAnswer ? self.book.groups(ledBy: node) : [], now: self.now, wall: self.wall)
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
