/// A state's own clock, which follows from the log alone. Unlike the entries' time, it can be set back (decision 0079).
///
/// It shows the entries' time until it is corrected. From then on the entries' time passes a tenth slower than this clock,
/// until the two meet again.
package struct CorrectedClock: Equatable, Sendable {
    /// The latest correction, which relates the two times. The default one makes them equal.
    package struct Correction: Equatable, Sendable {
        /// Of the entry that made it.
        package let entryTime: WallTime
        /// What the clock was set to. It is never later than `entryTime`.
        package let time: WallTime

        package init(entryTime: WallTime = WallTime(nanoseconds: 0), time: WallTime = WallTime(nanoseconds: 0)) {
            self.entryTime = entryTime
            self.time = min(time, entryTime)
        }

        /// What the clock shows at an entry's time.
        package func time(at entryTime: WallTime) -> WallTime {
            // The correction says nothing about earlier entries, and the unsigned subtraction below would trap for
            // them.
            guard entryTime > self.entryTime else { return min(entryTime, self.time) }
            let elapsed = entryTime.nanoseconds - self.entryTime.nanoseconds
            let lead = self.entryTime.nanoseconds - self.time.nanoseconds
            // The clock gains until it has caught up with the entries' time, and never passes it.
            let gained = min(lead, elapsed / 9)
            return WallTime(nanoseconds: self.time.nanoseconds + elapsed + gained)
        }

        /// The time of an entry at which the clock has reached `time`.
        package func entryTime(at time: WallTime) -> WallTime {
            guard time > self.time else { return self.entryTime }
            let elapsed = time.nanoseconds - self.time.nanoseconds
            let lead = self.entryTime.nanoseconds - self.time.nanoseconds
            let leadLeft = lead - min(lead, elapsed / 10)
            // A time that stands for "never" must not overflow.
            return WallTime(nanoseconds: time.nanoseconds + min(leadLeft, .max - time.nanoseconds))
        }
    }

    /// A clock that is ahead by less is left to run slower.
    package static let leastCorrection = Nanoseconds.seconds(1)
    private static let lifeOfStepBack = Nanoseconds.seconds(3600)

    package private(set) var correction: Correction
    /// The sum of all corrections.
    package private(set) var undoneMilliseconds: UInt64
    /// The sum of its jumps forward, less what has been undone.
    package private(set) var jumped: Nanoseconds
    /// The time of the entry that reported a step back of the nodes' clocks; zero if none has since the last correction.
    package private(set) var steppedBackAt: WallTime

    package init(
        correction: Correction = Correction(), undoneMilliseconds: UInt64 = 0, jumped: Nanoseconds = 0,
        steppedBackAt: WallTime = WallTime(nanoseconds: 0)
    ) {
        self.correction = correction
        self.undoneMilliseconds = undoneMilliseconds
        self.jumped = jumped
        self.steppedBackAt = steppedBackAt
    }

    /// - Parameter jump: in entries' times.
    package mutating func noteJump(_ jump: Range<WallTime>) {
        let start = self.correction.time(at: jump.lowerBound)
        let end = self.correction.time(at: jump.upperBound)
        self.jumped += min(end.nanoseconds - start.nanoseconds, .max - self.jumped)
    }

    package mutating func noteStepBack(at entryTime: WallTime) { self.steppedBackAt = entryTime }

    /// An old report says nothing about today's clocks.
    package func hasRecentStepBack(at entryTime: WallTime) -> Bool {
        // Zero means that no step back was reported.
        guard self.steppedBackAt.nanoseconds > 0 else { return false }
        let age = max(entryTime, self.steppedBackAt).nanoseconds - self.steppedBackAt.nanoseconds
        return age < Self.lifeOfStepBack
    }

    /// The clock after an entry has set it back to `target`. Nil if it is not ahead, or if its jumps do not explain how far.
    /// So it never goes to before the jumps that it undoes, and clocks that start in 1970 do not move it.
    package func setBack(to target: WallTime, at entryTime: WallTime) -> CorrectedClock? {
        let shown = self.correction.time(at: entryTime)
        guard shown > target else { return nil }
        let milliseconds = (shown.nanoseconds - target.nanoseconds) / 1_000_000
        let distance = Nanoseconds.milliseconds(milliseconds)
        guard distance > Self.leastCorrection, distance <= self.jumped else { return nil }
        return CorrectedClock(
            correction: Correction(entryTime: entryTime, time: WallTime(nanoseconds: shown.nanoseconds - distance)),
            undoneMilliseconds: self.undoneMilliseconds &+ milliseconds, jumped: self.jumped - distance)
    }
}

/// A state whose clock a log entry can set back.
package protocol ClockedState: AnyObject {
    var clock: CorrectedClock { get }
    /// False until it has applied an entry of `Feature.correctedClocks`. All nodes then know such entries.
    var takesCorrections: Bool { get }

    /// Applies an entry that says that the time has jumped.
    func noteJump(_ jump: Range<WallTime>, _ call: inout Call)
    /// Applies an entry that says that the nodes' clocks have stepped back.
    func noteStepBack(_ call: inout Call)
    /// Applies a correction. It does nothing where `CorrectedClock.setBack` refuses, so a repetition is harmless.
    func setClockBack(to target: WallTime, _ call: inout Call)
}
