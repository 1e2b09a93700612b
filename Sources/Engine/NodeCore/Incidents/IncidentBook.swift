package import Catalog
import Formats
package import Replication

/// This node's observations, until the ledger has them. The parts say here what is wrong, and what they have repaired.
package final class IncidentBook: CorePart {
    /// For so long after a fault has begun, slight waits are measured too.
    private static let alertness = Nanoseconds.seconds(5)

    var conditions: ConditionSet
    /// Facts that are not over, or that the ledger may lack.
    var outbox: FactSet
    var clock: LedgerClock
    private var inheritance: Inheritance?
    /// The node has taken clients in this run.
    var hasServed = false
    private(set) var alertUntil = Instant(nanoseconds: 0)
    private(set) var supervised: [GroupID: SupervisedSpace] = [:]
    /// The supervised spaces whose failovers have changed since the last report.
    private var unreported: Set<GroupID> = []
    /// What the parts have found, and not repaired yet.
    private(set) var damage: [Incident.Cause] = []
    /// Peers' disks of another history, until they are retired. At most one for each node.
    private var abandoned: [(disk: MemberID, run: Run)] = []
    private(set) var fullDisk = FullDiskEpisode()
    /// How much damage this run has found, and how much of it has been repaired.
    private var rotFound = 0
    private var rotRepaired = 0

    override init(_ table: GroupTable) {
        let configuration = table.configuration
        self.conditions = ConditionSet(me: configuration.me.node, run: configuration.run)
        self.outbox = configuration.openIncidents.facts
        self.clock = LedgerClock(Reading(table.now, wall: configuration.wall))
        self.inheritance = Inheritance(table.recovered, of: configuration.me)
        super.init(table)
        self.resume(self.outbox) { _ in true }
    }

    var reading: Reading { self.clock.reading(at: self.now) }
    var lastAlive: WallTime? { self.inheritance?.end ?? self.configuration.lastAlive }
    /// The number of the previous run, or 0 for a disk that `kintsugi recover` has made. Otherwise the old cluster's
    /// end would pass for part of its survivor's earlier absence.
    var lastRun: Run { self.inheritance == nil ? self.configuration.run - 1 : 0 }
    package var hasOpenIncidents: Bool { !self.conditions.isEmpty }

    /// Takes over facts that their observers will not finish.
    func resume(_ facts: FactSet, where isOrphan: (FactKey) -> Bool) {
        for condition in facts.conditions.all where !condition.isOver && isOrphan(condition.key) {
            self.conditions.resume(condition)
        }
        for var interruption in facts.interruptions.all where !interruption.isOver && isOrphan(interruption.key) {
            interruption.isOver = true
            self.outbox.interruptions.take(interruption)
        }
    }

    // MARK: Conditions

    func notice(_ symptom: Symptom, since: Instant? = nil) {
        // Only a symptom that is new makes the node alert, or a lasting fault would keep it so for ever.
        if self.conditions.notice(symptom, since: since, now: self.reading) {
            self.alertUntil = self.now + Self.alertness
        }
    }

    func own(_ cause: Incident.Cause, window: Nanoseconds = 0) -> Symptom {
        Symptom(cause, of: self.configuration.me.node, run: self.configuration.run, window: window)
    }

    /// Notes damage, which lasts until `repairedAll`.
    ///
    /// - Parameter window: for how long the damage may have existed, or 0 if that is unknown.
    package func damaged(_ cause: Incident.Cause, window: Nanoseconds = 0) {
        if !self.damage.contains(cause) { self.damage.append(cause) }
        self.notice(self.own(cause, window: window))
    }

    package func repaired(_ cause: Incident.Cause, bytes: Int, action: String) {
        self.conditions.note(cause, bytes: bytes, action: action)
    }

    package func repairedAll(_ cause: Incident.Cause) { self.damage.removeAll { $0 == cause } }

    /// Whether the disk is too full for chunks, or for a space to grow.
    func noteRoom(_ room: DiskRoom, isFull: Bool) {
        self.fullDisk.follow(isFull: isFull || self.damage.contains(.diskFull), room: room, now: self.now)
    }

    // MARK: Other histories

    /// The cluster goes on without the history of a peer's disk.
    func abandon(_ disk: MemberID, run: Run) {
        let isKnown = self.abandoned.contains { $0.disk == disk }
        self.abandoned.removeAll { $0.disk.node == disk.node }
        self.abandoned.append((disk, run))
        self.notice(Symptom(.rolledBack, of: disk.node, run: run))
        // The action is noted once, although a leader may confirm the same split again.
        guard !isKnown else { return }
        let action = "node \(disk.node) had writes of another history: they are in its lost-\(disk.incarnation)-*"
        self.conditions.note(.rolledBack, of: disk.node, bytes: 0, action: action)
    }

    var abandonedDisks: [Symptom] { self.abandoned.map { Symptom(.rolledBack, of: $0.disk.node, run: $0.run) } }

    func forgetAbandonedDisks(where isRetired: (MemberID) -> Bool) { self.abandoned.removeAll { isRetired($0.disk) } }

    /// Whether the ledger has an open record, by any other node, that this node's history was abandoned.
    func recordsAbandoned(_ node: NodeID) -> Bool { self.abandonments(of: node).contains { !$0.isOver } }

    /// Whether the ledger tells, or has told, that the disk whose last run this was had another history. A space that
    /// was asked for earlier can name that disk when the incident is already over.
    func recordsAbandoned(_ node: NodeID, run: Run) -> Bool {
        self.abandonments(of: node).contains { !$0.isOver || $0.run == run }
    }

    private func abandonments(of node: NodeID) -> [NodeCondition] {
        self.catalog.ledger.facts.conditions.all.filter {
            $0.cause == .rolledBack && $0.subject == node && $0.key.observer != node
        }
    }

    // MARK: Rot

    func noteRot(_ window: Nanoseconds) {
        self.rotFound += 1
        self.damaged(.rot, window: window)
    }

    func repairedRot(_ count: Int = 1, bytes: Int, _ action: String) {
        self.rotRepaired += count
        self.repaired(.rot, bytes: bytes, action: action)
        self.settleRot()
    }

    /// Closes the incident if no damage is left to repair.
    func settleRot() {
        // All kinds of rot share one incident, so it stays open while any snapshot or log is being repaired.
        guard !self.table.groups.contains(where: { $0.healing?.isOfRot ?? false || $0.holes != nil }),
            self.rotRepaired == self.rotFound
        else { return }
        self.repairedAll(.rot)
    }

    /// What the scrubber has found and what came of it, since the start.
    package var rotCounts: (found: Int, repaired: Int, open: Int) {
        (self.rotFound, self.rotRepaired, self.rotFound - self.rotRepaired)
    }

    /// Notes that a chunk on this node is bad. The store that keeps it fetches another copy.
    package func contentsRotten() {
        self.noteRot(0)
        self.effects.wantsTurn = true
    }

    /// - Parameter what: the objects that the copies belong to.
    package func contentsRepaired(copies: Int, bytes: Int, what: String) {
        self.repairedRot(copies, bytes: bytes, "contents fetched anew: \(what)")
        self.effects.wantsTurn = true
    }

    /// The shell has found one of its own files missing or corrupt, and has already written it again.
    package func fileRewritten(named name: String) {
        self.noteRot(0)
        self.repairedRot(bytes: 0, "\(name) written anew")
    }

    func countRot(found: Int = 0, repaired: Int = 0) {
        self.rotFound += found
        self.rotRepaired += repaired
    }

    // MARK: Failovers

    /// Every replica that applies the first entry of a term reports it, because its leader may die before it can.
    func noteTerm(begunBy entry: Entry, in group: Group) {
        // A group's first term replaces no leader. The failovers of a supervised space are those of its own record.
        guard !group.isSupervised, let before = group.replica.term(at: entry.index - 1), before > 0,
            before != entry.term
        else { return }
        func leader(_ term: Term) -> NodeID? { group.leaders.first { $0.term == term }?.leader }
        let isOwn = group.isLeader && group.replica.term == entry.term
        // The entry has the time of the one before it, which is the best date for a change that this run has not seen.
        let isSeen = isOwn || group.leaders.contains { $0.term < entry.term }
        var failover = Failover(
            of: group.id, term: entry.term, from: leader(before), to: leader(entry.term),
            at: isSeen ? self.reading.wall : entry.time)
        if isOwn { self.inheritance?.takeOver(by: &failover) }
        self.outbox.failovers.take(failover)
    }

    /// - Parameter space: nil once it is dropped.
    package func supervise(_ group: GroupID, as space: SupervisedSpace?) {
        if space?.failovers != self.supervised[group]?.failovers { self.unreported.insert(group) }
        self.supervised[group] = space
        self.table.entrance(group)?.isWatched = true
    }

    /// Queues the failovers of supervised spaces. Their records have no dates, so failovers from before the first one
    /// in the ledger are left out.
    func noteSupervisedFailovers() {
        for group in self.unreported.sorted() {
            let failovers = self.supervised[group]?.failovers ?? []
            guard let first = (self.catalog.ledger.failovers(of: group).first ?? failovers.last)?.key.term else {
                continue
            }
            for var failover in failovers where failover.key.term >= first {
                failover.time = self.reading.wall
                if failover.to == self.configuration.me.node, self.catalog.ledger.facts.failovers[failover.key] == nil {
                    self.inheritance?.takeOver(by: &failover)
                }
                self.outbox.failovers.take(failover)
            }
        }
        self.unreported.removeAll()
    }

    package func supervision(of group: GroupID) -> SupervisedSpace? { self.supervised[group] }

    package func hasSupervisedCopies(_ node: NodeID) -> Bool {
        !self.supervised.values.contains { $0.recovering.contains(node) }
    }

    func checkInvariants() throws(BrokenInvariant) {
        try require(self.rotRepaired <= self.rotFound, "more was repaired than found")
    }
}
