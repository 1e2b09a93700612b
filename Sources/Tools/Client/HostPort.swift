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

    /// As in a URL.
    package var text: String {
        self.host.utf8.contains(UInt8(ascii: ":")) ? "[\(self.host)]:\(self.port)" : "\(self.host):\(self.port)"
    }

    /// It stands for all of a machine's addresses.
    package var isWildcard: Bool { ["0.0.0.0", "::"].contains(self.host) }

    /// By its spelling alone.
    package var isLoopback: Bool {
        let isAddress = self.host.utf8.allSatisfy { $0.isDigit || $0 == UInt8(ascii: ".") }
        return ["localhost", "::1", "*"].contains(self.host) || isAddress && self.host.utf8.starts(with: "127.".utf8)
    }
}
