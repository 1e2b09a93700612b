import Chunks
import Files
import Foundation
import Logging
import NIOCore
import NIOPosix
import Replication
import Synchronization
import Testing

private let cluster = ClusterID(high: 1, low: 2)
private let photos = GroupID(space: 5, shard: 0)

/// One space, on which all nodes agree at once.
private final class AgreedSpace: SpaceGateway, SpaceDirectory {
    private let machine = FilesMachine(hashKey: HashKey(cluster))
    var members = (members: Stores.members([1, 2, 3]), version: UInt64(1))
    var names = ["photos"]
    var version = Call().version
    var diskQuota: Int?
    /// As last reported, by whichever node.
    var progress = ContentsProgress()

    var contentsView: ContentsView {
        let (members, version) = self.members
        var view = ContentsView(
            round: 0, voters: members, votersVersion: version, reachable: members.filter { self.isUp($0.node) },
            expected: members.map(\.node), agreedVersion: self.version)
        view.diskQuotas[photos] = self.diskQuota
        return view
    }

    func contentsChanged(_ progress: ContentsProgress, of group: GroupID) { self.progress = progress }

    func needs(_ node: UInt32) -> Bool { self.machine.needs(Stores.members([node])[0]) }

    private func call() -> Call { Call(index: 1, time: WallTime(nanoseconds: 1), random: 0) }

    func read(_ query: [UInt8], in group: GroupID, _ answer: @escaping (SpaceAnswer) -> Void) {
        var call = self.call()
        _ = query.withUnsafeBytes { self.machine.read($0, &call) }
        answer(.reply(call.reply))
    }

    func noteRefusal(in group: GroupID) {}

    func write(_ command: [UInt8], to group: GroupID, _ answer: @escaping (SpaceAnswer) -> Void) {
        var call = self.call()
        call.version = self.version
        _ = command.withUnsafeBytes { self.machine.apply($0, &call) }
        answer(.reply(call.reply))
    }

    func group(of name: String, _ kind: SpaceKind) -> GroupID? { photos }
    func names(of kind: SpaceKind) -> [String] { self.names }
    func isUp(_ node: NodeID) -> Bool { true }
    func appliedState(of group: GroupID) -> (any StateMachine)? { self.machine }
    func isDropped(_ group: GroupID) -> Bool { false }
    func catchUp(_ answer: @escaping (Bool) -> Void) { answer(true) }
    func create(_ name: String, _ kind: SpaceKind, _ answer: @escaping (Result<GroupID, SpaceRefusal>) -> Void) {}
    func drop(_ name: String, _ kind: SpaceKind, _ answer: @escaping (SpaceRefusal?) -> Void) {}
}

/// Three nodes' chunk stores, with sockets and files, around one agreed space.
private final class Stores: Sendable {
    let threads = MultiThreadedEventLoopGroup(numberOfThreads: 2)
    let loop: any EventLoop
    let chunkLoop: any EventLoop
    let directory = FileManager.default.temporaryDirectory.path + "/stores-\(UUID().uuidString)"
    let space: NIOLoopBound<AgreedSpace>
    let client: FilesClient
    private let running = Mutex<[Int: (disk: ChunkDisk, store: ChunkStore)]>([:])
    private let runs = Mutex<UInt64>(0)
    let rot = Mutex<[ChunkRot]>([])
    /// By node, in MiB, of disks with a margin of 50. What is written does not change it.
    let free = Mutex<[Int: Int]>([:])

    /// The stores keep up by themselves, and the space does not exist yet.
    private let keepUp: Bool

    init(keepUp: Bool = false) async throws {
        self.keepUp = keepUp
        self.loop = self.threads.next()
        self.chunkLoop = self.threads.next()
        let (loop, chunkLoop) = (self.loop, self.chunkLoop)
        (self.space, self.client) = try await loop.submit {
            let space = AgreedSpace()
            if keepUp { space.names = [] }
            return (
                NIOLoopBound(space, eventLoop: loop), FilesClient(space, space, loop: loop, serverLoop: chunkLoop)
            )
        }.get()
        try FileManager.default.createDirectory(atPath: self.directory, withIntermediateDirectories: true)
        for node in 1...3 { try await self.start(node) }
    }

