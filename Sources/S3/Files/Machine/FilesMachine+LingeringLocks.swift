internal import Replication

/// The locks of a lease that has run out stay until another mount needs one, or for a day (decision 0083).
///
/// A mount can resume its lease only while *all* its locks are there. Whatever takes one away therefore ends the whole lease.
extension FilesMachine {
    private static let lingeringTime = Nanoseconds.seconds(86_400)

    func lingers(_ lease: UInt64) -> Bool { self[lease: lease]?.lingering != nil }

    func resumeLease(_ number: UInt64, at time: WallTime) throws(FilesReply.Refusal) {
        guard self.lingers(number) else { return }
        try self.checkRoomForLease()
        // The mount takes all holds without locks for released, and would never release one that was left.
        while case .releasing? = self[lease: number]?.lingering { self.linger(number, at: time) }
        guard var lease = self[lease: number], lease.lingering != nil else { throw .leaseEnded }
        lease.lingering = nil
        lease.periodsLeft = MountLease.periods
        if lease.seen != nil { lease.seen = self.lastNumber }
        self[lease: number] = lease
    }

    /// One step for a lingering lease that is due.
    func linger(_ number: UInt64, at time: WallTime) {
        guard var lease = self[lease: number] else { return }
        guard case .releasing(let first) = lease.lingering else { return self.endLease(number) }
        guard let inode = self.nextHold(of: number, from: first) else {
            lease.lingering = .waiting
            lease.due = time.nanoseconds + Self.lingeringTime
            self[lease: number] = lease.holds > 0 ? lease : nil
            return
        }
        guard self.locks(on: inode).locks.contains(where: { $0.lease == number }) else {
            return self.removeHold(on: inode, of: number)
        }
        // A mount that may be dead must not keep a deleted file.
        guard self.links(of: inode, limit: 1).first?.key.isEmpty == false else { return self.endLease(number) }
        lease.lingering = .releasing(from: inode + 1)
        self[lease: number] = lease
    }

    private func nextHold(of lease: UInt64, from inode: UInt64) -> UInt64? {
        guard let key = self.map.first(from: Key.hold(lease, inode))?.key else { return nil }
        return key.starts(with: Key.holds(of: lease)) ? Key.number(in: key, from: 9) : nil
    }

    /// To be called when a file loses its last name.
    func endLingeringLeases(on inode: UInt64) {
        for lock in self.locks(on: inode).locks where self.lingers(lock.lease) { self.endLease(lock.lease) }
    }

    /// A lock that is in the way, and that does not merely linger.
    func conflict(with wanted: FileLock, on inode: UInt64) -> FileLock? {
        self.locks(on: inode).conflicts(with: wanted).first { !self.lingers($0.lease) }
    }
}
