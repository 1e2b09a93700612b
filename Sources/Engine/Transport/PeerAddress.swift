import Glibc
import NIOCore
package import Replication

/// Where a node is reached. Of `member` only the node counts: which disk it has by now, it says itself.
package struct PeerAddress: Sendable {
    package var member: MemberID
    package var host: String
    package var port: Int

    package init(member: MemberID, host: String, port: Int) {
        self.member = member
        self.host = host
        self.port = port
    }

    /// - Parameter text: HOST:PORT; an IPv6 address may stand in brackets.
    package init?(member: MemberID, _ text: String) {
        guard let colon = text.lastIndex(of: ":"), let port = Int(text[text.index(after: colon)...]),
            (1...65535).contains(port), colon > text.startIndex
        else { return nil }
        let host = text[..<colon]
        let isBracketed = host.hasPrefix("[") && host.hasSuffix("]")
        self.init(member: member, host: String(isBracketed ? host.dropFirst().dropLast() : host), port: port)
    }

    /// Without asking anyone; nil where the host is a name.
    var numeric: SocketAddress? { try? SocketAddress(ipAddress: self.host, port: self.port) }

    /// Asks the system for the name. Takes seconds, or tens of them, where the name server is silent: never on a thread that
    /// others wait for.
    ///
    /// - Parameter isIPv6: this node listens on IPv6; IPv4 peers are reached through mapped addresses then.
    func lookedUp(isIPv6: Bool) -> SocketAddress? {
        var hints = addrinfo()
        hints.ai_family = isIPv6 ? AF_INET6 : AF_INET
        hints.ai_flags = isIPv6 ? AI_V4MAPPED : 0
        var found: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(self.host, nil, &hints, &found) == 0, let first = found else { return nil }
        defer { freeaddrinfo(found) }
        guard let raw = first.pointee.ai_addr else { return nil }
        var address =
            isIPv6
            ? SocketAddress(UnsafeRawPointer(raw).loadUnaligned(as: sockaddr_in6.self), host: self.host)
            : SocketAddress(UnsafeRawPointer(raw).loadUnaligned(as: sockaddr_in.self), host: self.host)
        address.port = self.port
        return address
    }
}

/// CLOCK_BOOTTIME, as the core has it.
var bootTime: Instant {
    var time = timespec()
    clock_gettime(CLOCK_BOOTTIME, &time)
    return Instant(nanoseconds: UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec))
}
