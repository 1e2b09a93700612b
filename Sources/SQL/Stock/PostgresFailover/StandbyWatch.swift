package import Replication

/// What a standby's connections to one primary have shown so far.
package struct StandbyProgress: Equatable, Sendable {
    package var flushed: LSN = 0
    /// The greatest `flushed` so far. `flushed` itself goes back when the standby fetches WAL again.
    package private(set) var mostFlushed: LSN = 0
    package var replayed: LSN = 0
    package var keepsUp = false
    package var hasCaughtUp = false
    /// How often it has tried to connect, has asked for WAL, and has reported its status.
    package var attempts = 0
    package var requests = 0
    package var statuses = 0

    package init() {}

    package mutating func add(_ stream: ReplicationStream, since before: ReplicationStream) {
        self.requests += stream.requests - before.requests
        self.statuses += stream.statuses - before.statuses
        self.keepsUp = stream.keepsUp
        self.hasCaughtUp = self.hasCaughtUp || stream.hasCaughtUp
        guard let status = stream.status else { return }
        self.flushed = status.flushed
        self.mostFlushed = max(self.mostFlushed, status.flushed)
        self.replayed = status.replayed
    }
}

/// Judges a standby that follows a primary.
package struct StandbyWatch: Sendable {
    package enum Verdict: Equatable, Sendable {
        case advancing
        /// The standby is not fit to take over, but may still make progress.
        case stuck
        /// It has to be restarted.
        case hung
        /// The primary does not have the WAL that it asks for.
        case stalled
    }

    private struct SignsOfLife: Equatable {
        var attempts: Int
        var statuses: Int
        var replayed: LSN
    }

    /// A standby that shows no sign of life for this long is hung. PostgreSQL itself reconnects after 15 s, which gets
    /// its chance first.
    private static let silenceTimeout = Nanoseconds.seconds(25)
    /// How long the replay of one record may take while the server is seen to work on it.
    private static let recordTimeout = Nanoseconds.seconds(120)
    /// A standby is stalled if it has asked for WAL this often, and has replayed nothing for at least `futileFor`.
    private static let futileRequests = 20
    private static let futileFor = Nanoseconds.seconds(3)

    private var life = Stagnation<SignsOfLife>()
    private var replay = Stagnation<LSN>()
    private var backlog = Stagnation<LSN>()
    private var activity = Stagnation<Int>()
    private var requestsAtLastRecord = 0

    package init() {}

    /// - Parameters:
    ///   - activity: changes whenever the replaying process runs. Nil if that is unknown.
    ///   - hasWholeRecord: whether a complete record awaits its replay.
    package mutating func judge(
        _ progress: StandbyProgress, activity: () -> Int?, hasWholeRecord: () -> Bool, now: Instant
    ) -> Verdict {
        let standstill = self.replay.note(progress.replayed, now: now)
        if standstill == 0 { self.requestsAtLastRecord = progress.requests }
        if standstill >= Self.futileFor, progress.requests - self.requestsAtLastRecord >= Self.futileRequests {
            return .stalled
        }
        let signs = SignsOfLife(attempts: progress.attempts, statuses: progress.statuses, replayed: progress.replayed)
        let silence = self.life.note(signs, now: now)
        if silence >= Self.silenceTimeout { return .hung }

        if progress.flushed <= progress.replayed { self.backlog = Stagnation() }
        let wait = self.backlog.note(progress.replayed, now: now)
        if wait < .seconds(1) { self.activity = Stagnation() }
        let idleness = wait < .seconds(1) ? 0 : activity().map { self.activity.note($0, now: now) } ?? 0
        guard wait >= Triage.hangTimeout, hasWholeRecord() else {
            return silence >= Triage.hangTimeout ? .stuck : .advancing
        }
        return idleness >= Triage.hangTimeout || wait >= Self.recordTimeout ? .hung : .stuck
    }
}
