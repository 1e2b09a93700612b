import Files
import Glibc
import Locking
import Synchronization

/// Keeps the mount's lease at the cluster, with its holds and locks. `MountLease` decides what is fenced, and
/// `OpenFiles` what the cluster is told.
final class LeaseKeeper: Sendable {
    /// What a failed request has left at the cluster. It is cleared in order, so that no commit lands after its lock is gone.
    enum Leftover {
        case commit(EntityTag)
        case locks(FileLock.Owner, inode: UInt64)
        case holds([Hold], lease: UInt64)
    }

    private struct State {
        var lease = MountLease()
        var files = OpenFiles()
        var leftovers: [Leftover] = []
        var ticks = 0
        var idleTicks = 0
        /// Of the last ticks, oldest first.
        var marks: [UInt64] = []
        /// How often a lease was resumed.
        var resumptions = 0
    }

    /// A change was refused because its lease has ended. Programs get `EIO`.
    static let ended = PosixError(EKEYEXPIRED)
    private static let ticksPerRenewal = 3
    private static let maxIdleTicks = 10

    private let store: FeedFollower
    private let report: @Sendable (String) -> Void
    private let state = Mutex(State())
    /// Held while leftovers are cleared.
    private let clearing = Lock()
    /// Held while a lease is resumed.
    private let resuming = Lock()

    init(_ store: FeedFollower, report: @escaping @Sendable (String) -> Void) {
        self.store = store
        self.report = report
    }

    var lease: MountLease { self.state.withLock { $0.lease } }

    // MARK: Changes

    @discardableResult
    func send(_ command: InodeCommand, under lease: UInt64? = nil, data: [UInt8] = []) throws(PosixError) -> FilesReply
    {
        let lease = lease ?? self.lease.fence
        var request = MountRequest.send(.leased(lease, command))
        if case .patch(let patch) = command { request = .patch(lease: lease, patch) }
        let reply = try self.carryOut(under: lease) { () throws(PosixError) in
            try self.store.carryOut(request, data).reply
        }
        if reply == .refused(.limitReached) {
            switch command {
            case .lock: throw PosixError(ENOLCK)
            case .link: throw PosixError(EMLINK)
            case .patch: throw PosixError(ENOSPC)
            default: throw PosixError(ENFILE)
            }
        }
        return try Space.checked(reply)
    }

    /// Repeats a request that finds its lease run out, if that can be resumed.
    func carryOut(under lease: UInt64, _ request: () throws(PosixError) -> FilesReply) throws(PosixError) -> FilesReply
    {
        let resumptions = self.state.withLock { $0.resumptions }
        var reply = try request()
        if reply == .refused(.leaseEnded), try self.resume(lease, unlessDoneSince: resumptions) {
            reply = try request()
        }
        try self.checkIsAlive(lease, by: reply)
        return reply
    }

    /// - Returns: false if a lock is lost, or there is none to keep.
    private func resume(_ lease: UInt64, unlessDoneSince resumptions: Int) throws(PosixError) -> Bool {
        try self.resuming.withLock { () throws(PosixError) in
            // Another thread has resumed the lease since this request was sent, so the request is just repeated.
            guard self.state.withLock({ $0.resumptions }) == resumptions else { return true }
            let known = self.lease
            guard known.mayResume(lease) else { return false }
            // This comes first, because a request that fails may still take effect.
            self.state.withLock { $0.files.lapse { !known.owners(of: $0).isEmpty } }
            guard try self.store.carryOut(.send(.leased(lease, .resumeLease)), []).reply == .done else { return false }
            self.state.withLock { $0.resumptions += 1 }
            self.report("the lease had run out, but no other mount has needed its locks: nothing is lost")
            return true
        }
    }

    private func checkIsAlive(_ lease: UInt64, by reply: FilesReply) throws(PosixError) {
        guard reply == .refused(.leaseEnded) else { return }
        let isNews = self.state.withLock { state in
            let wasKnown = state.lease.hasLostLocks
            state.lease.ended(lease)
            return state.lease.hasLostLocks && !wasKnown
        }
        if isNews {
            self.report(
                "the lease has ended: changes fail until programs unlock or close the files that they had locked")
        }
        throw Self.ended
    }

