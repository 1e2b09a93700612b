import Glibc

/// A Unix socket beside each of a node's ports for clients, which needs no TLS: the kernel says who is at the other end.
/// Logins are the same as on the port.
///
/// Their names are abstract, and come from the data directory's inode. So none is left after a crash, a long path does not
/// matter, and a copy of the directory does not lead to the original's node.
package struct LocalSockets: Sendable {
    private static let type = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue)
    private let prefix: String
    private let owner: uid_t
    private let ownHost: String?

    /// - Parameter ownHost: for a client, the host by which it dials those of the node's ports that listen everywhere.
    package init?(ofNodeIn directory: String, ownHost: String? = nil) {
        var status = stat()
        guard stat(directory, &status) == 0 else { return nil }
        self.prefix = "\0kintsugi/\(status.st_dev).\(status.st_ino)"
        self.owner = status.st_uid
        self.ownHost = ownHost
    }

    /// Does not block. Nil if the name is taken; clients then use the port.
    package func listen(host: String, port: Int) -> Int32? {
        self.open(["0.0.0.0", "::"].contains(host) ? "" : host, port) {
            bind($0, $1, $2) == 0 && Glibc.listen($0, SOMAXCONN) == 0
        }
    }

    /// A blocking socket. Nil unless that is a port of this node. Any user can take a name, and must not be told a password.
    package func connect(host: String, port: Int) -> Int32? {
        func dial(_ host: String) -> Int32? {
            self.open(host, port) {
                Glibc.connect($0, $1, $2) == 0 && fcntl($0, F_SETFL, 0) == 0
                    && Self.peer(of: $0).map { $0 == geteuid() || geteuid() == 0 && $0 == self.owner } == true
            }
        }
        return dial(host) ?? (host == self.ownHost ? dial("") : nil)
    }

    /// Whether the client of an accepted socket is root, or this process's user.
    package static func admits(_ socket: Int32) -> Bool { [0, geteuid()].contains(Self.peer(of: socket)) }

    /// Nil if it is no Unix socket.
    private static func peer(of socket: Int32) -> uid_t? {
        var credentials = (process: pid_t(0), user: uid_t.max, group: gid_t.max)
        var length = socklen_t(MemoryLayout.size(ofValue: credentials))
        getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &credentials, &length)
        return credentials.user == .max ? nil : credentials.user
    }

    private func open(_ host: String, _ port: Int, _ use: (Int32, UnsafePointer<sockaddr>, socklen_t) -> Bool) -> Int32?
    {
        let address = withUnsafeBytes(of: sa_family_t(AF_UNIX), Array.init) + "\(self.prefix)/\(host):\(port)".utf8
        let descriptor = socket(AF_UNIX, Self.type, 0)
        let isOpen = address.withUnsafeBytes {
            use(descriptor, $0.baseAddress!.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count))
        }
        if !isOpen { close(descriptor) }
        return isOpen ? descriptor : nil
    }
}
