/// A leader's right to answer reads without a round (docs/decisions/0064-read-leases.md).
///
/// Each grant counts from when its request was sent, because the answer may be of any age. The grants are kept by member,
/// so that they can be judged by the members of the moment.
package struct ReadLease: Sendable {
    /// Of every real node. It is part of the protocol: a restarted node assumes that it has granted no longer one.
    package static let standardLength = Nanoseconds.milliseconds(160)

    private let length: Nanoseconds
    private var grants: [(member: MemberID, requestedAt: Instant)] = []
    /// When the last question was asked that the catalog has confirmed.
    private var confirmedAt: Instant?
    private var latestRequest: (term: Term, at: Instant)?
    /// Requests up to this instant are void.
    private var releasedAt = Instant(nanoseconds: 0)
    private(set) var needsConfirmation = false

    init(length: Nanoseconds) { self.length = length }

    func isGranted(by member: MemberID, at now: Instant) -> Bool {
        self.grants.contains { $0.member == member && now < $0.requestedAt + self.length }
    }

    func isConfirmed(at now: Instant) -> Bool { self.confirmedAt.map { now < $0 + self.length } ?? false }

    /// True if a request is to go out now: at most two in the length of a lease.
    mutating func beginRenewal(in term: Term, now: Instant) -> Bool {
        // A request with the stamp of a released one would be void, and its grants would be ignored.
        guard self.length > 0, now > self.releasedAt else { return false }
        if let latestRequest, now < latestRequest.at + self.length / 2 { return false }
        self.latestRequest = (term, now)
        self.needsConfirmation = true
        return true
    }

    mutating func granted(by member: MemberID, requestedAt: Instant, now: Instant) {
        // A late grant for a released request is backed by no promise any more. A stamp from the future was never sent
        // from here, and would make the lease last too long.
        guard requestedAt > self.releasedAt, requestedAt <= now else { return }
        if let at = self.grants.firstIndex(where: { $0.member == member }) {
            self.grants[at].requestedAt = max(self.grants[at].requestedAt, requestedAt)
        } else {
            self.grants.removeAll { now >= $0.requestedAt + self.length }
            self.grants.append((member, requestedAt))
        }
    }

    mutating func askedForConfirmation() { self.needsConfirmation = false }

    mutating func confirmed(askedAt: Instant) { self.confirmedAt = askedAt }

    /// Ends it. Returns the last request, if there was one, so that its promises can be cancelled.
    mutating func release() -> (term: Term, at: Instant)? {
        self.grants.removeAll()
        self.confirmedAt = nil
        self.needsConfirmation = false
        guard let request = self.latestRequest.take() else { return nil }
        self.releasedAt = request.at
        return request
    }
}
