package import NIOCore
import Platform

extension Channel {
    /// Whether a client has come by one of the `LocalSockets`. Throws if it is not admitted there.
    package func isLocalClient() throws -> Bool {
        guard self.parent?.localAddress?.protocol == .unix else { return false }
        let isAdmitted = try self.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            LocalSockets.admits($0)
        }
        guard isAdmitted == true else { throw ChannelError.operationUnsupported }
        return true
    }
}
