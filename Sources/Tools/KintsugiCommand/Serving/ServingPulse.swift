import AdminAPI
import Glibc
import Platform
import Telemetry

/// Tells `packaging/kintsugi-address`, ten times a second, that this node is fit to hold the floating address. A node that
/// is dead or frozen says nothing, and so does one that is unfit.
enum ServingPulse {
    static let folder = "/run/kintsugi-address"

    static func start(for address: String, by monitor: NodeMonitor) {
        let line = Array("\(address)\n".utf8)
        startThread(stackBytes: 1 << 20) {
            while true {
                usleep(100_000)
                guard monitor.readiness.ok, let report = monitor.snapshot?.report, Self.isFit(report) else { continue }
                // The pipe comes and goes with its service. Opened for reading too, it raises no SIGPIPE.
                let fd = open(Self.folder + "/pulse", O_RDWR | O_NONBLOCK | O_CLOEXEC)
                guard fd >= 0 else { continue }
                _ = write(fd, line, line.count)
                close(fd)
            }
        }
    }

    /// A node that is ready may still refuse its clients, or keep them waiting. One with a full disk forwards writes.
    private static func isFit(_ report: NodeReport) -> Bool {
        report.status.lacks_certificate != true && report.backups?.is_fenced != true
            && !report.new_disks.contains(report.status.id) && ["well", "disk full"].contains(report.status.disk)
    }
}
