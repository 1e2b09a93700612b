package import Catalog
package import Replication

/// Where the parts record faults and repairs. It decides nothing for them, and `IncidentReporter` takes it to the
/// ledger.
package final class IncidentBook: CorePart {
    /// What to do about this node's own incidents.
    var incidents: IncidentTracker
    var diskAccount: OwnFaultAccount
    var clockAccount: OwnFaultAccount
    private(set) var supervised: [GroupID: SupervisedSpace] = [:]
    private var fullDisk = FullDiskEpisode()
    /// Found by the scrubber in this run, and put right again.
    private var rotFound = 0
    private var rotRepaired = 0

    override init(_ table: GroupTable) {
        let configuration = table.configuration
        self.incidents = IncidentTracker(
            me: configuration.me.node, run: configuration.run, file: configuration.openIncidents,
            boot: configuration.boot, now: table.now, wall: configuration.wall)
        self.diskAccount = OwnFaultAccount(me: configuration.me.node, run: configuration.run, first: 1 << 19)
        self.clockAccount = OwnFaultAccount(me: configuration.me.node, run: configuration.run, first: 3 << 18)
        super.init(table)
    }

    func groups(ledBy node: NodeID) -> [(group: GroupID, term: Term)] {
        let led = self.table.groups.filter { $0.replica.leader?.node == node && !$0.isSupervised }
        let own: [(group: GroupID, term: Term)] = led.map { ($0.id, $0.replica.term) }
        return own + self.supervisedGroups(ledBy: node)
            + self.table.guests.filter { $0.lastHost == node && self.table.groups[$0.id] == nil }.map {
                ($0.id, $0.term)
            }
    }

    func noteSuspicion(of node: NodeID, run: Run, _ cause: SuspicionCause) {
        let led = self.groups(ledBy: node)
        // A node that was removed ends: that is no fault.
        guard !led.isEmpty || !self.roster.register.isLeaving(node) else { return }
        let lastGood = self.roster.peers.first { $0.member.node == node }?.lastGood ?? self.now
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

    func noteRot(_ window: Nanoseconds) {
        self.rotFound += 1
        self.damaged(.rot, window: window)
    }

    func repairedRot(_ count: Int = 1, bytes: Int, _ action: String) {
        self.rotRepaired += count
        self.repaired(.rot, bytes: bytes, action: action)
        self.settleRot()
    }

    /// Closes the incident where nothing that rotted is left.
    func settleRot() {
        guard !self.table.groups.contains(where: { $0.healing?.isOfRot ?? false || $0.holes != nil }),
            self.rotRepaired == self.rotFound
        else { return }
        self.repairedAll(.rot)
    }

    /// What the scrubber has found and what came of it, since the start.
    package var rotCounts: (found: Int, repaired: Int, open: Int) {
        (self.rotFound, self.rotRepaired, self.rotFound - self.rotRepaired)
    }

    /// A copy of contents beside the log is bad here; whoever keeps it fetches another one.
    package func contentsRotten() {
        self.noteRot(0)
        self.effects.wantsTurn = true
    }

    /// - what: the objects that the copies belong to.
    package func contentsRepaired(copies: Int, bytes: Int, what: String) {
        self.repairedRot(copies, bytes: bytes, "contents fetched anew: \(what)")
        self.effects.wantsTurn = true
    }

    /// The shell has found one of its own files missing or corrupt, and has already written it again.
    package func fileRewritten(named name: String) {
        self.noteRot(0)
        self.repairedRot(bytes: 0, "\(name) written anew")
    }

    /// Opens an incident of this node's own.
    /// - Parameter window: since when it may have been so; 0 if that is not known.
    func damaged(_ cause: Incident.Cause, window: Nanoseconds = 0, led: [(group: GroupID, term: Term)] = []) {
        self.incidents.damaged(
            cause, run: self.configuration.run, window: window, led: led, now: self.now, wall: self.wall)
    }

    func repaired(_ cause: Incident.Cause, bytes: Int, action: String) {
        self.incidents.repaired(cause, bytes: bytes, action: action)
    }

    func repairedAll(_ cause: Incident.Cause) { self.incidents.repairedAll(cause, now: self.now) }

    func noteDelay(_ request: Impact.Waiting) {
        self.incidents.note(request, now: self.now)
        self.diskAccount.note(request, now: self.now)
        self.clockAccount.note(request, now: self.now)
    }

    func countRot(found: Int = 0, repaired: Int = 0) {
        self.rotFound += found
        self.rotRepaired += repaired
    }

    /// Whether anything on this node finds the disk too full.
    func noteRoom(_ room: DiskRoom, isFull: Bool) {
        if self.fullDisk.hasEnded(isFull: isFull, room: room, now: self.now) { self.repairedAll(.diskFull) }
        if isFull { self.damaged(.diskFull) }
    }

    /// - Parameter space: nil once it is dropped.
    package func supervise(_ group: GroupID, as space: SupervisedSpace?) {
        self.supervised[group] = space
        guard let space, let primary = space.primary else { return }
        self.noteLeader(primary, of: group, term: space.term, hasCommitted: true)
    }

    package func supervision(of group: GroupID) -> SupervisedSpace? { self.supervised[group] }

    package func noteWaiting(forSupervised group: GroupID, since: Instant) {
        self.incidents.note(Impact.Waiting(group: group, since: since, dependsOnAll: false), now: self.now)
    }

    /// Opens an incident for this node's copy.
    package func supervisedCopyFailed(_ cause: Incident.Cause, of group: GroupID, window: Nanoseconds) {
        // A primary with a corrupt page serves until it has handed over.
        let led = self.supervisedGroups(ledBy: self.configuration.me.node).filter {
            $0.group == group && (cause == .postgresFailed || cause == .diskFull)
        }
        if cause == .diskFull { self.fullDisk.starvesSupervised = true }
        self.damaged(cause, window: window, led: led)
    }

    package func noteOnSupervisedCopy(_ cause: Incident.Cause, _ action: String) {
        self.repaired(cause, bytes: 0, action: action)
    }

    package func supervisedCopyRepaired(_ cause: Incident.Cause) {
        guard cause == .diskFull else { return self.repairedAll(cause) }
        self.fullDisk.starvesSupervised = false
    }

    func supervisedGroups(ledBy node: NodeID) -> [(group: GroupID, term: Term)] {
        self.supervised.filter { $0.value.primary == node }.sorted { $0.key < $1.key }.map { ($0.key, $0.value.term) }
    }

    package func hasSupervisedCopies(_ node: NodeID) -> Bool {
        !self.supervised.values.contains { $0.recovering.contains(node) }
    }

    func checkInvariants() throws(BrokenInvariant) {
        try require(self.rotRepaired <= self.rotFound, "more was repaired than found")
    }
}
