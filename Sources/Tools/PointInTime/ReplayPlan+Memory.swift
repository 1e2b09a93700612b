import Archiving
import BackupFormat
import Platform
import Replication

extension ReplayPlan {
    /// Throws unless this machine, or this container, has the memory for the replay. The kernel would otherwise kill a process,
    /// which may be a node.
    ///
    /// A state takes two to three times its snapshot's size, unless it lies on the disk. A test can wait for more room, so it
    /// goes by the higher figure.
    func checkMemory(for purpose: PastCluster.Purpose) throws(BackupError) {
        let inMemory = self.parts.filter { $0.chain.source.kind != .database && !$0.chain.source.stream.isWAL }
        let needed = (purpose.isTest ? 3 : 2) * inMemory.reduce(0) { $0 + $1.base.space.bytes }
        guard let available = MemoryLimit().available, available < needed else { return }
        let names = self.spaces.map(\.name).joined(separator: ", ")
        throw BackupError(
            "this machine has too little memory for \(names): \(needed >> 20) MiB are needed, and \(available >> 20) are free"
        )
    }
}
