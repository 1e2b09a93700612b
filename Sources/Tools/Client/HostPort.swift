import ByteText

/// `HOST:PORT`; the host may be an IPv6 address in brackets.
package struct HostPort: Equatable, Sendable {
    package var host: String
    package var port: Int

    package init?(_ text: String) {
        guard let (host, digits) = text.cut(atLast: ":"), let port = Int(digits), (0...65535).contains(port) else {
            return nil
        }
        self.host = host.removing(prefix: "[")?.removing(suffix: "]") ?? host
        guard !self.host.isEmpty, !host.hasControlCharacters,
            !host.unicodeScalars.contains(where: \.properties.isWhitespace)
        else { return nil }
        self.port = port
    }
}
