package import Glibc

/// An IPv4 or IPv6 address by which other machines can reach one host. It is never loopback, link-local or multicast.
package struct HostAddress: Sendable, Equatable {
    /// 4 or 16, in network order.
    package let bytes: [UInt8]

    package init?(bytes: [UInt8]) {
        switch bytes.count {
        case 4:
            guard (1..<224).contains(bytes[0]), bytes[0] != 127, !bytes.starts(with: [169, 254]) else { return nil }
        case 16: guard (1..<0xfe).contains(bytes[0]) else { return nil }
        default: return nil
        }
        self.bytes = bytes
    }

    package init?(_ text: String) {
        var bytes = [UInt8](repeating: 0, count: 16)
        if inet_pton(AF_INET, text, &bytes) == 1 {
            bytes.removeLast(12)
        } else if inet_pton(AF_INET6, text, &bytes) != 1 {
            return nil
        }
        self.init(bytes: bytes)
    }

    package var isIPv6: Bool { self.bytes.count == 16 }

    var family: Int32 { self.isIPv6 ? AF_INET6 : AF_INET }

    package var text: String {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: Int(INET6_ADDRSTRLEN)) {
            String(cString: inet_ntop(self.family, self.bytes, $0.baseAddress, socklen_t($0.count)))
        }
    }

    /// The bytes of a socket address. Nil if that is of the other family.
    package func bytes(of address: UnsafeMutablePointer<sockaddr>?) -> [UInt8]? {
        guard let address, address.pointee.sa_family == self.family else { return nil }
        let raw = UnsafeRawPointer(address)
        return self.isIPv6
            ? withUnsafeBytes(of: raw.load(as: sockaddr_in6.self).sin6_addr) { Array($0) }
            : withUnsafeBytes(of: raw.load(as: sockaddr_in.self).sin_addr) { Array($0) }
    }

    /// Whether an interface of this host has it. Loopback does not count, because a host that lets go of the floating
    /// address keeps it there while it resets its clients.
    var isHeld: Bool {
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0, let first = list else { return false }
        defer { freeifaddrs(first) }
        return sequence(first: first.pointee) { $0.ifa_next?.pointee }.contains { interface in
            interface.ifa_flags & UInt32(IFF_LOOPBACK) == 0 && self.bytes(of: interface.ifa_addr) == self.bytes
        }
    }

    /// Its port is 0.
    func withSocketAddress<Value>(_ body: (UnsafePointer<sockaddr>, socklen_t) -> Value) -> Value {
        var storage = sockaddr_storage()
        storage.ss_family = sa_family_t(self.family)
        let offset = self.isIPv6 ? 8 : 4
        let length = self.isIPv6 ? MemoryLayout<sockaddr_in6>.size : MemoryLayout<sockaddr_in>.size
        return withUnsafeMutableBytes(of: &storage) { raw in
            UnsafeMutableRawBufferPointer(rebasing: raw[offset...]).copyBytes(from: self.bytes)
            return body(raw.baseAddress!.assumingMemoryBound(to: sockaddr.self), socklen_t(length))
        }
    }
}
