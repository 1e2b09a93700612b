import AdminAPI
import Catalog
import PostgresFailover
import Replication

/// The real ledger, kept by an observer of the record that never fails, and compared with what the model knows.
final class ModelLedger {
    private static let observer = NodeID(99)

    private var ledger = Ledger()
    private var conditions = ConditionSet(me: ModelLedger.observer, run: 1)
    private var meter = ServiceMeter(me: ModelLedger.observer, run: 1)
    private var space = SupervisedSpace()
    private var seen: (revision: Int, available: [Int]) = (0, [])
    private var reviewedAt = Instant(nanoseconds: 0)
    /// The truth: each term that served, and the longest history that its clients heard of.
    private var services: [(term: Int, primary: Int, heard: [ModelRecord])] = []
    /// The truth: the terms that a major upgrade began.
    private var upgrades: Set<Int> = []

    /// The truth: since when no primary has been appointed and promoted, and how long that took each time.
    private var vacantSince: Instant?
    private var vacancies: [(start: Instant, length: Nanoseconds)] = []

    func heard(_ history: [ModelRecord], in term: Int) {
        guard let at = self.services.lastIndex(where: { $0.term == term }),
            history.count > self.services[at].heard.count
        else { return }
        self.services[at].heard = history
    }

    /// After each step. Returns what is wrong.
    func follow(_ world: FailoverWorld) -> String? {
        let now = Reading(world.now, wall: WallTime(nanoseconds: world.now.nanoseconds))
        let isDue = world.now - self.reviewedAt >= .milliseconds(250)
        guard isDue || self.seen.revision != world.record.revision else { return nil }
        let (record, available) = (world.record, world.surroundings.available)
        var facts = FactSet()
        if self.seen != (record.revision, available) {
            let before = self.space.failovers
            // A record of the model has one byte, and PostgreSQL's smallest commit 32.
            var record = record
            for at in record.losses.indices {
                record.losses[at].maxBytes *= 32
                record.losses[at].bytes? *= 32
            }
            (self.seen, self.space) = (
                (record.revision, available), record.supervised(as: .default, available: available) { _ in "" }
            )
            for var failover in self.space.failovers where self.space.failovers != before {
                failover.time = now.wall
                facts.failovers.take(failover)
            }
        }
        self.meter.follow(self.space, of: .default, absent: [], silence: 0, now: now)
        self.noteService(record, now: now)
        if isDue {
            self.reviewedAt = world.now
            self.survey(world, into: &facts, now: now)
        }
        guard facts.count > 0 else { return nil }
        let before = self.ledger
        self.ledger.take(Ledger.Report(of: Self.observer, seen: 0, facts), at: now.wall) { _ in "" }
        guard self.ledger.revision != before.revision else { return nil }
        for assessment in self.ledger.assess(present: [Self.observer]) where assessment.isComplete {
            self.ledger.close(assessment.closure, at: now.wall)
        }
        // Only a damaged copy may prove a loss greater than it was recorded.
        return world.hasDamagedWAL ? nil : self.ledger.contradiction(of: before)
    }

    private func noteService(_ record: FailoverRecord, now: Reading) {
        if record.upgrade?.stage == .cloning { self.upgrades.insert(record.term) }
        guard record.phase == .serving else {
            if !self.services.isEmpty { self.vacantSince = self.vacantSince ?? now.instant }
            return
        }
        if self.services.last?.term != record.term { self.services.append((record.term, record.primary, [])) }
        guard let start = self.vacantSince.take() else { return }
        self.vacancies.append((start, now.instant - start))
        self.meter.relayed(in: .default, since: start, until: now.instant, hasFailed: false, now: now)
    }

    private func survey(_ world: FailoverWorld, into facts: inout FactSet, now: Reading) {
        let wrong: [Symptom] = world.copies.indices.compactMap { node in
            let cause: Incident.Cause? =
                !world.copies[node].isUp
                ? .killed
                : world.cutOff.contains(node)
                    ? .silent : world.copies[node].triage.condition.isHung ? .postgresFailed : nil
            return cause.map { Symptom($0, of: NodeID(UInt32(node)), run: 1, window: .milliseconds(250)) }
        }
        for symptom in wrong { self.conditions.notice(symptom, now: now) }
        let recovering = self.space.recovering
        let all = UInt32(world.copies.count)
        let conditions = self.conditions.update(
            wrong: wrong, now: now, knowsOwnState: true, isBack: { !recovering.contains($0.subject) },
            rate: { Incident.Sample(serving: all - UInt32(wrong.count), all: all) })
        for fact in conditions { facts.conditions.take(fact) }
        for fact in self.meter.takeNews(now: now.instant) { facts.interruptions.take(fact) }
    }

    /// In full service. Returns what is wrong.
    func checkEnd(_ settled: FailoverWorld) -> String? {
        var world = settled
        for _ in 0..<4 {
            world.now = world.now + ConditionSet.calm
            if let flaw = self.follow(world) { return flaw }
        }
        if let omission = self.ledger.omission { return omission }
        for (start, length) in self.vacancies {
            let facts = self.ledger.facts.interruptions.all.filter {
                $0.time.nanoseconds <= (start + length).nanoseconds
                    && $0.time.nanoseconds + $0.length >= start.nanoseconds
            }
            let isTimed = facts.allSatisfy { fact in
                self.ledger.closed.first { $0.id == fact.filing.incident }.map { $0.recovery ?? 0 >= fact.outage ?? 0 }
                    ?? true
            }
            guard isTimed, facts.compactMap(\.outage).reduce(0, +) >= length,
                facts.contains(where: { $0.longestWait >= length })
            else {
                return "no primary for \(length) ns from \(start), but the ledger has\(self.ledger.story)"
            }
        }
        // The record names the ends of terms only once all nodes know them.
        let first = self.ledger.failovers(of: .default).first?.key.term ?? .max
        guard first != .max || world.record.endings == nil else { return "no failover is recorded" }
        let kept = Set(world.copies[world.record.primary].wal?.map(\.id) ?? [])
        var lost: Set<Int> = []
        for (ended, next) in zip(self.services, self.services.dropFirst())
        where FailoverRecord.ledgerTerm(next.term) >= first {
            let fact = self.ledger.facts.failovers[
                Failover.Key(group: .default, term: FailoverRecord.ledgerTerm(next.term))]
            let isRecorded = fact?.to == NodeID(UInt32(next.primary)) && fact?.from == NodeID(UInt32(ended.primary))
            guard self.upgrades.contains(next.term) ? fact == nil : isRecorded else {
                return
                    "term \(next.term) went from \(ended.primary) to \(next.primary), but the ledger has \(fact as Any)"
            }
            lost.formUnion(ended.heard.filter { $0.kind == .commit && !kept.contains($0.id) }.map(\.id))
        }

        let admitted = self.ledger.failovers(of: .default).map(\.loss).reduce(.exactly(0), +)
        return lost.count <= admitted.bound
            ? nil : "\(lost.count) commits are lost; \(admitted.text)\(self.ledger.story)"
    }
}
