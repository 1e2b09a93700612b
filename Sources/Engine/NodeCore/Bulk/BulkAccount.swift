package import Replication

/// Decides whose turn it is on one direction of a link, and for how many bytes. Work `want`s a turn, gets it from `next`,
/// and is charged until its bytes have arrived.
package struct BulkAccount {
    package enum Work: Hashable {
        /// A piece of a snapshot or of its pages.
        case snapshot(GroupID)
        /// Entries that the others have agreed on already. No rate limits them: a copy has to keep up with its space.
        case log(GroupID)
        /// A chunk or a part of a clone, by its ticket.
        case fetch(UInt64)
    }

    private struct Claim {
        var protection: Int
        var bytes: Int
        let number: UInt64
        let since: Instant
    }

    /// Bytes on their way, and how many were ahead of their end when they left.
    private struct Flight {
        let bytes: Int
        let ahead: Int
        let since: Instant
    }

    /// The protection of work that clients wait for. No rate limits it.
    package static let urgent: Int = -1
    package static let smallestPiece: Int = BulkWindow.sizes.lowerBound
    private static let largestPiece: Int = 1 << 20
    /// While this many snapshots are under way, a further one begins only for a space with fewer copies left.
    private static let snapshotsAtOnce: Int = 3
    /// A snapshot that has begun gets a turn this often, or its receiver would give it up.
    private static let longestWait: Nanoseconds = .seconds(2)
    /// After this long without traffic, the window starts afresh, because the link may have changed.
    private static let memory: Nanoseconds = .seconds(2)

    /// Bytes a second.
    private let maxRate: Int?
    private var paidUntil: Instant = Instant(nanoseconds: 0)
    private var window: BulkWindow = BulkWindow()
    private var claims: [Work: Claim] = [:]
    private var lastClaim: UInt64 = 0
    /// The protection of each snapshot that is under way.
    private var running: [Work: Int] = [:]
    private var granted: [Work: Flight] = [:]
    /// What was sent before each marker that is not answered yet, and since the last of them.
    private var markers: [(number: UInt64, flight: Flight)] = []
    private var unmarked: Int = 0
    private var lastMarker: (number: UInt64, at: Instant) = (0, Instant(nanoseconds: 0))
    private var usedAt: Instant?

    package init(maxRate: Int?) { self.maxRate = maxRate }

    package var isIdle: Bool {
        self.claims.isEmpty && self.granted.isEmpty && self.markers.isEmpty && self.running.isEmpty
    }

    package func isBusy(now: Instant) -> Bool {
        guard self.isIdle else { return true }
        guard let usedAt else { return false }
        return now - usedAt < Self.memory
    }

    private var inFlight: Int {
        self.markers.reduce(self.granted.values.reduce(self.unmarked) { $0 + $1.bytes }) { $0 + $1.flight.bytes }
    }

    // MARK: Turns

    /// Asks for a turn. Work that is already waiting keeps its place.
    ///
    /// - Parameter protection: the lowest goes first.
    package mutating func want(_ work: Work, bytes: Int, protection: Int, now: Instant) {
        if !self.isBusy(now: now) {
            self.window = BulkWindow()
            self.unmarked = 0
        }
        self.lastClaim += 1
        let old = self.claims[work]
        self.granted[work] = nil
        self.claims[work] = Claim(
            protection: protection, bytes: bytes, number: old?.number ?? self.lastClaim, since: old?.since ?? now)
    }

    /// The work whose turn it is, and the size of a piece. O(claims).
    package mutating func next(now: Instant) -> (work: Work, pieceBytes: Int)? {
        // Clients' requests share the connection, so nothing more is sent while the window is full.
        guard !self.claims.isEmpty, case let ahead = self.inFlight, ahead < self.window.bytes else { return nil }
        func rank(_ work: Work, _ claim: Claim) -> (Int, UInt64) {
            let isOverdue = now - claim.since > Self.longestWait && self.running[work] != nil
            return (isOverdue ? .min : claim.protection, claim.number)
        }
        // A snapshot may begin only if its protection is below this bar. With fewer than `snapshotsAtOnce` under way,
        // there is none.
        let bar = self.running.values.sorted().dropFirst(Self.snapshotsAtOnce - 1).first ?? .max
        var best: (work: Work, claim: Claim)?
        for (work, claim) in self.claims {
            let isPaid = now >= self.paidUntil || claim.protection == Self.urgent
            let mayGo =
                switch work {
                case .log: true
                case .fetch: isPaid
                case .snapshot: isPaid && (claim.protection < bar || self.running[work] != nil)
                }
            if mayGo, best.map({ rank(work, claim) < rank($0.work, $0.claim) }) ?? true { best = (work, claim) }
        }
        guard let (work, claim) = best else { return nil }
        var piece = min(self.window.bytes, Self.largestPiece)
        var bytes = claim.bytes
        switch work {
        case .log: break
        case .fetch: if claim.protection != Self.urgent { self.pay(for: bytes, now: now) }
        case .snapshot:
            piece = max(Self.smallestPiece, min(piece, (self.maxRate ?? .max) / 8))
            bytes = min(bytes, piece)
            self.running[work] = claim.protection
        }
        self.claims[work] = nil
        self.granted[work] = Flight(bytes: bytes, ahead: ahead + bytes, since: now)
        return (work, piece)
    }

    package func isGranted(_ work: Work) -> Bool { self.granted[work] != nil }

    /// Removes work that is finished or stalled, so that it gives up its place.
    package mutating func end(_ work: Work) {
        self.claims[work] = nil
        self.granted[work] = nil
        self.running[work] = nil
    }

    /// Charges bytes against the rate. Up to 50 ms of unused time is credited, because turns can be a tick apart.
    private mutating func pay(for bytes: Int, now: Instant) {
        guard let maxRate else { return }
        let earliest = Instant(nanoseconds: now.nanoseconds - min(now.nanoseconds, .milliseconds(50)))
        self.paidUntil = max(self.paidUntil, earliest) + Nanoseconds(bytes) * .seconds(1) / Nanoseconds(maxRate)
    }

    // MARK: Receiving

    package mutating func fetched(_ work: Work, roundTrip: Nanoseconds, now: Instant) {
        if let flight = self.granted.removeValue(forKey: work) { self.landed(flight, roundTrip: roundTrip, now: now) }
    }

    /// Charges bytes that the peer has sent under its own account, so that fetches get only what is left of the rate.
    package mutating func received(_ bytes: Int, now: Instant) {
        // The debt is capped at about a second, so that the peer's traffic cannot hold up fetches for long after it has
        // ended.
        if self.paidUntil < now + .seconds(1) { self.pay(for: bytes, now: now) }
        self.usedAt = now
    }

    private mutating func landed(_ flight: Flight, roundTrip: Nanoseconds, now: Instant) {
        self.window.delivered(flight.ahead, in: now - flight.since, roundTrip: roundTrip)
        self.usedAt = now
    }

    // MARK: Sending

    package mutating func sent(_ work: Work, bytes: Int, now: Instant) {
        self.granted[work] = nil
        self.unmarked += bytes
        self.usedAt = now
        if case .snapshot = work, self.running[work] != Self.urgent { self.pay(for: bytes, now: now) }
    }

    /// A question to send behind the bytes. The connection keeps its order, so the answer says that they have arrived.
    package mutating func takeMarker(now: Instant) -> UInt64? {
        // Less than a piece is not worth a marker of its own. An unanswered marker is repeated each second, because a
        // lost one would keep the window full for ever.
        if self.unmarked >= Self.smallestPiece {
            self.lastMarker.number += 1
            self.markers.append(
                (self.lastMarker.number, Flight(bytes: self.unmarked, ahead: self.inFlight, since: now)))
            self.unmarked = 0
        } else if self.markers.isEmpty || now - self.lastMarker.at < .seconds(1) {
            return nil
        }
        self.lastMarker.at = now
        return self.lastMarker.number
    }

    package mutating func answered(marker: UInt64, roundTrip: Nanoseconds, now: Instant) {
        while let first = self.markers.first, first.number <= marker {
            self.markers.removeFirst()
            self.landed(first.flight, roundTrip: roundTrip, now: now)
        }
    }

    /// Forgets the bytes in flight, which were lost with the last connection.
    package mutating func reconnected() {
        self.markers = []
        self.unmarked = 0
        self.window = BulkWindow()
    }
}
