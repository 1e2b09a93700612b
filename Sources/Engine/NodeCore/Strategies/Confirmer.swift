import Catalog
package import Replication

/// "Do I still lead?": the questions of all groups of this node that wait, as one read index of the system group. Once this
/// node's copy of the catalog has reached that index, it says whether a later term was given out before the question.
struct Confirmations {
    struct Question {
        var group: GroupID
        var number: UInt64
    }

    struct Round {
        var ticket: UInt64
        var questions: [Question]
        var asked: Instant
        var index: LogIndex?
    }

    var waiting: [Question] = []
    /// Oldest first.
    var rounds: [Round] = []
    /// The system group's leader, to which the open rounds were sent.
    var leader: MemberID?

    /// - Parameter index: the read index, or nil if the read failed. The round's questions are then asked again.
    /// - Returns: false if the ticket is not that of a round.
    mutating func answered(_ ticket: UInt64, _ index: LogIndex?) -> Bool {
        guard let at = self.rounds.firstIndex(where: { $0.ticket == ticket }) else { return false }
        if let index { self.rounds[at].index = index } else { self.giveUp(at) }
        return true
    }

    mutating func giveUp(_ at: Int) { self.waiting.append(contentsOf: self.rounds.remove(at: at).questions) }
}

/// Asks the system group whether the primaries on this node still lead.
package final class Confirmer: CorePart {
    /// Half of `ArchiveFeed`'s margin, so that the rounds do not add to the archive's lag.
    private static let archiveInterval = Nanoseconds.milliseconds(250)

    private var confirmations = Confirmations()
    /// This node has seen every appointment that was made before this instant. Nil until a round has ended.
    private(set) var informedUntil: Instant?
    /// When the last round began.
    private var askedAt: Instant?

    /// One round trip to the system group's leader, and up to two for its round.
    private var patienceForConfirmation: Nanoseconds { .milliseconds(100) + 4 * self.roster.roundTrip }

    /// While there is an archive, an idle node asks too. It must know until when it can vouch for its groups.
    private var isRoundDueForArchive: Bool {
        guard self.table.archiveDemand.keepsSince != nil else { return false }
        return self.askedAt.map { self.now - $0 >= Self.archiveInterval } ?? true
    }

    /// Settles finished rounds and begins a new one. This happens within the turn, because waiting for another turn
    /// would add to every write's latency.
    ///
    /// - Parameter advance: advances a group again in this turn, once its primary is confirmed.
    func considerConfirmations(advance: (Group) -> Void, drain: (Group) -> Void) {
        let system = self.system
        if !self.confirmations.rounds.isEmpty { self.settleConfirmations(system, advance) }
        for group in self.table.advanced {
            guard let number = group.effects.question else { continue }
            group.effects.question = nil
            self.confirmations.waiting.append(Confirmations.Question(group: group.id, number: number))
        }
        guard !self.confirmations.waiting.isEmpty || self.isRoundDueForArchive else { return }
        // Two rounds may be open. Questions that come up meanwhile gather for the next.
        guard self.confirmations.rounds.count < 2, system.replica.leader != nil else { return }
        self.askedAt = self.now
        self.confirmations.leader = system.replica.leader
        let ticket = self.turn.nextTicket()
        self.confirmations.rounds.append(
            Confirmations.Round(
                ticket: ticket, questions: self.confirmations.waiting, asked: self.now))
        self.confirmations.waiting.removeAll(keepingCapacity: true)
        system.replica.read(ticket: ticket, now: self.now, into: &system.effects)
        system.replica.flush(now: self.now, into: &system.effects)
        drain(system)
        system.deadline = system.replica.deadline
        // If no other node votes, the answer is already there.
        if self.confirmations.rounds.contains(where: { $0.index != nil }) { self.effects.wantsTurn = true }
    }

    private func settleConfirmations(_ system: Group, _ advance: (Group) -> Void) {
        // A former leader of the system group will not answer, so its rounds are asked again without waiting for their
        // timeout.
        if self.confirmations.leader != system.replica.leader {
            self.confirmations.leader = system.replica.leader
            while let at = self.confirmations.rounds.firstIndex(where: { $0.index == nil }) {
                self.confirmations.giveUp(at)
            }
        }
        while let round = self.confirmations.rounds.first {
            // Only a catalog that has reached the read index shows every appointment from before the question.
            if let index = round.index, system.hasState, index <= system.appliedIndex {
                self.confirmations.rounds.removeFirst()
                self.informedUntil = round.asked
                for question in round.questions { self.confirm(question, advance) }
            } else if round.index == nil, self.now - round.asked >= self.patienceForConfirmation {
                self.confirmations.giveUp(0)
            } else {
                break
            }
        }
    }

    /// False if the ticket is not of a confirmation.
    func takeAnswer(_ ticket: UInt64, _ index: LogIndex?) -> Bool { self.confirmations.answered(ticket, index) }

    func askWhetherCatalogIsCurrent() {
        self.table.catalogQuestion = .asked
        self.confirmations.waiting.append(Confirmations.Question(group: .system, number: 0))
    }

    private func confirm(_ question: Confirmations.Question, _ advance: (Group) -> Void) {
        if question.group == .system {
            self.table.catalogQuestion = .answered
            self.effects.wantsTurn = true
        }
        // If the catalog has appointed another run or a later term, this primary is deposed. Confirming it would let it
        // answer reads with old values.
        guard let group = self.table.wake(question.group), let record = self.catalog.records[question.group],
            record.primary == self.turn.present, record.term == group.replica.term
        else { return }
        group.replica.confirmed(question.number, now: self.now, into: &group.effects)
        advance(group)
    }

    /// A planted fault for simulations: the primary's open questions count as confirmed without an answer.
    package func misconfirm(_ id: GroupID) {
        guard let group = self.table.wake(id) else { return }
        let questions = self.confirmations.waiting + self.confirmations.rounds.flatMap(\.questions)
        for question in questions where question.group == id {
            group.replica.confirmed(question.number, now: self.now, into: &group.effects)
        }
    }

    func checkInvariants() throws(BrokenInvariant) {
        try require(self.confirmations.rounds.count <= 2, "more than two rounds are open")
    }
}
