/// What the state keeps of a mount's lease.
struct LeaseRecord {
    /// What is left of a lease that has run out, and whose locks linger (decision 0083).
    enum Lingering: Equatable {
        /// Its holds on files without locks are being released, from this inode on.
        case releasing(from: UInt64)
        /// It has only its locks, until `due`.
        case waiting
    }

    /// When the state next has something to do for it.
    var due: UInt64 = 0
    /// 0: it has ended. Unless it lingers, its holds are being released.
    var periodsLeft = MountLease.periods
    var holds: UInt64 = 0
    /// Nil if it does not report.
    var seen: UInt64?
    /// Its mount can resume it, so its locks are to linger when it runs out.
    var keepsLocks = false
    var lingering: Lingering?

    var isAlive: Bool { self.periodsLeft > 0 }

    /// The mark that displaced inodes wait for.
    var awaited: UInt64? { self.isAlive ? self.seen : nil }
}

/// As bytes: u64 `due`, `periodsLeft` and `holds`, and `seen` if it reports. One that keeps its locks always has the place of
/// `seen`, and then u64 flags and u64 the inode from which it is releasing.
extension LeaseRecord {
    private static let reportsFlag: UInt64 = 1
    private static let releasingFlag: UInt64 = 2
    private static let waitingFlag: UInt64 = 4

    init(_ bytes: [UInt8]) {
        self.init(due: bytes.word(at: 0), periodsLeft: bytes.word(at: 8), holds: bytes.word(at: 16))
        if bytes.count > 24 { self.seen = bytes.word(at: 24) }
        guard bytes.count > 32 else { return }
        self.keepsLocks = true
        let flags = bytes.word(at: 32)
        if flags & Self.reportsFlag == 0 { self.seen = nil }
        if flags & Self.releasingFlag != 0 { self.lingering = .releasing(from: bytes.word(at: 40)) }
        if flags & Self.waitingFlag != 0 { self.lingering = .waiting }
    }

    var encoded: [UInt8] {
        let head = [UInt8](words: self.due, self.periodsLeft, self.holds)
        guard self.keepsLocks else { return head + (self.seen.map { [UInt8](words: $0) } ?? []) }
        let reports = self.seen == nil ? 0 : Self.reportsFlag
        let seen = self.seen ?? 0
        switch self.lingering {
        case nil: return head + [UInt8](words: seen, reports, 0)
        case .releasing(let inode): return head + [UInt8](words: seen, reports | Self.releasingFlag, inode)
        case .waiting: return head + [UInt8](words: seen, reports | Self.waitingFlag, 0)
        }
    }
}
