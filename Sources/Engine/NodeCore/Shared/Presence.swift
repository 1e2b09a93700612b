import Replication

/// Whether this process has been frozen, or cut off from all peers.
struct Presence {
    /// A longer time between two ticks means that the process was frozen.
    static let longestTurn = Nanoseconds.milliseconds(500)
    /// After an absence this long, another process may have taken this one's place. It is less than peers wait before
    /// they admit another process under this node's number.
    private static let absence = Nanoseconds.seconds(1)
    private static let afterWaking = Nanoseconds.seconds(3)

    /// The end of the last freeze, or startup.
    private(set) var awakeSince: Instant
    private var tickedAt: Instant
    private var connectedAt: Instant
    /// The end of the last freeze that lasted `absence`.
    private var wokeAt: Instant?
    private var hasLostTouch = false
    private var stall: ClosedRange<Instant>?

    init(now: Instant) { (self.awakeSince, self.tickedAt, self.connectedAt) = (now, now, now) }

    /// - Returns: the time since the last tick, if the process was frozen.
    mutating func tick(now: Instant, peers: [Peer], isProven: Bool) -> Nanoseconds? {
        let pause = now - self.tickedAt
        self.tickedAt = now
        if pause >= Self.absence { self.wokeAt = now }
        if peers.contains(where: \.isConnected) { self.connectedAt = now }
        if isProven, self.wasAway(now: now) || peers.allSatisfy(\.isUnreachable) { self.hasLostTouch = true }
        guard pause > Self.longestTurn else { return nil }
        (self.awakeSince, self.stall) = (now, Instant(nanoseconds: now.nanoseconds - pause)...now)
        return pause
    }

    /// The process was frozen, and has not ticked since.
    func isPaused(now: Instant) -> Bool { now - self.tickedAt > Self.longestTurn }

    func lastStall(now: Instant) -> ClosedRange<Instant>? { self.isPaused(now: now) ? self.tickedAt...now : self.stall }

    func wasAway(now: Instant) -> Bool {
        now - self.connectedAt >= Self.absence || now - self.tickedAt >= Self.absence
            || self.wokeAt.map { now - $0 < Self.afterWaking } ?? false
    }

    /// Whether another process may have taken this one's place. Peers admit one only after a silence.
    func mayHaveBeenReplaced(now: Instant) -> Bool { self.hasLostTouch || self.wasAway(now: now) }
}
