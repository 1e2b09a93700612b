import Catalog
import Replication
import Testing

extension AppointedCluster {
    /// Nobody leads, all who can say how far their logs go, and the one with the most is appointed.
    @discardableResult
    func succeed(askedBy number: UInt32, lost: UInt32...) -> MemberID? {
        self.change(.vacate)
        for member in self.cluster.members where member.isAlive { self.tell(member.id.node.rawValue) }
        self.cluster.settle()
        let standings = self.cluster[number].replica.standings(in: self.record.term)
        // Of equals the one with the lowest number.
        func rank(_ standing: Standing) -> (Term, LogIndex, Int) {
            (standing.log.lastTerm, standing.log.lastIndex, -Int(standing.member.node.rawValue))
        }
        guard let best = standings.max(by: { rank($0) < rank($1) }) else { return nil }
        let end = GroupRecord.LogEnd(index: best.log.lastIndex, term: best.log.lastTerm)
        self.change(.succeed(self.primary(best.member.node.rawValue), end, lost: lost.map(member), isBlind: false))
        for member in self.cluster.members where member.isAlive { self.tell(member.id.node.rawValue) }
        self.cluster.settle()
        self.confirmAll(best.member.node.rawValue)
        return best.member
    }

    /// One question at a time, for all that came before it.
    func confirmAll(_ number: UInt32) { for _ in 0..<3 { self.confirm(number) } }

    func agreed(_ number: UInt32) -> LogIndex { self.cluster[number].replica.agreedIndex }
    func last(_ number: UInt32) -> LogIndex { self.cluster[number].replica.lastIndex }

    /// Writes that reach nobody else.
    func writeAlone(_ number: UInt32, _ count: Int) {
        self.cluster.cuts = [(1, 2), (1, 3), (2, 3)]
        for value in 0..<count { self.cluster.propose(number, UInt8(value)) }
        self.cluster.settle()
        self.confirmAll(number)
    }
}

@Suite struct PrimaryBackupTests {
    private func started() -> AppointedCluster {
        let group = AppointedCluster(.primaryBackup)
        #expect(group.succeed(askedBy: 2) == member(1))
        #expect(group.cluster.leaders == [1])
        return group
    }

    @Test func aTermBeginsWhenAllThatCountHaveWhatItBeganWith() {
        let group = AppointedCluster(.primaryBackup)
        group.cluster.sickDisks = [3]
        group.succeed(askedBy: 2)
        #expect(group.cluster.leaders == [1])
        #expect(group.commit(of: 1) == 0)
        group.cluster.sickDisks = []
        group.cluster.settle()
        #expect(group.commit(of: 1) == 1)
    }

    @Test func thePrimaryAloneCommitsAndAllAgree() {
        let group = self.started()
        let before = group.commit(of: 1)
        group.writeAlone(1, 3)
        #expect(group.commit(of: 1) == before + 3)
        #expect(group.agreed(1) == before)
        group.cluster.cuts = []
        group.cluster.reconnect(1, 2)
        group.cluster.reconnect(1, 3)
        group.cluster.run(.milliseconds(10))
        #expect(group.agreed(1) == before + 3)
        #expect(group.agreed(2) == before + 3)
    }

    @Test func whatNobodyWaitsForRestsWithThePrimaryForAMoment() {
        let group = self.started()
        let before = group.last(1)
        group.cluster.propose(1, 1)
        group.cluster.settle()
        group.confirmAll(1)
        #expect(group.commit(of: 1) == before + 1)
        #expect(group.last(2) == before)
        let goes = group.cluster.input(1) { replica, _, _ in replica.hasten(member(2).node, through: before + 1) }
        #expect(goes)
        group.cluster.settle()
        #expect(group.last(2) == before + 1)
        #expect(group.last(3) == before)
        group.cluster.run(.milliseconds(10))
        #expect(group.last(3) == before + 1)
        #expect(group.agreed(3) == before + 1)
    }

    @Test func whatRestsIsASmallPartOfWhatMayBeLost() {
        let group = self.started()
        group.cluster[1].replica.maxLag = MaxLag(writes: 8, bytes: 1 << 20, time: .seconds(10))
        let before = group.last(1)
        for value in 0..<3 {
            group.cluster.input(1) {
                _ = $0.propose(
                    .commands, payload: payload(UInt8(value)), writes: 1, wall: WallTime(nanoseconds: 1), now: $1,
                    into: &$2)
            }
        }
        group.cluster.settle()
        #expect(group.last(2) == before + 3)
    }

