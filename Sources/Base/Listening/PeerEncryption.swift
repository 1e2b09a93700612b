package import NIOCore
import TLS

/// When a node wants its connections to other nodes encrypted. A connection is, where either end wants it: no two nodes are kept apart by
/// what they were told.
package enum PeerEncryption: String, Sendable, CaseIterable {
    /// But for those that stay on one machine.
    case auto
    case on
    case off

    package func isWanted(on channel: any Channel) -> Bool {
        switch self {
        case .on: true
        case .off: false
        case .auto: !(channel.remoteAddress?.isLoopback ?? false)
        }
    }
}

extension SocketAddress {
    package var isLoopback: Bool {
        switch self {
        case .v4: self.ipAddress?.hasPrefix("127.") ?? false
        case .v6: ["::1", "::ffff:127.0.0.1"].contains(self.ipAddress)
        case .unixDomainSocket: true
        }
    }
}

extension Channel {
    /// From here on both ends, which have just proved to each other that they have the cluster's key, speak TLS. On the loop.
    ///
    /// - Parameters:
    ///   - secret: made of that key for this connection alone.
    ///   - received: what came behind the other end's proof.
    package func encrypt(secret: [UInt8], isDialler: Bool, received: ByteBuffer = ByteBuffer()) throws {
        let connection = TLSConnection(isDialler ? Contexts.dialler : Contexts.acceptor, secret: secret)
        let handler = TLSHandler(connection)
        try self.pipeline.syncOperations.addHandler(handler, position: .first)
        handler.take(received)
    }
}

private enum Contexts {
    static let dialler = TLSContext.secret(isServer: false)
    static let acceptor = TLSContext.secret(isServer: true)
}
