import Glibc
import Platform

/// A running node gives its saved settings to the commands on its host, so that they find it although its disk has died.
///
/// It is one of the `LocalSockets`, which admit only root and the node's own user.
package enum SettingsSocket {
    private static let name = "settings"
    private static let maxBytes = 65_536

    /// Answers until the process ends.
    package static func offer(_ settings: String, for directory: String) {
        guard let listener = LocalSockets(ofNodeIn: directory)?.listen(host: Self.name, port: 0) else { return }
        _ = fcntl(listener, F_SETFL, 0)
        let thread = JoinableThread()
        thread.start(name: "settings") {
            while true { Self.answer(at: listener, with: settings) }
        }
        thread.detach()
    }

    private static func answer(at listener: Int32, with settings: String) {
        let client = accept(listener, nil, nil)
        guard client >= 0 else {
            usleep(100_000)
            return
        }
        defer { close(client) }
        guard LocalSockets.admits(client) else { return }
        _ = send(client, settings, settings.utf8.count, Int32(MSG_NOSIGNAL) | Int32(MSG_DONTWAIT))
        // A child process may have inherited the descriptor.
        shutdown(client, Int32(SHUT_RDWR))
    }

    /// Nil unless the directory's node runs, and answers within a second.
    static func ask(nodeIn directory: String) -> String? {
        guard let node = LocalSockets(ofNodeIn: directory)?.connect(host: Self.name, port: 0) else { return nil }
        defer { close(node) }
        var patience = timeval(tv_sec: 1, tv_usec: 0)
        setsockopt(node, SOL_SOCKET, SO_RCVTIMEO, &patience, socklen_t(MemoryLayout<timeval>.size))
        var bytes = [UInt8](repeating: 0, count: Self.maxBytes)
        let count = recv(node, &bytes, Self.maxBytes, Int32(MSG_WAITALL))
        return count > 0 ? String(decoding: bytes[..<count], as: UTF8.self) : nil
    }
}
