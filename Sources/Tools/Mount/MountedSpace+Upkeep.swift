import Files
import Glibc
import Replication

/// What a mount does without being asked.
extension MountedSpace {
    /// Written data is committed at the latest by this many rounds of `writeBack`.
    static let writeBackRounds = 3

    /// For the rest of the process. The lease has its own thread, since a commit can take long.
    package func startUpkeep() {
        func every(_ pause: Nanoseconds, _ name: String, _ body: @escaping @Sendable () -> Void) {
            startDetached(name: name) {
                while true {
                    self.clock.sleep(pause)
                    body()
                }
            }
        }
        every(.seconds(1), "mount lease") { self.keeper.tick() }
        every(.seconds(1), "mount writeback") { self.writeBack() }
        every(.seconds(5), "mount checksums") { self.addChecksums() }
        every(.milliseconds(250), "mount names") { self.kernel.trim() }
        if self.feed.isFollowing { every(Self.validity / 2, "mount feed") { self.catchUp() } }
    }

    /// After a failure the data stays, and the next sync tries again and reports it.
    func writeBack() {
        // Without patches, a commit can cost as much as the whole file.
        guard self.hasLease else { return }
        for node in self.tree.openNodes {
            try? self.withLocked(node) { () throws(PosixError) in
                // A resumed lease has lost its hold on the file, which the cluster could then delete while it is open
                // here.
                if self.keeper.hasLapsed(node.number) { self.holdAgain(node) }
                node.dirtyRounds = node.isDirty ? node.dirtyRounds + 1 : 0
                if node.dirtyRounds >= Self.writeBackRounds { try self.commit(node) }
            }
        }
    }

    private func holdAgain(_ node: Node) {
        do throws(PosixError) { try self.hold(node, byName: false) } catch {
            if error.code == ESTALE { self.keeper.closed(node.number) }
        }
    }
}