    static func members(_ nodes: [UInt32]) -> [MemberID] {
        nodes.map { MemberID(node: NodeID($0), incarnation: Incarnation(high: 0, low: 1)) }
    }

    subscript(_ node: Int) -> ChunkStore { self.running.withLock { $0[node]!.store } }

    func start(_ node: Int) async throws {
        let run = self.runs.withLock { run in
            run += 1
            return run
        }
        let disk = try ChunkDisk(directory: "\(self.directory)/\(node)", key: HashKey(cluster), segmentBytes: 8 << 20) {
            0
        } room: {
            DiskRoom(free: self.free.withLock { $0[node] ?? 400 } << 20, total: 400 << 20, wantedMargin: .max)
        }
        let member = Self.members([UInt32(node)])[0]
        var options = ChunkStoreOptions(cluster: cluster, member: member, run: run, key: [7], host: "127.0.0.1")
        options.keepsUp = self.keepUp
        let store = ChunkStore(
            options, disk: disk,
            loop: self.loop, chunkLoop: self.chunkLoop, logger: Logger(label: "chunks")
        ) { event in self.rot.withLock { $0.append(event) } }
        let opened = self.loop.makePromise(of: Int.self)
        self.loop.execute {
            store.start(self.space.value, self.space.value, host: "127.0.0.1", port: 0) { opened.completeWith($0) }
        }
        _ = try await opened.futureResult.get()
        if !self.keepUp { try await store.claim(photos) }
        self.running.withLock { $0[node] = (disk, store) }
    }

    func stop(_ node: Int) {
        guard let (_, store) = self.running.withLock({ $0.removeValue(forKey: node) }) else { return }
        store.stop()
        store.close()
    }

    func end() {
        for node in 1...4 { self.stop(node) }
        try? FileManager.default.removeItem(atPath: self.directory)
    }

    func put(_ key: String, _ contents: [UInt8], at node: Int) async throws {
        var left = contents[...]
        _ = try await self[node].write(in: photos) { _ in
            defer { left = left.dropFirst(100_000) }
            return Array(left.prefix(100_000))
        } name: { source in
            try await self.client.send(
                .write(source, to: .object(key: Array(key.utf8), .none), .none, metadata: []), to: photos)
        }
    }

    func putSmall(_ key: String, at node: Int) async throws {
        let source = ContentSource.bytes(Array(repeating: 1, count: 60_000))
        _ = try await self[node].send(
            .write(source, to: .object(key: Array(key.utf8), .none), .none, metadata: []), to: photos)
    }

    /// Returns when all stores have heard of each other's room.
    func setFree(_ free: [Int: Int]) async throws {
        self.free.withLock { $0 = free }
        try await self.loop.submit { self.space.value.version = Feature.chunkRooms.version }.get()
        try await self.lookAfterAll()
        for node in 1...3 { await self[node].askForRooms() }
    }

    /// What node 1 tells its core.
    func report() async throws -> ContentsProgress {
        _ = try await self[1].lookAfter(photos, "photos")
        return try await self.loop.submit { self.space.value.progress }.get()
    }

    func get(_ key: String, at node: Int) async throws -> [UInt8] {
        let reply = try await self.client.ask(.object(key: Array(key.utf8), .all, limit: .max), in: photos)
        guard case .object(_, _, _, let pieces) = reply else { return [] }
        var all = [pieces]
        var contents: [UInt8] = []
        try await self[node].read(in: photos, { all.popLast() ?? [] }) { contents += $0 }
        return contents
    }

    func scrub(_ node: Int) throws {
        for (file, _) in self[node].atRest { try self[node].check(file) { _ in } }
    }

    /// Copies that were found to be bad.
    var damaged: Int { self.rot.withLock { $0.count { if case .found = $0 { true } else { false } } } }

    /// What was missing is looked for the second time that it is missed.
    func lookAfterAll() async throws {
        for _ in 0..<3 { for node in 1...3 { _ = try await self[node].lookAfter(photos, "photos") } }
    }
}

