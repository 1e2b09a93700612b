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
            guard entryTime > self.entryTime else { return min(entryTime, self.time) }
            let elapsed = entryTime.nanoseconds - self.entryTime.nanoseconds
            let lead = self.entryTime.nanoseconds - self.time.nanoseconds
            let gained = min(lead, elapsed / 9)
            return WallTime(nanoseconds: self.time.nanoseconds + elapsed + gained)
        }

        /// The time of an entry at which the clock has reached `time`.
        package func entryTime(at time: WallTime) -> WallTime {
            guard time > self.time else { return self.entryTime }
            let elapsed = time.nanoseconds - self.time.nanoseconds
            let lead = self.entryTime.nanoseconds - self.time.nanoseconds
            let leadLeft = lead - min(lead, elapsed / 10)
            return WallTime(nanoseconds: time.nanoseconds + min(leadLeft, .max - time.nanoseconds))
        }
    }

    /// A clock that is ahead by less is left to run slower.
    package static let leastCorrection = Nanoseconds.seconds(1)

    package private(set) var correction: Correction
    /// The sum of all corrections.
    package private(set) var undoneMilliseconds: UInt64
    /// The longest jump forward, less what has been undone of it.
    package private(set) var longestJump: Nanoseconds

    package init(correction: Correction = Correction(), undoneMilliseconds: UInt64 = 0, longestJump: Nanoseconds = 0) {
        self.correction = correction
        self.undoneMilliseconds = undoneMilliseconds
        self.longestJump = longestJump
    }

    /// Both are entries' times.
    package mutating func noteJump(from earlier: WallTime, to later: WallTime) {
        guard later > earlier else { return }
        let length = self.correction.time(at: later).nanoseconds - self.correction.time(at: earlier).nanoseconds
        self.longestJump = max(self.longestJump, length)
    }

    /// The clock after an entry has set it back to `target`. Nil if it is not ahead, or if no jump explains how far it is.
    /// So it never goes to before the jump, and clocks that start in 1970 do not move it.
    package func setBack(to target: WallTime, at entryTime: WallTime) -> CorrectedClock? {
        let shown = self.correction.time(at: entryTime)
        guard shown > target else { return nil }
        let milliseconds = (shown.nanoseconds - target.nanoseconds) / 1_000_000
        let distance = Nanoseconds.milliseconds(milliseconds)
        guard distance > Self.leastCorrection, distance <= self.longestJump else { return nil }
        return CorrectedClock(
            correction: Correction(entryTime: entryTime, time: WallTime(nanoseconds: shown.nanoseconds - distance)),
            undoneMilliseconds: self.undoneMilliseconds &+ milliseconds, longestJump: self.longestJump - distance)
    }
}

/// A state whose clock a log entry can set back.
package protocol ClockedState: AnyObject {
    var clock: CorrectedClock { get }
    /// False until it has applied an entry of `Feature.correctedClocks`. All nodes then know such entries.
    var takesCorrections: Bool { get }

    /// Applies an entry that says that the time has jumped since the one before.
    func noteJump(to time: WallTime, _ call: inout Call)
    /// Applies a correction. It does nothing where `CorrectedClock.setBack` refuses, so a repetition is harmless.
    func setClockBack(to target: WallTime, _ call: inout Call)
}
