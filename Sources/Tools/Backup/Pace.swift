import Glibc
import Platform

/// Holds a reader to a rate.
struct Pace {
    /// 0 is unlimited.
    private let bytesPerSecond: Int
    private var due = monotonicNow()

    init(bytesPerSecond: Int) { self.bytesPerSecond = bytesPerSecond }

    mutating func wait(after bytes: Int) {
        guard self.bytesPerSecond > 0 else { return }
        let now = monotonicNow()
        // A pause earns no more than a short burst.
        self.due = max(self.due, now - min(now, 100_000_000)) + UInt64(bytes * 1_000_000_000 / self.bytesPerSecond)
        if self.due > now + 10_000_000 { usleep(UInt32(clamping: (self.due - now) / 1000)) }
    }
}
