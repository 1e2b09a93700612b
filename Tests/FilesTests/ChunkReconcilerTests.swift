import Files
import Replication
import Testing

private func member(_ node: UInt32, disk: UInt64 = 7) -> MemberID {
    MemberID(node: NodeID(node), incarnation: Incarnation(high: 0, low: disk))
}

/// Node 3 of three, with an empty disk. Node 1 has written four objects of one chunk each.
private final class Rig: ChunkInventory {
    let machine = FilesMachine.fresh()
    var reconciler = ChunkReconciler(GroupID(space: 5, shard: 0), me: member(3), run: 1)
    var view = ContentsView(
        round: 1, voters: [member(1), member(2), member(3)], votersVersion: 1,
        reachable: [member(1), member(2), member(3)], expected: [NodeID(1), NodeID(2), NodeID(3)], agreedVersion: 7)
    var writer = ChunkWriter()
    var now = Instant(nanoseconds: 1)
    /// The numbers of the chunks that each node has.
    var disks: [UInt32: Set<UInt32>] = [1: [0, 1, 2, 3], 2: [0, 1, 2, 3], 3: []]
    var room = Int.max
    let megabytes: UInt32 = 1
    var freeBytes: Int?
    private(set) var transfers = 0
    private(set) var changes: UInt64 = 0
    private var log = ChunkChangeLog()
    /// The chunks that the state has told the reconciler of.
    private(set) var chunksCompared = 0

    init() {
        for node in 1...2 { self.machine.claim(UInt32(node), run: 1) }
        self.machine.send(.place(self.view.voters, version: 1))
        for number in UInt32(0)..<4 { self.name(number) }
    }

    func name(_ number: UInt32) {
        let chunk = Chunk(name: ChunkName(writer: 1, number: number), length: 1, check: .zero)
        self.machine.send(
            .write(.chunks([chunk], placement: 1), to: .object(key: Self.key(number), .none), .none, metadata: []))
    }

    static func key(_ number: UInt32) -> [UInt8] { number < 4 ? [UInt8(number)] : Array("\(number)".utf8) }

    /// A writer has brought the chunk to node 3.
    func bring(_ number: UInt32) {
        self.disks[3]!.insert(number)
        self.log.note(ChunkName(writer: 1, number: number))
        self.changes += 1
    }

    func changeLog(of group: GroupID) -> ChunkChangeLog { self.log }

    func stored(among names: [ChunkName], in group: GroupID) -> [ChunkName] {
        names.filter { self.disks[3]!.contains($0.number) }
    }

    func changes(in group: GroupID) -> UInt64 { self.changes }

    func stored(in group: GroupID) -> [ChunkName]? { self.disks[3]!.sorted().map { ChunkName(writer: 1, number: $0) } }
    func lacking(_ chunks: [Chunk], in group: GroupID) -> [Chunk] {
        chunks.filter { !self.disks[3]!.contains($0.name.number) }
    }

    @discardableResult
    func run(seconds: UInt64, afterSurvey: () -> Void = {}) -> ContentsProgress {
        let end = self.now + .seconds(seconds)
        while self.now < end {
            switch self.reconciler.next(self.view, writer: self.writer, disk: self, now: self.now) {
            case .ask(let query):
                switch self.machine.ask(query) {
                case .chunks(let page):
                    self.chunksCompared += page.named.count
                    self.reconciler.received(page, disk: self)
                case .chunkChanges(let changes):
                    self.chunksCompared += changes.page.named.count
                    self.reconciler.received(changes, disk: self)
                default: Issue.record("\(query) has no answer")
                }
            case .send(let command):
                self.machine.send(command, version: self.view.agreedVersion)
                self.reconciler.sent()
            case .claim:
                let reply = self.machine.send(claiming(3, run: 1), version: self.view.agreedVersion)
                if case .claimed(let number) = reply { self.writer.number = number }
                if case .claimed = reply { self.reconciler.sent() } else { self.reconciler.failed() }
            case .remove(let names):
                self.disks[3]!.subtract(names.map(\.number))
                self.changes += 1
            case .survey(let names, let members):
                let answers = members.map { member in
                    (member: member, has: names.map { self.disks[member.node.rawValue]!.contains($0.number) })
                }
                self.reconciler.surveyed(answers, self.view)
                afterSurvey()
            case .fetch(let transfers): self.reconciler.fetched(transfers.map { ($0.chunk.name, self.store($0.chunk)) })
            case .rest(let pause): self.now = self.now + pause
            }
        }
        return self.reconciler.progress
    }

    private func store(_ chunk: Chunk) -> ChunkReconciler.TransferOutcome {
        self.transfers += 1
        guard self.disks[3]!.count < self.room else { return .diskFull }
        self.bring(chunk.name.number)
        return .durable
    }

    var holders: [UInt32] {
        guard case .chunks(let page) = self.machine.ask(.chunks(after: .max, limit: 0)) else { return [] }
        return page.holders.map(\.member.node.rawValue)
    }
}

