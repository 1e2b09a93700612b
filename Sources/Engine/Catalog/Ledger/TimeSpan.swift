import Replication

/// A stretch of wall-clock time. Spans decide which facts belong together, and never give a duration.
struct TimeSpan {
    /// The observers of one fault notice it within this time of each other.
    static let spread = Nanoseconds.seconds(3)
    /// By how much two nodes' dates of one event may differ.
    static let skew = Nanoseconds.milliseconds(300)

    let start: UInt64
    /// `.max` while it lasts.
    let end: UInt64

    init(_ start: WallTime, _ end: WallTime) {
        self.start = start.nanoseconds
        // Dates come from different clocks. An end before the start would make `length` trap.
        self.end = max(start, end).nanoseconds
    }

    init(at time: WallTime) { self.init(time, time) }

    var hasEnded: Bool { self.end != .max }
    var length: Nanoseconds { self.end - self.start }

    func overlap(with other: TimeSpan) -> Nanoseconds {
        excess(min(self.end, other.end), over: max(self.start, other.start))
    }

    func gap(to other: TimeSpan) -> Nanoseconds { excess(max(self.start, other.start), over: min(self.end, other.end)) }

    /// The parts that none of the others covers.
    func subtracting(_ others: [TimeSpan]) -> [TimeSpan] {
        func span(_ start: UInt64, _ end: UInt64) -> TimeSpan {
            TimeSpan(WallTime(nanoseconds: start), WallTime(nanoseconds: end))
        }
        var parts = [self]
        for other in others where self.overlap(with: other) > 0 {
            let beforeAndAfter = parts.flatMap { part in
                [span(part.start, min(part.end, other.start)), span(max(part.start, other.end), part.end)]
            }
            parts = beforeAndAfter.filter { $0.length > 0 }
        }
        return parts
    }

    func touches(_ other: TimeSpan) -> Bool { self.gap(to: other) <= Self.skew }

    func starts(with other: TimeSpan, within distance: Nanoseconds = Self.spread) -> Bool {
        max(self.start, other.start) - min(self.start, other.start) <= distance
    }

    /// A mere overlap would also match two faults in quick succession.
    func coincides(with other: TimeSpan) -> Bool {
        self.starts(with: other) && self.overlap(with: other) > min(self.length, other.length) / 2
    }
}

extension WallTime {
    func earlier(by time: Nanoseconds) -> WallTime { WallTime(nanoseconds: excess(self.nanoseconds, over: time)) }
    func later(by time: Nanoseconds) -> WallTime { WallTime(nanoseconds: saturating(self.nanoseconds, time)) }
    func since(_ other: WallTime) -> Nanoseconds { excess(self.nanoseconds, over: other.nanoseconds) }
}

/// The sum, or the greatest number there is: what was committed may say anything, and must not trap.
func saturating(_ a: UInt64, _ b: UInt64) -> UInt64 {
    let (sum, isTooLarge) = a.addingReportingOverflow(b)
    return isTooLarge ? .max : sum
}

/// The difference, or 0.
func excess(_ a: UInt64, over b: UInt64) -> UInt64 { a - min(a, b) }
