import Catalog
import Replication

/// Symptoms of the link to a peer that its heartbeats do not show. They are recorded, and decide nothing.
struct LinkWatch {
    private(set) var fastest = Nanoseconds.max
    private(set) var isSlow = false
    /// When either core last stood still, or the peer was unreachable. Both would explain a symptom better than the link does.
    private var excusedAt = Instant(nanoseconds: 0)
    private var chunkPortFailedAt: Instant?
    /// The longest recent delay of either core. A round trip includes several such delays on a busy machine.
    private var stall: (time: Nanoseconds, at: Instant) = (Self.punctual, Instant(nanoseconds: 0))

    /// An idle core turns every 40 ms.
    private static let punctual = Nanoseconds.milliseconds(45)
    private static let stallMemory = Nanoseconds.seconds(3)

    /// Longer than the time between two probes.
    private static let probeValidity = Nanoseconds.seconds(3)

    /// How long a symptom must last to be recorded: for a round trip or a chunk port, more than one probe.
    static func confirmation(of cause: Incident.Cause) -> Nanoseconds {
        cause == .noAnswer ? .milliseconds(300) : cause == .slowLink ? .milliseconds(1200) : .milliseconds(2500)
    }

    mutating func excuse(now: Instant) { self.excusedAt = now }

    /// One of the two cores has not turned for so long.
    mutating func note(coreAge: Nanoseconds, now: Instant) {
        guard coreAge > Self.punctual else { return }
        if coreAge > .milliseconds(100) { self.excuse(now: now) }
        if coreAge >= self.stall.time || now - self.stall.at > Self.stallMemory / 2 { self.stall = (coreAge, now) }
    }

    /// A link is slow from 50 ms above twice its best round trip, and until it is within 35 ms of that. Late cores add up to
    /// 480 ms to both.
    mutating func measure(roundTrip: Nanoseconds, now: Instant) {
        guard roundTrip > 0 else { return }
        self.fastest = min(self.fastest, roundTrip)
        let busy =
            now - self.stall.at < Self.stallMemory ? 8 * min(self.stall.time - Self.punctual, .milliseconds(60)) : 0
        self.isSlow =
            roundTrip > 2 * self.fastest + busy + .milliseconds(self.isSlow ? 35 : 50)
            && (self.isSlow || now - self.excusedAt > .seconds(1))
    }

    mutating func probedChunkPort(isOpen: Bool, now: Instant) {
        let counts = self.chunkPortFailedAt != nil || now - self.excusedAt > .milliseconds(1500)
        self.chunkPortFailedAt = !isOpen && counts ? now : nil
    }

    func isChunkPortClosed(now: Instant) -> Bool {
        self.chunkPortFailedAt.map { now - $0 < Self.probeValidity } ?? false
    }
}

extension Peer {
    func shows(_ cause: Incident.Cause, now: Instant) -> Bool {
        switch cause {
        case .noAnswer: self.run != 0 && !self.isSuspected && (self.isMute || self.isDeaf)
        case .slowLink: !self.isUnreachable && self.link.isSlow
        case .chunkPort: !self.isUnreachable && self.link.isChunkPortClosed(now: now)
        default: false
        }
    }
}
