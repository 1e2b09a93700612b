import PostgresFailover
import Replication
import Testing

/// The schedules of decision 0053. A was the primary of term 2, which began at 10, and term 3 has just begun.
@Suite struct DamageTests {
    let a = 1
    let b = 2
    let c = 3
    let all = Surroundings(available: [1, 2, 3], eligible: [1, 2, 3])
    var record = FailoverRecord()
    var supervisors = Dictionary(uniqueKeysWithValues: (1...3).map { ($0, Supervisor(node: $0)) })
    var now = Instant(nanoseconds: 0)

    init() {
        self.record.knowsSickness = true
        self.record.apply(
            .create(specification: Specification(version: 15, copies: 3), holders: [a, b, c], founder: a))
        self.record.apply(.fenced(term: 2, node: a, end: WALPosition(timeline: 1, lsn: 10), awaited: []))
        self.record.apply(.promoted(term: 2, ancestors: [WALPosition(timeline: 1, lsn: 10)]))
        self.record.apply(.count(epoch: 0, quorum: CommitQuorum(members: [a, b, c], size: 2)))
        for node in [a, b, c] {
            self.report(node) {
                $0.term = 2
                $0.bytes = 1
            }
        }
    }

    mutating func report(_ node: Int, _ change: (inout CopyReport) -> Void) {
        var report = self.record.nodes[node] ?? CopyReport()
        change(&report)
        self.record.apply(.report(node: node, report: report))
    }

    mutating func depose() { self.record.apply(.depose(term: self.record.term)) }

    @discardableResult
    mutating func step(_ node: Int, at lsn: LSN, isContinuous: Bool = false, up: [Int] = [1, 2, 3]) -> SupervisorStep {
        let copy = CopyState.fenced(end: WALPosition(timeline: 2, lsn: lsn), isContinuous: isContinuous)
        let step = self.supervisors[node]!.next(self.record, copy, in: Surroundings(available: up), now: self.now)
        if case .propose(let command) = step { self.record.apply(command) }
        return step
    }

    /// Stops early once a primary is appointed.
    mutating func pass(seconds: Int, _ eachSecond: (inout Self) -> Void) {
        for _ in 0..<seconds where self.record.phase == .fencing {
            self.now = self.now + .seconds(1)
            eachSecond(&self)
        }
    }

    mutating func serve(fork: LSN) {
        self.record.apply(.promoted(term: 3, ancestors: [WALPosition(timeline: 2, lsn: fork)]))
        self.record.apply(.count(epoch: self.record.epoch, quorum: self.record.quorum))
    }

    @Test mutating func rule9TheChoiceWaitsForACopyThatStillReplays() {
        self.depose()
        self.pass(seconds: 100) {
            $0.report(2) { $0.replaySteps = ($0.replaySteps ?? 0) + 1 }
            $0.step(1, at: 20)
            $0.step(3, at: 40)
        }
        #expect(self.record.phase == .fencing)
        self.step(b, at: 50)
        #expect(self.record.primary == b)
        self.serve(fork: 50)
        let steps = [self.step(a, at: 20), self.step(c, at: 40)]
        #expect(steps == [.clone, .follow(from: WALPosition(timeline: 2, lsn: 40))])
    }

    @Test mutating func rule9ACopyWithoutProgressIsGivenUp() {
        self.depose()
        self.pass(seconds: 14) { $0.step(1, at: 20) }
        #expect(self.record.phase == .fencing)
        self.pass(seconds: 3) { $0.step(1, at: 20) }
        #expect(self.record.phase == .promoting)
    }

    @Test mutating func rule9StandbysThatRanThroughoutNeedNobodyElse() {
        self.depose()
        self.step(b, at: 50, isContinuous: true)
        self.step(c, at: 40, isContinuous: true)
        #expect(self.record.phase == .promoting)
        self.serve(fork: 50)
        #expect(!self.record.mayHaveAcknowledged(surplusOf: 2, at: a))
    }

