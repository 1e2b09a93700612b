import Files
import NodeCore
import Replication

/// What the clients of a bucket do once its disks may be full: they delete most of it, and must then be served again.
final class BucketCleanup {
    /// A simulated byte takes so many of a disk, which makes a pack as large as a real one.
    static let scale = Pack.bytes / SmallObjects.packBytes
    /// Of an object's chunk.
    static let chunkBytes = 100
    /// A disk for chunks has room for about eight packs above its margin and the headroom.
    static let margin = 8 * Pack.bytes
    static let free = margin + ChunkPurpose.headroom + 8 * Pack.bytes
    /// Of the small objects every fourth stays, up to so many. They leave sparse packs.
    static let survivors = 12

    /// Of the objects that show that writes are taken again.
    static let key = Array("again".utf8)

    /// Writes that were refused for lack of room, and entries that moved extents.
    var refusals = 0
    var relocations = 0
    /// Nil until the healing: the keys whose deletion has not been acknowledged.
    var doomed: [[UInt8]]?
    /// Nodes that have taken a small object since.
    var served: Set<Int> = []
}

/// In an eighth of the runs with files, the disks for chunks are small. Deleting objects must always lead back to
/// accepted writes.
extension World {
    var hasSmallChunkDisks: Bool {
        let isDrawn = self.options.bug == nil && self.options.seed % 8 == 5
        return self.files != nil && (isDrawn || self.options.bug == .remembersFullDisks)
    }

    /// Until the objects are deleted, and every node has taken a small and a large one since.
    var needsBucketRoom: Bool {
        guard self.hasSmallChunkDisks, let cleanup = self.files?.cleanup else { return false }
        return cleanup.doomed != [] || !self.nodesWithoutPut.isEmpty
            || !self.present.allSatisfy { cleanup.served.contains($0.index) }
    }

    func cleanerActs() {
        guard self.hasSmallChunkDisks, self.phase != .done, let load = self.files else { return }
        self.after(.milliseconds(100)) { $0.cleanerActs() }
        guard self.phase != .faults else { return }
        let cleanup = load.cleanup
        let doomed = cleanup.doomed ?? self.condemnObjects()
        cleanup.doomed = doomed
        guard doomed.isEmpty else {
            guard let process = load.processes[self.anyNode(&self.random).index] else { return }
            return process.after(100_000) {
                process.submit(.write, FilesCommand.remove(doomed, .none).encoded) { reply in
                    if case .removed? = reply { cleanup.doomed = [] }
                }
            }
        }
        guard let node = self.present.first(where: { !cleanup.served.contains($0.index) }),
            let process = load.processes[node.index]
        else { return }
        // Under one key, so that these do not fill the disks again.
        let put = FilesCommand.write(
            .bytes(SmallObjects.contents(0)), to: .object(key: BucketCleanup.key, .none), .none, metadata: [])
        process.after(100_000) {
            guard process.admits(put) else { return }
            process.submit(.write, put.encoded) { if case .written? = $0 { cleanup.served.insert(node.index) } }
        }
    }

    /// Under one key too.
    func putAgain(at process: FilesProcess) {
        guard let load = self.files, load.cleanup.doomed == [] else { return }
        process.after(100_000) {
            try process.write(chunks: 1) { _, source in
                .write(source, to: .object(key: BucketCleanup.key, .none), .none, metadata: [])
            } done: { reply in
                if case .written? = reply { load.served.insert(process.node.index) }
            }
        }
    }

    private func condemnObjects() -> [[UInt8]] {
        let load = self.files!
        let survivors = Set(load.small.acknowledged.filter { $0 % 4 == 0 }.prefix(BucketCleanup.survivors))
        let small = load.small.states.indices.filter { !survivors.contains($0) }
        for object in small { load.small.states[object] = .deleted }
        for object in load.objects.indices { load.objects[object].state = .deleted }
        return small.map(SmallObjects.key) + load.objects.indices.map(FilesLoad.key)
    }
}
