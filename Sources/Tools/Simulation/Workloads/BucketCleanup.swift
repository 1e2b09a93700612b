import Files
import NodeCore
import Replication

/// In an eighth of the runs with files, the disks for chunks are small. Deleting objects must always lead back to
/// accepted writes.
final class BucketCleanup: FilesPart {
    /// A simulated byte takes so many of a disk, which makes a pack as large as a real one.
    static let scale = Pack.bytes / SmallObjects.packBytes
    /// Of an object's chunk.
    static let chunkBytes = 100
    /// A disk for chunks has room for about eight packs above its margin and the headroom.
    static let margin = 8 * Pack.bytes
    static let free = margin + ChunkPurpose.headroom + 8 * Pack.bytes
    /// Of the small objects every fourth stays, up to so many. They leave sparse packs.
    private static let survivors = 12

    /// Of the objects that show that writes are taken again.
    private static let key = Array("again".utf8)

    /// Writes that were refused for lack of room, and entries that moved extents.
    var refusals = 0
    var relocations = 0
    /// Nil until the healing: the keys whose deletion has not been acknowledged.
    private var doomed: [[UInt8]]?
    /// Nodes that have taken a small object since.
    private var served: Set<Int> = []

    var hasSmallDisks: Bool {
        let isDrawn = self.options.bug == nil && self.options.variation.hasSmallChunkDisks
        return isDrawn && !self.options.workload.drawsSizes || self.options.bug == .remembersFullDisks
    }

    /// Until the objects are deleted, and every node has taken a small and a large one since.
    var needsRoom: Bool {
        guard self.hasSmallDisks else { return false }
        return self.doomed != [] || !self.files.nodesWithoutPut.isEmpty
            || !self.present.allSatisfy { self.served.contains($0.index) }
    }

    func act() {
        guard self.hasSmallDisks, self.phase != .done else { return }
        self.after(.milliseconds(100)) { self.act() }
        guard self.phase != .faults else { return }
        let doomed = self.doomed ?? self.condemnObjects()
        self.doomed = doomed
        guard doomed.isEmpty else {
            guard let process = self.files.processes[self.anyNode(&self.random).index] else { return }
            return process.after(100_000) {
                process.submit(.write, FilesCommand.remove(doomed, .none).encoded) { reply in
                    if case .removed? = reply { self.doomed = [] }
                }
            }
        }
        guard let node = self.present.first(where: { !self.served.contains($0.index) }),
            let process = self.files.processes[node.index]
        else { return }
        // Under one key, so that these do not fill the disks again.
        let put = FilesCommand.write(
            .bytes(SmallObjects.contents(0)), to: .object(key: Self.key, .none), .none, metadata: [])
        process.after(100_000) {
            guard process.admits(put) else { return }
            process.submit(.write, put.encoded) { if case .written? = $0 { self.served.insert(node.index) } }
        }
    }

    /// Under one key too.
    func putAgain(at process: FilesProcess) {
        guard self.doomed == [] else { return }
        process.after(100_000) {
            try process.write(chunks: 1) { _, source in
                .write(source, to: .object(key: Self.key, .none), .none, metadata: [])
            } done: { reply in
                if case .written? = reply { self.files.served.insert(process.node.index) }
            }
        }
    }

    private func condemnObjects() -> [[UInt8]] {
        let survivors = Set(self.files.small.acknowledged.filter { $0 % 4 == 0 }.prefix(Self.survivors))
        let small = self.files.small.states.indices.filter { !survivors.contains($0) }
        for object in small { self.files.small.states[object] = .deleted }
        for object in self.files.objects.indices { self.files.objects[object].state = .deleted }
        return small.map(SmallObjects.key) + self.files.objects.indices.map(FilesLoad.key)
    }
}
