import Replication

/// Relates the cache's two ways to tell the time, both in milliseconds.
///
/// A *date* counts from 1970 by the cache's clock, which can be set back. A *steady time* is the date plus all corrections so
/// far, so it never goes back. An expiry is stored the way that its client gave it: a time to live as a steady time, and a
/// date as a date with the highest bit set. So a correction changes no record.
struct Timescale {
    /// Marks a stored expiry as a date.
    static let dateFlag: UInt64 = 1 << 63
    private static let latest = UInt64(Int64.max)

    private let undone: UInt64

    init(_ clock: CorrectedClock) { self.undone = min(clock.undoneMilliseconds, Self.latest) }

    static func isDate(_ expiry: UInt64) -> Bool { expiry >= Self.dateFlag }

    func steadyTime(ofDate date: UInt64) -> UInt64 {
        date < Self.latest - self.undone ? date + self.undone : max(date, Self.latest)
    }

    func date(ofSteadyTime time: UInt64) -> UInt64 { time - min(time, self.undone) }

    /// A negative number stands for no time, and stays as it is.
    func steadyTime(ofSignedDate date: Int64) -> Int64 {
        date < 0 ? date : Int64(self.steadyTime(ofDate: UInt64(date)))
    }

    /// The last steady time at which something with this stored expiry is alive.
    func deadline(of expiry: UInt64) -> UInt64 {
        Self.isDate(expiry) ? self.steadyTime(ofDate: expiry - Self.dateFlag) : expiry
    }

    /// The same as a date.
    func date(of expiry: UInt64) -> UInt64 {
        Self.isDate(expiry) ? expiry - Self.dateFlag : self.date(ofSteadyTime: expiry)
    }
}