    /// Begins a lease if there is none, and once more if it turns out to have ended.
    func withLease<Value>(_ body: (UInt64) throws(PosixError) -> Value) throws(PosixError) -> Value {
        self.state.withLock { $0.idleTicks = 0 }
        // After a lost lock no new lease begins, or a program would write on as if it still had that lock.
        for _ in 0..<3 where !self.lease.hasLostLocks {
            if self.lease.number == nil { try self.beginLease() }
            guard let number = self.lease.number else { continue }
            do throws(PosixError) { return try body(number) } catch { if error != Self.ended { throw error } }
        }
        throw Self.ended
    }

    private func beginLease() throws(PosixError) {
        let number = UInt64.random(in: 1 ... .max)
        try self.send(self.store.isFollowing ? .beginReportingLease : .beginLease, under: number)
        self.state.withLock { $0.lease.began(number) }
        // Another thread was faster. Deleted files would wait for the reports of this one.
        if self.lease.number != number { _ = try? self.send(.endLease, under: number) }
    }

    // MARK: Open files

    /// Notes an open that has no entry, before its question is asked.
    func open(_ address: InodeAddress, under lease: UInt64) throws(PosixError) {
        guard self.state.withLock({ $0.files.open(address, under: lease) }) else { throw PosixError(ENFILE) }
    }

    /// - Returns: whether the current lease holds the file already.
    func reopen(_ inode: UInt64) -> Bool { self.state.withLock { $0.files.reopen(inode, under: $0.lease.number) } }

    /// - Parameters:
    ///   - inode: if it is known.
    ///   - command: opens or creates a file under a serial.
    func hold(_ inode: UInt64?, under lease: UInt64, _ command: (UInt64) -> InodeCommand) throws(PosixError)
        -> FileDescription
    {
        let claim = self.state.withLock { state in inode.flatMap { state.files.claim($0, under: lease) } }
        let serial = claim?.serial ?? self.state.withLock { $0.files.nextSerial() }
        do throws(PosixError) {
            let file = try Space.file(in: self.send(command(serial), under: lease))
            self.state.withLock { $0.files.opened(Hold(Space.number(of: file), serial: serial), under: lease) }
            return file
        } catch {
            // The open may have taken effect, and a hold that nobody knows of would keep the file after its deletion.
            if error.isUncertain, claim == nil, let inode {
                self.leave(.holds([Hold(inode, serial: serial)], lease: lease))
            }
            throw error
        }
    }

    func closed(_ inode: UInt64) { self.state.withLock { $0.files.close(inode) } }

    func hasLapsed(_ inode: UInt64) -> Bool {
        self.state.withLock { $0.files.hasLapsed(inode, lease: $0.lease.number) }
    }

    // MARK: Locks

    /// Asks the cluster to let the lease's locks linger, once for each lease.
    ///
    /// - Returns: false if its agreed version cannot do that.
    func beginKeepingLocks() throws(PosixError) -> Bool {
        try self.withLease { lease throws(PosixError) in try self.keepLocks(of: lease) }
    }

    @discardableResult
    private func keepLocks(of lease: UInt64) throws(PosixError) -> Bool {
        if let known = self.lease.keepsLocks { return known }
        var keepsLocks = true
        do throws(PosixError) { try self.send(.keepLocks, under: lease) } catch {
            guard error.code == EOPNOTSUPP else { throw error }
            keepsLocks = false
        }
        self.state.withLock { $0.lease.learn(keepsLocks: keepsLocks, of: lease) }
        return keepsLocks
    }

    /// - Returns: the file as it was at the grant; nil if another lock is in the way.
    func lock(_ wanted: FileLock, on address: InodeAddress) throws(PosixError) -> FileDescription? {
        // A leftover unlock that was sent later would take away the lock that is granted now.
        try self.clearLeftovers()
        return try self.withLease { lease throws(PosixError) -> FileDescription? in
            try self.keepLocks(of: lease)
            if !self.reopen(address.inode) {
                _ = try self.hold(address.inode, under: lease) { .open(address, serial: $0, byName: false) }
            }
            var lock = wanted
            lock.lease = lease
            let reply: FilesReply
            do throws(PosixError) { reply = try self.send(.lock(inode: address.inode, lock), under: lease) } catch {
                // The lease was resumed just now, without its hold on this file. The next attempt takes a new one.
                if error.code == ESTALE, self.hasLapsed(address.inode) { throw Self.ended }
                // It may have been granted. If the owner has other locks here, it goes when they close the file.
                if error.isUncertain {
                    let isFirst = !self.lease.owners(of: address.inode).contains(lock.owner)
                    self.record(lock, on: address.inode)
                    if isFirst { self.leave(.locks(lock.owner, inode: address.inode)) }
                }
                throw error
            }
            guard case .written(let file) = reply else { return nil }
            // The lease has ended while the grant was on its way, so the grant is void.
            guard self.record(lock, on: address.inode) else { throw Self.ended }
            return file
        }
    }

