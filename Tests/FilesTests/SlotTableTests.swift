import Files
import Replication
import Testing

@Suite struct SlotTableTests {
    let slots = 0..<SlotTable.count

    /// A node for each letter of `zones`. The disks of the nodes in `full` have room for no slot.
    func table(
        _ zones: String, sizes: [UInt32]? = nil, full: Set<Int> = [], copies: Int = 3, from old: SlotTable? = nil,
        version: UInt16 = Feature.relievedDisks.version
    ) -> SlotTable {
        var sites: [NodeID: ChunkSite] = [:]
        for (index, zone) in zones.enumerated() {
            var site = ChunkSite(zone: Zone("\(zone)")!, megabytes: sizes?[index] ?? 100)
            if full.contains(index + 1) { site.maxSlots = 0 }
            sites[NodeID(UInt32(index + 1))] = site
        }
        return SlotTable(copies: copies, on: sites.keys.sorted(), sites: sites, from: old, entryVersion: version)
    }

    func digest(_ table: SlotTable) -> UInt64 {
        slots.flatMap { table[$0] }.reduce(0) { $0 &* 31 &+ UInt64($1.rawValue) }
    }

    func loads(_ table: SlotTable) -> [Int] {
        Dictionary(grouping: slots.flatMap { table[$0] }) { $0 }.sorted { $0.key < $1.key }.map(\.value.count)
    }

    @Test func disksFillInProportionToTheirSizes() {
        #expect(loads(table("aaaaaa", sizes: [100, 100, 100, 100, 200, 200])) == [96, 96, 96, 96, 192, 192])
    }

    @Test func zonesComeBeforeSizes() {
        #expect(loads(table("aabbc", from: table("aaaaa"))) == [128, 128, 128, 128, 256])
    }

    @Test(arguments: ["abcabcabc", "aaaaaaaaa"]) func aNewNodeTakesItsShareWithFewMoves(zones: String) {
        var old = table(String(zones.prefix(3)))
        for count in 4...9 {
            let new = table(String(zones.prefix(count)), from: old)
            let moves = slots.reduce(0) { $0 + Set(new[$1]).subtracting(old[$1]).count }
            #expect(moves * 2 <= loads(new).last! * 3, "\(count) nodes")
            #expect(table(String(zones.prefix(count)), from: new) == new)
            old = new
        }
        #expect(loads(old).max()! <= 87)
    }

    @Test(arguments: [1, 2, 4, 7]) func everySlotHasItsCopies(copies: Int) {
        let new = table("aabbc", copies: copies, from: table("aabbcc"))
        #expect(slots.allSatisfy { new[$0].count == min(copies, 5) })
    }

    @Test func fullDisksAreTheFirstToGiveUpCopiesAndGetNoOthers() {
        let old = table("aaaaa")
        let new = table("aaaaa", full: [4, 5], copies: 2, from: old)
        func fullHolders(in table: SlotTable, _ slot: Int) -> [NodeID] { table[slot].filter { $0.rawValue > 3 } }
        for slot in slots {
            let (before, after) = (fullHolders(in: old, slot), fullHolders(in: new, slot))
            #expect(new[slot].count == 2)
            #expect(after.count == max(0, before.count - 1))
            #expect(after.allSatisfy(before.contains))
        }
    }

    /// Replicas plan the table as they apply entries, so any other result needs a new entry version.
    @Test func thePlanningIsThatOfEntryVersion7() {
        let first = table("abc", version: 7)
        let grown = table("abcabca", sizes: [100, 100, 100, 300, 50, 100, 200], from: first, version: 7)
        let tables = [
            grown, table("abca", copies: 2, from: grown, version: 7),
            table("aaaaa", copies: 4, from: first, version: 7),
        ]
        let digests = tables.map(digest)
        #expect(digests == [4_245_283_241_221_154_763, 17_540_148_321_673_739_504, 12_582_114_838_836_816_679])
    }

    /// The digests record what each version plans. Replicas must agree on that, so they may never change.
    @Test func thePlanningForFewerCopiesIsThatOfTheEntrysVersion() {
        let old = table("abcabca")
        let tables = [9, 10].map { table("abcab", full: [4], copies: 2, from: old, version: $0) }
        #expect(tables.map(digest) == [4_872_443_120_543_105_659, 3_580_455_784_865_599_871])
    }

    @Test func aWriterSkipsSlotsWithoutAMajority() throws {
        let members = (1...5).map { MemberID(node: NodeID($0), incarnation: Incarnation(high: 0, low: 7)) }
        let machine = FilesMachine.fresh()
        machine.send(.spread(copies: 3), version: 7)
        machine.send(.place(members, version: 1))
        for member in members { machine.send(.whole(member, version: machine.placementVersion)) }
        let restored = try FilesMachine.restored(machine.wholeCheckpoint())
        guard case .chunks(let page) = restored.ask(.chunks(after: .max, limit: 0)) else {
            throw FilesReply.Refusal.malformed
        }
        var writer = ChunkWriter()
        writer.number = 1
        for _ in slots {
            let holders = page.placement.members(
                for: writer.nextName(in: page.placement, reachable: Array(members[2...]))!)
            #expect(holders.count == 3 && holders.count(where: members[2...].contains) >= 2)
        }
    }
}
