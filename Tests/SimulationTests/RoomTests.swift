import Cache
import Catalog
import Formats
import Replication
import Testing

@testable import NodeCore

/// Placement, plans and eviction, on nodes that differ in memory and disk space.
@Suite struct RoomTests {
    private let cluster = CoreCluster(4)
    private var core: NodeCore { self.cluster.cores[2]! }

    /// Each node has so many KiB of memory, and a disk of 8 MiB with a margin of 1 MiB. Balancing is off.
    private func start(memory: [Int] = [4000, 4000, 4000, 4000]) throws {
        self.cluster.balance = BalanceRules(patience: .seconds(1))
        for (node, size) in zip(UInt32(1)..., memory) { self.cluster.maxMemory[node] = size << 10 }
        self.cluster.start(1, 2, 3, 4)
        try #require(self.cluster.run(.seconds(10)) { self.core.table.layout.sites.count == 4 })
        self.submit(.layout(.setMode(.off)))
        for node in UInt32(1)...4 { self.leave(4000, at: node) }
    }

    /// KiB above the margin.
    private func leave(_ room: Int, at node: UInt32) {
        self.cluster.cores[node]!.disks.room = DiskRoom(
            free: (1024 + room) << 10, total: 8 << 20, wantedMargin: 1 << 20)
        self.cluster.run(.milliseconds(50))
    }

    private func submit(_ command: CatalogCommand) {
        self.cluster.submit(.write, 2, command.encoded(), 1, to: .system)
        self.cluster.run(.seconds(1))
    }

    private func create(_ name: String, on nodes: [Int], keys: Int, minCopies: UInt8 = 0) {
        var wish = SpaceTable.Wish(name: name, kind: .cache, members: nodes.map { self.cluster.founders[$0 - 1] })
        wish.isPlaced = true
        wish.minCopies = minCopies
        self.submit(.create(wish))
        self.fill(self.space(name).group.id, keys: keys)
    }

    /// Each key takes 1 KiB.
    private func fill(_ group: GroupID, keys: Int) {
        for key in 0..<keys {
            self.write(.set, ["page:\(key)", String(repeating: "v", count: 980)], to: group)
            if key % 10 == 0 { self.cluster.run(.milliseconds(20)) }
        }
        self.cluster.run(.seconds(2))
    }

    private func write(_ id: CommandID, _ words: [String], to group: GroupID) {
        self.cluster.submit(.write, 2, CommandCoding.encode(id, words.map { Array($0.utf8) }), 2, to: group)
    }

    private func space(_ name: String) -> Space { self.core.catalog.spaces[name]! }
    private func wanted(_ name: String) -> [UInt32]? { self.space(name).placement?.wanted.map(\.rawValue) }

    private func warning(draining node: UInt32, _ isDrained: Bool = true) throws -> String {
        try self.core.control.planner.plan(.drain(NodeID(node), isDrained)).warning ?? "none"
    }

    @Test func aNewSpaceGoesAroundFullDisks() throws {
        try self.start()
        self.cluster.cores[1]!.disks.checkedFreeSpace(isExhausted: true)
        self.leave(0, at: 3)
        func members(copies: UInt8) throws -> [UInt32] {
            var wish = SpaceTable.Wish(name: "jobs", kind: .cache, members: self.core.nodes)
            wish.copies = copies
            try self.core.control.planner.place(&wish)
            return wish.members.map(\.node.rawValue)
        }
        #expect(try members(copies: 2) == [2, 4])
        #expect(try members(copies: 3) == [2, 4, 3])
    }

    @Test func aPlanSumsWhatItMovesToADisk() throws {
        try self.start()
        for name in ["a", "b"] { self.create(name, on: [1, 2, 3], keys: 100) }
        self.leave(500, at: 4)
        #expect(try self.warning(draining: 1) == "none")
        self.leave(300, at: 4)
        #expect(try self.warning(draining: 1).hasPrefix("the disk of node 4 has no room"))
        #expect(self.core.control.planner.lackOfRoom(for: SpaceTable.Change(name: "a", copies: 4)) == nil)
        self.leave(150, at: 4)
        #expect(self.core.control.planner.lackOfRoom(for: SpaceTable.Change(name: "a", copies: 4)) != nil)
    }