    @Test mutating func aCopyOutsideTheQuorumMayHaveTheMostAndThenStays() {
        self.record.apply(.count(epoch: self.record.epoch, quorum: CommitQuorum(members: [a, b], size: 2)))
        self.depose()
        for (node, lsn) in [(a, 20), (b, 30), (c, 40)] as [(Int, LSN)] { self.step(node, at: lsn) }
        #expect(self.record.primary == c)
        self.record.apply(.place(epoch: self.record.epoch, holders: [a, b]))
        #expect(self.record.keeps(c))
    }

    @Test mutating func aCopyIsNotPromotedOnTheWordOfItsEarlierRun() {
        self.depose()
        self.step(c, at: 40, isContinuous: true)
        self.step(b, at: 20)
        self.record.apply(
            .fenced(
                term: 3, node: b, end: WALPosition(timeline: 2, lsn: 50), awaited: [],
                testimony: Testimony(isContinuous: true)))
        #expect(self.record.primary == b)
        let step = self.step(b, at: 20)
        #expect(step == .propose(.depose(term: 3)))
    }

    @Test mutating func rule10AKnownCommitIsAwaitedAndItsLossRecorded() {
        self.report(a) { $0.acknowledged = WALPosition(timeline: 2, lsn: 50) }
        self.depose()
        self.pass(seconds: 1000) {
            $0.step(1, at: 20, up: [1, 3])
            $0.step(3, at: 40, up: [1, 3])
        }
        #expect(self.record.awaitedForCommits == [b])
        self.step(b, at: 30)
        #expect(self.record.primary == c)
        #expect(self.record.losses.map(\.bytes) == [10])
    }

    @Test(arguments: [0, 3])
    mutating func rule10SurplusAfterADoubtfulChoiceIsALossIfItHasCommits(commits: Int) {
        self.depose()
        self.pass(seconds: 10) {
            $0.step(1, at: 20, up: [1, 3])
            $0.step(3, at: 40, up: [1, 3])
        }
        self.serve(fork: 40)
        let surplus = self.record.surplus(of: [WALPosition(timeline: 2, lsn: 50)])
        #expect(surplus.map { [$0.start, $0.end] } == [[40, 50]])
        self.record.apply(.lost(term: 2, bytes: 10, surplus: Surplus(node: b, commits: commits)))
        #expect(self.record.losses.map(\.lostBytes) == (commits > 0 ? [10] : []))
    }

    /// A replies up to 90 without its standbys, and then within a record.
    mutating func runAheadAndFail() {
        var quorum = self.record.quorum
        quorum.lag = 1 << 20
        self.record.apply(.count(epoch: self.record.epoch, quorum: quorum))
        var primacy = Primacy(self.record, fork: 10)
        _ = primacy.next(self.record, in: self.all, now: self.now)
        primacy.standby(b, flushed: 40, replayed: 40)
        for lsn in [90, WALReader.pageBytes] { _ = primacy.release(lsn) }
        self.report(a) { $0.exposed = primacy.exposed }
        self.depose()
    }

    @Test(arguments: [40, 60, 90] as [LSN])
    mutating func aPrimaryCountsItsLossOnlyIfItCanReadAllThatItExposed(end: LSN) {
        self.runAheadAndFail()
        for node in [b, c] { self.step(node, at: 40, isContinuous: true, up: [2, 3]) }
        self.serve(fork: 40)
        self.record.apply(.lost(term: 2, bytes: end - 40, surplus: Surplus(node: a, commits: 0)))
        let step = self.step(a, at: end)
        let lost: LSN = end < 90 ? 50 : 0
        #expect((step == .clone) == (lost > 0))
        #expect(self.record.losses.last?.lostBytes == lost)
    }

    @Test mutating func aPrimaryThatSucceedsItselfWithLessThanItExposedHasLostThat() {
        self.runAheadAndFail()
        for (node, lsn) in [(a, 60), (b, 40), (c, 40)] as [(Int, LSN)] { self.step(node, at: lsn) }
        self.serve(fork: 60)
        #expect(self.record.losses.last?.lostBytes == 30)
    }

