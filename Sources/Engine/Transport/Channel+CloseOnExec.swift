import Glibc
import NIOCore

extension Channel {
    /// NIO leaves its sockets open across `exec`. In a program that embeds a node:
    ///
    /// 1. The program starts a child process, which inherits the node's listening socket.
    /// 2. The node stops. The port stays taken until the child ends, and peers are not refused there.
    func closeOnExec() throws {
        _ = try self.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            fcntl($0, F_SETFD, FD_CLOEXEC)
        }
    }
}
