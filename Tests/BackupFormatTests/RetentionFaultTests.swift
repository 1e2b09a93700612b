import BackupFormat
import Foundation
import Replication
import Testing

/// Writers and sweepers share a target. The seed decides whose request is next, which requests fail, and who crashes.
@Suite struct RetentionFaultTests {
    @Test func aCompletedBackupStaysRestorableUntilItExpires() throws {
        var completed = 0
        for seed in UInt64(1)...300 {
            let world = World(seed: seed)
            try world.run()
            completed += world.completed.count
        }
        #expect(completed > 1000)
    }
}

private struct Fault: Error {}

private final class World: @unchecked Sendable {
    // @unchecked: the semaphores let one thread run at a time.
    let seed: UInt64
    let store = MemoryStore()
    let paused = DispatchSemaphore(value: 0)
    var random: Random
    var completed: [(id: String, series: String, bytes: [UInt8])] = []
    var hasDeleted = false

    init(seed: UInt64) {
        self.seed = seed
        self.random = Random(seed: seed)
    }

    func draw(_ bound: Int) -> Int { Int(self.random.next() % UInt64(bound)) }

    func run() throws {
        let uploaders = ["a", "a", "b"].map { Uploader(self, series: $0) }
        for uploader in uploaders { Thread.detachNewThread { uploader.run() } }
        while case let running = uploaders.filter({ !$0.hasEnded }), !running.isEmpty {
            let next = running[self.draw(running.count)]
            for _ in 0..<1 << self.draw(6) where !next.hasEnded {
                next.turn.signal()
                self.paused.wait()
            }
            if self.hasDeleted { try self.check() }
        }
        try self.check()
        // Once the faults end, nothing is left over.
        let repository = Repository(self.store, seal: Seal(key: nil))
        for series in ["a", "b"] { try repository.save(series: series) { try $0.write(Array(series.utf8)[...]) } }
        for series in ["a", "b", "a"] { try repository.prune(series, by: RetentionPolicy(latest: 1), at: 0) }
        #expect([Folder.backups, .packs].map { self.store.list($0).count } == [2, 2], "seed \(self.seed)")
    }

    private func check() throws {
        self.hasDeleted = false
        let repository = Repository(self.store, seal: Seal(key: nil))
        let listed = try repository.backups().filter(\.isFinished)
        for (id, series, bytes) in self.completed {
            let latest = listed.last { $0.series == series }.map { "\($0.id)" } ?? ""
            try #require(latest >= id, "seed \(self.seed): \(id) was deleted too early")
            guard listed.contains(where: { "\($0.id)" == id }) else { continue }
            try #require((try? repository.contents(id)) == bytes, "seed \(self.seed): \(id) lost a piece")
        }
    }
}

private final class Uploader: ObjectStore, @unchecked Sendable {
    let world: World
    let series: String
    let turn = DispatchSemaphore(value: 0)
    var hasEnded = false
    private var hasCrashed = false

    init(_ world: World, series: String) {
        self.world = world
        self.series = series
    }

    func run() {
        self.turn.wait()
        let repository = Repository(self, seal: Seal(key: nil))
        for _ in 0..<3 {
            self.hasCrashed = false
            let bytes = (0..<2).flatMap { _ in [UInt8](repeating: UInt8(self.world.draw(4)), count: 200) }
            let nonce = UInt32(self.world.draw(1 << 32))
            let saved = try? repository.save(series: self.series, nonce: nonce) {
                try $0.write(bytes[...], inPiecesOf: 200)
            }
            guard let saved else { continue }
            self.world.completed.append((saved.id, self.series, bytes))
            _ = try? repository.prune(self.series, by: RetentionPolicy(latest: 1), at: 0)
        }
        self.hasEnded = true
        self.world.paused.signal()
    }

    private func request<Value>(_ effect: (MemoryStore) -> Value) throws -> Value {
        self.world.paused.signal()
        self.turn.wait()
        let fate = self.world.draw(150)
        if fate == 0 { self.hasCrashed = true }
        if self.hasCrashed || fate == 1 { throw Fault() }
        let value = effect(self.world.store)
        // The reply is lost.
        if fate == 2 { throw Fault() }
        return value
    }

    func put(_ bytes: [UInt8], as name: String, in folder: Folder) throws {
        try self.request { $0.put(bytes, as: name, in: folder) }
    }

    func get(_ name: String, in folder: Folder, range: Range<Int>) throws -> [UInt8]? {
        try self.request { $0.get(name, in: folder, range: range) }
    }

    /// Has only what exists from its start to its end, which is all that a directory or a paged listing promises.
    func list(_ folder: Folder) throws -> [String: Int] {
        let before = try self.request { $0.list(folder) }
        return try self.request { $0.list(folder) }.filter { before[$0.key] != nil }
    }

    func delete(_ name: String, in folder: Folder) throws {
        try self.request { store in
            store.delete(name, in: folder)
            self.world.hasDeleted = true
        }
    }
}
