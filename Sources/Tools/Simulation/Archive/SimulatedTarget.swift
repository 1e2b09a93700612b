import Archiving
import Files
import Replication

/// What the archive's target does in a run.
package enum ArchiveScenario: String, Sendable, CaseIterable {
    /// It answers every request within milliseconds.
    case healthy
    /// While faults come it is slow, has outages, and fails requests before or after they take effect.
    case failing
    /// The same, and another site takes the archive over.
    case promoted
}

/// The object store that holds the archive. It has no conditional writes.
final class SimulatedTarget {
    /// Two uploaders may store different batches under one number.
    struct StoredBatch {
        let batch: Batch
        let nonce: UInt64
    }

    /// In the order of their names.
    private(set) var batches: [StoredBatch] = []
    var bases: [StoredBase] = []
    var chunks: Set<Chunk> = []
    var hasMarker = false

    private unowned let world: World
    private let mayFail: Bool
    private var random: Random
    private let slowness: Nanoseconds
    private var downUntil: Nanoseconds = 0

    init(_ world: World, _ scenario: ArchiveScenario, seed: UInt64) {
        self.world = world
        self.mayFail = scenario != .healthy
        self.random = Random(seed: seed)
        self.slowness = .milliseconds(10 + self.random.below(200))
    }

    var latestNumber: UInt64 { self.batches.last?.batch.number ?? 0 }
    var latestIndex: ArchiveIndex { Self.latestIndex(of: self.batches) }

    var indexToContinue: ArchiveIndex {
        guard let first = Uploader.firstContested(among: self.batches.map(\.batch.number)) else {
            return self.latestIndex
        }
        let indexes = self.batches.filter { $0.batch.number >= first }.compactMap(\.batch.index)
        return Uploader.furthest(of: indexes) ?? self.latestIndex
    }

    static func latestIndex(of batches: [StoredBatch]) -> ArchiveIndex {
        batches.last { $0.batch.index != nil }?.batch.index ?? ArchiveIndex()
    }

    func add(_ stored: StoredBatch) {
        let name = (stored.batch.number, stored.nonce)
        let place = self.batches.firstIndex { ($0.batch.number, $0.nonce) > name } ?? self.batches.count
        self.batches.insert(stored, at: place)
    }

    /// `done` gets nil for a failure. The request may still have taken effect, or take effect later.
    func request<Answer>(_ effect: @escaping () throws -> Answer, done: @escaping (Answer?) throws -> Void) {
        let isSick = self.mayFail && self.world.phase == .faults
        if isSick, self.world.now >= self.downUntil, self.random.chance(1, in: 60) {
            self.downUntil = self.world.now + self.random.below(.seconds(2))
        }
        let longest = isSick ? self.slowness : .milliseconds(3)
        let there = self.random.below(longest)
        let back = self.random.below(longest)
        if isSick, self.world.now < self.downUntil || self.random.chance(1, in: 25) {
            if self.random.chance(1, in: 2) {
                self.world.after(self.random.below(4 * longest)) { _ in _ = try effect() }
            }
            return self.world.after(there + back) { _ in try done(nil) }
        }
        self.world.after(there) { world in
            let answer = try effect()
            world.after(back) { _ in try done(answer) }
        }
    }
}
