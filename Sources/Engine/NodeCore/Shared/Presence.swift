import Replication

/// Whether this process has been frozen, or cut off from all peers.
struct Presence {
    /// A longer time between two ticks means that the process was frozen.
    static let longestTurn = Nanoseconds.milliseconds(500)
    /// After an absence this long, another process may have taken this one's place. It is less than peers wait before
    /// they admit another process under this node's number.
    private static let absence = Nanoseconds.seconds(1)
    private static let afterWaking = Nanoseconds.seconds(3)
    /// Requests that come so soon after a stall may have waited in their sockets since it began.
    static let waking = Nanoseconds.milliseconds(50)
    private static let maxStalls = 8

    /// The end of the last freeze, or startup.
    private(set) var awakeSince: Instant
    private var tickedAt: Instant
    private var connectedAt: Instant
    /// The end of the last freeze that lasted `absence`.
    private var wokeAt: Instant?
    private var hasLostTouch = false
    /// The latest freezes, oldest first.
    private var stalls: [ClosedRange<Instant>] = []

    init(now: Instant) {
        self.awakeSince = now
        self.tickedAt = now
        self.connectedAt = now
    }

    /// - Returns: the time since the last tick, if the process was frozen.
    mutating func tick(now: Instant, peers: [Peer], isProven: Bool) -> Nanoseconds? {
        let pause = now - self.tickedAt
        self.tickedAt = now
        if pause >= Self.absence { self.wokeAt = now }
        if peers.contains(where: \.isConnected) { self.connectedAt = now }
        // Only a proven run has a place that another process could take. The mark stays, because news of that may come
        // much later.
        if isProven, self.wasAway(now: now) || peers.allSatisfy(\.isUnreachable) { self.hasLostTouch = true }
        guard pause > Self.longestTurn else { return nil }
        self.awakeSince = now
        self.stalls.append(Instant(nanoseconds: now.nanoseconds - pause)...now)
        if self.stalls.count > Self.maxStalls { self.stalls.removeFirst() }
        return pause
    }

    /// The process was frozen, and has not ticked since.
    func isPaused(now: Instant) -> Bool { now - self.tickedAt > Self.longestTurn }

    func lastStall(now: Instant) -> ClosedRange<Instant>? {
        self.isPaused(now: now) ? self.tickedAt...now : self.stalls.last
    }

    /// Since when a request of this date may have waited. The tick after each stall moves the dates of the waiting
    /// requests forward by the stall's length, which is undone here. A request can wait through several stalls.
    func earliestArrival(ofRequestDated date: Instant, now: Instant) -> Instant {
        var arrival = self.isPaused(now: now) ? min(date, self.tickedAt) : date
        for stall in self.stalls.reversed() {
            guard arrival <= stall.upperBound + Self.waking else { break }
            let length = stall.upperBound - stall.lowerBound
            let unmoved = Instant(nanoseconds: arrival - Instant(nanoseconds: length))
            arrival = min(stall.lowerBound, unmoved)
        }
        return arrival
    }

    func wasAway(now: Instant) -> Bool {
        let isCutOff = now - self.connectedAt >= Self.absence
        // A process that has just woken may be asked before its first tick.
        let isFrozen = now - self.tickedAt >= Self.absence
        let hasJustWoken = self.wokeAt.map { now - $0 < Self.afterWaking } ?? false
        return isCutOff || isFrozen || hasJustWoken
    }

    /// Whether another process may have taken this one's place. Peers admit one only after a silence.
    func mayHaveBeenReplaced(now: Instant) -> Bool { self.hasLostTouch || self.wasAway(now: now) }
}
