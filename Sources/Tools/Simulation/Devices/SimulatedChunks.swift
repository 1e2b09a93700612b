import Files
import Replication

/// The chunks on one disk. A chunk has no bytes here: its check stands for them.
final class SimulatedChunks: ChunkInventory {
    private enum Condition {
        case good
        /// Its file is gone, and the node has not noticed.
        case deleted
        case damaged
    }

    /// It is empty again when the node has another disk or another incarnation.
    let owner: MemberID
    private(set) weak var medium: SimulatedDisk?
    private var copies: [ChunkName: (chunk: Chunk, condition: Condition)] = [:]
    private(set) var changes: UInt64 = 0
    private var log = ChunkChangeLog()
    var segments = SimulatedSegments()

    private let isSmall: Bool

    init(of node: SimulatedNode, isSmall: Bool) {
        self.isSmall = isSmall
        self.owner = node.member
        self.medium = node.disk
    }

    // MARK: What the node believes

    /// In bytes of a real disk. Small ones differ by a pack or two.
    var room: DiskRoom {
        guard self.isSmall else { return .unlimited }
        let used = self.copies.values.reduce(0) { $0 + Int($1.chunk.length) } * BucketCleanup.scale
        let free = BucketCleanup.free + Int(self.owner.node.rawValue % 3) * Pack.bytes - used
        return DiskRoom(free: free, total: 8 * BucketCleanup.margin, wantedMargin: BucketCleanup.margin)
    }

    /// Of large disks, the fourth node's is given no more slots than it has.
    var freeBytes: Int? {
        if self.isSmall { return self.room.available(for: .contents) / BucketCleanup.scale }
        return self.owner.node.rawValue == 4 ? 0 : nil
    }

    /// Disks differ.
    var megabytes: UInt32 { 1000 * (1 + self.owner.node.rawValue % 3) }

    func changes(in group: GroupID) -> UInt64 { self.changes }

    func stored(in group: GroupID) -> [ChunkName]? { self.copies.keys.sorted() }

    func changeLog(of group: GroupID) -> ChunkChangeLog { self.log }

    func stored(among names: [ChunkName], in group: GroupID) -> [ChunkName] { names.filter { self.copies[$0] != nil } }

    func lacking(_ chunks: [Chunk], in group: GroupID) -> [Chunk] {
        chunks.filter { chunk in self.copies[chunk.name].map { $0.chunk != chunk || $0.condition == .damaged } ?? true }
    }

    func has(_ name: ChunkName) -> Bool { self.copies[name].map { $0.condition != .damaged } ?? false }

    func purpose(ofFetching name: ChunkName) -> ChunkPurpose { self.copies[name] == nil ? .accepted : .compaction }

    func write(_ chunk: Chunk) {
        self.copies[chunk.name] = (chunk, .good)
        self.segments.write(chunk)
        self.log.note(chunk.name)
        self.changes += 1
    }

    func remove(_ names: [ChunkName]) {
        for name in names {
            self.copies[name] = nil
            self.segments.remove(name)
            self.log.note(name)
        }
        self.changes += 1
    }

    /// Returns whether a deletion was noticed.
    func checkFiles() -> Bool {
        let deleted = self.copies.filter { $0.value.condition == .deleted }.keys
        for name in deleted { self.copies[name]!.condition = .damaged }
        self.changes += UInt64(deleted.count)
        return !deleted.isEmpty
    }

    // MARK: The truth

    func holds(_ chunk: Chunk) -> Bool { self.copies[chunk.name].map { $0 == (chunk, .good) } ?? false }

    var held: [Chunk] { self.copies.values.filter { $0.condition == .good }.map(\.chunk) }

    var isDamaged: Bool { self.copies.values.contains { $0.condition != .good } }

    /// Deletes all chunks, or about half of them.
    func deleteFiles(_ draw: inout Random) -> [ChunkName] {
        let areAll = draw.chance(1, in: 2)
        let names = self.copies.keys.sorted().filter { _ in areAll || draw.chance(1, in: 2) }
        for name in names where self.copies[name]!.condition == .good { self.copies[name]!.condition = .deleted }
        return names
    }
}
