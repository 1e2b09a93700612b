import Glibc
import PostgresMessages
package import Replication

/// Passes bytes both ways until a side closes. A side is not read while the other has not taken its last bytes, so a relay holds
/// one buffer for each direction.
package struct Relay {
    package static let startupTimeout = Nanoseconds.seconds(10)

    package let client: Wire
    package let server: Wire
    /// Asked before any bytes pass, and several times a second.
    package let isWanted: KeepWaiting
    /// These see the bytes before they pass, and may change them, wait or throw.
    package var onRequest: (inout [UInt8]) throws -> Void = { _ in }
    package var onReply: (inout [UInt8]) throws -> Void = { _ in }
    /// While it is true, the client is not read.
    package var holdsRequests: () -> Bool = { false }
    /// Asked when no bytes are on their way through the relay. True ends it, and leaves both connections usable.
    package var isDone: () -> Bool = { false }
    /// Asked at each turn of `run`, for bytes that the node itself has for the server.
    package var ownRequest: () -> [UInt8]? = { nil }
    /// A descriptor that becomes readable once, when `run` should not wait for its next turn.
    package var alarm: Int32 = -1

    package init(client: Wire, server: Wire, isWanted: @escaping KeepWaiting) {
        self.client = client
        self.server = server
        self.isWanted = isWanted
    }

    /// The startup packet has no kind, unlike the messages that `onRequest` expects.
    package func passStartupPacket() throws {
        try self.server.send(PostgresMessage.packet(self.client.readPacket(within(Self.startupTimeout))))
    }

    package func run() {
        var idleRounds = 0
        var requests = [pollfd(), pollfd(), pollfd(fd: self.alarm, events: Int16(POLLIN), revents: 0)]
        var bytes: [UInt8] = []
        while self.client.hasUnsent || self.server.hasUnsent || !self.isDone() {
            let readsClient = !self.server.hasUnsent && !self.holdsRequests()
            let readsServer = !self.client.hasUnsent
            requests[0] = Self.request(self.client, reads: readsClient)
            requests[1] = Self.request(self.server, reads: readsServer)
            let hasWork = self.client.hasUnread && readsClient || self.server.hasUnread && readsServer
            // An active client should soon hear of a frozen primary, and an idle one should cost little.
            let patience: Int32 = idleRounds < 50 ? 25 : 250
            let isReady = poll(&requests, 3, hasWork ? 0 : patience) > 0
            idleRounds = isReady ? 0 : idleRounds + 1
            if requests[2].revents != 0 { requests[2].fd = -1 }
            guard self.isWanted() else { return }
            do {
                try Self.pass(
                    from: self.server, to: self.client, isReady: requests[1].revents != 0, &bytes, self.onReply)
                if self.holdsRequests() {
                    try self.server.flush()
                } else {
                    try Self.pass(
                        from: self.client, to: self.server, isReady: requests[0].revents != 0, &bytes, self.onRequest)
                }
                if !self.server.hasUnsent, let own = self.ownRequest() { try self.server.send(own) }
            } catch { return }
        }
    }

    private static func request(_ wire: Wire, reads: Bool) -> pollfd {
        let events = (reads ? POLLIN : 0) | (wire.hasUnsent ? POLLOUT : 0)
        return pollfd(fd: events == 0 ? -1 : wire.socket, events: Int16(events), revents: 0)
    }

    private static func pass(
        from source: Wire, to sink: Wire, isReady: Bool, _ bytes: inout [UInt8],
        _ inspect: (inout [UInt8]) throws -> Void
    ) throws {
        if sink.hasUnsent { try sink.flush() }
        guard isReady || source.hasUnread, !sink.hasUnsent else { return }
        try source.receive(into: &bytes)
        guard !bytes.isEmpty else { return }
        try inspect(&bytes)
        try sink.send(bytes)
    }
}
