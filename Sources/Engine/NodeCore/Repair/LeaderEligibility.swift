import Replication

/// Why a replica should let another lead. The detectors are elsewhere; this is the one place that acts on them.
enum LeaderImpediment {
    case disk, missingState, badPages, fullLog, clock

    /// Replicas tell their leader of these two, so a successor is known to be better. With the others it may have the same
    /// problem, and each transfer delays writes.
    var isUrgent: Bool {
        switch self {
        case .disk, .missingState: true
        case .badPages, .fullLog, .clock: false
        }
    }
}

/// Spaces out the transfers that are not urgent.
struct TransferBackoff {
    private static let pauses = Nanoseconds.seconds(10)...Nanoseconds.seconds(300)

    private var pause: Nanoseconds = 0
    private var next = Instant(nanoseconds: 0)

    func allows(at now: Instant) -> Bool { now >= self.next }

    mutating func transferred(at now: Instant) {
        self.pause = min(max(2 * self.pause, Self.pauses.lowerBound), Self.pauses.upperBound)
        self.next = now + self.pause
    }

    /// An impediment that comes and goes must not reset the pause, so that takes another pause without a transfer.
    mutating func unimpeded(at now: Instant) { if now >= self.next + self.pause { self.pause = 0 } }
}

extension Group {
    /// Its state is lost, was discarded because it diverged, or has halted.
    var isRebuildingState: Bool {
        self.healing?.lacksState == true || self.divergence?.isStateDiscarded == true || self.halt != nil
    }
}

extension NodeCore {
    /// Transfers leadership if this replica is impeded and a voter is ready for it.
    func superviseEligibility(of group: Group) {
        guard let impediment = self.impediment(of: group) else { return group.backoff.unimpeded(at: self.now) }
        guard group.isLeader, !group.replica.isTransferring, impediment.isUrgent || group.backoff.allows(at: self.now),
            group.replica.transfer(to: nil, now: self.now, into: &group.effects)
        else { return }
        group.isDue = true
        if !impediment.isUrgent { group.backoff.transferred(at: self.now) }
    }

    /// An impediment of the whole node also concerns idle groups, which most ticks skip.
    func superviseEligibility() {
        guard !self.disk.isWell || self.slowDisk.isSlow || self.clockCheck.ahead != nil else { return }
        for group in self.groups { self.superviseEligibility(of: group) }
    }

    private func impediment(of group: Group) -> LeaderImpediment? {
        if !self.disk.isWell || self.slowDisk.isSlow { return .disk }
        if group.isRebuildingState { return .missingState }
        if group.healing?.stage == .replacing, group.hasBadPages, group.incoming == nil { return .badPages }
        if group.bound.isStuck { return .fullLog }
        return self.clockCheck.ahead == nil ? nil : .clock
    }
}
