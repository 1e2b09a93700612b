import Catalog
import Replication

/// The catalog of a test: one record that changes in one place, by the product's own rules. Replicas hear of it late, and
/// leave versions out; so do the answers to what they ask.
struct CatalogModel {
    struct Request {
        var by: GroupRecord.Primary
        var change: GroupRecord.Change
        var version: UInt64
        /// When it is carried out, and when its outcome is known to who asked.
        var due: Instant
        var known: Instant
        var isDone = false
    }

    /// "Do I still lead?"
    struct Question {
        var by: GroupRecord.Primary
        var term: Term
        var number: UInt64
        /// When the system group's voters look, and when their answer arrives.
        var due: Instant
        var known: Instant
        var answer: Bool?
    }

    var record: GroupRecord
    var requests: [Request] = []
    var questions: [Question] = []

    init(strategy: Strategy, copies: [MemberID], minCopies: Int) {
        self.record = GroupRecord(strategy: strategy, era: 1, copies: copies, minCopies: minCopies)
    }
}

extension TestMember {
    var present: GroupRecord.Primary { GroupRecord.Primary(member: self.id, run: self.run) }
}

extension RandomCluster {
    /// One may stay dead for good where enough others count.
    var mayLoseOne: Bool {
        guard var record = self.authority?.record else { return true }
        // A dismissal that is on its way takes effect after its primary has died.
        for request in self.authority!.requests where !request.isDone {
            if case .dismiss = request.change { _ = record.apply(request.change, madeOf: request.version) }
        }
        return record.counting.count > 1
    }

    private func latency() -> Nanoseconds {
        self.random.below(
            self.isCalm ? .milliseconds(2) : self.random.chance(1, in: 10) ? .milliseconds(150) : .milliseconds(10))
    }

    private func change(_ change: GroupRecord.Change, madeOf version: UInt64) {
        guard self.authority!.record.apply(change, madeOf: version) else { return }
        let record = self.authority!.record
        self.tell("  catalog: \(change): \(record.version) term \(record.term) counting \(record.counting)")
        self.checker.counting = record.counting
        self.checker.check(record.counting, in: self.members)
        switch change {
        case .vacate: break
        case .appoint, .succeed: self.tally.appointments += 1
        case .admit: self.tally.admissions += 1
        case .dismiss: self.tally.dismissals += 1
        case .convert, .unseal, .replace, .include, .release, .exclude: break
        }
    }

    func appoint() {
        guard self.authority != nil else { return }
        self.decide()
        self.carryOut()
        for member in self.members where member.isAlive {
            // Its node's copy of the catalog moves on.
            if self.random.chance(1, in: self.isCalm ? 2 : 8) { self.tellRecord(to: member) }
            self.considerSet(of: member)
        }
    }

    private func tellRecord(to member: TestMember) {
        member.replica.configure(
            self.authority!.record.appointment(for: member.present), now: self.now, into: &member.effects)
        self.end(member)
    }

    /// What the system group's leader does.
    private func decide() {
        let record = self.authority!.record
        let isWell = record.primary.map { primary in
            self.members.contains { $0.isAlive && $0.present == primary } && !self.isCutOff(primary.member)
        }
        // One that is well is passed over all the same, now and then.
        if isWell == true, self.isCalm || !self.random.chance(3, in: 1000) { return }
        if record.primary != nil, self.random.chance(1, in: 3) { return self.change(.vacate, madeOf: record.version) }
        guard self.random.chance(1, in: 4) else { return }
        let able = self.members.filter { $0.isAlive && record.counting.contains($0.id) && !self.isCutOff($0.id) }
        guard !able.isEmpty else { return }
        let next = able[Int(self.random.below(UInt64(able.count)))]
        let lost = self.members.filter { !$0.isAlive || self.isCutOff($0.id) }.map(\.id)
        self.change(.appoint(next.present, lost: lost), madeOf: record.version)
    }

    private func isCutOff(_ member: MemberID) -> Bool {
        guard let at = self.members.firstIndex(where: { $0.id == member }) else { return true }
        return self.members.indices.allSatisfy { $0 == at || self.isCut[at][$0] || self.isCut[$0][at] }
    }

    /// What a primary's node does: who is away or far behind is asked out, who has everything is asked in.
    private func considerSet(of member: TestMember) {
        guard member.replica.role == .leader, let appointment = member.replica.appointment,
            !self.authority!.requests.contains(where: { $0.by == member.present })
        else { return }
        var change: GroupRecord.Change?
        for other in appointment.members.learners {
            guard member.replica.membership.voters.contains(other) else {
                if self.random.chance(1, in: 4) { _ = member.replica.admit(other) }
                continue
            }
            if member.replica.isAbreast(other) {
                change = .admit(other)
            } else if self.random.chance(1, in: 20) {
                member.replica.admissionEnded(other)
            }
        }
        if change == nil {
            let away = appointment.members.voters.filter { voter in
                guard let at = self.members.firstIndex(where: { $0.id == voter }), voter != member.id else {
                    return false
                }
                let isSlow = member.replica.commitIndex + 3 < member.replica.lastIndex && self.random.chance(1, in: 40)
                return !self.members[at].isAlive || isSlow || self.random.chance(self.isCalm ? 0 : 2, in: 1000)
            }
            if !away.isEmpty { change = .dismiss(away) }
        }
        guard let change else { return }
        let due = self.now + self.latency()
        self.authority!.requests.append(
            CatalogModel.Request(
                by: member.present, change: change, version: appointment.version, due: due,
                known: due + self.latency()))
    }

    private func carryOut() {
        for at in self.authority!.requests.indices
        where !self.authority!.requests[at].isDone && self.authority!.requests[at].due <= self.now {
            let request = self.authority!.requests[at]
            self.authority!.requests[at].isDone = true
            self.change(request.change, madeOf: request.version)
        }
        for request in self.authority!.requests where request.isDone && request.known <= self.now {
            guard let member = self.members.first(where: { $0.isAlive && $0.present == request.by }) else { continue }
            self.tellRecord(to: member)
            if case .admit(let other) = request.change { member.replica.admissionEnded(other) }
            self.end(member)
        }
        self.authority!.requests.removeAll { $0.isDone && $0.known <= self.now }

        let record = self.authority!.record
        for at in self.authority!.questions.indices
        where self.authority!.questions[at].answer == nil && self.authority!.questions[at].due <= self.now {
            let question = self.authority!.questions[at]
            self.authority!.questions[at].answer = record.primary == question.by && record.term == question.term
        }
        for question in self.authority!.questions where question.answer == true && question.known <= self.now {
            guard let member = self.members.first(where: { $0.isAlive && $0.present == question.by }) else { continue }
            member.replica.confirmed(question.number, now: self.now, into: &member.effects)
            self.end(member)
        }
        self.authority!.questions.removeAll { $0.answer != nil && $0.known <= self.now }
    }

    func question(_ member: TestMember) {
        guard self.authority != nil else { return }
        for number in member.questions where self.isCalm || !self.random.chance(1, in: 20) {
            let due = self.now + self.latency()
            self.authority!.questions.append(
                CatalogModel.Question(
                    by: member.present, term: member.replica.term, number: number, due: due,
                    known: due + self.latency()))
        }
        member.questions.removeAll()
    }
}

extension Checker {
    /// Whoever may lead next has all that was ever committed.
    mutating func check(_ counting: [MemberID], in members: [TestMember]) {
        guard let last = self.lastCommitted else { return }
        for member in members where counting.contains(member.id) && !member.disk.holds(last.index, last.hash) {
            self.fail("\(member.id) counts, and does not have \(last.index), which is committed")
        }
    }
}
