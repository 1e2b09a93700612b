import Catalog
import Replication
import Testing

/// What the catalog knows of writes that a change of primary cut off.
@Suite struct TailLedgerTests {
    private static let key = HashKey(low: 1, high: 2)

    @discardableResult
    private func apply(_ command: CatalogCommand, to machine: CatalogMachine) -> [UInt8] {
        var call = Call()
        _ = command.encoded().withUnsafeBytes { machine.apply($0, &call) }
        return call.reply
    }

    /// Node 1 leads; it dies with what node 2, the next one, lacks after 100.
    private func afterALoss(beforeIt: (CatalogMachine) -> Void = { _ in }) throws -> (CatalogMachine, GroupID, Term) {
        let machine = CatalogMachine(hashKey: Self.key)
        var wish = SpaceTable.Wish(name: "clicks", kind: .cache, members: [member(1), member(2), member(3)])
        wish.strategy = .primaryBackup
        wish.maxLag.writes = 50
        self.apply(.create(wish), to: machine)
        let group = try #require(machine.spaces["clicks"]?.group.id)
        func change(_ change: GroupRecord.Change) {
            self.apply(.changeGroups([.init(group, madeOf: machine.records[group]!.version, change)]), to: machine)
        }
        change(.succeed(primary(1), .init(index: 0, term: 0), lost: [], isBlind: false))
        let first = machine.records[group]!.term
        beforeIt(machine)
        change(.vacate)
        change(.succeed(primary(2), .init(index: 100, term: first), lost: [member(1)], isBlind: true))
        return (machine, group, first)
    }

    @Test func anItemBelongsToTheChangeThatCutItOff() throws {
        let (machine, group, first) = try self.afterALoss()
        let record = try #require(machine.records[group])
        #expect(!record.isSettled(record.term), "whoever led has not been heard")
        let file = TailLedger.File(node: NodeID(1), name: "x.tail", writes: 37, bytes: 2100, origins: [NodeID(1)])
        for _ in 0..<2 { self.apply(.tail(.kept(file, group, first: 101, term: first)), to: machine) }
        self.apply(.tail(.lost(group, record.term, NodeID(3), writes: 2)), to: machine)
        self.apply(.tail(.settled(group, member(1))), to: machine)
        let item = try #require(machine.tails[number: 1])
        #expect(machine.tails.items.count == 1 && item.term == record.term && item.after == 100)
        #expect(item.writes == 39 && item.concerns(NodeID(3)) && !item.concerns(NodeID(2)))
        #expect(machine.records[group]?.isSettled(record.term) == true)

        let other = CatalogMachine(hashKey: Self.key)
        try machine.snapshot().withUnsafeBytes { try other.restore($0) }
        #expect(other.tails == machine.tails && other.records[group] == machine.records[group])
        #expect(other.tailsJSON().contains("\"id\":\"q-1\",\"space\":\"clicks\",\"incident\":null,\"writes\":39"))
    }

    /// The third primary begins where the second did, or after an entry of the second's term.
    @Test(arguments: [(UInt16(10), 100, true), (10, 101, false), (9, 100, false)] as [(UInt16, LogIndex, Bool)])
    func aLossGetsTheFilesOfATermThatCameToNothing(version: UInt16, after: LogIndex, isInherited: Bool) throws {
        let (machine, group, first) = try self.afterALoss { self.apply(.raise(to: version), to: $0) }
        let file = TailLedger.File(node: NodeID(1), name: "x.tail", writes: 0, bytes: 2100, origins: [])
        self.apply(.tail(.kept(file, group, first: 101, term: first)), to: machine)
        let end = GroupRecord.LogEnd(index: after, term: after == 100 ? first : machine.records[group]!.term)
        for change in [GroupRecord.Change.vacate, .succeed(primary(3), end, lost: [], isBlind: true)] {
            self.apply(.changeGroups([.init(group, madeOf: machine.records[group]!.version, change)]), to: machine)
        }
        self.apply(.tail(.lost(group, machine.records[group]!.term, NodeID(3), writes: 2)), to: machine)
        #expect(machine.tails.listed.map(\.files) == [isInherited ? [file] : []])
        #expect(machine.tails.items.flatMap(\.files) == [file])
    }

    @Test func aLowerLagHidesNoLoss() throws {
        let (machine, group, first) = try self.afterALoss { machine in
            self.apply(.raise(to: Feature.ledgerFacts.version), to: machine)
            for writes: UInt64 in [20, 5] {
                self.apply(.alter(.init(name: "clicks", maxLag: MaxLag(writes: writes))), to: machine)
            }
        }
        #expect(machine.ledger.failovers(of: group).map(\.loss) == [.atMost(50)])
        let other = CatalogMachine(hashKey: Self.key)
        try machine.snapshot().withUnsafeBytes { try other.restore($0) }
        #expect(other.ledger == machine.ledger)

        let file = TailLedger.File(node: NodeID(1), name: "x.tail", writes: 37, bytes: 2100, origins: [NodeID(1)])
        self.apply(.tail(.kept(file, group, first: 101, term: first)), to: machine)
        self.apply(.tail(.settled(group, member(1))), to: machine)
        let end = GroupRecord.LogEnd(index: 200, term: machine.records[group]!.term)
        for change in [GroupRecord.Change.vacate, .succeed(primary(3), end, lost: [], isBlind: true)] {
            self.apply(.changeGroups([.init(group, madeOf: machine.records[group]!.version, change)]), to: machine)
        }
        #expect(machine.ledger.failovers(of: group).map(\.loss) == [.exactly(37), .atMost(5)])
    }

    @Test func whatIsDroppedIsGoneAndItsNumberToo() throws {
        let (machine, group, first) = try self.afterALoss()
        let file = TailLedger.File(node: NodeID(1), name: "x.tail", writes: 1, bytes: 1, origins: [NodeID(1)])
        self.apply(.tail(.kept(file, group, first: 101, term: first)), to: machine)
        #expect(CatalogCommand.refusal(in: self.apply(.tail(.dropped(1)), to: machine)) == nil)
        #expect(CatalogCommand.refusal(in: self.apply(.tail(.dropped(1)), to: machine)) != nil)
        #expect(machine.tails[number: 1] == nil && machine.tailsJSON() == "{\"items\":[]}")
    }

    @Test func limitsAreChangedWhileASpaceIsUsed() throws {
        let (machine, group, _) = try self.afterALoss()
        let lag = MaxLag(writes: 5, bytes: 100, time: .milliseconds(20))
        _ = try CatalogCommand.space(
            in: self.apply(.alter(.init(name: "clicks", minCopies: 3, maxLag: lag)), to: machine))
        #expect(machine.spaces["clicks"]?.maxLag == lag && machine.records[group]?.minCopies == 3)
        for change in [
            SpaceTable.Change(name: "clicks", minCopies: 4), .init(name: "none", minCopies: 1),
            .init(name: "clicks", maxLag: MaxLag(writes: 0)), .init(name: "default", maxLag: lag),
        ] {
            #expect(throws: CatalogRefusal.self) {
                try CatalogCommand.space(in: self.apply(.alter(change), to: machine))
            }
        }
    }
}