struct ChunkReconcilerTests {
    private let rig = Rig()

    @Test func aRoundWaitsForANodeThatMayHaveTheOnlyCopy() {
        self.rig.disks[2] = [0, 1, 2]
        self.rig.view.reachable = [member(2), member(3)]
        let waiting = self.rig.run(seconds: 60)
        #expect((waiting.round, waiting.missing, waiting.total, waiting.lost) == (0, 1, 4, 0))
        self.rig.view.reachable.append(member(1))
        #expect(self.rig.run(seconds: 10).round == 1 && self.rig.disks[3] == [0, 1, 2, 3])
    }

    @Test(arguments: [true, false]) func garbageStaysUntilItIsArchivedOrTheArchiveEnds(archiveEnds: Bool) {
        self.rig.view.unarchivedSince = self.rig.now
        self.rig.run(seconds: 10)
        let beforeDeletion = self.rig.now
        self.rig.machine.send(.settle(node: 1, writer: 1, below: 4))
        self.rig.machine.send(.remove([[0]], .none))
        self.rig.run(seconds: 60)
        #expect(self.rig.disks[3] == [0, 1, 2, 3])

        self.rig.view.unarchivedSince = beforeDeletion
        self.rig.run(seconds: 60)
        #expect(self.rig.disks[3] == [0, 1, 2, 3])

        self.rig.view.unarchivedSince = archiveEnds ? nil : self.rig.now
        self.rig.run(seconds: 20)
        #expect(self.rig.disks[3] == [1, 2, 3])
    }

    @Test func onlyChangesAreComparedBesideManyChunks() {
        for number in UInt32(4)..<5000 {
            self.rig.name(number)
            self.rig.bring(number)
        }
        self.rig.run(seconds: 10)
        let before = self.rig.chunksCompared
        // One never reaches this node, one is never named, and an old one is deleted.
        self.rig.disks[1]!.insert(5000)
        self.rig.name(5000)
        self.rig.bring(5001)
        self.rig.machine.send(.remove([Rig.key(77)], .none))
        self.rig.run(seconds: 20)
        #expect(self.rig.disks[3]!.isSuperset(of: [77, 5000, 5001]), "their writer has not settled them")
        self.rig.machine.send(.settle(node: 1, writer: 1, below: 5002))
        self.rig.run(seconds: 20)
        #expect(self.rig.disks[3]!.symmetricDifference(0...5000) == [77])
        #expect(self.rig.chunksCompared - before < 10)
    }

    /// More than one answer holds, and more than the state remembers.
    @Test(arguments: [5000, 40_000] as [UInt32]) func aBurstOfChangesIsComparedWhole(count: UInt32) {
        self.rig.run(seconds: 10)
        for number in 4..<count { self.rig.name(number) }
        self.rig.disks[1] = Set(0..<count)
        self.rig.run(seconds: 30)
        #expect(self.rig.disks[3]!.count == Int(count))
    }