    /// Succeeds too if the lock was lost.
    func unlock(_ range: FileLock, on inode: UInt64) throws(PosixError) {
        // A commit whose outcome is unknown is settled first, so that it cannot land after its lock is gone.
        try self.clearLeftovers()
        try self.sendUnlock(range, on: inode)
    }

    private func sendUnlock(_ range: FileLock, on inode: UInt64) throws(PosixError) {
        let lease = self.lease
        // An owner that has no lock here needs no request.
        guard let number = lease.number, lease.owners(of: inode).contains(range.owner) else { return }
        var lock = range
        lock.lease = number
        do throws(PosixError) { try self.send(.lock(inode: inode, lock), under: number) } catch {
            // If the lease or the file is gone, the lock is gone with it.
            guard error == Self.ended || error.code == ESTALE else { throw error }
        }
        self.record(lock, on: inode)
    }

    @discardableResult
    private func record(_ lock: FileLock, on inode: UInt64) -> Bool {
        self.state.withLock { $0.lease.record(lock, on: inode) }
    }

    // MARK: Upkeep

    func leave(_ leftover: Leftover) { self.state.withLock { $0.leftovers.append(leftover) } }

    private func clearLeftovers() throws(PosixError) {
        try self.clearing.withLock { () throws(PosixError) in
            while let leftover = self.state.withLock({ $0.leftovers.first }) {
                switch leftover {
                case .commit(let tag): _ = try self.store.resolve(tag)
                case .locks(let owner, let inode): try self.sendUnlock(FileLock(unlockingAllOf: owner), on: inode)
                case .holds(let holds, let lease):
                    do throws(PosixError) { try self.send(.release(holds), under: lease) } catch {
                        if error != Self.ended { throw error }
                    }
                }
                // A leftover is removed only after it has been cleared, so a failure leaves it for the next attempt.
                self.state.withLock { _ = $0.leftovers.removeFirst() }
            }
        }
    }

    /// Once a second.
    func tick() {
        let mark = self.store.mark.map(self.delay)
        let (lease, isDue, isIdle) = self.state.withLock { state in
            state.ticks += 1
            let lease = state.lease.number
            let holds = state.files.tick(lease: lease)
            for start in stride(from: 0, to: holds.count, by: InodeCommand.maxReleased) {
                let some = Array(holds[start...].prefix(InodeCommand.maxReleased))
                if let lease { state.leftovers.append(.holds(some, lease: lease)) }
            }
            return (lease, state.ticks % Self.ticksPerRenewal == 0 && !state.lease.hasLostLocks, state.files.isEmpty)
        }
        if let lease, let mark {
            if !self.endIfIdle(lease), isDue { try? self.sendReports(seen: mark, under: lease) }
        } else if let lease, isDue, !isIdle {
            _ = try? self.send(.renewLease, under: lease)
        }
        try? self.clearLeftovers()
    }

    /// Reports lag by two ticks, so that a file outlasts the way from its lookup to the call that the lookup was for.
    private func delay(_ mark: UInt64) -> UInt64 {
        self.state.withLock { state in
            state.marks = state.marks.suffix(2) + [mark]
            return state.marks.min() ?? mark
        }
    }

    private func sendReports(seen mark: UInt64, under lease: UInt64) throws(PosixError) {
        for report in self.state.withLock({ $0.files.reports(seen: mark, under: lease) }) {
            let reply = try self.send(report, under: lease)
            self.state.withLock { $0.files.take(reply, to: report) }
        }
    }

    /// An idle mount writes nothing. A lease that reports cannot just run out, because deleted files would wait for it.
    private func endIfIdle(_ lease: UInt64) -> Bool {
        let isOver = self.state.withLock { state in
            state.idleTicks = state.files.isEmpty && state.leftovers.isEmpty ? state.idleTicks + 1 : 0
            guard state.idleTicks > Self.maxIdleTicks else { return false }
            state.lease.ended(lease)
            return true
        }
        if isOver { _ = try? self.send(.endLease, under: lease) }
        return isOver
    }
}
