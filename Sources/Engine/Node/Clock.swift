import Platform
package import Replication
import Synchronization

/// The machine's clocks, as the core gets them with each turn.
enum Clock {
    /// CLOCK_BOOTTIME: goes on while the machine is suspended, and never back.
    static var now: Instant { Instant(nanoseconds: bootTime()) }
    /// CLOCK_MONOTONIC, by which the servers check the lease of users.
    static var monotonic: Instant { Instant(nanoseconds: monotonicNow()) }
    /// CLOCK_REALTIME, unless the node serves the past.
    static var wall: WallTime { WallTime(nanoseconds: realTime() &- Self.setback.load(ordering: .relaxed)) }

    fileprivate static let setback = Atomic<UInt64>(0)

}

/// For a process whose only node serves an earlier moment. At the real time, keys would expire, and lifecycle rules would
/// delete the objects that are being rescued.
package func setNodeClock(to moment: WallTime) {
    Clock.setback.store(realTime() &- moment.nanoseconds, ordering: .relaxed)
}
