import Files
import Glibc
import Synchronization

/// Keeps the mount's lease at the cluster, with its holds and locks. `MountLease` decides what is fenced.
final class LeaseKeeper: Sendable {
    private struct Held {
        var lease: UInt64
        var serial: UInt64
        /// Closed files are released together, after a full tick. Until then they can be opened again without a log entry.
        var closedAtTick: Int?
    }

    /// What a failed request has left at the cluster. It is cleared in order, so that no commit lands after its lock is gone.
    enum Leftover {
        case commit(EntityTag)
        case locks(FileLock.Owner, inode: UInt64)
        case holds([Hold], lease: UInt64)
    }

    private struct State {
        var lease = MountLease()
        var held: [UInt64: Held] = [:]
        var leftovers: [Leftover] = []
        var lastSerial: UInt64 = 0
        var ticks = 0
    }

    /// A change was refused because its lease has ended. Programs get `EIO`.
    static let ended = PosixError(EKEYEXPIRED)
    private static let ticksPerRenewal = 3

    private let store: any MountStore
    private let report: @Sendable (String) -> Void
    private let state = Mutex(State())
    /// Held while leftovers are cleared.
    private let clearing = Lock()

    init(_ store: any MountStore, report: @escaping @Sendable (String) -> Void) {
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
        let reply = try self.store.carryOut(request, data).reply
        if reply == .refused(.leaseEnded) {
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

    /// Begins a lease if there is none, and once more if it turns out to have ended.
    func withLease<Value>(_ body: (UInt64) throws(PosixError) -> Value) throws(PosixError) -> Value {
        for _ in 0..<3 where !self.lease.hasLostLocks {
            if self.lease.number == nil {
                let number = UInt64.random(in: 1 ... .max)
                try self.send(.beginLease, under: number)
                self.state.withLock { $0.lease.began(number) }
            }
            guard let number = self.lease.number else { continue }
            do throws(PosixError) { return try body(number) } catch { if error != Self.ended { throw error } }
        }
        throw Self.ended
    }

    // MARK: Holds

    /// - Returns: whether the current lease has the file already.
    func reopen(_ inode: UInt64) -> Bool {
        self.state.withLock { state in
            guard let held = state.held[inode], held.lease == state.lease.number else { return false }
            state.held[inode]?.closedAtTick = nil
            return true
        }
    }

    /// - Parameter command: opens or creates a file under a serial.
    func hold(under lease: UInt64, _ command: (UInt64) -> InodeCommand) throws(PosixError) -> FileDescription {
        let serial = self.state.withLock { state in
            state.lastSerial += 1
            return state.lastSerial
        }
        let command = command(serial)
        do throws(PosixError) {
            let file = try Space.file(in: self.send(command, under: lease))
            self.state.withLock { $0.held[Space.number(of: file)] = Held(lease: lease, serial: serial) }
            return file
        } catch {
            if error.isUncertain, case .open(let address, _, _) = command {
                self.leave(.holds([Hold(address.inode, serial: serial)], lease: lease))
            }
            throw error
        }
    }

    func closed(_ inode: UInt64) {
        self.state.withLock { state in
            let now = state.ticks
            state.held[inode]?.closedAtTick = now
        }
    }

    /// Whether the file is open under a lease that has ended.
    func hasLapsed(_ inode: UInt64) -> Bool {
        self.state.withLock { state in
            guard let held = state.held[inode] else { return false }
            return held.closedAtTick == nil && held.lease != state.lease.number
        }
    }

    // MARK: Locks

    /// - Returns: the file as it was at the grant; nil if another lock is in the way.
    func lock(_ wanted: FileLock, on address: InodeAddress) throws(PosixError) -> FileDescription? {
        try self.clearLeftovers()
        return try self.withLease { lease throws(PosixError) -> FileDescription? in
            if !self.reopen(address.inode) {
                _ = try self.hold(under: lease) { .open(address, serial: $0, byName: false) }
            }
            var lock = wanted
            lock.lease = lease
            let reply: FilesReply
            do throws(PosixError) { reply = try self.send(.lock(inode: address.inode, lock), under: lease) } catch {
                // It may have been granted. If the owner has other locks here, it goes when they close the file.
                if error.isUncertain {
                    let isFirst = !self.lease.owners(of: address.inode).contains(lock.owner)
                    self.record(lock, on: address.inode)
                    if isFirst { self.leave(.locks(lock.owner, inode: address.inode)) }
                }
                throw error
            }
            guard case .written(let file) = reply else { return nil }
            guard self.record(lock, on: address.inode) else { throw Self.ended }
            return file
        }
    }

    /// Succeeds too if the lock was lost.
    func unlock(_ range: FileLock, on inode: UInt64) throws(PosixError) {
        try self.clearLeftovers()
        try self.sendUnlock(range, on: inode)
    }

    private func sendUnlock(_ range: FileLock, on inode: UInt64) throws(PosixError) {
        let lease = self.lease
        guard let number = lease.number, lease.owners(of: inode).contains(range.owner) else { return }
        var lock = range
        lock.lease = number
        do throws(PosixError) { try self.send(.lock(inode: inode, lock), under: number) } catch {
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
                case .locks(let owner, let inode): try self.sendUnlock(FileLock(owner, .unlocked), on: inode)
                case .holds(let holds, let lease):
                    do throws(PosixError) { try self.send(.release(holds), under: lease) } catch {
                        if error != Self.ended { throw error }
                    }
                }
                self.state.withLock { _ = $0.leftovers.removeFirst() }
            }
        }
    }

    /// Once a second. A mount without open files lets its lease run out, and so writes nothing.
    func tick() {
        let renewed: UInt64? = self.state.withLock { state in
            let previous = state.ticks
            state.ticks += 1
            let closed = state.held.filter { $0.value.closedAtTick ?? .max < previous }
            for inode in closed.keys { state.held[inode] = nil }
            guard let lease = state.lease.number else { return nil }
            let holds = closed.filter { $0.value.lease == lease }.map { Hold($0.key, serial: $0.value.serial) }
            for start in stride(from: 0, to: holds.count, by: InodeCommand.maxReleased) {
                state.leftovers.append(.holds(Array(holds[start...].prefix(InodeCommand.maxReleased)), lease: lease))
            }
            return state.ticks % Self.ticksPerRenewal == 0 && !state.held.isEmpty && !state.lease.hasLostLocks
                ? lease : nil
        }
        if let renewed { _ = try? self.send(.renewLease, under: renewed) }
        try? self.clearLeftovers()
    }
}