    @Test func nothingIsAcknowledgedBeyondWhatMayBeLost() {
        let group = self.started()
        group.cluster[1].replica.maxLag = MaxLag(writes: 2, bytes: 1 << 20, time: .seconds(10))
        let before = group.commit(of: 1)
        group.cluster.cuts = [(1, 2)]
        for value in 0..<5 {
            group.cluster.input(1) {
                _ = $0.propose(
                    .commands, payload: payload(UInt8(value)), writes: 1, wall: WallTime(nanoseconds: 1), now: $1,
                    into: &$2)
            }
        }
        group.cluster.settle()
        group.confirmAll(1)
        #expect(group.commit(of: 1) == before + 2)
        let isSlow = group.cluster[1].replica.standsStill(
            member(2), for: .milliseconds(1), now: group.cluster.now + 2_000_000)
        #expect(isSlow)
        group.change(.dismiss([member(2)]))
        group.tell(1)
        #expect(group.commit(of: 1) == before + 5)
    }

    /// 1. 1 has three writes that nobody else has, and dies.
    /// 2. 2 leads, and writes.
    /// 3. 1 is back: what it alone has goes only when it is kept elsewhere.
    @Test func whatTheNextLeaderLacksIsKeptBeforeItIsCut() {
        let group = self.started()
        let agreed = group.commit(of: 1)
        group.writeAlone(1, 3)
        group.cluster.crash(1)
        group.cluster.cuts = []
        group.cluster.reconnect(2, 3)
        let next = group.succeed(askedBy: 2, lost: 1)!.node.rawValue
        #expect(next != 1)
        group.cluster.propose(next, 9)
        group.cluster.settle()
        group.confirmAll(next)

        group.cluster.restart(1)
        group.tell(1)
        group.cluster.settle()
        #expect(group.last(1) == agreed + 3)
        #expect(group.cluster[1].tails == [agreed])
        // Nothing is acknowledged meanwhile.
        let match = group.cluster[next].replica.matchIndex(of: member(1))
        #expect(match == 0)
        #expect(group.cluster.input(1) { $0.part(after: agreed, now: $1, into: &$2) })
        group.cluster.settle()
        group.cluster.run(.seconds(3))
        #expect(group.cluster[1].disk.entries.map(\.hash) == group.cluster[next].disk.entries.map(\.hash))
    }

    /// 1 stood still for a moment, and is there when it is asked: it has the most, and leads on.
    @Test func anOldPrimaryIsAsGoodAsItsLog() {
        let group = self.started()
        group.writeAlone(1, 3)
        let last = group.last(1)
        group.cluster.cuts = []
        for (a, b) in [(1, 2), (1, 3), (2, 3)] as [(UInt32, UInt32)] { group.cluster.reconnect(a, b) }
        #expect(group.succeed(askedBy: 3) == member(1))
        #expect(group.last(2) == last + 1)
    }

    @Test func nobodyStandsWithATermThatTheHistoryDropped() {
        let group = self.started()
        let end = GroupRecord.LogEnd(index: group.last(2), term: group.record.term)
        group.cluster.cuts = [(1, 2), (1, 3), (2, 3)]
        #expect(group.succeed(askedBy: 1) == member(1))
        group.writeAlone(1, 3)
        group.change(.vacate)
        group.change(.succeed(group.primary(2), end, lost: [], isBlind: true))
        group.change(.vacate)
        group.tell(1)
        group.cluster.run(.milliseconds(300))
        let before = group.cluster[1].replica.standings(in: group.record.term)
        #expect(before.isEmpty)
        #expect(group.cluster.input(1) { $0.part(after: end.index, now: $1, into: &$2) })
        group.cluster.run(.milliseconds(300))
        let after = group.cluster[1].replica.standings(in: group.record.term)
        #expect(after.map(\.log.lastIndex) == [end.index])
    }

    /// 1 has more entries of an earlier term than 2 has of a later one.
    @Test func theGreaterTermWinsWhateverTheLength() {
        let group = self.started()
        group.writeAlone(1, 5)
        group.cluster.crash(1)
        group.cluster.cuts = []
        group.cluster.reconnect(2, 3)
        let next = group.succeed(askedBy: 2)!
        group.cluster.restart(1)
        group.change(.vacate)
        group.tell(1, 2, 3)
        group.cluster.settle()
        group.cluster.run(.milliseconds(300))
        let standings = group.cluster[2].replica.standings(in: group.record.term)
        #expect(standings.count == 3)
        let best = standings.max { ($0.log.lastTerm, $0.log.lastIndex) < ($1.log.lastTerm, $1.log.lastIndex) }
        #expect(best?.log.lastTerm == group.cluster[next.node.rawValue].replica.lastTerm)
    }
}

@Suite struct TermHistoryTests {
    @Test func aLogKnowsWhatIsItsOwn() {
        var history = TermHistory()
        history.begin(10, after: 0, of: 0)
        history.begin(12, after: 6, of: 10)
        #expect(history.has(6, of: 10) && !history.has(7, of: 10) && history.has(7, of: 12))
        // 12 came to nothing: whoever leads 14 has more of 10.
        history.begin(14, after: 9, of: 10)
        #expect(history.has(9, of: 10) && !history.has(7, of: 12) && history.has(10, of: 14))
        #expect(history.beginnings.map(\.term) == [10, 14])
    }
}