@Suite(.serialized) struct ChunkStoreTests {
    private let contents = (0..<1_000_001).map { UInt8(truncatingIfNeeded: $0 &* 31 ^ $0 >> 8) }

    private func withStores(_ body: (Stores) async throws -> Void) async throws {
        let stores = try await Stores()
        defer { stores.end() }
        try await body(stores)
    }

    @Test func aReaderFollowsContentsToAnotherPack() async throws {
        try await withStores { stores in
            try await stores.loop.submit { stores.space.value.version = Feature.packs.version }.get()
            let keys = (0..<40).map { Array("\($0)".utf8) }
            for (at, key) in keys.enumerated() {
                let source = ContentSource.bytes(Array(contents[at..<at + 60_000]))
                _ = try await stores.client.send(
                    .write(source, to: .object(key: key, .none), .none, metadata: []), to: photos)
            }
            #expect(try await stores[1].pack(photos))
            let found = try await stores.client.ask(.object(key: keys[1], .all, limit: .max), in: photos)
            guard case .object(_, _, _, let pieces) = found, case .packed = pieces[0] else {
                throw FilesFailure.unreadable
            }
            _ = try await stores.client.send(.remove(Array(keys[2..<32]), .none), to: photos)
            #expect(try await stores[2].pack(photos))
            try await stores.lookAfterAll()
            #expect(stores[3].usage(of: photos).chunks == 1)
            #expect(try await stores[3].read(pieces[0], in: photos) == Array(contents[1..<60_001]))
        }
    }

    private func refusal(_ body: () async throws -> Void) async throws -> Refusal? {
        do { try await body() } catch FilesFailure.declined(let refusal) { return refusal }
        return nil
    }

    @Test func fullDisksRefuseObjectsAndTakeACompaction() async throws {
        try await withStores { stores in
            try await stores.setFree([3: 40])
            for key in 0..<40 { try await stores.putSmall("\(key)", at: 3) }
            #expect(try await stores[3].pack(photos))
            try await stores.setFree([2: 40, 3: 40])
            #expect(try await self.refusal { try await stores.putSmall("small", at: 1) } == .disksFull)
            #expect(try await self.refusal { try await stores.put("large", contents, at: 1) } == .disksFull)
            let full = try await stores.report()
            #expect(full.refusesWrites && full.diskBytes > 34 * 60_000)
            _ = try await stores[1].send(.remove((2..<32).map { Array("\($0)".utf8) }, .none), to: photos)
            #expect(try await stores[1].pack(photos))
            try await stores.setFree([:])
            let emptied = try await stores.report()
            #expect(!emptied.refusesWrites && emptied.diskBytes < 5 * 60_000)
        }
    }

    @Test func smallObjectsDoNotOutrunThePacking() async throws {
        try await withStores { stores in
            try await stores.setFree([1: 55, 2: 55, 3: 55])
            let refusal = try await self.refusal { for key in 0..<40 { try await stores.putSmall("\(key)", at: 1) } }
            #expect(refusal == .busy)
            #expect(try await stores[2].pack(photos))
            try await stores.putSmall("more", at: 1)
        }
    }

    @Test func aDiskQuotaEndsGrowth() async throws {
        try await withStores { stores in
            try await stores.setFree([:])
            try await stores.loop.submit { stores.space.value.diskQuota = 1_050_000 }.get()
            let long = contents + contents + contents
            #expect(try await self.refusal { try await stores.put("long", long, at: 1) } == .outOfMemory)
            try await stores.put("film", contents, at: 1)
            try await stores.putSmall("last", at: 2)
            #expect(try await self.refusal { try await stores.putSmall("small", at: 2) } == .outOfMemory)
            #expect(try await stores.report().refusesWrites)
            #expect(try await stores[1].capacity(of: photos) == (0, 1_050_000))
            _ = try await stores[1].send(.remove([Array("film".utf8)], .none), to: photos)
            try await stores.putSmall("small", at: 2)
        }
    }

