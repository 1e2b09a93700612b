internal import Replication

/// Leases, and the open files and locks that belong to them. A lease counts periods, and an entry takes off at most one, however late
/// it comes. A deadline would not do:
///
/// 1. The space has no quorum for a minute, so no mount can renew.
/// 2. The new leader's first entry ends every lock, although the holders are alive.
extension FilesMachine {
    private static let maxLeases = 4096
    private static let maxHolds = UInt64(OpenFiles.maxCount)
    /// Periods that are counted and holds that are released with one entry.
    private static let leaseWork = 256

    subscript(lease number: UInt64) -> LeaseRecord? {
        get { self.map[Key.lease(number)].map(LeaseRecord.init(_:)) }
        set {
            let old = self[lease: number]
            self.map[Key.lease(number)] = newValue?.encoded
            if old?.awaited != newValue?.awaited {
                if let mark = old?.awaited { self.map[Key.reporter(number, seen: mark)] = nil }
                if let mark = newValue?.awaited { self.map[Key.reporter(number, seen: mark)] = [1] }
            }
            guard old?.due != newValue?.due else { return }
            if let old { self.map[Key.period(ending: old.due, number)] = nil }
            if let newValue { self.map[Key.period(ending: newValue.due, number)] = [1] }
        }
    }

    func beginLease(_ number: UInt64) throws(FilesReply.Refusal) {
        guard number != MountLease.unfenced, self[lease: number] == nil else { throw .malformed }
        try self.checkRoomForLease()
        self[lease: number] = LeaseRecord()
    }

    /// O(leases). Those that linger have a limit of their own, at which the oldest ends.
    func checkRoomForLease() throws(FilesReply.Refusal) {
        var count = 0
        var lingering: [UInt64] = []
        self.forEach(in: Key.periods) { key, _ in
            let number = Key.number(in: key, from: 9)
            if self.lingers(number) { lingering.append(number) } else { count += 1 }
            return true
        }
        guard count < Self.maxLeases else { throw .limitReached }
        for number in lingering.dropLast(Self.maxLeases) { self.endLease(number) }
    }

    func renewLease(_ number: UInt64, at time: WallTime) throws(FilesReply.Refusal) {
        guard var lease = self[lease: number], lease.isAlive else { throw .leaseEnded }
        lease.due = time.nanoseconds + MountLease.periodNanoseconds
        lease.periodsLeft = MountLease.periods
        self[lease: number] = lease
    }

    func isAlive(lease number: UInt64) -> Bool { self[lease: number]?.isAlive ?? false }

    func noteSeen(_ mark: UInt64, by number: UInt64) {
        guard var lease = self[lease: number] else { return }
        lease.seen = max(lease.seen ?? 0, mark)
        self[lease: number] = lease
    }

    func endLease(_ number: UInt64) {
        self[lease: number] = self[lease: number].map { LeaseRecord(due: 0, periodsLeft: 0, holds: $0.holds) }
    }

    var nextPeriod: (end: WallTime, lease: UInt64)? {
        self.firstKey(in: Key.periods).map {
            (WallTime(nanoseconds: Key.number(in: $0, from: 1)), Key.number(in: $0, from: 9))
        }
    }

    func ageLeases(at time: WallTime) {
        for _ in 0..<Self.leaseWork {
            guard let (end, number) = self.nextPeriod, end <= time, var lease = self[lease: number] else { return }
            if lease.isAlive {
                lease.periodsLeft -= 1
                if lease.isAlive { lease.due = time.nanoseconds + MountLease.periodNanoseconds }
                if !lease.isAlive, lease.keepsLocks { lease.lingering = .releasing(from: 0) }
                self[lease: number] = lease
            } else if lease.lingering != nil {
                self.linger(number, at: time)
            } else if let hold = self.firstKey(in: Key.holds(of: number)) {
                self.removeHold(on: Key.number(in: hold, from: 9), of: number)
            } else {
                self[lease: number] = nil
            }
        }
    }

    func firstKey(in section: [UInt8]) -> [UInt8]? {
        self.map.first(from: section).flatMap { $0.key.starts(with: section) ? $0.key : nil }
    }

    // MARK: Open files

    func isOpen(_ inode: UInt64) -> Bool { self.firstKey(in: Key.openers(of: inode)) != nil }

    func checkMayHold(_ number: UInt64) throws(FilesReply.Refusal) {
        guard let lease = self[lease: number] else { throw .leaseEnded }
        guard lease.holds < Self.maxHolds else { throw .limitReached }
    }

    func addHold(_ hold: Hold, of lease: UInt64) {
        if self.map[Key.hold(lease, hold.inode)] == nil { self[lease: lease]?.holds += 1 }
        self.map[Key.hold(lease, hold.inode)] = [UInt8](words: hold.serial)
        self.map[Key.opener(hold.inode, lease)] = [1]
    }

    func releaseHolds(_ holds: [Hold], of lease: UInt64) throws(FilesReply.Refusal) {
        guard holds.count <= InodeCommand.maxReleased else { throw .malformed }
        for hold in holds where self.map[Key.hold(lease, hold.inode)]?.word(at: 0) == hold.serial {
            self.removeHold(on: hold.inode, of: lease)
        }
    }

    func removeHold(on inode: UInt64, of lease: UInt64) {
        self[lease: lease]?.holds -= 1
        self.map[Key.hold(lease, inode)] = nil
        self.map[Key.opener(inode, lease)] = nil
        var table = self.locks(on: inode)
        table.locks.removeAll { $0.lease == lease }
        self.map[Key.locks(inode)] = table.encoded
        self.untrackIfIdle(inode)
    }

    // MARK: Locks

    func locks(on inode: UInt64) -> LockTable { LockTable(self.map[Key.locks(inode)] ?? []) }

    func lock(_ inode: UInt64, _ wanted: FileLock) throws(FilesReply.Refusal) -> FilesReply {
        guard self.map[Key.hold(wanted.lease, inode)] != nil, let link = self.links(of: inode, limit: 1).first else {
            throw .changed
        }
        if let other = self.conflict(with: wanted, on: inode) { return .inode(.conflict(other)) }
        var table = self.locks(on: inode)
        let outlived = table.conflicts(with: wanted).map(\.lease)
        table.locks.removeAll { outlived.contains($0.lease) }
        table.set(wanted)
        guard table.locks.count <= LockTable.maxLocks else { throw .limitReached }
        for lease in outlived { self.endLease(lease) }
        self.map[Key.locks(inode)] = table.encoded
        return .written(self.status(of: link.file))
    }
}
