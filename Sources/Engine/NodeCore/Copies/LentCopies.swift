import Formats
import Replication

/// A finished snapshot file that can be sent.
struct LendableSnapshot {
    let mark: SnapshotMark
    let standing: SnapshotStanding
    /// An estimate of the snapshot's size in bytes.
    let size: UInt64
}

/// What this replica knows of a copy that a peer is making.
struct LentCopy {
    let member: MemberID
    var progress: CopyProgress
    var heardAt: Instant
    /// This node's file of the peer's snapshot. It is kept through newer checkpoints.
    var snapshot: LendableSnapshot?
    /// That file has turned out to be bad.
    var isUnreadable = false
    /// The peer waits for the entries after this one, which wait for their turn on the link.
    var wantedAfter: LogIndex?
    /// The bytes that the peer was behind at the last sample.
    var gap: Int?
}

/// A copy that is whole, but whose replica has yet to catch up with the leader's appends.
struct EndedCopy {
    let member: MemberID
    /// The last entry that the replica is known to have.
    let lastIndex: LogIndex
}

/// The copies of one group that peers are making, and how hard they press on its writers.
struct LentCopies {
    /// The pressure reaches its height in eight samples, and falls half as fast.
    private static let rise = 1.0 / 8
    private static let fall = 1.0 / 16
    private static let sampleInterval = Nanoseconds.milliseconds(500)

    private(set) var all: [LentCopy] = []
    /// Only the leader has any.
    var ended: [EndedCopy] = []
    /// From 0 to 1; see `WriteBrake`.
    private(set) var pressure = 0.0
    private var sampledAt = Instant(nanoseconds: 0)
    /// When a peer last asked for entries that the log had let go of.
    var outrun: (member: MemberID, at: Instant)?

    var isIdle: Bool { self.all.isEmpty && self.ended.isEmpty && self.pressure == 0 }
    var keptSnapshots: [LogIndex] { self.all.compactMap { $0.snapshot?.mark.index } }

    subscript(member: MemberID) -> LentCopy? {
        get { self.all.first { $0.member == member } }
        set {
            // A node has one copy at a time, so an entry for an earlier disk of that node goes too.
            self.all.removeAll { $0.member.node == member.node }
            self.ended.removeAll { $0.member.node == member.node }
            if let newValue { self.all.append(newValue) }
        }
    }

    /// Ends the pressure at once, unless another copy is left. The brake passes writes in bursts, for which a replica
    /// that has just caught up over a narrow link would be dismissed from the in-sync set.
    mutating func releaseWriters() {
        if self.all.isEmpty, self.ended.isEmpty { self.pressure = 0 }
    }

    /// Raises the pressure while some copy is far behind and not closing its gap, and lowers it otherwise.
    ///
    /// - Parameter gap: the bytes that a copy is behind, or nil if they are too few to matter.
    mutating func sample(now: Instant, gap: (LentCopy) -> Int?) {
        guard now - self.sampledAt >= Self.sampleInterval else { return }
        self.sampledAt = now
        var isLosing = false
        var isBehind = false
        for at in self.all.indices {
            let current = gap(self.all[at])
            if let current, let before = self.all[at].gap, current > before { isLosing = true }
            if current != nil { isBehind = true }
            self.all[at].gap = current
        }
        // While a copy is far behind but gaining, the pressure stays as it is. Lowering it then would let the gap grow
        // again.
        if isLosing {
            self.pressure = min(1, self.pressure + Self.rise)
        } else if !isBehind {
            self.pressure = max(0, self.pressure - Self.fall)
        }
    }
}
