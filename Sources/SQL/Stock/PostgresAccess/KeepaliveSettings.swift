import ByteText

/// What a session says about noticing that its client has vanished. PostgreSQL ignores it, since it sees a Unix socket.
package struct KeepaliveSettings: Equatable, Sendable {
    private static let milliseconds: [String: Double] = [
        "us": 0.001, "ms": 1, "s": 1000, "min": 60_000, "h": 3_600_000, "d": 86_400_000,
    ]
    /// Linux takes no more.
    private static let maxSeconds = 32767.0
    private static let maxCount = 127.0

    private static let names = [
        "tcp_keepalives_idle", "tcp_keepalives_interval", "tcp_keepalives_count", "tcp_user_timeout",
    ]

    /// By name. As in PostgreSQL, 0 is the default.
    package private(set) var given: [String: String]

    /// - Parameters:
    ///   - parameters: of the startup message. They override its `options`.
    ///   - stored: `name=value` of the database and the role, with spaces between. Later ones and `options` override them.
    package init(login parameters: [String: String], stored: String = "") {
        let all = Self.settings(inOptions: stored + " " + parameters["options", default: ""]).merging(parameters) { $1 }
        self.given = all.filter { Self.names.contains($0.key) }
    }

    /// Go's lib/pq and asyncpg send the options of a URL that they do not know as settings. These are meant for the client's own socket.
    package static func withoutClientOptions(_ parameters: [String: String]) -> [String: String] {
        let own = ["keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count"]
        let settings = parameters.filter { $0.key != "connect_timeout" }
        guard own.contains(where: { settings[$0] != nil }) else { return settings }
        return settings.filter { !own.contains($0.key) && $0.key != "tcp_user_timeout" }
    }

    /// Ignores other settings.
    package mutating func set(_ name: String, to value: String?) {
        if Self.names.contains(name) { self.given[name] = value }
    }

    package var idleSeconds: Int32 { self.value("tcp_keepalives_idle", unit: 1000, atMost: Self.maxSeconds) ?? 30 }
    package var intervalSeconds: Int32 {
        self.value("tcp_keepalives_interval", unit: 1000, atMost: Self.maxSeconds) ?? 5
    }
    package var count: Int32 { self.value("tcp_keepalives_count", unit: 1, atMost: Self.maxCount) ?? 4 }
    /// 0 if there is none.
    package var userTimeoutMilliseconds: Int32 {
        self.value("tcp_user_timeout", unit: 1, atMost: Double(Int32.max)) ?? 0
    }

    /// After which a client that answers no packet is given up.
    package var silenceMilliseconds: Int {
        max(Int(self.userTimeoutMilliseconds), 1000 * Int(self.idleSeconds + self.intervalSeconds * self.count))
    }

    private func value(_ name: String, unit: Double, atMost limit: Double) -> Int32? {
        guard let text = self.given[name]?.utf8 else { return nil }
        let digits = text.prefix { !$0.isLetter }
        let scale = Self.milliseconds[String(decoding: text.dropFirst(digits.count), as: UTF8.self)] ?? unit
        let number = (Double(String(decoding: digits, as: UTF8.self).trimmed) ?? 0) * scale / unit
        return number.rounded() >= 1 ? Int32(min(number.rounded(), limit)) : nil
    }

    /// From `-c name=value`, `-cname=value` and `--name=value`. A backslash escapes a space.
    private static func settings(inOptions options: String) -> [String: String] {
        var settings: [String: String] = [:]
        for word in options.replacing("\\ ", with: "").split(whereSeparator: \.isWhitespace) {
            let parts = word.dropFirst(word.first == "-" ? 2 : 0).split(separator: "=", maxSplits: 1)
            if parts.count == 2 { settings[parts[0].lowercased().replacing("-", with: "_")] = String(parts[1]) }
        }
        return settings
    }
}
