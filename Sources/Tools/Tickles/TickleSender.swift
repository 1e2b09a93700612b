import Formats
import Glibc
package import Platform

/// The privileged half: it sends one round of tickles for `packaging/kintsugi-address`. It trusts only its argument, the
/// floating address. The node's input chooses no more than the ports and the receivers of a bounded number of bare ACKs.
package struct TickleSender: ~Copyable {
    private static let nobody: UInt32 = 65_534
    /// After so many connections it rests for a millisecond, so that no queue on the way overflows.
    private static let burst = 64
    /// Packets for a dead neighbor wait in the socket's buffer for seconds, and must leave room for the others.
    private static let bufferBytes: Int32 = 32 << 20

    private let address: HostAddress
    private let fd: Int32

    /// Opens the raw socket, and then gives up root for good. Throws if this host does not hold the address.
    package init(from address: HostAddress) throws(FileError) {
        func failure(of call: String) -> FileError { FileError(call: call, path: address.text, code: errno) }
        guard address.isHeld else { throw FileError(call: "bind", path: address.text, code: EADDRNOTAVAIL) }
        // Such a socket only sends.
        let fd = socket(address.family, Int32(SOCK_RAW.rawValue), Int32(IPPROTO_RAW))
        guard fd >= 0 else { throw failure(of: "socket") }
        var bytes = Self.bufferBytes
        setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, &bytes, socklen_t(MemoryLayout<Int32>.size))
        guard address.withSocketAddress({ bind(fd, $0, $1) }) == 0 else { throw failure(of: "bind") }
        if geteuid() == 0 { try Owner(withoutGroups: Self.nobody).become() }
        self.address = address
        self.fd = fd
    }

    deinit { close(self.fd) }

    /// Tickles the connection of each line of the input.
    /// - Returns: how many lines were refused.
    package func send(linesOf input: Int32) -> Int {
        let text = Self.read(input, atMost: ClientList.maxConnections * Tickle.maxLineBytes)
        // What follows the last line break is empty, or was cut off, or is beyond the limit.
        let lines = text.split(
            separator: UInt8(ascii: "\n"), maxSplits: ClientList.maxConnections, omittingEmptySubsequences: false
        ).dropLast()
        var refused = 0
        for (number, line) in lines.enumerated() {
            guard line.count < Tickle.maxLineBytes, let tickle = Tickle(line: line, from: self.address) else {
                refused += 1
                continue
            }
            self.send(tickle)
            if (number + 1) % Self.burst == 0 { usleep(1000) }
        }
        return refused
    }

    /// A client that cannot be reached now is left to the next round.
    private func send(_ tickle: Tickle) {
        let fd = self.fd
        for packet in tickle.packets {
            _ = tickle.client.withSocketAddress { sendto(fd, packet, packet.count, Int32(MSG_DONTWAIT), $0, $1) }
        }
    }

    private static func read(_ input: Int32, atMost limit: Int) -> [UInt8] {
        var text: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        while text.count < limit {
            let count = Glibc.read(input, &buffer, min(buffer.count, limit - text.count))
            guard count > 0 else { break }
            text.append(contentsOf: buffer[..<count])
        }
        return text
    }
}
