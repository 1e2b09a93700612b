import Platform
import Replication

extension Instant {
    static var now: Instant { Instant(nanoseconds: monotonicNow()) }
}
