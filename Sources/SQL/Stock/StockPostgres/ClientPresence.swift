import Glibc
import PostgresAccess
import PostgresFailover
import PostgresMessages
import PostgresRelay
import Replication

/// Tells when to stop relaying for a client that has closed its connection, or whose machine has vanished.
struct ClientPresence {
    /// For which the server may leave the input of a closed connection unread.
    private static let patience = Nanoseconds.seconds(2)
    private static let settingPrefix = Array("tcp".utf8)

    private let client: RoutedClient
    private let defaults: KeepaliveSettings
    private var settings: KeepaliveSettings
    private var requests = MessageEditor()
    private var lookedAt = Instant.now
    private var blockedSince: Instant?

    /// - Parameter greeting: of a `ServerLogin`. That of an older node reports no settings.
    init(_ client: RoutedClient, greeting: [PostgresMessage]) {
        var settings = KeepaliveSettings(login: client.parameters)
        for report in greeting where report.kind == "S" {
            let texts = report.body.split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
            if texts.count == 2 { settings.set(texts[0], to: texts[1]) }
        }
        self.client = client
        self.defaults = settings
        self.settings = settings
        self.configureSocket()
    }

    /// The server cannot be asked for the settings: on a Unix socket it shows them as 0.
    mutating func clientSent(_ bytes: [UInt8]) throws {
        self.blockedSince = nil
        let mayReset = self.settings != self.defaults
        var changes: [SettingChange] = []
        _ = try self.requests.edit(bytes) { kind in
            kind == "Q" || kind == "P"
        } replacement: { kind, body in
            guard mayReset || !changes.isEmpty || body.mentions(Self.settingPrefix) else { return nil }
            let text = kind == "P" ? body.drop { $0 != 0 }.dropFirst() : body
            changes += SettingChange.all(in: text.prefix { $0 != 0 })
            return nil
        }
        for change in changes {
            switch change {
            case .set(let name, let value): self.settings.set(name, to: value)
            case .reset(let name): self.settings.set(name, to: self.defaults.given[name])
            case .resetAll: self.settings = self.defaults
            }
        }
        if !changes.isEmpty { self.configureSocket() }
    }

    private func configureSocket() {
        let settings = self.settings
        let options: [(name: Int32, value: Int32)] = [
            (TCP_KEEPIDLE, settings.idleSeconds), (TCP_KEEPINTVL, settings.intervalSeconds),
            (TCP_KEEPCNT, settings.count), (TCP_USER_TIMEOUT, settings.userTimeoutMilliseconds),
        ]
        for var option in options {
            setsockopt(self.client.connection.socket, Int32(IPPROTO_TCP), option.name, &option.value, 4)
        }
    }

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
