import Replication
import Testing

@testable import Catalog

@Suite struct LedgerFactTests {
    private static let key = HashKey(ClusterID(high: 1, low: 2))
    private static let day: UInt64 = 86_400
    private let catalog = CatalogMachine(hashKey: Self.key)

    init() { self.apply(.raise(to: Feature.ledgerFacts.version), at: 0) }

    /// From some midnight.
    private func reading(_ second: UInt64, _ milliseconds: UInt64 = 0) -> Reading {
        let time = .seconds(second) + .milliseconds(milliseconds)
        return Reading(Instant(nanoseconds: time), wall: WallTime(nanoseconds: .seconds(20_000 * Self.day) + time))
    }

    private func apply(_ command: CatalogCommand, at second: UInt64) {
        var call = Call(index: 1, time: self.reading(second).wall)
        _ = command.encoded().withUnsafeBytes { self.catalog.apply($0, &call) }
    }

    private func closeAll(at second: UInt64) {
        self.apply(.closeIncidents(self.catalog.ledger.assess(present: []).map(\.closure)), at: second)
    }

    /// What an observer reports of a death of the leader, node 3, with one refusal.
    private func outage(seenBy node: UInt32 = 1, from start: UInt64, seconds: UInt64) -> CatalogCommand {
        var (conditions, meter, facts) = (
            ConditionSet(me: NodeID(node), run: 1), ServiceMeter(me: NodeID(node), run: 1), FactSet()
        )
        conditions.notice(Symptom(.killed, of: NodeID(3), run: start), now: self.reading(start))
        meter.out(.default, for: [], after: (NodeID(3), start), now: self.reading(start))
        meter.refused(in: .default, for: [], now: self.reading(start))
        meter.served(.default, term: start + 1, now: self.reading(start + seconds).instant)
        for now in [self.reading(start + seconds), self.reading(start + seconds + 1)] {
            let ended = conditions.update(
                wrong: [], now: now, knowsOwnState: true, isBack: { _ in true }, rate: { .init(serving: 3, all: 3) })
            for fact in ended { facts.conditions.take(fact) }
            for fact in meter.takeNews(now: now.instant) { facts.interruptions.take(fact) }
        }
        facts.failovers.take(
            Failover(of: .default, term: start + 1, from: NodeID(3), to: NodeID(1), at: self.reading(start).wall))
        return .facts(Ledger.Report(of: NodeID(node), seen: 0, facts))
    }

    private func condition(
        _ cause: Incident.Cause, of subject: UInt32, by observer: UInt32, at second: UInt64, window: UInt64,
        length: UInt64
    ) -> NodeCondition {
        NodeCondition(
            key: FactKey(time: self.reading(second).wall, observer: NodeID(observer), number: UInt64(subject)),
            observerRun: cause == .allDown ? 2 : 1, subject: NodeID(subject), run: 1, cause: cause,
            window: .seconds(window), ceased: .seconds(length), back: .seconds(length))
    }

    private func incidents(of conditions: NodeCondition...) -> [Incident] {
        var facts = FactSet()
        for condition in conditions { facts.conditions.take(condition) }
        self.apply(.facts(Ledger.Report(of: NodeID(1), seen: 0, facts)), at: 200)
        return self.catalog.incidents()
    }

    /// The stopped node samples P_r only after its return, and its absence is dated from its last sign of life.
    @Test func aStoppedNodeIsNotInFullService() {
        let stop = self.condition(.stopped, of: 3, by: 3, at: 100, window: 0, length: 3)
        var sighting = self.condition(.killed, of: 3, by: 1, at: 100, window: 0, length: 3)
        sighting.rates.samples[0] = .init(serving: 2, all: 3)
        var absence = self.condition(.allDown, of: 3, by: 3, at: 102, window: 3, length: 1)
        absence.rates.samples[0] = .init(serving: 3, all: 3)
        #expect(self.incidents(of: stop, sighting, absence).map(\.rates.samples[0]) == [.init(serving: 2, all: 3)])
    }

