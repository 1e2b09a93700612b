package import Replication

/// The cache's clock, and how an entry sets it back (decision 0079).
extension CacheMachine: ClockedState {
    var timescale: Timescale { Timescale(self.clock) }

    /// What the cache's clock shows, in milliseconds since 1970.
    var nowAsDate: UInt64 { self.timescale.date(ofSteadyTime: self.nowMilliseconds) }

    /// The steady time by this node's clock, which a read has. For a write it is `nowMilliseconds`.
    var readMilliseconds: UInt64 { self.steadyTime(at: max(self.readClock, self.time)) }

    func steadyTime(at entryTime: WallTime) -> UInt64 {
        self.timescale.steadyTime(ofDate: self.clock.correction.time(at: entryTime).milliseconds)
    }

    /// The time of an entry that reaches a steady time.
    ///
    /// - Precondition: that is before the year 2262.
    func entryTime(atSteadyTime time: UInt64) -> WallTime {
        let date = WallTime(nanoseconds: .milliseconds(self.timescale.date(ofSteadyTime: time)))
        return self.clock.correction.entryTime(at: date)
    }

    /// How an expiry is stored that a command gave as a date. Before version 10, dates and steady times are the same.
    func expiry(atDate date: UInt64) -> UInt64 { self.takesCorrections ? date | Timescale.dateFlag : date }

    func deadline(of expiry: UInt64) -> UInt64 { self.timescale.deadline(of: expiry) }

    package func noteJump(_ jump: Range<WallTime>, _ call: inout Call) {
        // This may be the cache's first entry that has a version, and a checkpoint's clock extends the format of version 7.
        self.hasVersion7State = true
        self.takesCorrections = true
        self.clock.noteJump(jump)
    }

    package func noteStepBack(_ call: inout Call) {
        if self.takesCorrections { self.clock.noteStepBack(at: call.time) }
    }

    /// All that is over has to be freed first:
    ///
    /// 1. A key was to expire at noon. The clock shows a moment past noon, and a client finds the key gone.
    /// 2. Its record is still there when the clock is set back to ten, and would be alive again.
    package func setClockBack(to target: WallTime, _ call: inout Call) {
        self.begin(call.index)
        self.time = call.time
        guard let corrected = self.clock.setBack(to: target, at: call.time) else { return }
        self.freeAllThatIsOver()
        self.clock = corrected
    }
}
