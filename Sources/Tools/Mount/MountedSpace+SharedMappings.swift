import Files
import Glibc
import Locking
import Replication

/// Two machines cannot share memory, so only one at a time may use a file as shared memory (decision 0083).
///
/// FUSE reports no `mmap`. A mapping shows only when the kernel writes one of its pages back. Programs that share memory keep a
/// lock on the file, and leave pages dirty when they give up an exclusive one. The mount then claims the file until it is closed.
extension MountedSpace {
    private static let patienceForClaim = Nanoseconds.seconds(1)

    /// Admits a page from a mapping, or throws; with the node's lock.
    func admitMappedWrite(to node: Node) throws(PosixError) {
        let lease = self.keeper.lease
        guard lease.keepsLocks == true, !lease.owners(of: node.number).isEmpty, !self.hasClaim(on: node) else { return }
        let isProtected = lease.hasExclusiveLock(on: node.number) && node.mapping.runningProbes == 0
        guard !isProtected, try !self.claim(node) else { return }
        if try self.awaitEndOfClaim(on: node), try self.claim(node) { return }
        self.report(
            "changes to a mapping of \(self.path(of: node)) are refused: another machine uses it as shared memory")
        throw PosixError(EIO)
    }

    private func claim(_ node: Node) throws(PosixError) -> Bool {
        try self.keeper.lock(SharedMapping.claim, on: self.address(of: node)) != nil
    }

    /// The kernel tells a mount of the last `close` only after that call has returned. So a program that has just ended on
    /// another machine can have its claim for a moment longer.
    ///
    /// - Returns: whether the claim has ended.
    private func awaitEndOfClaim(on node: Node) throws(PosixError) -> Bool {
        guard node.mapping.beginWait(at: self.clock.uptime()) else { return false }
        let deadline = self.clock.uptime() + Self.patienceForClaim
        while self.clock.uptime() < deadline {
            self.clock.sleep(.milliseconds(20))
            if try self.conflict(with: SharedMapping.claim, on: node) == nil { return true }
        }
        return false
    }

    func hasClaim(on node: Node) -> Bool {
        self.keeper.lease.owners(of: node.number).contains(SharedMapping.claim.owner)
    }

    func mayBeMapped(_ node: Node) -> Bool { !self.kernel.with { $0.pageWriters(of: node) }.isEmpty }

    /// Whether a lock that was just granted would let a program rely on memory that it does not share; with the node's lock.
    ///
    /// 1. SQLite on mount A keeps the index of its write-ahead log in a mapped file.
    /// 2. SQLite on B maps that file and takes its write lock, but finds an old index.
    /// 3. It writes over A's commits in the log, by ordinary writes.
    func isMappedElsewhere(_ node: Node, _ file: FileDescription) throws(PosixError) -> Bool {
        guard SharedMapping.isMarked(file), self.mayBeMapped(node) else { return false }
        guard try self.conflict(with: SharedMapping.claim, on: node) != nil else { return false }
        guard try self.awaitEndOfClaim(on: node) else { return true }
        try self.refresh(node)
        return false
    }

    /// Before a program gives up an exclusive lock, the kernel writes back the file's first page if a mapping has changed it.
    /// That is where shared memory has its header. So the file is claimed before another machine can get the lock.
    ///
    /// - Returns: nil if the request needs no probe.
    func probingMappings(of node: Node, before lock: FileLock, then reply: FuseReply) -> FuseReply? {
        let writers = self.kernel.with { $0.pageWriters(of: node) }
        guard let id = writers.last, lock.mode != .exclusive, !self.hasClaim(on: node),
            self.keeper.lease.hasExclusiveLock(on: node.number), node.lock.withLock({ node.mapping.beginProbe() })
        else { return nil }
        return .after(.firstPage(node: id)) {
            node.lock.withLock { node.mapping.endProbe() }
            return reply
        }
    }
}
