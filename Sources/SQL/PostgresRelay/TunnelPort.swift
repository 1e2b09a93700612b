import AdminAPI
import Digests
import Glibc
package import Listening
package import Logging
import NIOCore
import Platform
import PostgresMessages
import Replication
import Synchronization
import TLS

/// What a node wants of the primary of a term, or of another node.
package struct TunnelRequest: Codable {
    package enum Purpose: String, Codable, Sendable {
        /// A client's, whose replies pass the `CommitGate`.
        case session
        /// A standby's, whose acknowledgements count.
        case stream
        /// For clones, rewinds and cancel requests.
        case direct
        /// For backups and restores.
        case archive

        // From version 8 on.

        /// A consumer's replication connection.
        case changes
        /// A client's session on the asked node's standby.
        case standby
        /// Passes a cancel request on: to the asked node's server, or without a space to whichever has its session.
        case cancel
    }

    package var space: UInt64
    package var term: Int
    package var node: Int
    package var purpose: Purpose
    package var encrypts = false
    /// Set for a session of an embedded database, which names no space or term.
    package var login: RelayedLogin?
    /// Of a session, if that is a user's.
    package var user: RoutedUser?
    /// For `cancel`: the session's `BackendKeyData`.
    package var key: [UInt8]?

    package init(space: UInt64, term: Int, node: Int, purpose: Purpose, login: RelayedLogin? = nil) {
        self.space = space
        self.term = term
        self.node = node
        self.purpose = purpose
        self.login = login
    }
}

