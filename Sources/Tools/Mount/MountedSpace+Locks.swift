import CFuse
import Files
import Glibc
import Locking

/// `flock` and `fcntl` locks across mounts. Taking a lock drops cached pages, and giving one up commits first. Otherwise:
///
/// 1. Mount A increments a counter under the lock, and unlocks.
/// 2. B takes the lock, and reads the counter as it was before.
extension MountedSpace {
    /// Microseconds between the questions of a program that waits.
    private static let pauses: ClosedRange<UInt32> = 2000...100_000

    func testLock(_ lock: FileLock, on node: Node) throws(PosixError) -> fuse_lk_out {
        var out = fuse_lk_out()
        out.lk.type = UInt32(F_UNLCK)
        guard let other = try self.conflict(with: lock, on: node) else { return out }
        out.lk = fuse_file_lock(
            start: other.range.lowerBound, end: other.range.upperBound,
            type: UInt32(other.mode == .shared ? F_RDLCK : F_WRLCK),
            // A process id of another machine would name an unrelated process here.
            pid: other.lease == self.keeper.lease.number ? other.process : 0)
        return out
    }

    func conflict(with wanted: FileLock, on node: Node) throws(PosixError) -> FileLock? {
        var lock = wanted
        lock.lease = self.keeper.lease.number ?? MountLease.unfenced
        guard case .inode(.conflict(let other)) = try self.space.ask(.inode(.conflict(inode: node.number, lock))) else {
            throw PosixError(EIO)
        }
        return other
    }

    /// Runs on a thread of its own and holds no mutex while it waits.
    func acquire(_ lock: FileLock, on node: Node, by handle: UInt64, waits: Bool, isInterrupted: () -> Bool)
        throws(PosixError)
    {
        var pause = Self.pauses.lowerBound
        while try !self.withLocked(node, { () throws(PosixError) in try self.attempt(lock, on: node, by: handle) }) {
            guard waits else { throw PosixError(EAGAIN) }
            // It waits by questions, which change nothing, and attempts the lock again only when that looks free.
            repeat {
                if isInterrupted() { throw PosixError(EINTR) }
                usleep(.random(in: pause / 2...pause))
                pause = min(2 * pause, Self.pauses.upperBound)
            } while try self.conflict(with: lock, on: node) != nil
        }
    }

    /// Gives the reply once all of the kernel's open inodes have the file as the node has it now.
    func refreshingOpenInodes(of node: Node, then reply: FuseReply) throws(PosixError) -> FuseReply {
        let ids = self.kernel.with { $0.openIDs(of: node) }
        for id in ids { try self.withLocked(node) { self.prepareSize(of: node, id) } }
        return ids.reduce(reply) { self.refreshingPages(of: node, $1, then: $0) }
    }

    private func attempt(_ lock: FileLock, on node: Node, by handle: UInt64) throws(PosixError) -> Bool {
        // The request may turn an exclusive lock into a shared one. Others can then read, so they must find what was written.
        try self.commit(node)
        node.lockHandles[lock.owner] = handle
        // A range lock may leave the owner's other exclusive ranges in place, whereas `flock` replaces its only lock.
        let addsToOthers = !lock.owner.isFlock && self.keeper.lease.owners(of: node.number).contains(lock.owner)
        if !addsToOthers { node.exclusiveOwners.remove(lock.owner) }
        guard let file = try self.keeper.lock(lock, on: self.address(of: node)) else {
            // As on Linux: two who convert their shared locks do not wait for each other.
            if lock.owner.isFlock { try self.keeper.unlock(FileLock(unlockingAllOf: lock.owner), on: node.number) }
            return false
        }
        self.learn(file, node)
        if try self.isRefused(lock, on: node, file) { throw PosixError(EBUSY) }
        if lock.mode == .exclusive { node.exclusiveOwners.insert(lock.owner) }
        return true
    }

    /// Gives back a lock that was just granted, if another machine uses the file as shared memory or may do so.
    private func isRefused(_ lock: FileLock, on node: Node, _ file: FileDescription) throws(PosixError) -> Bool {
        // This is nil if the cluster could not be asked. The lock is given back then too.
        let isAdmitted = try? self.admitLock(on: node, file)
        if isAdmitted == true { return false }
        try self.keeper.unlock(FileLock(lock.owner, .unlocked, lock.range), on: node.number)
        if isAdmitted == nil { throw PosixError(EIO) }
        self.report("cannot lock \(self.path(of: node)): another machine uses it as shared memory")
        return true
    }

    func answerLock(_ lock: FileLock, on node: Node, by handle: UInt64, waits: Bool) -> FuseReply {
        .later { isInterrupted in
            do throws(PosixError) {
                guard lock.mode != .unlocked else {
                    try self.names.with(alone: false) { () throws(PosixError) in try self.unlock(lock, on: node) }
                    return .done
                }
                try self.acquire(lock, on: node, by: handle, waits: waits, isInterrupted: isInterrupted)
                return try self.refreshingOpenInodes(of: node, then: self.refreshingNeighbors(of: node, then: .done))
            } catch { return Self.failure(error) }
        }
    }

    /// Commits, and then gives the lock up. If the commit fails, the lock stays, so that nobody else works on the file without
    /// that data. Only a lock whose lease has ended is given up all the same, because it is lost already.
    func unlock(_ range: FileLock, on node: Node) throws(PosixError) {
        try node.lock.withLock { () throws(PosixError) in
            do throws(PosixError) { try self.commit(node) } catch {
                if error == LeaseKeeper.ended { try self.keeper.unlock(range, on: node.number) }
                throw error
            }
            try self.keeper.unlock(range, on: node.number)
        }
    }

    /// Ends a reader's locks without telling it of a failed commit; with the node's lock. Its shared locks protect no write, so
    /// what other descriptors have written is not discarded for its sake.
    ///
    /// - Returns: false, and does nothing, if a lock is exclusive or was lost.
    func closeReader(of node: Node, unlocking owners: [FileLock.Owner]) -> Bool {
        let lease = self.keeper.lease
        let holders = owners.filter(lease.owners(of: node.number).contains)
        if !holders.isEmpty {
            // An exclusive lock may protect uncommitted writes, and a lost one has to be reported, so both take the
            // full `close`.
            guard !lease.hasLostLocks, node.exclusiveOwners.isDisjoint(with: holders) else { return false }
        }
        node.forgetLocks(of: owners)
        if !holders.isEmpty { try? self.commit(node) }
        for owner in holders {
            do throws(PosixError) { try self.keeper.unlock(FileLock(unlockingAllOf: owner), on: node.number) } catch {
                self.keeper.leave(.locks(owner, inode: node.number))
            }
        }
        return true
    }

    /// Commits, and ends the owners' locks; with the node's lock. A close ends locks even if it fails. What could not be
    /// committed under them is then discarded, because a later commit would overwrite the work of the locks' next holder.
    func close(_ node: Node, unlocking owners: [FileLock.Owner]) throws(PosixError) {
        node.forgetLocks(of: owners)
        let holders = owners.filter(self.keeper.lease.owners(of: node.number).contains)
        do throws(PosixError) {
            try self.commit(node)
            for owner in holders { try self.keeper.unlock(FileLock(unlockingAllOf: owner), on: node.number) }
        } catch {
            if !holders.isEmpty { self.discard(node, error) }
            for owner in holders { self.keeper.leave(.locks(owner, inode: node.number)) }
            throw error
        }
    }
}
