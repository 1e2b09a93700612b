package import Accounts
package import Replication

/// The users that a node serves, and until when. A node that cannot hear of a revocation stops by itself:
///
/// 1. It notes the time, reads the catalog through its leader, and serves users until that time plus `length`.
/// 2. A revocation commits. Every read that began before it gives a lease that ends within `length`.
/// 3. The revoking command returns when all nodes have confirmed it, or when that long has passed (`Revocation`).
package struct AccessLease {
    /// The lease of every real node. The simulator uses shorter ones, because its runs are short.
    package static let standardLength = Nanoseconds.seconds(5)
    private static let renewalsPerLength: UInt64 = 5

    package let length: Nanoseconds
    /// The newest table that the catalog has had.
    package private(set) var table = AccountTable()
    package private(set) var end = Instant(nanoseconds: 0)
    private var renewalDue = Instant(nanoseconds: 0)
    /// When the read that is under way began.
    private var readBegan: Instant?

    init(length: Nanoseconds) { self.length = length }

    /// Whether `table` may be trusted. One without users grants nothing, and needs no lease.
    func isCurrent(at now: Instant) -> Bool { self.table.accounts.isEmpty || now < self.end }

    /// Ignores an older table, because the catalog goes back for a moment while its state is rebuilt.
    mutating func follow(_ latest: AccountTable) {
        if latest.generation > self.table.generation { self.table = latest }
    }

    /// True if the catalog is to be read now.
    mutating func beginRenewal(now: Instant) -> Bool {
        // One read is under way at a time. A second would overwrite `readBegan`, and the first one's answer would give
        // a lease that is too long.
        guard !self.table.accounts.isEmpty, self.readBegan == nil, now >= self.renewalDue else { return false }
        self.readBegan = now
        return true
    }

    /// The lease counts from when the read began, because its answer may be of any age.
    ///
    /// - Parameter latest: nil if the read failed.
    mutating func endRenewal(with latest: AccountTable?) {
        defer { self.readBegan = nil }
        // A failed read extends nothing, so a node that is cut off stops serving users when its lease ends.
        guard let latest, let began = self.readBegan else { return }
        self.follow(latest)
        self.end = began + self.length
        self.renewalDue = began + self.length / Self.renewalsPerLength
    }
}
