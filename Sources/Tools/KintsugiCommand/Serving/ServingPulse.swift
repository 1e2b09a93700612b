import CKintsugi
import Glibc
import Platform
import Synchronization
import Telemetry

/// Tells `packaging/kintsugi-address`, ten times a second, that this node may hold the floating address. A node that is dead
/// or frozen says nothing, and so does one that fails `/readyz`.
enum ServingPulse {
    static let folder = "/run/kintsugi-address"
    private static let isHeard = Atomic(false)

    static func start(for address: String, by monitor: NodeMonitor) {
        let line = Array("\(address)\n".utf8)
        // For the verdict and the ledger. Listing the addresses can block, which the pulse must not.
        Task.detached {
            while (try? await Task.sleep(for: .milliseconds(100))) != nil {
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
                if monitor.readiness.ok { _ = write(fd, line, line.count) }
                close(fd)
            }
        }
    }
}
