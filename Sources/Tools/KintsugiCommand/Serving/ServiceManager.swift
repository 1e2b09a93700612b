import Glibc
import Synchronization

/// Reports a node's state to systemd, as sd_notify(3) describes. Does nothing without `NOTIFY_SOCKET`.
enum ServiceManager {
    /// A node may wait for its peers for any time, and must not hold up the machine's boot meanwhile.
    private static let longestStart = Duration.seconds(30)
    private static let isStarting = Mutex(true)

    static func starting() {
        Self.notify("STATUS=Loading data, or waiting for other nodes")
        Task.detached {
            try await Task.sleep(for: Self.longestStart)
            if Self.isStarting.withLock({ $0 }) { Self.notify("READY=1") }
        }
    }

    static func serving() {
        Self.isStarting.withLock { $0 = false }
        Self.notify("READY=1\nSTATUS=Started; see kintsugi status")
    }

    static func stopping() {
        Self.isStarting.withLock { $0 = false }
        Self.notify("STOPPING=1\nSTATUS=Transferring leadership")
    }

    private static func notify(_ message: String) {
        guard let name = getenv("NOTIFY_SOCKET") else { return }
        var path = Array(UnsafeRawBufferPointer(start: name, count: strlen(name)))
        var address = sockaddr_un()
        guard !path.isEmpty, path.count < MemoryLayout.size(ofValue: address.sun_path) else { return }
        // The abstract namespace.
        if path[0] == UInt8(ascii: "@") { path[0] = 0 }
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path) }
        let fd = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard fd >= 0 else { return }
        defer { close(fd) }
        let length = socklen_t(MemoryLayout<sa_family_t>.size + path.count)
        withUnsafePointer(to: address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                _ = sendto(fd, message, message.utf8.count, Int32(MSG_DONTWAIT), $0, length)
            }
        }
    }
}
