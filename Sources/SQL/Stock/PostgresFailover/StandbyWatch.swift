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
        // A standby that keeps asking for WAL and replays none is being refused. Both limits are needed, since an idle
        // standby also replays nothing, and a burst of requests may be over in a moment.
        if standstill >= Self.futileFor, progress.requests - self.requestsAtLastRecord >= Self.futileRequests {
            return .stalled
        }
        let signs = SignsOfLife(attempts: progress.attempts, statuses: progress.statuses, replayed: progress.replayed)
        let silence = self.life.note(signs, now: now)
        if silence >= Self.silenceTimeout { return .hung }

        // Only WAL that is flushed and not replayed is a backlog. Without the reset, an idle standby would count as
        // stuck.
        if progress.flushed <= progress.replayed { self.backlog = Stagnation() }
        let wait = self.backlog.note(progress.replayed, now: now)

        // The replaying process is watched only once the replay has stood still for a second.
        var idleness: Nanoseconds = 0
        if wait < .seconds(1) {
            self.activity = Stagnation()
        } else if let activity = activity() {
            idleness = self.activity.note(activity, now: now)
        }

        // The flushed WAL may end within a record, which cannot be replayed until its rest arrives. That is no fault.
        guard wait >= Triage.hangTimeout, hasWholeRecord() else {
            return silence >= Triage.hangTimeout ? .stuck : .advancing
        }
        // A process that works on a long record gets more time, because a restart would only begin that record again.
        let isHung = idleness >= Triage.hangTimeout || wait >= Self.recordTimeout
        return isHung ? .hung : .stuck
    }
}
