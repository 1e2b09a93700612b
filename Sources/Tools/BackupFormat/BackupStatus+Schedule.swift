package import AdminAPI

/// The schedule's decisions. Times are seconds since 1970. Two backups at once are safe, and only waste work.
extension BackupStatus {
    /// An uploader that has not reported for this long is replaced.
    package static let silenceSeconds: UInt64 = 30
    private static let retrySeconds: UInt32 = 60

    /// A new schedule is due at once, and cancels the backup in progress.
    package func following(_ schedule: Schedule?) -> BackupStatus {
        var status = BackupStatus()
        status.version = self.version
        status.last_good = self.last_good
        status.schedule = schedule
        if self.isContinuous, status.isContinuous, schedule?.target == self.schedule?.target {
            // The nodes go on keeping what is not archived. Without its batch, a target that has lost the archive starts anew.
            status.archive = self.archive
            status.archive?.batch = nil
            status.last_verified = self.last_verified
        }
        return status
    }

    /// For a cluster that is made of this one's data, and does not fence it. It keeps the schedule, and none of the backups.
    ///
    /// - Parameter lineage: random.
    package func branching(as lineage: UInt32, at now: UInt32) -> BackupStatus {
        var status = BackupStatus()
        status.version = self.version
        status.schedule = self.schedule
        status.schedule?.since = now
        status.fenced = self.fenced
        status.lineage = lineage
        return status
    }

    /// The status with which an idle node claims the next backup, or nil if none is due.
    ///
    /// - Parameters:
    ///   - peersUp: the other nodes that it hears.
    ///   - unchangedSeconds: for how long it has seen this `running`.
    package func claimed(by node: Int, at now: UInt32, peersUp: [Int], unchangedSeconds: UInt64) -> BackupStatus? {
        guard let schedule = self.schedule, self.fenced != true else { return nil }
        if let uploader = self.running?.node {
            guard !peersUp.contains(uploader) || unchangedSeconds >= Self.silenceSeconds else { return nil }
        } else if let due = self.next_due, due > now {
            // A time further ahead was set by a wrong clock, and must not suspend backups.
            guard Int(due - now) > Int(schedule.every_seconds) + Int(Self.retrySeconds) else { return nil }
        }
        var status = self
        status.running = Attempt(node: node, target: schedule.target, started: now)
        status.next_due = self.next_due ?? now
        return status
    }

    /// Whether the schedule's `verify --replay` is due: after its first interval, then daily, or hourly while it fails.
    package func isVerificationDue(at now: UInt32) -> Bool {
        let day: UInt32 = 86_400
        guard let schedule, self.isContinuous, self.fenced != true, let spaces = self.archive?.spaces,
            spaces.contains(where: { $0.state == .archiving && !$0.periods.isEmpty })
        else { return false }
        guard let last = self.last_verified else {
            return Int(now) - Int(schedule.since) >= min(schedule.every_seconds, day)
        }
        return abs(Int(now) - Int(last.started)) >= (last.error == nil ? day : 3600)
    }

    /// The status with a test's outcome. When an archive's test fails, a base is due at once.
    ///
    /// - Parameter isRoutine: the schedule repeats its own test hourly, and a base each time would push the older ones out.
    package func verified(by test: Attempt, isRoutine: Bool = false) -> BackupStatus {
        var status = self
        status.last_verified = test
        if self.isContinuous, test.error != nil, !(isRoutine && self.needsRepair) { status.next_due = nil }
        return status
    }

    /// The last test has failed, so the next base must rely on nothing that it has not read back.
    package var needsRepair: Bool { self.last_verified?.error != nil }

    /// The status with an uploader's progress or outcome, or nil if it has lost its claim.
    package func reporting(_ attempt: Attempt) -> BackupStatus? {
        guard let schedule = self.schedule, self.running?.node == attempt.node, self.running?.started == attempt.started
        else { return nil }
        var status = self
        status.running = attempt.ended == nil ? attempt : nil
        guard let ended = attempt.ended else { return status }
        // A backup can be good although old ones could not be deleted.
        status.last_failure = attempt.error == nil ? nil : attempt
        guard let id = attempt.id else {
            status.next_due = ended &+ min(schedule.every_seconds, Self.retrySeconds)
            return status
        }
        status.last_written = id
        if attempt.incomplete != true { status.last_good = attempt }
        // A test has failed since the claim, and this base may rely on what is damaged.
        guard self.next_due != nil else { return status }
        // Also after an incomplete one. A backup each minute would soon push the older ones out.
        status.next_due = attempt.started &+ schedule.every_seconds
        return status
    }
}
