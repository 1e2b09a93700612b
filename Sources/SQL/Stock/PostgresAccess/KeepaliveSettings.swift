import ByteText

/// What a login says about noticing that its client has vanished. PostgreSQL ignores it, since it sees a Unix socket.
package struct KeepaliveSettings: Equatable, Sendable {
    private static let milliseconds: [String: Double] = [
        "us": 0.001, "ms": 1, "s": 1000, "min": 60_000, "h": 3_600_000, "d": 86_400_000,
    ]
    /// Linux takes no more.
    private static let maxSeconds = 32767.0
    private static let maxCount = 127.0

    package private(set) var idleSeconds: Int32 = 30
    package private(set) var intervalSeconds: Int32 = 5
    package private(set) var count: Int32 = 4
    /// 0 if there is none.
    package private(set) var userTimeoutMilliseconds: Int32 = 0

    /// - Parameter parameters: of the startup message. As in PostgreSQL, they override its `options`, and 0 is the default.
    package init(login parameters: [String: String]) {
        let given = Self.settings(inOptions: parameters["options"] ?? "").merging(parameters) { $1 }
        func value(_ name: String, unit: Double, atMost limit: Double) -> Int32? {
            guard let text = given[name]?.utf8 else { return nil }
            let digits = text.prefix { !$0.isLetter }
            let scale = Self.milliseconds[String(decoding: text.dropFirst(digits.count), as: UTF8.self)] ?? unit
            let number = (Double(String(decoding: digits, as: UTF8.self).trimmed) ?? 0) * scale / unit
            return number.rounded() >= 1 ? Int32(min(number.rounded(), limit)) : nil
        }
        self.idleSeconds = value("tcp_keepalives_idle", unit: 1000, atMost: Self.maxSeconds) ?? self.idleSeconds
        self.intervalSeconds =
            value("tcp_keepalives_interval", unit: 1000, atMost: Self.maxSeconds) ?? self.intervalSeconds
        self.count = value("tcp_keepalives_count", unit: 1, atMost: Self.maxCount) ?? self.count
        self.userTimeoutMilliseconds = value("tcp_user_timeout", unit: 1, atMost: Double(Int32.max)) ?? 0
    }

    /// After which a client that answers no packet is given up.
    package var silenceMilliseconds: Int {
        max(Int(self.userTimeoutMilliseconds), 1000 * Int(self.idleSeconds + self.intervalSeconds * self.count))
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