    @Test mutating func rule11ACopyIsDeletedForRoomOnlyOutsideTheQuorum() {
        var needs = Supervisor.Needs()
        needs.roomForClone = .instead
        func step(_ record: FailoverRecord) -> SupervisorStep {
            var supervisor = Supervisor(node: 3)
            return supervisor.next(record, .stalled(term: 2), needs: needs, in: self.all, now: self.now)
        }
        #expect(step(self.record) == .withdraw)
        var primacy = Primacy(self.record, fork: 10)
        _ = primacy.next(self.record, in: self.all, now: self.now)
        primacy.standby(b, flushed: 20, replayed: 20)
        primacy.standby(c, flushed: 50, replayed: 50)
        _ = primacy.release(50)
        self.report(c) { $0.isWithdrawn = true }
        #expect(step(self.record) == .withdraw)
        #expect(primacy.next(self.record, in: self.all, now: self.now) == nil, "B lacks a commit that C has")
        primacy.standby(b, flushed: 50, replayed: 50)
        if let command = primacy.next(self.record, in: self.all, now: self.now) { self.record.apply(command) }
        #expect(self.record.quorum == CommitQuorum(members: [a, b], size: 2))
        #expect(step(self.record) == .delete)
    }

    @Test(arguments: [Condition(room: .scarce), Condition(isHung: true)], [false, true])
    mutating func aSickPrimaryGivesWayOnlyToAStandbyWithoutThatFault(fault: Condition, isShared: Bool) {
        for node in isShared ? [a, b, c] : [a] { self.record.apply(.diagnose(node: node, condition: fault)) }
        var triage = Triage(node: a)
        for second in 0...10 {
            triage.observe(
                probes: fault.isHung ? 0 : second, room: fault.room, now: self.now + .seconds(UInt64(second)))
        }
        let cure: FailoverCommand = fault.isHung ? .depose(term: 2) : .handOver(term: 2, successor: b)
        #expect(triage.next(self.record, in: self.all, mayDiagnose: true) == (isShared ? nil : cure))
    }

    @Test func onlyAStandbyThatNoCommitNeedsIsAStraggler() {
        var primacy = Primacy(self.record, fork: 10)
        primacy.standby(b, flushed: 20, replayed: 20)
        #expect(primacy.stragglers(beyond: 100) == [])
        primacy.standby(c, flushed: 120, replayed: 20)
        #expect(primacy.stragglers(beyond: 100) == [])
        primacy.standby(c, flushed: 121, replayed: 20)
        #expect(primacy.stragglers(beyond: 100) == [b])
    }

    @Test mutating func whatARecoveryGivesUpMayHaveBeenAcknowledged() {
        self.depose()
        self.step(b, at: 20, isContinuous: true)
        self.record.apply(.recover(term: 3, node: b))
        #expect(self.record.primary == b && self.record.mayHaveAcknowledged(surplusOf: 2, at: a))
    }

    @Test mutating func aRecoveryWaitsForACopyThatReplays() {
        self.depose()
        self.step(b, at: 20)
        #expect(self.record.mayHaveMore(a, than: b) && self.record.mayHaveMore(c, than: b))
        self.report(a) { $0.abstainsIn = 3 }
        self.record.apply(.diagnose(node: c, condition: Condition(isHung: true)))
        for node in 1...4 { #expect(!self.record.mayHaveMore(node, than: b)) }
        self.record.fenced[c] = WALPosition(timeline: 2, lsn: 21)
        #expect(self.record.mayHaveMore(c, than: b) && !self.record.mayHaveMore(b, than: c))
    }

    @Test func aNodeThatWasFrozenDoesNotTakeItsCopyForHung() {
        var triage = Triage(node: a)
        triage.observe(probes: 1, room: .ample, now: self.now)
        triage.observe(probes: 1, room: .ample, now: self.now + .seconds(60))
        #expect(!triage.condition.isHung)
    }

    @Test mutating func growthIsRefusedWhenTooFewStandbysHaveRoom() {
        self.record.apply(.diagnose(node: b, condition: Condition(room: .scarce)))
        #expect(!self.record.refusesGrowth(primaryRoom: .ample))
        self.record.apply(.diagnose(node: c, condition: Condition(room: .scarce)))
        #expect(self.record.refusesGrowth(primaryRoom: .ample))
    }
}
