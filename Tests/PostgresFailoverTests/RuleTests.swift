import FoundationEssentials
import PostgresFailover
import Replication
import Testing

/// The schedules of decision 0045. A is the primary of term 2, which began at 10.
@Suite struct RuleTests {
    let a = 1
    let b = 2
    let c = 3
    let d = 4
    let all = Surroundings(available: [1, 2, 3, 4], eligible: [1, 2, 3, 4])
    let now = Instant(nanoseconds: 0)
    var record = FailoverRecord()

    init() {
        self.record.apply(
            .create(specification: Specification(version: 15, copies: 3), holders: [a, b, c], founder: a))
        self.fence(a, at: 1, 10)
        self.record.apply(.promoted(term: 2, ancestors: [WALPosition(timeline: 1, lsn: 10)]))
        self.record.apply(.count(epoch: 0, quorum: CommitQuorum(members: [a, b, c], size: 2)))
    }

    mutating func depose() { self.record.apply(.depose(term: self.record.term)) }

    mutating func fence(_ node: Int, at timeline: Int, _ lsn: LSN) {
        let end = WALPosition(timeline: timeline, lsn: lsn)
        self.record.apply(.fenced(term: self.record.term, node: node, end: end, awaited: []))
    }

    mutating func failOverToB() {
        self.depose()
        self.fence(c, at: 2, 20)
        self.fence(b, at: 2, 30)
        self.record.apply(.promoted(term: 3, ancestors: [WALPosition(timeline: 2, lsn: 30)]))
    }

    func step(of node: Int, _ copy: CopyState) -> SupervisorStep {
        var supervisor = Supervisor(node: node)
        return supervisor.next(self.record, copy, in: self.all, now: self.now)
    }

    /// With B's WAL ending there, and C's at 30.
    func appointed(version: UInt16, endOfB: LSN = 30) throws -> Int {
        let machine = FailoverMachine()
        try JSONEncoder().encode(self.record).withUnsafeBytes { try machine.restore($0, isLast: true) }
        for (node, lsn) in [(b, endOfB), (c, 30)] {
            var call = Call()
            call.version = version
            let command = FailoverCommand.fenced(
                term: 3, node: node, end: WALPosition(timeline: 2, lsn: lsn), awaited: [])
            _ = FailoverMachine.encode(command).withUnsafeBytes { machine.apply($0, &call) }
        }
        return machine.record.primary
    }

    @Test(arguments: [true, false]) mutating func slotsAndThenReplayDecideAmongEqualCopies(hasSlot: Bool) throws {
        var primacy = Primacy(self.record, fork: 10)
        primacy.standby(b, flushed: 30, replayed: hasSlot ? 30 : 15)
        primacy.standby(c, flushed: 30, replayed: 20)
        self.record.nodes[a, default: CopyReport()].lags = primacy.lags(behind: 30)
        self.record.nodes[c, default: CopyReport()].slots = hasSlot ? ["feed"] : nil
        self.depose()
        #expect(try self.appointed(version: 9) == c)
        #expect(try self.appointed(version: 9, endOfB: 31) == b)
        #expect(try self.appointed(version: 8) == b)
    }

    @Test(arguments: [29, 30, 31] as [LSN])
    mutating func aReplayingStandbyTestifiesOnlyIfTheSuccessorHasAllThatItAcknowledged(lsn: LSN) {
        self.record.apply(.handOver(term: 2, successor: c))
        self.depose()
        self.fence(c, at: 2, 30)
        var supervisor = Supervisor(node: b)
        let step = supervisor.next(
            self.record, .replaying, acknowledged: WALPosition(timeline: 2, lsn: lsn), in: self.all, now: self.now)
        if case .propose(let command) = step { self.record.apply(command) }
        #expect(lsn > 30 ? step == .wait : self.record.primary == c)
    }

    @Test mutating func theSuccessorWithThePrimarysSlotsComesFirst() {
        var report = CopyReport()
        report.term = 2
        report.slots = ["feed"]
        self.record.nodes = [a: report, b: report, c: report]
        #expect(self.record.successors(in: self.all) == [b, c])
        self.record.nodes[b]?.slots = nil
        #expect(self.record.successors(in: self.all) == [c, b])
    }

    @Test func onlyCrashesWithoutProgressLeadToAClone() {
        var loop = CrashLoop()
        let answers = ([1, 2, 3, 4, 4, 4, 4, 4] as [LSN]).map { lsn in
            defer { loop.failedWhileFollowing() }
            return loop.mayFollow(from: WALPosition(timeline: 2, lsn: lsn))
        }
        #expect(answers == [true, true, true, true, true, true, false, true])
    }

    @Test func aStandbyMovesToAnotherZoneOnlyWithRoomAndAllCopiesUp() {
        var view = self.all
        view.zones = [a: "x", b: "x", c: "y", d: "z"].mapValues { Zone($0)! }
        func placement(_ record: FailoverRecord) -> [Int] { record.placement(of: self.record.specification!, in: view) }

        var record = self.record
        var report = CopyReport()
        report.versions = [15]
        record.apply(.report(node: d, report: report))
        #expect(placement(record) == [a, b, c])
        view.room[d] = 1 << 30
        #expect(placement(record) == [a, c, d])
        view.available = [a, b, d]
        #expect(placement(record) == [a, b, c])
    }

