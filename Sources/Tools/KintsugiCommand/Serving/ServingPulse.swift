import AdminAPI
import CKintsugi
import Glibc
import Platform
import Synchronization
import Telemetry

/// Tells `packaging/kintsugi-address`, ten times a second, that this node is fit to hold the floating address. A node that
/// is dead or frozen says nothing, and so does one that is unfit.
enum ServingPulse {
    static let folder = "/run/kintsugi-address"
    private static let isHeard = Atomic(false)

    static func start(for address: String, by monitor: NodeMonitor) {
        let line = Array("\(address)\n".utf8)
        // For `doctor`. Listing the addresses can block, which the pulse must not.
        Task.detached {
            while (try? await Task.sleep(for: .milliseconds(250))) != nil {
                let isHeld = MachineAddresses.all(atMost: .max).contains(address)
                monitor.noteAddress(isHeld: isHeld, isAwaited: Self.isHeard.load(ordering: .relaxed))
            }
        }
        startThread(stackBytes: 1 << 20) {
            // As for heartbeats: a busy machine is not to look silent.
            _ = kintsugi_raise_priority(-10)
            while true {
                usleep(100_000)
                // The pipe comes and goes with its service, and opens only while that reads it.
                let fd = open(Self.folder + "/pulse", O_WRONLY | O_NONBLOCK | O_CLOEXEC)
                Self.isHeard.store(fd >= 0, ordering: .relaxed)
                guard fd >= 0 else { continue }
                if monitor.readiness.ok, let report = monitor.snapshot?.report, Self.isFit(report) {
                    _ = write(fd, line, line.count)
                }
                close(fd)
            }
        }
    }

    /// A node that is ready may still refuse its clients, or keep them waiting. With other faults of its disk it forwards writes.
    private static func isFit(_ report: NodeReport) -> Bool {
        report.status.lacks_certificate != true && report.backups?.is_fenced != true
            && !report.new_disks.contains(report.status.id) && report.status.disk != .stuck
    }
}
