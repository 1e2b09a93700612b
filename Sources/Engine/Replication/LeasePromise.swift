/// The other side of a `ReadLease`: until it ends, this replica helps no later leader to commit.
///
/// It is kept in memory alone. A replica that may have forgotten one assumes that it has just given it.
package struct LeasePromise: Sendable {
    /// A promise outlasts its lease by a quarter, which covers a leader's clock that is 10% slow and a follower's that is
    /// 10% fast. Linux lets a time daemon slew a clock by no more than that.
    package static func length(ofLease lease: Nanoseconds) -> Nanoseconds { lease + lease / 4 }

    private let length: Nanoseconds
    private var given: (term: Term, stamp: UInt64, end: Instant)?
    /// Nobody can cancel this one, as it is not known to whom it was given.
    private var assumedEnd: Instant

    init(leaseLength: Nanoseconds, assumedUntil end: Instant) {
        self.length = Self.length(ofLease: leaseLength)
        self.assumedEnd = end
    }

    var end: Instant { max(self.assumedEnd, self.given?.end ?? self.assumedEnd) }

    /// Whether the leader of this term has to wait. None can have led before the first.
    func holdsBack(_ term: Term, at now: Instant) -> Bool { term > 1 && now < self.end }

    /// Replaces a promise to an earlier term: whoever asks has committed, so all earlier leases are over.
    /// - Returns: false if this replica gives no promises.
    mutating func give(in term: Term, stamp: UInt64, now: Instant) -> Bool {
        guard self.length > 0 else { return false }
        // Requests can arrive out of order. The highest stamp is kept, so that an old release cannot cancel this
        // promise.
        let earlierStamp = self.given.flatMap { $0.term == term ? $0.stamp : nil }
        self.given = (term, max(stamp, earlierStamp ?? 0), now + self.length)
        return true
    }

    /// A release that a later request has overtaken cancels nothing.
    mutating func cancel(in term: Term, through stamp: UInt64) {
        if let given, given.term == term, given.stamp <= stamp { self.given = nil }
    }

    mutating func assume(now: Instant) { self.assumedEnd = max(self.assumedEnd, now + self.length) }
}
