import AdminAPI
import BackupFormat
import Testing

private func saved(_ name: String, _ number: Int?, kind: KindName = .cache) -> SpaceDefinition {
    var settings = SpaceSettings(strategy: .inSync, copies: 5, minCopies: 3)
    settings.number = number
    return SpaceDefinition(name: name, kind: kind, settings: settings)
}

private func live(_ name: String, _ number: Int?, bytes: Int = 0, nodes: [Int] = [1]) -> SpaceInfo {
    SpaceInfo(
        name: name, kind: .cache, number: number, strategy: .consensus, copies: 1, min_copies: 1, nodes: nodes,
        bytes: bytes, survives: 0)
}

@Suite struct RestorePlanTests {
    @Test func onlySpacesOfTheSameNameAreReplacedAndOnlyOnRequest() throws {
        let wanted = [saved("a", 16), saved("b", 17), saved("d", 19), saved("e", 20)]
        let crossed = [live("b", 16), live("a", 17), live("c", 18), live("d", 19)]
        let plan = try RestorePlan(wanted, existing: crossed, nodes: 5, replaces: true)
        #expect(plan.steps == [.replace([wanted[2]]), .create(wanted[3]), .replace([wanted[0], wanted[1]])])
        #expect(throws: BackupError.self) { try RestorePlan(wanted, existing: crossed, nodes: 5, replaces: false) }
        #expect(throws: BackupError.self) { try RestorePlan([wanted[0]], existing: crossed, nodes: 5, replaces: true) }
    }

    @Test func aProtectedSpaceStaysAndAPartReplacesNothing() throws {
        var protected = live("a", 16)
        protected.protected = true
        let wanted = [saved("a", 16)]
        #expect(throws: BackupError.self) { try RestorePlan(wanted, existing: [protected], nodes: 5, replaces: true) }
        let part = ["a": "it is a part"]
        #expect(throws: BackupError("it is a part")) {
            try RestorePlan(wanted, existing: [live("a", 16)], nodes: 5, replaces: true, incomplete: part)
        }
        let plan = try RestorePlan(wanted, existing: [], nodes: 5, replaces: true, incomplete: part)
        #expect(plan.steps == [.create(wanted[0])])
    }

    @Test func onlyStagedSpacesOfTheSameNameAreLeftovers() throws {
        var existing = [live("a.restore-1", 100), live("a.restore-2", 101), live("b.restore-1", 102)]
        existing[1].replaces = "a"
        existing[2].replaces = "b"
        #expect(
            try RestorePlan([saved("a", 16)], existing: existing, nodes: 5, replaces: false).leftovers == [
                "a.restore-2"
            ])
    }

    @Test func aSmallerClusterSaysWhatItCannotGive() throws {
        let plan = try RestorePlan([saved("a", 16)], existing: [], nodes: 1, replaces: false)
        #expect(plan.warnings.count == 3)
        #expect(plan.steps[0].spaces[0].settings.strategy == .consensus)
    }
}

@Suite struct RestoreRoomTests {
    private func node(used: Int, disk: Int = 1 << 30) -> NodeReport.Resources {
        var resources = NodeReport.Resources()
        resources.memory_limit_bytes = 800
        resources.memory_bytes = used
        resources.memory_pinned_bytes = used
        resources.disk_free_bytes = disk
        return resources
    }

    @Test func theFullestHolderSetsTheQuota() {
        let nodes = [1: self.node(used: 100), 2: self.node(used: 500), 3: self.node(used: 800)]
        #expect(RestoreRoom(for: live("a", 16, nodes: [1, 2]), on: nodes).quota == 200)
        #expect(RestoreRoom(for: live("a", 16, nodes: [3]), on: nodes).quota == 1)
        let sharded = SpaceInfo(shards: [live("a", 16, nodes: [1]), live("a/2", nil, nodes: [2])])
        #expect(sharded.map { RestoreRoom(for: $0, on: nodes).quota } == 400)
    }

    @Test func aBucketNeedsMemoryForItsNames() {
        func fits(_ names: Int, used: Int) -> Bool {
            let need = RestoreRoom.Need(
                of: saved("abc", nil, kind: .files), streamBytes: 1, evicts: false, names: names)
            return RestoreRoom(for: live("abc", nil), on: [1: self.node(used: used)]).fitsBeside(need)
        }
        #expect(fits(200, used: 500) && !fits(201, used: 500))
        #expect(fits(3, used: 720) && !fits(4, used: 720))
    }

    @Test func anotherCachesKeysAreNoRoom() {
        var resources = self.node(used: 600)
        resources.memory_pinned_bytes = 100
        var pages = live("pages", 17)
        pages.maxmemory_policy = "allkeys-lru"
        func room(keys: Int, on node: Int = 1) -> RestoreRoom {
            pages.keys = keys
            return RestoreRoom(for: live("a", 16, nodes: [node]), on: [1: resources, 2: resources], beside: [pages])
        }
        let need = RestoreRoom.Need(of: saved("a", 16), streamBytes: 300, evicts: true)
        #expect(room(keys: 5).quota(forShrinking: need, before: 0) == 100)
        #expect(room(keys: 5, on: 2).quota(forShrinking: need, before: 0) == nil)
        #expect(room(keys: 0).quota(forShrinking: need, before: 0) == nil)
        #expect(room(keys: 0).quota(forShrinking: need, before: 100) == 75)
        #expect(room(keys: 5).fitsInPlace(need, of: live("a", 16, bytes: 200)))
        #expect(!room(keys: 5).fitsInPlace(need, of: live("a", 16, bytes: 199)))
    }

    @Test func theLiveSpaceMakesRoomOnlyInPlace() {
        let room = RestoreRoom(for: live("a", 16), on: [1: self.node(used: 720, disk: 400)])
        let need = RestoreRoom.Need(of: saved("a", 16), streamBytes: 500, evicts: false)
        #expect(!room.fitsBeside(need))
        #expect(room.fitsInPlace(need, of: live("a", 16, bytes: 500)))
        #expect(!room.fitsInPlace(need, of: live("a", 16, bytes: 300)))
        let evicting = RestoreRoom.Need(of: saved("a", 16), streamBytes: 500, evicts: true)
        #expect(room.fitsInPlace(evicting, of: live("a", 16, bytes: 300)))
    }
}