    /// Both fit into node 4's memory, but neither could take another write.
    @Test func aPlanLeavesEachSpaceItsShareOfMemory() throws {
        try self.start(memory: [400, 400, 400, 200])
        self.create("a", on: [1, 2, 3], keys: 95)
        #expect(try self.warning(draining: 1) == "none")
        self.create("b", on: [1, 2, 3], keys: 95)
        try #require(self.core.control.planner.budgets[NodeID(1)]!.memory < 200 << 10)
        #expect(try self.warning(draining: 1).contains("writes would stop"))
    }

    @Test func aPlanKeepsMinCopies() throws {
        try self.start()
        self.create("three", on: [1, 2, 3], keys: 0, minCopies: 3)
        #expect(try self.warning(draining: 1) == "none")
        self.create("four", on: [1, 2, 3, 4], keys: 0, minCopies: 4)
        #expect(try self.warning(draining: 1) == "'four' would have 3 copies that take writes, and its min-copies is 4")
    }

    @Test func aMoveLeavesADiskThatFillsMeanwhile() throws {
        try self.start()
        self.create("a", on: [1, 2], keys: 20)
        // The new copy never arrives.
        let group = self.space("a").group.id
        self.cluster.onTheWay = { sender, message in
            if sender == 3, case .replica(let message) = message, message.group == group { return nil }
            return message
        }
        self.submit(.alter(SpaceTable.Change(name: "a", copies: 3)))
        try #require(self.wanted("a") == [1, 2, 3] && self.space("a").placement?.holders.count == 3)
        self.leave(0, at: 4)
        self.leave(0, at: 3)
        self.cluster.run(.seconds(2))
        #expect(self.wanted("a") == [1, 2, 3], "no other node has room")
        self.leave(4000, at: 4)
        #expect(self.cluster.run(.seconds(10)) { self.space("a").placement?.isSettled == true })
        #expect(self.wanted("a") == [1, 2, 4])
    }

    @Test func aNodeWithoutAVoteCausesNoEviction() throws {
        try self.start(memory: [400, 400, 400, 100])
        #expect(self.cluster.change(.drain(NodeID(4), true), by: 2) == nil)
        self.cluster.run(.seconds(2))
        self.write(.setting, ["maxmemory-policy", "allkeys-lru"], to: .default)
        self.fill(.default, keys: 200)
        #expect(self.core.table.status(of: self.space("default")).size?.keys == 200)
        #expect(try self.warning(draining: 4, false).hasSuffix("caches would evict"))
    }

    @Test func theLogsOwnGrowthCountsForHalfOfTheMargin() {
        func available(afterTaking taken: Int) -> Int {
            DiskRoom(free: 110 - taken, total: 800, wantedMargin: 100, takenByLog: taken).available(for: .contents)
        }
        #expect([0, 30, 50, 55].map(available) == [10, 10, 10, 5])
    }

    @Test func aDiskThatFillsAgainAndAgainIsOneIncident() {
        var episode = FullDiskEpisode()
        func hasEnded(isFull: Bool, megabytes: Int, second: UInt64) -> Bool {
            let room = DiskRoom(free: megabytes << 20, total: 1 << 30, wantedMargin: 0)
            let wasOpen = episode.isOpen
            episode.follow(isFull: isFull, room: room, now: Instant(nanoseconds: .seconds(second)))
            return wasOpen && !episode.isOpen
        }
        for second in UInt64(0)...60 { #expect(!hasEnded(isFull: second % 10 == 0, megabytes: 5, second: second)) }
        #expect(hasEnded(isFull: false, megabytes: 5, second: 90))
        #expect(!hasEnded(isFull: true, megabytes: 0, second: 91))
        #expect(hasEnded(isFull: false, megabytes: 500, second: 92))
        #expect(!hasEnded(isFull: false, megabytes: 500, second: 93), "it ends once")
    }

    @Test func aPlanCountsTheChunksThatEachNodeWouldGet() {
        let nodes = (UInt32(1)...4).map { NodeID($0) }
        let present = ChunkShares(bytes: 12_000_000, copies: 3, voters: nodes)
        let drained = ChunkShares(bytes: 12_000_000, copies: 3, voters: Array(nodes.dropFirst()))
        func shortage(free: Int) -> String? {
            let level = DiskLevel(room: DiskRoom(free: free, total: 1 << 30, wantedMargin: 0), isFailing: false)
            var budgets = [nodes[1]: NodeBudget(nodes[1], maxMemory: 1 << 30, disk: level)]
            return present.charge(for: drained, to: &budgets)
        }
        #expect(shortage(free: 3_000_000) == nil)
        #expect(shortage(free: 2_900_000)?.contains("they need 3.0 MB") == true)
    }
}
