import Catalog
import Replication

/// What a node remembers between decisions about primaries and spares. The system group's leader makes them.
final class Decisions: CorePart {
    /// A term without a primary.
    private struct Vacancy {
        var term: Term
        /// When this node began to look for a primary.
        var since: Instant?
        /// Reports from the replicas of a space of which this node is no member.
        var standings: [Standing] = []
    }

    private var vacancies: [GroupID: Vacancy] = [:]
    /// The version of the catalog's records that the local replicas know.
    private var followed: (state: UInt64, revision: UInt64)?
    private var isReviewDue = false
    private var reviewedTerm: Term = 0
    private var lastDecision: (index: LogIndex, term: Term)?
    private var soleLoss: (node: NodeID, since: Instant)?

    // MARK: Records

    /// Whether this version of the records is new to the local replicas.
    func follow(state: UInt64, revision: UInt64) -> Bool {
        if let followed, followed == (state, revision) { return false }
        self.followed = (state, revision)
        self.requestReview()
        return true
    }

    /// A replica that has just been opened knows no record, so the records must be followed again although they are
    /// unchanged.
    func groupOpened() { self.followed = nil }

    func groupDropped(_ id: GroupID) { self.vacancies[id] = nil }

    /// Asks for a review of the records at the end of this turn, instead of at the next tick.
    func requestReview() { self.isReviewDue = true }

    /// Whether a review is due. A new leader of the system group always reviews.
    ///
    /// - Parameter term: the term in which this node leads the system group, or nil if it does not.
    func takeReview(leading term: Term?) -> Bool {
        defer { self.isReviewDue = false }
        if self.isReviewDue { return true }
        guard let term else { return false }
        return term != self.reviewedTerm
    }

    func reviewed(in term: Term) { self.reviewedTerm = term }

    // MARK: Decisions

    func decide(_ command: CatalogCommand, in system: Group) {
        let result = system.replica.propose(
            .decision, payload: command.encoded(), wall: self.table.time(of: system), now: self.now,
            into: &system.effects)
        guard case .accepted(let index) = result else { return }
        self.lastDecision = (index, system.replica.term)
        system.isDue = true
        self.effects.wantsTurn = true
    }

    /// Whether this leader's last decision is not applied yet. Decisions are made one at a time, because each depends
    /// on the result of the last.
    func hasUndecided(_ system: Group) -> Bool {
        guard let lastDecision else { return false }
        // A decision of an earlier term may never be committed, so waiting for it could take for ever.
        return lastDecision.term == system.replica.term && lastDecision.index > system.appliedIndex
    }

    /// For how long this voter has been the only one that is down.
    func soleLoss(of node: NodeID, now: Instant) -> Nanoseconds {
        if let loss = self.soleLoss, loss.node == node { return now - loss.since }
        self.soleLoss = (node, now)
        return 0
    }

    func endSoleLoss() { self.soleLoss = nil }

    // MARK: Vacancies

    /// Starts or continues the search for a primary.
    func search(_ id: GroupID, in term: Term, now: Instant) -> (standings: [Standing], waited: Nanoseconds) {
        var vacancy = self.vacancy(of: id, in: term)
        let since = vacancy.since ?? now
        vacancy.since = since
        self.vacancies[id] = vacancy
        return (vacancy.standings, now - since)
    }

    func hear(_ standing: Standing, of id: GroupID) {
        var vacancy = self.vacancy(of: id, in: standing.term)
        // A report of an earlier term is ignored, because that log may have grown since.
        guard vacancy.term == standing.term else { return }
        vacancy.standings.removeAll { $0.member == standing.member }
        vacancy.standings.append(standing)
        self.vacancies[id] = vacancy
        self.requestReview()
    }

    private func vacancy(of id: GroupID, in term: Term) -> Vacancy {
        if let known = self.vacancies[id], known.term >= term { return known }
        return Vacancy(term: term)
    }
}
