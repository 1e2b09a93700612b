import Catalog
import Replication
import Testing

func member(_ node: UInt32, disk: UInt64 = 1) -> MemberID {
    MemberID(node: NodeID(node), incarnation: Incarnation(high: disk, low: UInt64(node)))
}

func primary(_ node: UInt32, run: Run = 1) -> GroupRecord.Primary {
    GroupRecord.Primary(member: member(node), run: run)
}

private func change(
    _ record: inout GroupRecord, _ change: GroupRecord.Change, madeOf version: UInt64? = nil
) -> Bool {
    record.apply(change, madeOf: version ?? record.version)
}

@Suite struct GroupRecordTests {
    private func record(minCopies: Int = 1) -> GroupRecord {
        var record = GroupRecord(
            strategy: .inSync, era: 2, copies: [3, 1, 2].map { member($0) }, minCopies: minCopies)
        #expect(change(&record, .appoint(primary(1), lost: []), madeOf: 1))
        return record
    }

    @Test func termsBeginWithTheEra() {
        #expect(self.record().term == Term.first(ofEra: 2))
        #expect(self.record().term.era == 2 && self.record().term.numberInEra == 1)
    }

    /// 1. A paused primary's "dismiss 2", of an earlier term, is under way.
    /// 2. 2 is appointed. Were the dismissal carried out now, the set would lack its own primary.
    @Test func aChangeMadeOfAnEarlierVersionIsVoid() {
        var record = self.record()
        let old = record.version
        #expect(change(&record, .appoint(primary(2), lost: [member(1)]), madeOf: old))
        #expect(!change(&record, .dismiss([member(2)]), madeOf: old))
        #expect(record.counting == [member(2), member(3)])
    }

    @Test func onlyWhoCountsIsAppointed() {
        var record = self.record()
        #expect(change(&record, .dismiss([member(3)])))
        #expect(!change(&record, .appoint(primary(3), lost: [])))
        #expect(change(&record, .admit(member(3))))
        #expect(change(&record, .appoint(primary(3), lost: [])))
    }

    @Test func thePrimaryStaysInItsSet() {
        var record = self.record()
        #expect(!change(&record, .dismiss([member(1)])))
        #expect(change(&record, .appoint(primary(2), lost: [member(2), member(3)])))
        #expect(record.counting == [member(1), member(2)])
    }

    @Test func fewerThanTheLeastNumberNeverCount() {
        var record = self.record(minCopies: 2)
        #expect(change(&record, .dismiss([member(2), member(3)])))
        #expect(record.counting == [member(1), member(3)])
        #expect(!change(&record, .dismiss([member(3)])))
    }

    @Test func anEarlierRunIsNoPrimary() {
        let record = self.record()
        #expect(record.appointment(for: primary(1)).primary == member(1))
        #expect(record.appointment(for: primary(1, run: 2)).primary == nil)
        #expect(record.appointment(for: primary(2)).primary == member(1))
    }

    /// What only the lost disk had acknowledged may be on the others alone: it keeps its place until enough count.
    @Test func aNewDiskKeepsACopyAndDoesNotCount() {
        var record = self.record()
        #expect(change(&record, .replace(member(2), by: member(2, disk: 9))))
        #expect(record.counting == [member(1), member(3)])
        #expect(record.copies == [member(1), member(2, disk: 9), member(3)])

        var tight = self.record(minCopies: 3)
        #expect(change(&tight, .replace(member(2), by: member(2, disk: 9))))
        #expect(tight.counting.contains(member(2)) && tight.copies.count == 4)
        #expect(change(&tight, .admit(member(2, disk: 9))))
        #expect(change(&tight, .dismiss([member(2)])))
        #expect(tight.copies == [member(1), member(2, disk: 9), member(3)])
    }

