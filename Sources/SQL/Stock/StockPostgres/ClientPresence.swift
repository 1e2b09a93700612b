import Glibc
import PostgresAccess
import PostgresRelay
import Replication

/// Tells when to stop relaying for a client that has closed its connection, or whose machine has vanished.
struct ClientPresence {
    /// For which the server may leave the input of a closed connection unread.
    private static let patience = Nanoseconds.seconds(2)

    private let client: RoutedClient
    private let settings: KeepaliveSettings
    private var lookedAt = Instant.now
    private var blockedSince: Instant?

    /// Sets the options of the client's socket.
    init(_ client: RoutedClient) {
        let settings = KeepaliveSettings(login: client.parameters)
        self.client = client
        self.settings = settings
        let options: [(name: Int32, value: Int32)] = [
            (TCP_KEEPIDLE, settings.idleSeconds), (TCP_KEEPINTVL, settings.intervalSeconds),
            (TCP_KEEPCNT, settings.count), (TCP_USER_TIMEOUT, settings.userTimeoutMilliseconds),
        ]
        for var option in options {
            setsockopt(client.connection.socket, Int32(IPPROTO_TCP), option.name, &option.value, 4)
        }
    }

    mutating func requestPassed() { self.blockedSince = nil }

    /// What a client has sent before it closed is still passed on, and the relay ends by itself after the last byte.
    mutating func isOver(server: Wire, now: Instant) -> Bool {
        if server.hasUnsent, self.client.isGone() {
            let since = self.blockedSince ?? now
            self.blockedSince = since
            return now - since >= Self.patience
        }
        guard now - self.lookedAt >= .seconds(1) else { return false }
        self.lookedAt = now
        return self.ignoresReplies
    }

    /// No keepalive is sent while a reply is under way. A default `TCP_USER_TIMEOUT` would cover that, but would also end a
    /// client that is there and merely does not read.
    private var ignoresReplies: Bool {
        var info = tcp_info()
        var length = socklen_t(MemoryLayout<tcp_info>.size)
        guard getsockopt(self.client.connection.socket, Int32(IPPROTO_TCP), TCP_INFO, &info, &length) == 0 else {
            return false
        }
        let isUnanswered = info.tcpi_retransmits >= 2 || info.tcpi_probes >= 2
        return isUnanswered && info.tcpi_last_ack_recv >= self.settings.silenceMilliseconds
    }
}
