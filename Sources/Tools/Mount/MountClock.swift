import Glibc
import Replication

/// Measures how old the mount's knowledge is. Tests have their own.
struct MountClock: Sendable {
    var uptime: @Sendable () -> Nanoseconds
    var sleep: @Sendable (Nanoseconds) -> Void

    /// It goes on while the machine is suspended.
    static let system = MountClock(
        uptime: {
            var time = timespec()
            clock_gettime(CLOCK_BOOTTIME, &time)
            return .seconds(UInt64(time.tv_sec)) + Nanoseconds(time.tv_nsec)
        }, sleep: { usleep(UInt32(clamping: $0 / 1000)) })
}
