import Glibc

/// CLOCK_BOOTTIME, in nanoseconds. It keeps running while the machine is suspended.
package func bootTime() -> UInt64 { nanoseconds(CLOCK_BOOTTIME) }

/// CLOCK_MONOTONIC, in nanoseconds.
package func monotonicNow() -> UInt64 { nanoseconds(CLOCK_MONOTONIC) }

/// CLOCK_REALTIME, in nanoseconds since 1970.
package func realTime() -> UInt64 { nanoseconds(CLOCK_REALTIME) }

private func nanoseconds(_ clock: clockid_t) -> UInt64 {
    var time = timespec()
    clock_gettime(clock, &time)
    return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
}
