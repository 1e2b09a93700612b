import Cache
import Catalog
import Formats
import NodeCore
import Replication
import Simulation
import Testing

@Suite struct EvictionClusterTests {
    private let cluster = CoreCluster(3)
    private let other = GroupID(space: 2, shard: 0)
    private let value = String(repeating: "v", count: 980)

    /// Starts the nodes with so many KiB each, and creates a second cache.
    private func start(_ memory: Int...) {
        for (node, size) in zip(UInt32(1)..., memory) { self.cluster.maxMemory[node] = size << 10 }
        self.cluster.start(1, 2, 3)
        #expect(self.cluster.run(.seconds(20)) { self.cluster.cores.values.allSatisfy(\.memory.mayLimitSpaces) })
        let wish = SpaceTable.Wish(name: "other", kind: .cache, members: self.cluster.founders)
        self.cluster.submit(.write, 1, CatalogCommand.create(wish).encoded(), 100, to: .system)
        #expect(self.cluster.run(.seconds(20)) { self.cluster.leaders(self.other).count == 1 })
    }

    /// Sends the commands as one pipeline, and returns how many succeeded.
    @discardableResult
    private func write(_ id: CommandID, _ commands: [[String]], to group: GroupID = .default) -> Int {
        let client = ClientID(1000 + self.cluster.replies.count)
        for words in commands {
            self.cluster.submit(.write, 2, CommandCoding.encode(id, words.map { Array($0.utf8) }), client, to: group)
        }
        #expect(self.cluster.run(.seconds(20)) { self.cluster.replies[client]?.count == commands.count })
        self.cluster.run(.milliseconds(30))
        return self.cluster.replies[client]?.count { $0.hasPrefix("+") || $0.hasPrefix(":") } ?? 0
    }

    /// Each key takes 1 KiB.
    private func fill(_ keys: Int, in group: GroupID = .default) -> Int {
        stride(from: 0, to: keys, by: 10).reduce(0) { stored, first in
            stored + self.write(.set, (first..<first + 10).map { ["page:\($0)", self.value] }, to: group)
        }
    }

    /// In KiB.
    private func size(_ group: GroupID = .default) -> Int {
        self.cluster.cores[2]!.memory.memoryUse(of: group)!.used >> 10
    }

    @Test func aFullCacheLeavesRoomForAnother() {
        self.start(400, 400, 400)
        #expect((340...350).contains(self.fill(400)))
        #expect(self.fill(40, in: self.other) == 40)
        #expect(self.write(.del, [["page:0"]]) == 1)
    }

    @Test(arguments: ["noeviction", "allkeys-lfu"]) func theLargestCacheYields(to policy: String) {
        self.start(400, 400, 400)
        self.write(.setting, [["maxmemory-policy", "allkeys-lru"]])
        self.write(.setting, [["maxmemory-policy", policy]], to: self.other)
        #expect(self.fill(500) == 500 && self.fill(300, in: self.other) == 300)
        #expect((330...360).contains(self.size() + self.size(self.other)))
        #expect((policy == "noeviction" ? 300...310 : 165...185).contains(self.size(self.other)))
    }

    @Test(arguments: [(200, 400), (400, 200)]) func theSmallestNodeSetsTheCeiling(first: Int, last: Int) {
        self.start(first, 400, last)
        self.write(.setting, [["maxmemory-policy", "allkeys-random"]])
        #expect(self.fill(300) == 300)
        #expect((165...181).contains(self.size()))
    }

    @Test(arguments: [(200, 400), (400, 200)]) func aLostCeilingIsRepeated(first: Int, last: Int) {
        self.start(first, 400, last)
        self.cluster.onTheWay = { _, message in if case .guest = message { nil } else { message } }
        self.write(.setting, [["maxmemory-policy", "allkeys-random"]])
        #expect(self.fill(300) == 300)
        self.cluster.onTheWay = { $1 }
        #expect(self.cluster.run(.seconds(5)) { self.size() <= 181 })
    }

    @Test(arguments: ["noeviction", "volatile-lru"]) func aPipelineStopsAtTheQuota(policy: String) {
        self.start()
        self.write(.setting, [["maxmemory-policy", policy, "maxmemory", "100kb"]])
        #expect((95...102).contains(self.write(.set, (0..<300).map { ["page:\($0)", self.value] })))
        #expect(Set(self.cluster.cores.values.map { "\($0.stateDigest(.default)!)" }).count == 1)
    }

    @Test func commandsThatAddNothingEvictLittle() {
        self.start()
        self.write(.setting, [["maxmemory-policy", "allkeys-lru", "maxmemory", "100kb"]])
        #expect(self.fill(150) == 150)
        #expect(self.write(.del, [Array(repeating: self.value, count: 200)]) == 1)
        #expect(self.size() >= 90)
    }

    /// It has more leaves than one entry frees.
    @Test func aLargeVictimTakesNoOthersAlong() {
        self.start()
        self.write(.setting, [["maxmemory-policy", "allkeys-lru"]])
        for _ in 0..<6 { self.write(.rpush, [["list"] + Array(repeating: self.value + self.value, count: 1000)]) }
        self.cluster.run(.seconds(1))
        #expect(self.fill(30) == 30)
        self.write(.setting, [["maxmemory", "100kb"]])
        #expect(self.cluster.run(.seconds(5)) { self.size() <= 100 })
        #expect(self.size() >= 30)
    }

    @Test func aWatchDoesNotOutliveALostTail() throws {
        for seed in Sweep(0..<20) {
            _ = try World.run(
                SimulationOptions(token: "\(seed)+workload=evicting+strategy=primary-backup+faults=tails"))
        }
    }

    @Test(arguments: Strategy.allCases) func evictingRunsHold(strategy: Strategy) throws {
        let sweep = Sweep(0..<10)
        let reports = try sweep.map {
            try World.run(SimulationOptions(token: "\($0)+workload=evicting+strategy=\(strategy.name)"))
        }
        #expect(reports.reduce(0) { $0 + $1.evictedKeys } > sweep.share(of: 500))
    }
}