    /// The second round of writes finds the packers asleep, and their own limit is far beyond this test's.
    @Test func appliedEntriesWakeThePackers() async throws {
        let stores = try await Stores(keepUp: true)
        defer { stores.end() }
        try await stores.loop.submit {
            stores.space.value.names = ["photos"]
            stores.space.value.version = Feature.packs.version
            for node in 1...3 { stores[node].spacesChanged() }
        }.get()
        func hasWork() async throws -> Bool {
            try await stores.loop.submit {
                (stores.space.value.appliedState(of: photos) as? FilesMachine)?.nextToPack() != nil
            }.get()
        }
        for round in 0..<2 {
            try await Task.sleep(for: .seconds(round))
            for at in 0..<40 {
                let source = ContentSource.bytes(Array(contents[at..<at + 60_000]))
                let key = Array("\(round)/\(at)".utf8)
                _ = try await stores.client.send(
                    .write(source, to: .object(key: key, .none), .none, metadata: []), to: photos)
            }
            for node in 1...3 { stores[node].entriesApplied() }
            let deadline = ContinuousClock.now + .seconds(40)
            while try await hasWork(), .now < deadline { try await Task.sleep(for: .milliseconds(20)) }
            try #require(try await !hasWork())
        }
    }

    /// A node that was away reads from the others what it missed, and then has it itself; what is removed goes everywhere.
    @Test func aNodeThatWasAwayCatchesUp() async throws {
        try await withStores { stores in
            stores.stop(3)
            try await stores.put("film", contents, at: 1)
            try await stores.start(3)
            #expect(stores[3].usage(of: photos).chunks == 0)
            #expect(try await stores.get("film", at: 3) == contents)
            try await stores.lookAfterAll()
            let audit = try await stores[1].audit(photos)
            #expect(audit.withCopies == [0, 0, 0, 11])
            #expect(audit.away.isEmpty)
            _ = try await stores.client.send(.remove([Array("film".utf8)], .none), to: photos)
            try await stores.lookAfterAll()
            for node in 1...3 { #expect(stores[node].usage(of: photos).chunks == 0) }
        }
    }

    @Test func aDamagedCopyIsReplaced() async throws {
        try await withStores { stores in
            try await stores.put("film", contents, at: 2)
            try await stores.lookAfterAll()
            let file = try #require(FileHandle(forUpdatingAtPath: "\(stores.directory)/1/00000001.chunks"))
            try file.seek(toOffset: 4096 + 50_000)
            try file.write(contentsOf: [0xaa, 0x55, 0xaa])
            try file.close()
            #expect(try await stores.get("film", at: 1) == contents)
            #expect(stores.rot.withLock { $0.count } == 1)
            try await stores.lookAfterAll()
            #expect(stores.rot.withLock { $0.count } == 2)
            #expect(try await stores[1].audit(photos).withCopies == [0, 0, 0, 11])
            #expect(try await stores.get("film", at: 1) == contents)
        }
    }

    @Test func damageEndsWhenTheObjectIsDeleted() async throws {
        try await withStores { stores in
            try await stores.put("film", contents, at: 2)
            try await stores.lookAfterAll()
            let file = try #require(FileHandle(forUpdatingAtPath: "\(stores.directory)/1/00000001.chunks"))
            try file.seek(toOffset: 4096)
            try file.write(contentsOf: [0xaa, 0x55, 0xaa])
            try file.close()
            try stores.scrub(1)
            _ = try await stores.client.send(.remove([Array("film".utf8)], .none), to: photos)
            try await stores.lookAfterAll()
            #expect(stores.damaged == 1 && stores.rot.withLock { $0.count } == 2)
            #expect(stores[1].usage(of: photos).chunks == 0)
        }
    }

    @Test func aDeletedSegmentIsNoticedAndFetchedAgain() async throws {
        try await withStores { stores in
            try await stores.put("film", contents, at: 2)
            try await stores.lookAfterAll()
            try FileManager.default.removeItem(atPath: "\(stores.directory)/1/00000001.chunks")
            #expect(try await stores[2].audit(photos).withCopies == [0, 0, 11, 0])
            try await stores.lookAfterAll()
            #expect(stores.damaged == 11)
            for node in 2...3 { stores.stop(node) }
            #expect(try await stores.get("film", at: 1) == contents)
        }
    }

    /// The writer gives up before the others would have looked for new spaces by themselves.
    @Test func aNewSpaceTakesChunksAtOnce() async throws {
        let stores = try await Stores(keepUp: true)
        defer { stores.end() }
        try await stores.loop.submit {
            stores.space.value.names = ["photos"]
            for node in 1...3 { stores[node].spacesChanged() }
        }.get()
        try await stores.put("film", contents, at: 1)
        #expect(try await stores.get("film", at: 2) == contents)
    }

    /// Node 4 takes the place of node 1: it has all contents before that one is let go of, also what was on its way meanwhile.
    @Test func contentsFollowTheNodes() async throws {
        try await withStores { stores in
            try await stores.put("old", contents, at: 1)
            try await stores.loop.submit { stores.space.value.members = (Stores.members([2, 3, 4]), 2) }.get()
            _ = try await stores[2].lookAfter(photos, "photos")
            try await stores.start(4)
            #expect(try await stores.loop.submit { stores.space.value.needs(1) }.get())
            try await stores.put("new", contents, at: 1)
            for _ in 0..<3 { for node in [4, 2, 3] { _ = try await stores[node].lookAfter(photos, "photos") } }
            #expect(try await !stores.loop.submit { stores.space.value.needs(1) }.get())
            stores.stop(1)
            #expect(try await stores[2].audit(photos).withCopies == [0, 0, 0, 22])
            for key in ["old", "new"] { #expect(try await stores.get(key, at: 4) == contents) }
        }
    }

    /// An upload that fails leaves nothing behind.
    @Test func whatGetsNoNameGoes() async throws {
        struct Stopped: Error {}
        try await withStores { stores in
            var count = 0
            await #expect(throws: Stopped.self) {
                try await stores[1].write(in: photos) { _ in
                    count += 1
                    if count > 8 { throw Stopped() }
                    return contents
                } name: { _ in
                }
            }
            try await stores.lookAfterAll()
            for node in 1...3 { #expect(stores[node].usage(of: photos).chunks == 0) }
        }
    }

    /// Rot that nobody reads: each node looks for it, replaces it, and says what it belonged to.
    @Test func aScrubFindsAndReplacesWhatRots() async throws {
        let seed = UInt64.random(in: 0...UInt64.max)
        var random = Random(seed: seed)
        try await withStores { stores in
            let keys = (0..<8).map { "object \($0)" }
            for (at, key) in keys.enumerated() { try await stores.put(key, contents, at: at % 3 + 1) }
            try await stores.lookAfterAll()
            for _ in 0..<50 {
                let (number, bytes) = stores[2].atRest.randomElement(using: &random)!
                let file = try #require(FileHandle(forUpdatingAtPath: "\(stores.directory)/2/0000000\(number).chunks"))
                let place = random.below(UInt64(bytes))
                try file.seek(toOffset: place)
                let byte = try #require(try file.read(upToCount: 1))[0]
                try file.seek(toOffset: place)
                try file.write(contentsOf: [byte ^ 1 << UInt8(random.below(8))])
                try file.close()
            }
            try stores.scrub(2)
            let found = stores.damaged
            #expect(found > 0)
            for node in 1...3 {
                for key in keys { #expect(try await stores.get(key, at: node) == contents, "seed \(seed)") }
            }
            #expect(stores.damaged == found, "seed \(seed): what a reader finds the scrub has found")
            try await stores.lookAfterAll()
            var (copies, texts) = (0, "")
            for case .repaired(let count, _, let what) in stores.rot.withLock({ $0 }) {
                copies += count
                texts += what
            }
            #expect(copies == found, "seed \(seed)")
            #expect(texts.contains("photos/object "))
            #expect(try await stores[1].audit(photos).withCopies == [0, 0, 0, 88])
            try stores.scrub(2)
            #expect(stores.damaged == found, "seed \(seed): all is good")
        }
    }
}
