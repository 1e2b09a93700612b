import Files
import Replication
import Testing

private let mebibyte = 1 << 20

private func disk(free: Int) -> DiskRoom { DiskRoom(free: free * mebibyte, total: 400 * mebibyte, wantedMargin: .max) }

@Suite struct BucketRoomTests {
    private let thumbnail = ContentsDemand(inline: 60_000)
    private let members = (1...5).map { MemberID(node: NodeID($0), incarnation: Incarnation(high: 0, low: 1)) }
    private let now = Instant(nanoseconds: 1)

    private func placement(nodes: Int, copies: UInt8? = nil) -> Placement {
        let machine = FilesMachine.fresh()
        machine.send(.place(Array(self.members.prefix(nodes)), version: 1))
        if let copies { machine.send(.spread(copies: copies), version: 7) }
        for member in self.members { machine.send(.whole(member, version: machine.placementVersion)) }
        guard case .chunks(let page) = machine.ask(.chunks(after: .max, limit: 0)) else { return Placement() }
        return page.placement
    }

    /// The margin is 50 MiB.
    private func rooms(free: Int...) -> NodeRooms {
        var rooms = NodeRooms()
        for (member, free) in zip(self.members, free) { rooms.report(disk(free: free), of: member.node, now: self.now) }
        return rooms
    }

    @Test func whatFreesRoomOutlastsWhatTakesIt() {
        let fitting = [60, 52, 30, 25].map { free in
            ChunkPurpose.allCases.filter { $0.fits(mebibyte, in: disk(free: free)) }
        }
        #expect(fitting == [[.upload, .accepted, .compaction], [.accepted, .compaction], [.compaction], []])
    }

    @Test func smallObjectsAreRefusedWhenAMajorityIsFull() {
        func verdict(_ rooms: NodeRooms) -> BucketRoom.Verdict {
            BucketRoom(available: rooms.available(in: self.placement(nodes: 3))).verdict(on: self.thumbnail)
        }
        #expect(verdict(self.rooms(free: 40, 300, 300)) == .admit)
        #expect(verdict(self.rooms(free: 300, 52, 40)) == .disksFull)
        #expect(verdict(self.rooms(free: 40)) == .admit)
    }

    @Test func aRefusalCountsUntilItIsOld() {
        var rooms = self.rooms(free: 300)
        for member in self.members.prefix(2) { rooms.refused(.upload, by: member.node, now: self.now) }
        #expect(rooms.available(in: self.placement(nodes: 3)) == 0)
        #expect(!rooms.full(for: .compaction).contains(self.members[0].node))
        rooms.forgetOldReports(now: self.now + .seconds(6))
        #expect(rooms.full(for: .upload).isEmpty)
    }

    @Test func theBacklogShrinksWithTheRoom() {
        var room = BucketRoom(available: 1000 * mebibyte)
        room.loose = 15 * mebibyte
        #expect(room.verdict(on: self.thumbnail) == .admit)
        room.underWay.inline = mebibyte
        #expect(room.verdict(on: self.thumbnail) == .wait && !room.refusesWrites)
        room.available = 10 * mebibyte
        room.loose = 3 * mebibyte
        #expect(room.verdict(on: self.thumbnail) == .wait)
        room.loose = 0
        #expect(room.verdict(on: self.thumbnail) == .admit)
    }

    @Test func aQuotaCountsChunksAndSmallContents() {
        var room = BucketRoom(available: .max)
        room.quota = 10 * mebibyte
        room.inChunks = 9 * mebibyte
        #expect(room.verdict(on: ContentsDemand(written: mebibyte)) == .admit && room.isShort)
        #expect(room.verdict(on: ContentsDemand(written: 3 * mebibyte)) == .overQuota)
        room.loose = mebibyte
        #expect(room.verdict(on: self.thumbnail) == .overQuota && room.refusesWrites)
    }

    @Test func readingAndShorteningDemandNothing() {
        var patch = FilePatch(InodeAddress(2, key: bytes("f")))
        patch.truncation = 7
        let hold = FilesCommand.write(.zeros(1), to: .handle(Handle(node: 1, run: 1, number: 1)), .none, metadata: [])
        #expect([hold, .leased(1, .patch(patch)), .remove([bytes("f")], .none)].allSatisfy { $0.demand == nil })
        patch.data = .bytes([1, 2])
        patch.writes = [FilePatch.Write(at: 0, from: 0, length: 2)]
        #expect(FilesCommand.leased(1, .patch(patch)).demand == ContentsDemand(inline: 2))
    }

    @Test func writersGoAroundFullNodes() throws {
        let (placement, rooms) = (self.placement(nodes: 5, copies: 3), self.rooms(free: 300, 300, 300, 40, 40))
        let full = rooms.full(for: .upload)
        #expect(rooms.available(in: placement) == 250 * mebibyte)
        var writer = ChunkWriter()
        writer.number = 1
        for _ in 0..<50 {
            let next = writer.nextName(in: placement, reachable: self.members, full: full)
            let name = try #require(next)
            #expect(placement.isEnough(Set(self.members.prefix(3)), for: name))
        }
    }
}
