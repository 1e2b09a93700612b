package import Catalog
import Formats
package import Replication

/// Keeps this node's facts in a file, and reports them until the ledger has them. Where it leads the system group, it closes
/// incidents. Recovery waits for none of that.
package final class IncidentReporter: CorePart {
    private static let pause = Nanoseconds.milliseconds(60)
    /// Reports share the disk with the votes of an election, so they wait until it is over, but for no longer than
    /// this.
    private static let patienceForElection = Nanoseconds.milliseconds(500)
    private static let patienceForCatalog = Nanoseconds.seconds(3)

    /// Only simulations set it.
    var mistake: ((inout FactSet) -> Void)?
    private let book: IncidentBook
    private let service: ServiceWatch
    private let scrub: RotRepairer
    private var file: IncidentFile
    /// The facts that the file has, or is being given. Nil after a failed write.
    private var saved: FactSet?
    private var legacy = LegacyReporter()
    private var overdue = OverdueIncidents()
    private var reportedAt = Instant(nanoseconds: 0)
    private var electionSince: Instant?
    /// The incidents that could close, cached with the ledger and the present nodes from which they were computed.
    private var review: (revision: UInt64, state: UInt64, present: Set<NodeID>, complete: [Assessment])?

    init(_ table: GroupTable, book: IncidentBook, service: ServiceWatch, scrub: RotRepairer) {
        self.book = book
        self.service = service
        self.scrub = scrub
        self.file = IncidentFile(after: table.configuration.openIncidents.number)
        self.saved = table.configuration.openIncidents.facts
        super.init(table)
    }

    private var me: NodeID { self.configuration.me.node }

    /// This node, and the members that it reaches.
    package var present: Set<NodeID> {
        let members = self.system.replica.membership
        let peers = self.roster.peers.filter { $0.isConnected && !$0.isUnreachable && !$0.isStale }
        return Set(peers.map(\.member.node).filter(members.names) + [self.me])
    }

    /// The ledger plus what only this node knows, for use when no majority can write the ledger.
    package var ownView: Ledger {
        var own = self.book.outbox.subtracting(self.catalog.ledger.facts)
        own.conditions.removeAll { self.catalog.hasLegacyRecord(of: $0) || !self.catalog.takesFacts && $0.isOver }
        if !self.catalog.takesFacts { own.interruptions.removeAll { _ in true } }
        return own.count == 0 ? self.catalog.ledger : self.catalog.ledger.adding(own, now: self.book.reading.wall)
    }

    /// Whether a node that stops has reported that, and who leads next.
    var hasReportedStop: Bool { self.system.origin.isEmpty && !self.service.meter.isAnyOut }

    func tick() {
        self.service.tick()
        self.book.outbox.trim()
        self.mistake?(&self.book.outbox)
        let isElecting = self.service.meter.isAnyOut || self.system.servedBy == nil
        if !isElecting || self.turn.isStopping {
            // A node that stops has no time to wait.
            self.electionSince = nil
        } else if self.electionSince == nil {
            self.electionSince = self.now
        }
        if let since = self.electionSince, self.now - since < Self.patienceForElection { return }
        // Reports wait until the node's stream is empty, because only then does the local catalog have all earlier
        // ones.
        if self.now - self.reportedAt >= Self.pause || self.turn.isStopping, self.table.isCatalogCurrent,
            self.system.origin.state == .open, self.system.origin.isEmpty
        {
            self.reportedAt = self.now
            self.report()
        }
        self.save()
    }

    private func report() {
        let catalog = self.catalog
        // Wait for the catalog after a freeze. The ledger may have begun to take facts meanwhile, and a report in the
        // old form would drop those that a legacy record cannot hold.
        if !catalog.takesFacts, let stall = self.roster.presence.lastStall(now: self.now),
            self.now - stall.upperBound < Self.patienceForCatalog
        {
            return self.effects.marks.reach(.frozenBeforeLedger)
        }
        self.book.noteSupervisedFailovers()
        let records = self.legacy.records(
            from: &self.book.outbox, for: catalog, supervised: self.book.supervised, now: self.book.reading.wall)
        for record in records { self.tell(.report(record)) }
        guard let since = catalog.ledger.since else { return }
        // After an upgrade, logs and PostgreSQL's records have terms from before the ledger.
        if !catalog.legacy.isEmpty {
            self.book.outbox.failovers.removeAll {
                $0.isSupervised && $0.time < since || catalog.hasLegacyRecord(of: $0)
            }
        }
        // A fact leaves the outbox only when the ledger has it, so a report that is lost is made again.
        self.book.outbox.release(to: catalog.ledger.facts)
        let complete = self.completeIncidents().filter(self.hasSettledLoss)
        var news = self.book.outbox.subtracting(catalog.ledger.facts)
        news.conditions.removeAll(where: self.legacy.reports)
        // The ledger's revision is not confirmed while a symptom is unconfirmed, because it could belong to an incident
        // that would then close.
        let seen = self.book.conditions.hasUnconfirmed ? 0 : catalog.ledger.revision
        let confirmed = catalog.ledger.revision(seenBy: self.me)
        let overdue = self.system.isLeader ? self.overdue.review(complete, now: self.now) : []
        // An incident normally closes when every present node has confirmed that it has no more to report. One that is
        // overdue closes without that, so that a stream of other faults cannot keep it open.
        if !overdue.isEmpty {
            self.tell(.closeIncidents(overdue.map(\.closure)))
        } else if news.count > 0 || seen > confirmed && complete.contains(where: { $0.revision > confirmed }) {
            self.tell(.facts(Ledger.Report(of: self.me, seen: seen, news, at: self.book.reading.wall)))
        } else if self.system.isLeader, let review = self.review, !complete.isEmpty {
            let agreed = review.present.map(catalog.ledger.revision(seenBy:)).min() ?? 0
            let closures = complete.filter { $0.revision <= agreed }.map(\.closure)
            if !closures.isEmpty { self.tell(.closeIncidents(closures)) }
        }
    }

    private func tell(_ command: CatalogCommand) {
        self.table.tellCatalog(command)
        self.effects.wantsTurn = true
    }

    private func completeIncidents() -> [Assessment] {
        let ledger = self.catalog.ledger
        let present = self.present
        let state = self.system.stateVersion &+ self.roster.register.version
        if let review, review.revision == ledger.revision, review.state == state, review.present == present {
            return review.complete
        }
        // A fact of an earlier run of this node, or of a removed node, has no observer left who would finish it.
        self.book.resume(ledger.facts) { key in
            (key.observer == self.me || self.roster.register[key.observer] == nil)
                && self.book.outbox.conditions[key] == nil && self.book.outbox.interruptions[key] == nil
        }
        let complete = ledger.assess(present: present).filter(\.isComplete)
        self.review = (ledger.revision, state, present, complete)
        return complete
    }

    /// Whether all counts of lost writes have come in. A closed incident states its loss for good, so it must wait for
    /// them.
    private func hasSettledLoss(_ assessment: Assessment) -> Bool {
        let failovers = assessment.incident?.failovers ?? []
        return !failovers.contains { self.catalog.awaitsCount(of: $0, in: self.book.supervised[$0.key.group]) }
    }

    // MARK: The file

    private func save() {
        func isRotten(_ file: NodeFile) -> Bool { self.scrub.rot.files.contains(file) }
        // An unchanged file is written again only if the scrubber has found one of its copies damaged.
        guard self.saved != self.book.outbox || isRotten(.incidentsA) || isRotten(.incidentsB),
            let number = self.file.begin(now: self.now, isBad: isRotten)
        else { return }
        var contents = OpenIncidents()
        contents.number = number
        contents.facts = self.book.outbox
        self.saved = self.book.outbox
        let bytes = contents.file
        self.file.bytes = bytes.count
        self.effects.openIncidents = (bytes, number)
    }

    /// The file holds what `effects.openIncidents` asked for under this number.
    package func openIncidentsDurable(_ number: UInt64) {
        guard self.file.ended(number, failedAt: nil) else { return }
        self.scrub.fileRewritten(.incidents(number), bytes: self.file.bytes)
    }

    /// The file could not be written. The write is tried again.
    package func openIncidentsFailed(_ number: UInt64) {
        if self.file.ended(number, failedAt: self.now) { self.saved = nil }
    }
}
