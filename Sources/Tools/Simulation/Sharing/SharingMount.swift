import Files
import Replication

/// A mount whose program, again and again, opens a film, increments a counter under a lock, and reads the film.
final class SharingMount {
    private unowned let world: SharingWorld
    private(set) var session: MountSession
    /// It has finished a round after the healing, and has then died without closing anything.
    private(set) var isDone = false
    private var lease = MountLease()
    private var pausedUntil: Nanoseconds = 0
    /// Since it asked for its lease. Only then may that end.
    private var hasPaused = false
    /// The lease was resumed in this round, and so has lost its hold on the film.
    private var wasResumed = false
    private var cachedCounter: UInt64?

    init(_ world: SharingWorld, _ session: MountSession) {
        self.world = world
        self.session = session
    }

    func start() {
        self.beginRound()
        self.renew()
    }

    func pause(for duration: Nanoseconds) { (self.pausedUntil, self.hasPaused) = (self.world.now + duration, true) }

    private func renew() {
        self.after(.seconds(3)) {
            guard !self.isDone else { return }
            guard let number = self.lease.number else { return self.renew() }
            self.send(.renewLease, under: number) { _ in self.renew() }
        }
    }

    // MARK: The program

    private func beginRound() {
        guard let lease = self.lease.number else {
            let number = self.world.random.next() | 1
            self.hasPaused = false
            return self.send(.beginLease, under: number) { _ in
                self.lease.began(number)
                self.beginRound()
            }
        }
        if self.world.keepsLocks, self.lease.keepsLocks == nil {
            return self.send(.keepLocks, under: lease) { reply in
                if reply == .done { self.lease.learn(keepsLocks: true, of: lease) }
                self.beginRound()
            }
        }
        self.wasResumed = false
        self.open(SharingWorld.film, under: lease, holds: self.world.bug != .opensWithoutHold) { film in
            self.open(SharingWorld.counter, under: lease, holds: true) { counter in
                self.increment(counter, under: lease) { self.read(film, under: lease) }
            }
        }
    }

    private func open(_ key: [UInt8], under lease: UInt64, holds: Bool, _ then: @escaping (InodeAddress) -> Void) {
        self.ask(.inode(.find(directory: [], name: key))) { reply in
            guard case .entries(let entries, _) = reply, let inode = entries.first?.file?.status?.inode else {
                throw SharingViolation.noProgress
            }
            let address = InodeAddress(inode, key: key)
            guard holds else { return then(address) }
            self.send(.open(address, serial: 1, byName: true), under: lease) { reply in
                if case .written = reply { then(address) } else { self.beginRound() }
            }
        }
    }

    private func increment(_ counter: InodeAddress, under lease: UInt64, _ then: @escaping () -> Void) {
        let lock = Self.lock(.exclusive, lease)
        self.send(.lock(inode: counter.inode, lock), under: lease) { reply in
            if case .inode(.conflict) = reply {
                return self.after(.milliseconds(700)) { self.increment(counter, under: lease, then) }
            }
            guard case .written(let file) = reply, self.lease.record(lock, on: counter.inode) else {
                return self.beginRound()
            }
            if self.world.bug != .keepsPages { self.cachedCounter = nil }
            self.ask(.contents(.inode(counter, offset: 0, length: file.size), limit: .max)) { reply in
                guard case .pieces(let pieces) = reply, case .bytes(let digits)? = pieces.first,
                    let stored = UInt64(String(decoding: digits, as: UTF8.self))
                else { throw SharingViolation.openFileGone }
                let value = (self.cachedCounter ?? stored) + 1
                self.cachedCounter = value
                self.after(self.world.random.below(.seconds(6))) {
                    if self.world.bug == .unlocksBeforeCommit {
                        self.unlock(counter, under: lease) { self.commit(value, to: counter, then) }
                    } else {
                        self.commit(value, to: counter) { self.unlock(counter, under: lease, then) }
                    }
                }
            }
        }
    }