    @Test func noMoveToAFullDiskBeginsUntilItHasRoom() {
        self.rig.machine.send(.place([member(1), member(2)], version: 2))
        func finishMove() {
            for node in UInt32(1)...2 {
                self.rig.machine.send(.whole(member(node), version: self.rig.machine.placementVersion))
            }
        }
        self.rig.machine.send(.spread(copies: 2), version: 7)
        finishMove()
        (self.rig.view.votersVersion, self.rig.view.zone, self.rig.freeBytes) = (9, Zone("new")!, 0)
        self.rig.run(seconds: 20)
        finishMove()
        self.rig.machine.send(.spread(copies: 3), version: 7)
        #expect(
            self.rig.transfers == 0 && self.rig.machine.spread?.awaited == [] && self.rig.machine.spread?.copies == 2)
        self.rig.freeBytes = 100
        self.rig.run(seconds: 20)
        #expect(self.rig.disks[3] == [0, 1, 2, 3])
    }

    /// Node 3 holds every slot, before the move and after it, and its disk has none of their chunks.
    @Test(arguments: [true, false]) func aFullDiskHoldsUpAMoveOnlyForAChunkWithoutAMajority(hasMajority: Bool) {
        self.rig.room = 0
        self.rig.freeBytes = 0
        if !hasMajority { self.rig.disks[2] = [0, 1, 2] }
        self.rig.machine.send(.spread(copies: 3), version: 7)
        self.rig.run(seconds: 20)
        for node in UInt32(1)...2 {
            self.rig.machine.send(.whole(member(node), version: self.rig.machine.placementVersion))
        }
        #expect(self.rig.run(seconds: 20).isDiskFull)
        #expect(self.rig.machine.spread?.awaited == (hasMajority ? [] : [NodeID(3)]))
    }

    /// Node 3 holds every slot, and its disk has none of their chunks. Before version 10, it keeps some of the slots.
    @Test(arguments: [UInt16(9), 10]) func aFullDiskDoesNotHoldUpAMoveToFewerCopies(version: UInt16) {
        self.rig.room = 0
        self.rig.freeBytes = 0
        self.rig.view.agreedVersion = version
        for copies in [UInt8(3), 2] {
            self.rig.machine.send(.spread(copies: copies), version: version)
            self.rig.run(seconds: 20)
            for node in UInt32(1)...2 {
                self.rig.machine.send(.whole(member(node), version: self.rig.machine.placementVersion))
            }
            self.rig.run(seconds: 20)
        }
        #expect(self.rig.machine.spread?.copies == 2)
        #expect(self.rig.machine.spread?.awaited == (version == 10 ? [] : [NodeID(3)]))
    }

    enum Loss: CaseIterable {
        case nobodyHasIt, diskReplaced, nodeRemoved
    }

    @Test(arguments: Loss.allCases) func aLostChunkIsReportedAndHoldsNothingUp(loss: Loss) {
        self.rig.disks[2] = [0, 1, 2]
        switch loss {
        case .nobodyHasIt: self.rig.disks[1] = []
        case .diskReplaced: self.rig.view.reachable[0] = member(1, disk: 8)
        case .nodeRemoved:
            self.rig.view.reachable.removeFirst()
            self.rig.view.expected.removeFirst()
        }
        let progress = self.rig.run(seconds: 1)
        #expect((progress.round, progress.missing, progress.lost) == (1, 0, 1))
    }

    @Test func aChunkThatIsDeletedMeanwhileIsNotLost() {
        (self.rig.disks[1], self.rig.disks[2]) = ([0, 1, 2], [0, 1, 2])
        let progress = self.rig.run(seconds: 1) {
            #expect(self.rig.reconciler.progress.lost == 0)
            self.rig.machine.send(.remove([[3]], .none))
        }
        #expect((progress.round, progress.lost) == (1, 0))
    }

    @Test func aFullDiskIsReportedAndTriedRarelyUntilThereIsRoom() {
        self.rig.room = 2
        let full = self.rig.run(seconds: 600)
        #expect((full.round, full.missing, full.isDiskFull) == (0, 2, true))
        #expect(self.rig.transfers < 4 + 10 + 600 / 4)
        self.rig.machine.send(.settle(node: 1, writer: 1, below: 4))
        self.rig.machine.send(.remove([[0], [1]], .none))
        let after = self.rig.run(seconds: 20)
        #expect((after.round, after.isDiskFull) == (1, false) && self.rig.disks[3] == [2, 3])
    }

    /// Before version 7 the state forgets a drained node's writer, and the node claims another when it votes again.
    @Test(arguments: [UInt16(6), 7]) func aNodeWritesAfterADrain(version: UInt16) {
        self.rig.view.agreedVersion = version
        self.rig.run(seconds: 10)
        (self.rig.view.voters, self.rig.view.votersVersion) = ([member(1), member(2)], 2)
        self.rig.run(seconds: 10)
        for node in UInt32(1)...2 { self.rig.machine.send(.whole(member(node), version: 2), version: version) }
        self.rig.run(seconds: 10)
        #expect(!self.rig.machine.needs(member(3)) && self.rig.holders.contains(3) == (version == 7))
        (self.rig.view.voters, self.rig.view.votersVersion) = ([member(1), member(2), member(3)], 3)
        self.rig.run(seconds: 10)
        #expect(self.rig.holders == [1, 2, 3] && self.rig.writer.number == (version == 7 ? 3 : 4))
    }

    @Test func aWriterThatIsAwayAndKeepsNoChunksIsDismissed() {
        self.rig.machine.send(claiming(4, run: 1), version: 7)
        self.rig.view.reachable.removeFirst()
        self.rig.run(seconds: 5)
        #expect(self.rig.holders == [1, 2, 3, 4])
        self.rig.run(seconds: 30)
        #expect(self.rig.holders == [1, 2, 3])
    }
}

@Suite struct SurplusCopyTests {
    /// Node 3's disk is too small for any slot. Node 2 says that it is whole, and then loses a chunk.
    @Test func aCopyStaysUntilAllHoldersOfItsSlotHaveTheirs() {
        let rig = Rig()
        rig.run(seconds: 5)
        rig.machine.send(.spread(copies: 2), version: 7)
        for node in UInt32(1)...2 {
            rig.machine.send(.locate(NodeID(node), ChunkSite(zone: .unnamed, megabytes: 1000)), version: 7)
        }
        rig.run(seconds: 20)
        rig.machine.send(.whole(member(1), version: rig.machine.placementVersion))
        rig.run(seconds: 20)
        #expect(rig.disks[3] == [0, 1, 2, 3] && rig.machine.spread?.awaited == [NodeID(2)])
        rig.machine.send(.whole(member(2), version: rig.machine.placementVersion))
        rig.disks[2]!.remove(1)
        rig.run(seconds: 20)
        #expect(rig.disks[3] == [1])
        rig.disks[2]!.insert(1)
        #expect(rig.run(seconds: 20).missing == 0 && rig.disks[3] == [])
    }
}