    @Test func whatADeadDiskCannotReadIsNoIncidentOfItsOwn() {
        let earlier = self.condition(.rot, of: 3, by: 3, at: 90, window: 0, length: 30)
        let death = self.condition(.diskError, of: 3, by: 3, at: 100, window: 0, length: 20)
        let later = self.condition(.rot, of: 3, by: 3, at: 105, window: 0, length: 15)
        #expect(self.incidents(of: earlier, death, later).map(\.cause) == [.rot, .diskError])
    }

    @Test func anIncidentStaysOpenWhileItsRequestsStillWait() {
        var (meter, facts) = (ServiceMeter(me: NodeID(1), run: 1), FactSet())
        facts.conditions.take(self.condition(.silent, of: 3, by: 1, at: 100, window: 0, length: 2))
        meter.waited(
            in: .default, since: self.reading(100).instant, threshold: 0, for: [NodeID(3)], now: self.reading(120))
        let seen = [120, 125].flatMap { (second: UInt64) in
            for fact in meter.takeNews(now: self.reading(second).instant) { facts.interruptions.take(fact) }
            self.apply(.facts(Ledger.Report(of: NodeID(1), seen: 0, facts)), at: second)
            return self.catalog.incidents(present: [NodeID(1)])
        }
        #expect(seen.map(\.state) == [.open, .repaired])
        #expect(seen.map(\.back) == [nil, .seconds(2)])
    }

    /// Node 1 is heard again at second 102, but serves only 400 ms later. Its S3 port's refusals are counted after that.
    @Test func anIncidentAwaitsRefusalsThatAreCountedLate() {
        var (meter, facts) = (ServiceMeter(me: NodeID(3), run: 1), FactSet())
        func report(after milliseconds: UInt64) -> [Assessment] {
            for fact in meter.takeNews(now: self.reading(102, milliseconds).instant) { facts.interruptions.take(fact) }
            self.apply(.facts(Ledger.Report(of: NodeID(3), seen: 0, facts)), at: 103)
            return self.catalog.ledger.assess(present: [NodeID(3)]).filter(\.isComplete)
        }
        var silence = self.condition(.silent, of: 1, by: 3, at: 100, window: 0, length: 2)
        silence.back = .milliseconds(2420)
        facts.conditions.take(silence)
        meter.out(.default, for: [NodeID(1)], after: nil, now: self.reading(102, 400))
        meter.served(.default, term: 1, now: self.reading(102, 420).instant)
        _ = report(after: 420)
        meter.refused(in: .default, count: 2, for: [], now: self.reading(102, 460))
        for milliseconds: UInt64 in [700, 1200] {
            self.apply(.closeIncidents(report(after: milliseconds).map(\.closure)), at: 103)
        }
        #expect(self.catalog.incidents().map(\.cause) == [.silent])
        #expect(self.catalog.incidents().map(\.refused) == [2])
    }

    @Test func incidentsCloseWhileNewOnesKeepComing() {
        var overdue = OverdueIncidents()
        for second: UInt64 in 1...30 {
            self.apply(self.outage(from: 10 * second, seconds: 1), at: 10 * second + 5)
            let found = overdue.review(self.catalog.ledger.assess(present: []), now: self.reading(second).instant)
            self.apply(.closeIncidents(found.map(\.closure)), at: 10 * second + 5)
        }
        #expect(self.catalog.ledger.closed.map(\.id) == Array(1...20))
    }

    @Test func neitherAFreezeNorTheTimeBeforeANewFactMakesAnIncidentOverdue() {
        var overdue = OverdueIncidents()
        func isOverdue(at second: UInt64) -> Bool {
            !overdue.review(self.catalog.ledger.assess(present: []), now: self.reading(second).instant).isEmpty
        }
        self.apply(self.outage(from: 100, seconds: 1), at: 105)
        #expect([105, 200].map(isOverdue) == [false, false])
        self.apply(self.outage(seenBy: 2, from: 100, seconds: 1), at: 201)
        let first = (201...220).first(where: isOverdue)
        #expect(first == 211)
    }