    private func commit(_ value: UInt64, to counter: InodeAddress, _ then: @escaping () -> Void) {
        let digits = Array("\(value)".utf8)
        var patch = FilePatch(counter)
        patch.tag = EntityTag(md5: Hash128(low: value, high: 0))
        patch.data = .bytes(digits)
        patch.writes = [FilePatch.Write(at: 0, from: 0, length: UInt64(digits.count))]
        self.send(.patch(patch), under: self.world.bug == .writesUnfenced ? MountLease.unfenced : self.lease.fence) {
            reply in
            if case .inode(.patched) = reply {
                try self.world.noteIncrement(to: value)
            } else {
                self.world.report.fencedWrites += 1
            }
            then()
        }
    }

    private func unlock(_ counter: InodeAddress, under lease: UInt64, _ then: @escaping () -> Void) {
        let lock = Self.lock(.unlocked, lease)
        self.send(.lock(inode: counter.inode, lock), under: lease) { _ in
            self.lease.record(lock, on: counter.inode)
            then()
        }
    }

    private static func lock(_ mode: FileLock.Mode, _ lease: UInt64) -> FileLock {
        var lock = FileLock(FileLock.Owner(1, isFlock: true), mode)
        lock.lease = lease
        return lock
    }

    private func read(_ film: InodeAddress, under lease: UInt64) {
        self.ask(.contents(.inode(film, offset: 0, length: UInt64(SharingWorld.filmBytes)), limit: .max)) { contents in
            if case .written(let file) = try self.world.ask(.inode(.status(film, byName: false))),
                file.status?.links == 0
            {
                self.world.report.readsOfDeletedFiles += 1
            }
            self.isDone = self.world.isHealed
            guard !self.isDone else { return }
            self.send(.release([Hold(film.inode, serial: 1)]), under: lease) { reply in
                // The lease still lives, so it did during the read.
                if reply == .done, !self.wasResumed, case .refused = contents { throw SharingViolation.openFileGone }
                guard self.world.keepsLocks, self.world.random.chance(1, in: 6) else { return self.beginRound() }
                self.after(self.world.random.below(.seconds(120))) { self.beginRound() }
            }
        }
    }

    // MARK: Requests

    private func after(_ delay: Nanoseconds, _ body: @escaping () throws -> Void) {
        self.world.after(delay) {
            if self.world.now < self.pausedUntil {
                self.after(self.pausedUntil - self.world.now, body)
            } else {
                try body()
            }
        }
    }

    private func ask(_ query: FilesQuery, _ done: @escaping (FilesReply) throws -> Void) {
        self.retry({ try self.world.ask(query) }, done)
    }

    private func send(_ command: InodeCommand, under lease: UInt64, _ done: @escaping (FilesReply) throws -> Void) {
        let ticket = self.session.begin()
        let request = { try self.world.apply(.numbered(ticket, .leased(lease, command))) }
        self.retry(request) { reply in
            self.session.end(ticket)
            if reply == .refused(.leaseEnded), command != .resumeLease, self.lease.mayResume(lease) {
                return self.resume(lease) { isAlive in
                    if isAlive { self.send(command, under: lease, done) } else { try done(reply) }
                }
            }
            if reply == .refused(.leaseEnded) {
                guard self.hasPaused || lease != self.lease.number else { throw SharingViolation.liveLeaseEnded }
                self.lease.ended(lease)
            }
            try done(reply)
        }
    }

    private func resume(_ lease: UInt64, _ done: @escaping (_ isAlive: Bool) throws -> Void) {
        self.wasResumed = true
        self.send(.resumeLease, under: lease) { reply in
            if reply == .done { self.world.report.resumedLeases += 1 }
            try done(reply == .done)
        }
    }

    private func retry(_ request: @escaping () throws -> FilesReply, _ done: @escaping (FilesReply) throws -> Void) {
        var isOver = false
        self.world.transmit(request) { reply in
            if !isOver { self.after(0) { try done(reply) } }
            isOver = true
        }
        self.after(.seconds(1)) {
            if !isOver { self.retry(request, done) }
            isOver = true
        }
    }
}
