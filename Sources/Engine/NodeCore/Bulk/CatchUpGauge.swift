package import Replication

/// What a peer still lacks of the groups that this node leads.
package struct CatchUp: Equatable, Sendable {
    package var groups: Int = 0
    package var bytesLeft: Int = 0
    package var bytesSent: Int = 0
    /// An estimate, from the rate at which the gap has lately closed.
    package var secondsLeft: Int?
    /// Clients write too fast for the link.
    package var isOutrun: Bool = false
}

/// Follows the gap to one peer, from a sample each second.
package struct CatchUpGauge {
    private static let samplesKept: Int = 16

    private var samples: [(left: Int, sent: Int, at: Instant)] = []
    private var sent: Int = 0
    /// Nil unless the gap has been there for two samples.
    package private(set) var catchUp: CatchUp?

    package init() {}

    package mutating func sent(_ bytes: Int) { self.sent += bytes }

    /// - Parameter hasLostLog: the log after a snapshot was dropped before that snapshot arrived.
    package mutating func sample(groups: Int, bytesLeft: Int, hasLostLog: Bool, now: Instant) {
        guard groups > 0 else { return self = CatchUpGauge() }
        self.samples = self.samples.suffix(Self.samplesKept - 1) + [(bytesLeft, self.sent, now)]
        guard self.samples.count > 1, let first = self.samples.first else { return }
        let closed = first.left - bytesLeft
        var catchUp = CatchUp(groups: groups, bytesLeft: bytesLeft, bytesSent: self.sent)
        // A gap counts as growing only over the whole span of samples, so that a burst of writes does not. And if
        // nothing was sent meanwhile, the link is not what limits the peer.
        let isGrowing = closed < 0 && self.sent > first.sent && self.samples.count == Self.samplesKept
        catchUp.isOutrun = hasLostLog || isGrowing
        // Only a gap that closes has an end to estimate, and a copy that must begin again has none.
        if closed > 0, !hasLostLog {
            catchUp.secondsLeft = Int(Double(bytesLeft) / Double(closed) * Double(now - first.at) / 1e9) + 1
        }
        self.catchUp = catchUp
    }
}