/// PostgreSQL listens only on a Unix socket. Other nodes reach it through this port, with the cluster's key. The wire format page
/// has the handshake.
package final class TunnelPort: Sendable {
    /// Returns nil to refuse, or else what serves the connection.
    package typealias Handler = @Sendable (TunnelRequest) -> ((Wire) throws -> Void)?

    /// Further connections from other nodes are closed, as is one whose handshake exceeds `handshakeTimeout`.
    private static let maxConnections = 4096
    private static let handshakeTimeout = Nanoseconds.seconds(3)
    private static let contexts = (
        dialler: TLSContext.secret(isServer: false), acceptor: TLSContext.secret(isServer: true)
    )

    package let watch = PortWatch()
    private let host: String
    private let ports: [Int]
    private let keys: PeerKeys
    private let encryption: PeerEncryption
    private let logger: Logger
    private let handler: Handler
    private let listener = Mutex<ClientListener?>(nil)
    private let connections = Atomic(0)

    /// - Parameter ports: it takes the first that is free.
    package init(
        host: String, ports: [Int], keys: PeerKeys, encryption: PeerEncryption, logger: Logger,
        handler: @escaping Handler
    ) {
        self.logger = logger
        self.host = host
        self.ports = ports
        self.keys = keys
        self.encryption = encryption
        self.handler = handler
    }

    /// Returns the port's number. Only the first call opens it.
    package func open() throws -> Int {
        try self.listener.withLock { listener in
            for port in self.ports where listener == nil {
                listener = try? ClientListener(host: self.host, port: port)
                listener?.start(accept: { self.accept($0) }, ended: { _ in })
                guard let listener, port != self.ports[0] else { continue }
                self.logger.warning(
                    "the port for PostgreSQL's traffic between nodes is taken: using another, which a firewall may block",
                    metadata: ["taken": "\(self.ports[0])", "port": "\(listener.port)"])
            }
            guard let listener else {
                throw Failure(
                    "cannot listen on \(self.host):\(self.ports[0]): choose another address with --postgres-peer-listen"
                )
            }
            return listener.port
        }
    }

    package func close() { self.listener.withLock { $0.take() }?.stop() }

    package func dial(
        _ peer: (host: String, port: Int), _ request: TunnelRequest, while isWanted: @escaping KeepWaiting
    ) throws
        -> Wire
    {
        guard (1...65535).contains(peer.port) else { throw Failure("the primary has no port for its peers") }
        let keepWaiting = within(Self.handshakeTimeout, while: isWanted)
        let wire: Wire
        let greeting: [UInt8]
        let isLoopback: Bool
        do {
            (wire, greeting, isLoopback) = try self.reach(PortWatch.Address(peer), keepWaiting)
        } catch {
            self.watch.dialFailed(PortWatch.Address(peer))
            throw error
        }
        var request = request
        request.encrypts = self.encryption == .on || self.encryption == .auto && !isLoopback
        let (key, hello) = (self.keys.own, Self.nonce() + AdminJSON.encode(request))
        try wire.write(PostgresMessage.packet(hello) + Self.code("dial", greeting + hello, key), keepWaiting)
        guard areEqualInConstantTime(try wire.read(32, keepWaiting), Self.code("accept", greeting + hello, key)) else {
            throw Failure("\(peer.host):\(peer.port) does not have the cluster's key")
        }
        if request.encrypts || greeting[0] == 1 {
            try wire.encrypt(
                TLSConnection(Self.contexts.dialler, secret: Self.code("secret", greeting + hello, key)), keepWaiting)
        }
        return wire
    }

    package func probe(_ peer: PortWatch.Address) {
        guard (try? self.reach(peer, within(Self.handshakeTimeout))) == nil, self.watch.probeFailed(peer) else {
            return
        }
        self.logger.warning(
            "cannot relay SQL sessions to a node that is up: check the firewall",
            metadata: ["address": "\(peer.host):\(peer.port)"])
    }

    private func reach(_ peer: PortWatch.Address, _ keepWaiting: KeepWaiting) throws
        -> (wire: Wire, greeting: [UInt8], isLoopback: Bool)
    {
        let address =
            try (try? SocketAddress(ipAddress: peer.host, port: peer.port))
            ?? .makeAddressResolvingHost(peer.host, port: peer.port)
        let wire = try Wire(to: address, keepWaiting)
        wire.tuneTCP()
        let greeting = try wire.read(33, keepWaiting)
        self.watch.answered(peer)
        return (wire, greeting, address.isLoopback)
    }

    private func accept(_ socket: Int32) {
        let isStarted =
            self.connections.add(1, ordering: .relaxed).newValue <= Self.maxConnections
            && startThread(stackBytes: 1 << 20) {
                try? self.serve(Wire(socket: socket))
                self.connections.subtract(1, ordering: .relaxed)
            }
        guard !isStarted else { return }
        self.connections.subtract(1, ordering: .relaxed)
        Glibc.close(socket)
    }

    private func serve(_ wire: Wire) throws {
        let keepWaiting = within(Self.handshakeTimeout)
        wire.tuneTCP()
        let isLocal = (try? SocketAddress(ipAddress: self.host, port: 0))?.isLoopback ?? false
        let encrypts = self.encryption == .on || self.encryption == .auto && !isLocal
        let greeting = [encrypts ? 1 : 0] + Self.nonce()
        try wire.write(greeting, keepWaiting)
        let (hello, proof) = (try wire.readPacket(keepWaiting), try wire.read(32, keepWaiting))
        guard
            let key = self.keys.accepted.first(where: {
                areEqualInConstantTime(proof, Self.code("dial", greeting + hello, $0))
            }),
            let request = AdminJSON.decode(
                TunnelRequest.self, from: String(decoding: hello.dropFirst(32), as: UTF8.self)),
            let serve = self.handler(request)
        else { return }
        try wire.write(Self.code("accept", greeting + hello, key), keepWaiting)
        if request.encrypts || encrypts {
            try wire.encrypt(
                TLSConnection(Self.contexts.acceptor, secret: Self.code("secret", greeting + hello, key)), keepWaiting)
        }
        try serve(wire)
    }

    private static func nonce() -> [UInt8] {
        (0..<8).flatMap { _ in PostgresMessage.bytes(.random(in: .min ... .max)) }
    }

    private static func code(_ use: String, _ transcript: [UInt8], _ key: [UInt8]) -> [UInt8] {
        HMACSHA256.code(of: PostgresMessage.strings(["kintsugi postgres " + use]) + transcript, key: key)
    }
}
