package import Replication

/// Finds out whether this node's disk is much slower than its peers'.
///
/// During a long sync the node writes a *probe*, an empty change, to the system group. If that is committed long before the
/// sync returns, the others have made a majority without this disk. If all disks are slow, or the processors, so is the probe.
package struct SlowDiskWatch {
    private static let longSync: Nanoseconds = .milliseconds(250)
    private static let probeAfter: Nanoseconds = .milliseconds(150)
    private static let ratio: UInt64 = 5
    /// The disk counts as slow once syncs that the probe has outrun add up to this. They must be at most a second
    /// apart, and a single one is never enough.
    private static let evidence: Nanoseconds = .seconds(3)
    /// The disk counts as well again after this long without a long sync.
    private static let recovery: Nanoseconds = .seconds(5)
    /// Extra time for each byte of a batch, which is 50 MB a second, so that a node that writes more than its peers
    /// does not count as slow.
    private static let timePerByte: Nanoseconds = 20

    package private(set) var isSlow: Bool = false
    /// The age of the sync under way, and how long a probe has taken meanwhile.
    private var sync: (age: Nanoseconds, probe: Nanoseconds?) = (0, nil)
    private var probe: (sequence: UInt64, since: Instant)?
    private var nextProbe: Instant = Instant(nanoseconds: 0)
    private var outrun: (count: Int, time: Nanoseconds) = (0, 0)
    private var lastLongSync: Instant = Instant(nanoseconds: 0)

    package init() {}

    /// For how long the disk had been slow when that was detected.
    package var window: Nanoseconds { self.outrun.time }

    package mutating func observe(syncAge: Nanoseconds) { self.sync.age = max(self.sync.age, syncAge) }

    /// A slow disk is probed all the time, or an idle one would never be found well again.
    package func wantsProbe(now: Instant) -> Bool {
        self.probe == nil && now >= self.nextProbe
            && (self.isSlow || self.sync.age >= Self.probeAfter && self.sync.probe == nil)
    }

    package mutating func probed(sequence: UInt64, now: Instant) { self.probe = (sequence, now) }

    /// Notes that this node's commands before `sequence` have been applied.
    package mutating func applied(before sequence: UInt64, now: Instant) {
        guard let probe = self.probe, probe.sequence < sequence else { return }
        let time = now - probe.since
        self.probe = nil
        self.sync.probe = time
        // A probe causes a sync. Where all disks are slow, that must not cause the next probe.
        self.nextProbe = now + (self.isSlow ? .seconds(1) : min(Self.ratio * time, .seconds(30)))
    }

    package mutating func synced(bytes: Int, now: Instant) {
        let (age, probe) = self.sync
        self.sync = (0, nil)
        guard age >= Self.longSync + Nanoseconds(bytes) * Self.timePerByte else {
            if self.isSlow, now - self.lastLongSync >= Self.recovery { self.isSlow = false }
            return
        }
        if now - self.lastLongSync > age + .seconds(1) { self.outrun = (0, 0) }
        self.lastLongSync = now
        // Without a probe, there is nothing to compare the sync with: all disks may be slow.
        guard !self.isSlow, let probe else { return }
        if age >= Self.ratio * probe {
            self.outrun.count += 1
            self.outrun.time += age
        } else {
            // The others were slow too, so the evidence so far is dropped.
            self.outrun = (count: 0, time: 0)
        }
        self.isSlow = self.outrun.count > 1 && self.outrun.time >= Self.evidence
    }
}

/// How long a node's syncs take. One is remembered for twice its length, so a single stall is soon forgotten.
struct SyncTime {
    private static let noteworthy: Nanoseconds = .milliseconds(50)
    private var longest: (age: Nanoseconds, at: Instant) = (0, Instant(nanoseconds: 0))

    mutating func observe(age: Nanoseconds, now: Instant) {
        let known = self.value(now: now)
        if age >= max(Self.noteworthy, known / 2) { self.longest = (min(max(age, known), .seconds(4)), now) }
    }

    func value(now: Instant) -> Nanoseconds { now - self.longest.at <= 2 * self.longest.age ? self.longest.age : 0 }
}
