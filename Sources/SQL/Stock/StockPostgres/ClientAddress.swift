import Glibc
import PostgresAccess
import PostgresMessages
import PostgresRelay

/// PostgreSQL sees only a Unix socket. So for as long as this lives, a file tells `pg_stat_activity` where one backend's client is.
final class ClientAddress {
    /// In the startup message, from the client's node to the server's.
    static let parameter = "kintsugi.client"

    private let path: String

    /// The peer's host and port, with a space between them.
    static func text(of socket: Int32) -> String? {
        var storage = sockaddr_storage()
        var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
        var (host, port) = ([CChar](repeating: 0, count: 64), [CChar](repeating: 0, count: 8))
        let isKnown = withUnsafeMutablePointer(to: &storage) { storage in
            storage.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                getpeername(socket, address, &length) == 0
                    && getnameinfo(address, length, &host, 64, &port, 8, NI_NUMERICHOST | NI_NUMERICSERV) == 0
            }
        }
        let bytes = (host + [0x20] + port).filter { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }
        return isKnown ? String(decoding: bytes, as: UTF8.self) : nil
    }

    /// Nil if it cannot be written, which does not stop a login.
    init?(login: [String: String], greeting: [PostgresMessage], in directory: CopyDirectory) {
        guard let text = login[Self.parameter], let key = greeting.first(where: { $0.kind == "K" }) else { return nil }
        let process = key.body.prefix(4).reduce(0) { $0 << 8 | Int($1) }
        let path = "\(directory.path)/\(ServerSetup.addressPrefix)\(process)"
        let file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard file >= 0 else { return nil }
        defer { close(file) }
        fchown(file, ChildProcess.user.id, ChildProcess.user.group)
        _ = write(file, text, text.utf8.count)
        self.path = path
    }

    deinit { unlink(self.path) }
}
