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
        // Programs that take no lock claim nothing, because many fill separate pages of one file from several machines.
        guard lease.keepsLocks == true, !lease.owners(of: node.number).isEmpty else { return }
        guard !self.hasClaim(on: node) else { return }
        // An exclusive lock keeps other machines out by itself, unless it is about to be given up (`probingMappings`).
        let isProtected = lease.exclusiveOwners(of: node.number).contains { !node.mapping.probedOwners.contains($0) }
        if isProtected { return }
        if try self.claim(node) { return }
        self.report(
            "changes to a mapping of \(self.path(of: node)) are refused: another machine uses it as shared memory")
        throw PosixError(EIO)
    }

    /// The kernel tells a mount of the last `close` only after that call has returned. So a program that has just ended on
    /// another machine can have its claim for a moment longer, and that is waited for.
    ///
    /// - Returns: false if another machine keeps the claim.
    private func claim(_ node: Node) throws(PosixError) -> Bool {
        func attempt() throws(PosixError) -> Bool {
            try self.keeper.lock(SharedMapping.claim, on: self.address(of: node)) != nil
        }
        if try attempt() { return true }
        // SQLite asks again a hundred times after a refusal, and a wait for each of those would hold up its error.
        guard node.mapping.beginWait(at: self.clock.uptime()) else { return false }
        let deadline = self.clock.uptime() + Self.patienceForClaim
        while self.clock.uptime() < deadline {
            self.clock.sleep(.milliseconds(20))
            // The question changes nothing at the cluster, so the lock is attempted only when it looks free.
            guard try self.conflict(with: SharedMapping.claim, on: node) == nil, try attempt() else { continue }
            node.mapping.forgetWait()
            return true
        }
        return false
    }

    func hasClaim(on node: Node) -> Bool {
        self.keeper.lease.owners(of: node.number).contains(SharedMapping.claim.owner)
    }

    func mayBeMapped(_ node: Node) -> Bool { !self.kernel.with { $0.pageWriters(of: node) }.isEmpty }

    /// A lock on a file that has been used as shared memory needs the claim; with the node's lock. Otherwise:
    ///
    /// 1. SQLite on mount A keeps the index of its write-ahead log in a mapped file.
    /// 2. SQLite on B maps that file and takes its write lock, but finds an old index.
    /// 3. It writes over A's commits in the log, by ordinary writes.
    ///
    /// - Returns: false if another machine has the claim.
    func admitLock(on node: Node, _ file: FileDescription) throws(PosixError) -> Bool {
        // Only a file that bears the mark of shared memory, and that a program here could map, needs the claim.
        guard SharedMapping.isMarked(file), self.mayBeMapped(node), !self.hasClaim(on: node) else { return true }
        guard try self.claim(node) else { return false }
        node.mapping.hasStaleNeighbors = true
        try self.refresh(node)
        return true
    }

    // MARK: Changing hands

    /// The other open files of its directory. Shared memory protects those too, as it does a database and its log, but
    /// no lock on them tells the mount when to commit them or to drop their pages.
    private func neighbors(of node: Node) -> [Node] {
        guard let parent = self.tree.place(of: node)?.parent else { return [] }
        return self.tree.openNodes.filter { $0 !== node && self.tree.place(of: $0)?.parent === parent }
    }

    /// Before a close that can end the claim; without any node's lock. A failure is reported to those who sync that file.
    func commitNeighbors(of node: Node) {
        guard self.hasClaim(on: node) else { return }
        for neighbor in self.neighbors(of: node) {
            try? neighbor.lock.withLock { () throws(PosixError) in try self.commit(neighbor) }
        }
    }

    /// Gives the reply to a lock, once the kernel has the neighbors as the claim's last holder has left them.
    func refreshingNeighbors(of node: Node, then reply: FuseReply) throws(PosixError) -> FuseReply {
        guard node.lock.withLock({ node.mapping.hasStaleNeighbors }),
            let id = self.kernel.with({ $0.openIDs(of: node) }).first
        else { return reply }
        // This notice comes last. Until then, other programs' locks refresh the neighbors too.
        var first = FuseReply.after(.attributes(node: id)) {
            node.lock.withLock { node.mapping.hasStaleNeighbors = false }
            return reply
        }
        for neighbor in self.neighbors(of: node) {
            do throws(PosixError) {
                try self.withLocked(neighbor) { () throws(PosixError) in try self.refresh(neighbor) }
            } catch {
                // It has been closed and deleted meanwhile.
                guard error.code == ESTALE else { throw error }
            }
            first = try self.refreshingOpenInodes(of: neighbor, then: first)
        }
        return first
    }

    // MARK: Finding mappings

    /// Before a program gives up an exclusive lock, the kernel writes back the file's first page if a mapping has changed it.
    /// That is where shared memory has its header. So the file is claimed before another machine can get the lock.
    ///
    /// - Returns: nil if the request needs no probe.
    func probingMappings(of node: Node, before lock: FileLock, then reply: FuseReply) -> FuseReply? {
        let writers = self.kernel.with { $0.pageWriters(of: node) }
        // A probe is needed only where an exclusive lock is about to be given up or weakened, and the file is not
        // claimed yet. Each file gets a limited number of them (`SharedMapping`).
        guard let id = writers.last, lock.mode != .exclusive, !self.hasClaim(on: node),
            self.keeper.lease.exclusiveOwners(of: node.number).contains(lock.owner),
            node.lock.withLock({ node.mapping.beginProbe(for: lock.owner) })
        else { return nil }
        return .after(.firstPage(node: id)) {
            node.lock.withLock { node.mapping.endProbe(for: lock.owner) }
            return reply
        }
    }
}
