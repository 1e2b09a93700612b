import Catalog
import Replication

/// Symptoms of the link to a peer that its heartbeats do not show. They are recorded, and decide nothing.
struct LinkWatch {
    private(set) var fastest = Nanoseconds.max
    private(set) var isSlow = false
    /// When either core last stood still, or the peer was disconnected. Both would explain a symptom better than the link does.
    private var excusedAt = Instant(nanoseconds: 0)
    private var unreachableAt = Instant(nanoseconds: 0)
    private var chunkPortFailedAt: Instant?
    /// The longest recent delay of either core. A round trip includes several such delays on a busy machine.
    private var stall: (time: Nanoseconds, at: Instant) = (Self.punctual, Instant(nanoseconds: 0))

    /// An idle core turns every 40 ms.
    private static let punctual = Nanoseconds.milliseconds(45)
    private static let stallMemory = Nanoseconds.seconds(3)

    /// Longer than the time between two probes.
    private static let probeValidity = Nanoseconds.seconds(3)

    mutating func excuse(now: Instant) { self.excusedAt = now }

    /// Notes that one of the two cores has not run a turn for `coreAge`.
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
        // The lower margin for a link that is slow already keeps the verdict from flapping.
        let margin = Nanoseconds.milliseconds(self.isSlow ? 35 : 50)
        let isAboveLimit = roundTrip > 2 * self.fastest + busy + margin
        // A link does not become slow within a second of an excuse.
        self.isSlow = isAboveLimit && (self.isSlow || now - self.excusedAt > .seconds(1))
    }

    /// While the whole peer is unreachable, a failed probe says nothing about its chunk port.
    mutating func noteUnreachable(now: Instant) {
        self.unreachableAt = now
        self.chunkPortFailedAt = nil
    }

    /// A probe takes up to a second to fail, so it may have begun during an earlier fault.
    mutating func probedChunkPort(isOpen: Bool, now: Instant) {
        let isUndisturbed = now - max(self.excusedAt, self.unreachableAt) > .milliseconds(1500)
        let counts = self.chunkPortFailedAt != nil || isUndisturbed
        self.chunkPortFailedAt = !isOpen && counts ? now : nil
    }

    func isChunkPortClosed(now: Instant) -> Bool {
        self.chunkPortFailedAt.map { now - $0 < Self.probeValidity } ?? false
    }
}

extension Peer {
    /// The symptoms of the link to a peer whose heartbeats arrive. A slow link or a closed chunk port must be confirmed
    /// by more than one probe.
    func linkSymptoms(hasCostService: @autoclosure () -> Bool, now: Instant) -> [Symptom] {
        func symptom(_ cause: Incident.Cause, window: Nanoseconds, after milliseconds: UInt64) -> [Symptom] {
            [
                Symptom(
                    cause, of: self.member.node, run: self.run, window: window,
                    confirmation: .milliseconds(milliseconds))
            ]
        }
        if self.isMute || self.isDeaf {
            // Without recent heartbeats it may be dead, which the failure detector finds out.
            guard now - self.lastBeat < .milliseconds(200) else { return [] }
            return symptom(
                .noAnswer, window: max(self.awaited.waited(now: now), self.waitedForUs),
                after: hasCostService() ? 0 : 300)
        }
        let probes = 2 * max(self.awaited.roundTrip.estimate, AwaitedAnswer.probeInterval)
        return (self.link.isSlow ? symptom(.slowLink, window: probes, after: 1200) : [])
            + (self.link.isChunkPortClosed(now: now) ? symptom(.chunkPort, window: .seconds(3), after: 2500) : [])
    }
}