    /// Who is away may have more of the log than the others, or less: then the strategy stays.
    @Test func theStrategyChangesWhereAllCopiesCount() {
        var record = self.record()
        let end = GroupRecord.LogEnd(index: 7, term: record.term)
        let all = Membership(voters: record.copies)
        #expect(!change(&record, .convert(.inSync, primary(1), end, all)), "it has it")
        #expect(!change(&record, .convert(.primaryBackup, primary(1, run: 2), end, all)), "of another run")
        #expect(change(&record, .dismiss([member(3)])))
        #expect(!change(&record, .convert(.primaryBackup, primary(1), end, all)), "a copy is away")
        #expect(change(&record, .admit(member(3))))
        #expect(change(&record, .convert(.primaryBackup, primary(1), end, all)))
        #expect(
            record.term == Term.first(ofEra: 3) && record.strategy == .primaryBackup && record.primary == primary(1))
        #expect(change(&record, .convert(.inSync, primary(1), .init(index: 20, term: record.term), all)))
        #expect(change(&record, .appoint(primary(2), lost: [])))
        // Of entries after 7 of the first era nothing is left; of the last all, whoever led.
        #expect(!record.history.has(8, of: Term.first(ofEra: 2)) || record.history.beginnings.count == 2)
        #expect(record.history.has(30, of: record.term))
        #expect(!record.history.has(21, of: Term.first(ofEra: 3)))
    }

    @Test func aPersonHasAnOlderCopyGoOn() {
        let machine = CatalogMachine(
            hashKey: HashKey(low: 1, high: 2), strategy: .inSync, founders: [member(1), member(2), member(3)])
        func recover(_ from: GroupRecord.Primary, madeOf version: UInt64) -> CatalogRefusal? {
            let recovery = Recovery(
                group: .default, madeOf: version, primary: from, end: .init(index: 7, term: 1), lost: [member(1)])
            var call = Call()
            _ = CatalogCommand.recover(recovery).encoded().withUnsafeBytes { machine.apply($0, &call) }
            return CatalogCommand.refusal(in: call.reply)
        }
        #expect(recover(primary(2), madeOf: 9) != nil && machine.retired.isEmpty, "made of another version")
        #expect(recover(primary(2), madeOf: 1) == nil)
        let record = machine.records[.default]
        #expect(record?.counting == [member(2)] && record?.primary == primary(2) && machine.retired == [member(1)])
        #expect(record?.term == Term.first(ofEra: 2))
    }

    /// Who counts and who leads its log says, until the catalog does.
    @Test func aGroupThatVotesGoesOverAndBack() {
        var record = GroupRecord(strategy: .consensus, era: 0, copies: [], minCopies: 0)
        let end = GroupRecord.LogEnd(index: 7, term: 3)
        let members = Membership(voters: [member(1), member(2), member(3)], learners: [member(4)])
        let late = record.version
        #expect(change(&record, .unseal))
        let isLateOneDone = record.apply(.convert(.inSync, primary(2), end, members), madeOf: late)
        #expect(!isLateOneDone, "answered already")
        #expect(change(&record, .convert(.inSync, primary(2), end, members)))
        #expect(record.primary == primary(2) && record.term == Term.first(ofEra: 1) && record.minCopies == 2)
        #expect(record.counting == members.voters && record.copies.contains(member(4)))
        #expect(!change(&record, .unseal))
        #expect(!change(&record, .convert(.consensus, primary(2), end, members)), "a copy does not count")
        #expect(change(&record, .admit(member(4))))
        #expect(change(&record, .convert(.consensus, primary(2), end, members)))
        #expect(record.term == Term.first(ofEra: 2) && record.history.has(30, of: record.term + 5))
    }

    @Test func changesAndRecordsAreReadBack() {
        let changes: [GroupRecords.Change] = [
            .init(.default, madeOf: 7, .vacate),
            .init(.default, madeOf: 8, .appoint(primary(1, run: 5), lost: [member(2), member(3)])),
            .init(GroupID(space: 9, shard: 0), madeOf: 1, .admit(member(2))),
            .init(.default, madeOf: 9, .dismiss([member(2)])),
            .init(.default, madeOf: 10, .replace(member(2), by: member(2, disk: 4))),
            .init(
                .default, madeOf: 11,
                .convert(
                    .primaryBackup, primary(3, run: 4), .init(index: 9, term: 8),
                    Membership(voters: [member(1), member(3)], learners: [member(2)]))),
            .init(.default, madeOf: 12, .unseal),
        ]
        let bytes = GroupRecords.encode(changes)
        bytes.withUnsafeBytes { #expect(GroupRecords.decode($0) == changes) }
        // Cut short anywhere they are none, and no reason to stop.
        for length in 0..<bytes.count {
            bytes.prefix(length).withUnsafeBytes { #expect(GroupRecords.decode($0) == nil) }
        }
    }
}

@Suite struct GroupRecordsInTheCatalogTests {
    private static func key() -> HashKey { HashKey(low: 1, high: 2) }

    private func apply(_ command: CatalogCommand, to machine: CatalogMachine) {
        var call = Call()
        _ = command.encoded().withUnsafeBytes { machine.apply($0, &call) }
    }

    @Test(arguments: [(8, 3), (9, 2)] as [(UInt16, Int)])
    func minCopiesFollowsTheNodesFromVersion9(version: UInt16, expected: Int) {
        let machine = CatalogMachine(hashKey: Self.key(), strategy: .inSync, founders: (1...5).map { member($0) })
        self.apply(.raise(to: version), to: machine)
        self.apply(.changeGroups([.init(.default, madeOf: 1, .release(member(5)))]), to: machine)
        self.apply(.changeGroups([.init(.default, madeOf: 2, .exclude(member(5)))]), to: machine)
        #expect(machine.records[.default]?.minCopies == expected)
    }

    @Test func aSpaceThatDoesNotVoteHasARecordWhichSurvivesASnapshot() throws {
        let machine = CatalogMachine(hashKey: Self.key())
        var wish = SpaceTable.Wish(name: "carts", kind: .cache, members: [member(1), member(2), member(3)])
        wish.strategy = .inSync
        self.apply(.create(wish), to: machine)
        let group = try #require(machine.spaces["carts"]?.group.id)
        #expect(machine.records[group]?.counting == wish.members && machine.records[group]?.minCopies == 2)
        self.apply(.changeGroups([.init(group, madeOf: 1, .appoint(primary(2), lost: [member(1)]))]), to: machine)
        #expect(machine.records[group]?.primary == primary(2))

        let other = CatalogMachine(hashKey: Self.key())
        try machine.snapshot().withUnsafeBytes { try other.restore($0) }
        #expect(other.records[group] == machine.records[group] && other.digest == machine.digest)

        self.apply(.drop(name: "carts"), to: machine)
        #expect(machine.records[group] == nil)
    }
}