    func fenced(_ timeline: Int, _ lsn: LSN) -> CopyState {
        .fenced(end: WALPosition(timeline: timeline, lsn: lsn), isContinuous: true)
    }

    func releases(_ primacy: inout Primacy, _ lsn: LSN) -> Bool { primacy.release(lsn) }

    @Test mutating func rule1NobodyIsPromotedWhileAStandbyStillFollows() {
        self.depose()
        self.fence(b, at: 2, 20)
        #expect(self.record.phase == .fencing)
        #expect(self.step(of: c, .following(term: 2)) == .fence)
        #expect(self.step(of: c, .replaying) == .wait)
        self.fence(c, at: 2, 20)
        #expect(self.record.phase == .promoting)
    }

    @Test mutating func rule2TheGreatestTimelineAndThenLSNWins() {
        self.failOverToB()
        #expect(self.record.primary == b)
        self.depose()
        self.fence(a, at: 2, 90)
        self.fence(c, at: 3, 40)
        #expect(self.record.primary == c)
    }

    @Test mutating func rule3ATimelineThatNobodySawIsNotGivenOutAgain() {
        self.failOverToB()
        self.depose()
        self.fence(a, at: 2, 30)
        self.fence(c, at: 2, 20)
        #expect(self.record.term == 4)
        self.record.apply(.promoted(term: 4, ancestors: [WALPosition(timeline: 2, lsn: 30)]))
        #expect(self.step(of: b, self.fenced(3, 31)) == .clone)
    }

    @Test mutating func rule4ARestartNeedsANewTermAndTheTermAQuorum() {
        #expect(self.step(of: a, .stopped) == .propose(.depose(term: 2)))
        self.failOverToB()
        var primacy = Primacy(self.record, fork: 30)
        primacy.standby(c, flushed: 31, replayed: 30)
        #expect(primacy.next(self.record, in: self.all, now: self.now) == nil)
        #expect(!self.releases(&primacy, 30))
        primacy.standby(c, flushed: 31, replayed: 31)
        #expect(primacy.next(self.record, in: self.all, now: self.now) == .count(epoch: 2, quorum: self.record.quorum))
    }

    @Test func rule5AReplyWaitsForAMember() {
        var primacy = Primacy(self.record, fork: 10)
        _ = primacy.next(self.record, in: self.all, now: self.now)
        primacy.standby(b, flushed: 19, replayed: 19)
        primacy.standby(d, flushed: 20, replayed: 20)
        #expect(!self.releases(&primacy, 20))
        primacy.standby(b, flushed: 20, replayed: 19)
        #expect(self.releases(&primacy, 20))
    }

    @Test mutating func theArchiveAllowsTheQuorumNoLag() {
        var quorum = self.record.quorum
        quorum.lag = 8
        self.record.apply(.count(epoch: self.record.epoch, quorum: quorum))
        var primacy = Primacy(self.record, fork: 10)
        _ = primacy.next(self.record, in: self.all, now: self.now)
        primacy.standby(b, flushed: 19, replayed: 19)
        primacy.standby(d, flushed: 20, replayed: 20)
        #expect(self.releases(&primacy, 20))
        let allowed = [20, 19].map { primacy.mayArchive($0) }
        #expect(allowed == [false, true])
    }

    @Test mutating func rule7AQuorumIsRecordedOnlyWhenItHasAllCommits() {
        var primacy = Primacy(self.record, fork: 10)
        _ = primacy.next(self.record, in: self.all, now: self.now)
        primacy.standby(b, flushed: 50, replayed: 50)
        #expect(self.releases(&primacy, 50))
        self.record.specification?.copies = 4
        self.record.apply(.place(epoch: 1, holders: [a, b, c, d]))
        for node in [c, d] { primacy.standby(node, flushed: 20, replayed: 20) }
        #expect(primacy.next(self.record, in: self.all, now: self.now) == nil)
        primacy.standby(d, flushed: 50, replayed: 50)
        let quorum = CommitQuorum(members: [a, b, c, d], size: 3)
        #expect(primacy.next(self.record, in: self.all, now: self.now) == .count(epoch: 2, quorum: quorum))
        primacy.standby(b, flushed: 60, replayed: 60)
        #expect(!self.releases(&primacy, 60), "the record may have the new quorum already")
    }

    @Test mutating func rule8TheLastPrimarySufficesOnlyUntilItHasASuccessor() {
        var alone = self
        alone.depose()
        alone.fence(a, at: 2, 90)
        #expect(alone.record.phase == .promoting)

        self.failOverToB()
        #expect(self.step(of: a, self.fenced(2, 90)) == .rewind(from: WALPosition(timeline: 2, lsn: 90)))
        self.depose()
        #expect(self.step(of: a, .missing) == .wait)
        self.fence(a, at: 2, 90)
        #expect(self.record.phase == .fencing)
    }
}