    private func totals(days: UInt64, at second: UInt64) -> ServiceTotals {
        self.catalog.ledger.availability.totals(of: .default, days: days, now: self.reading(second).wall)
    }

    @Test func anOutageCountsOnceAndRefusalsAtEachNode() {
        for node: UInt32 in [1, 2, 1] { self.apply(self.outage(seenBy: node, from: 100, seconds: 7), at: 110) }
        let closures = self.catalog.ledger.assess(present: []).map(\.closure)
        for _ in 0..<2 { self.apply(.closeIncidents(closures), at: 111) }
        self.apply(self.outage(from: 100, seconds: 7), at: 112)
        #expect(self.catalog.incidents().map { [$0.id, $0.recovery, $0.refused] } == [[1, .seconds(7), 2]])
        #expect(
            self.totals(days: 1, at: 400)
                == ServiceTotals(withoutService: .seconds(7), unmeasured: .seconds(Self.day - 400), refused: 2))
    }

    @Test func anOutageThatTwoIncidentsShareCountsOnce() {
        self.apply(self.outage(from: 100, seconds: 20), at: 130)
        self.closeAll(at: 130)
        self.apply(self.outage(seenBy: 2, from: 110, seconds: 15), at: 131)
        self.closeAll(at: 131)
        #expect(self.totals(days: 1, at: 400).withoutService == .seconds(25))
    }

    @Test func outagesCountWhileTheLogsTimeIsAhead() {
        guard case .facts(var report) = self.outage(from: 100, seconds: 7) else { preconditionFailure() }
        report.time = self.reading(110).wall
        self.apply(.facts(report), at: 40 * Self.day)
        self.closeAll(at: 40 * Self.day)
        #expect(self.totals(days: 1, at: 400).withoutService == .seconds(7))
    }

    @Test func aBlackoutEndsWithTheFirstNodesToServe() {

        var facts = FactSet()
        for node: UInt32 in [2, 3] {
            facts.conditions.take(self.condition(.killed, of: node, by: 1, at: 100, window: 0, length: 900))
            facts.conditions.take(self.condition(.allDown, of: node, by: node, at: 120, window: 20, length: 1))
        }
        facts.conditions.take(self.condition(.allDown, of: 1, by: 1, at: 1000, window: 890, length: 1))
        self.apply(.facts(Ledger.Report(of: NodeID(1), seen: 0, facts)), at: 1002)
        self.closeAll(at: 1002)
        #expect(self.totals(days: 1, at: 1002).withoutService == .seconds(11))
    }

    @Test(arguments: [Incident.Cause.killed, .silent]) func aDeathDuringACutIsAnotherFault(_ death: Incident.Cause) {
        var facts = FactSet()
        for (subject, observer): (UInt32, UInt32) in [(3, 1), (3, 2), (1, 3), (2, 3)] {
            facts.conditions.take(self.condition(.silent, of: subject, by: observer, at: 100, window: 0, length: 5))
        }
        facts.conditions.take(self.condition(death, of: 1, by: 2, at: 102, window: 0, length: 5))
        facts.conditions.take(self.condition(.killed, of: 1, by: 3, at: 105, window: 5, length: 2))
        facts.conditions.take(self.condition(.allDown, of: 1, by: 1, at: 107, window: 5, length: 1))
        self.apply(.facts(Ledger.Report(of: NodeID(1), seen: 0, facts)), at: 110)
        #expect(self.catalog.incidents().map { "\($0.cause) \($0.nodes)" } == ["isolated [3]", "\(death) [1]"])
    }

    @Test func outagesLeaveTheDayAndThenTheMonth() {
        for day: UInt64 in 0..<40 {
            self.apply(self.outage(from: day * Self.day + 3599, seconds: 2), at: day * Self.day + 3700)
            self.closeAll(at: day * Self.day + 3700)
        }
        let now = 40 * Self.day
        #expect(self.totals(days: 1, at: now) == ServiceTotals(withoutService: .seconds(2), refused: 1))
        #expect(self.totals(days: 30, at: now) == ServiceTotals(withoutService: .seconds(60), refused: 30))
        #expect(self.catalog.ledger.availability.rows[0].periods.count <= 33)
    }

    @Test func aFactThatMadeRoomIsNotTakenAgain() {
        var facts = FactSet()
        for term in 1...UInt64(FactSet.maxFailovers + 1) {
            facts.failovers.take(
                Failover(of: .default, term: term, from: NodeID(1), to: NodeID(2), at: self.reading(term).wall))
        }
        var kept = facts
        kept.failovers.all[0].loss = .atMost(5)
        kept.trim()
        #expect(kept.count <= FactSet.maxFailovers && facts.subtracting(kept).count == 0)
        #expect(kept.failovers.all[0].loss == .atMost(5))
    }

    @Test func aSlowStatementCountsOnlyAsFarAsItMetAnOutage() {
        var meter = ServiceMeter(me: NodeID(1), run: 1)
        func end(at second: UInt64) {
            meter.relayed(
                in: .default, since: self.reading(0).instant, until: self.reading(second).instant, hasFailed: true,
                now: self.reading(second))
        }
        end(at: 50)
        #expect(meter.groups.isEmpty)
        meter.out(.default, for: [], after: (NodeID(2), 1), unnoticed: .seconds(10), now: self.reading(100))
        end(at: 101)
        #expect(
            meter.takeNews(now: self.reading(101).instant).map { [$0.longestWait, $0.refused] } == [[.seconds(11), 1]])
    }

    @Test func aSymptomThatReturnsAtOnceIsOneCondition() {
        var (set, facts) = (ConditionSet(me: NodeID(1), run: 1), FactSet())
        for time in stride(from: UInt64(0), to: 4000, by: 100) {
            let wrong = [0, 500, 2000].contains(time) ? [Symptom(.silent, of: NodeID(2), run: 1)] : []
            for symptom in wrong { set.notice(symptom, now: self.reading(0, time)) }
            let now = set.update(
                wrong: wrong, now: self.reading(0, time), knowsOwnState: true, isBack: { _ in true },
                rate: { .init(serving: 3, all: 3) })
            for fact in now { facts.conditions.take(fact) }
        }
        #expect(
            facts.conditions.all.map { [$0.count, $0.back] } == [[2, .milliseconds(600)], [1, .milliseconds(100)]])
    }

    /// Whatever was committed can be assessed, printed and read back.
    @Test(arguments: 0..<30) func anyBytesHaveAnOutcome(seed: UInt64) throws {
        var (random, call) = (Random(seed: seed), Call(index: 1, time: self.reading(100).wall))
        for round: UInt64 in 1...30 {
            let closures = self.catalog.ledger.assess(present: [NodeID(1)]).map(\.closure)
            var bytes = (round % 5 == 0 ? .closeIncidents(closures) : self.outage(from: round, seconds: 2)).encoded()
            let at = 1 + Int(random.below(UInt64(bytes.count - 1)))
            bytes.replaceSubrange(
                at...at, with: random.chance(1, in: 2) ? LedgerCoder.encode(UInt64.max) : [UInt8(random.below(90))])
            _ = bytes.withUnsafeBytes { self.catalog.apply($0, &call) }
        }
        #expect(JSONCheck.isValid(String(decoding: self.catalog.json(of: self.catalog.incidents()), as: UTF8.self)))
        let copy = CatalogMachine(hashKey: Self.key)
        try self.catalog.snapshot().withUnsafeBytes { try copy.restore($0) }
        #expect(copy.ledger == self.catalog.ledger && copy.ledger.facts.count > 0)
    }
}
