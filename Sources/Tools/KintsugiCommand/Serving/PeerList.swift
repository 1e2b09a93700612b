import ByteText
import Client

/// Nodes as people name them to `init` and `node add`.
enum PeerList {
    static let defaultPort = 7101

    /// Of `HOST` or `HOST:PORT`. Nil for anything else, such as `N=HOST:PORT` or a number alone.
    static func address(_ text: String) -> HostPort? {
        func isOfAddress(_ byte: UInt8) -> Bool { byte.isLetter || byte.isDigit || "-._:[]".utf8.contains(byte) }
        guard !text.isEmpty, text.utf8.allSatisfy(isOfAddress), Int(text) == nil else { return nil }
        let colons = text.utf8.count { $0 == UInt8(ascii: ":") }
        if colons > 1, text.utf8.first != UInt8(ascii: "[") { return HostPort("[\(text)]:\(Self.defaultPort)") }
        let lacksPort = colons == 0 || text.utf8.last == UInt8(ascii: "]")
        return HostPort(lacksPort ? "\(text):\(Self.defaultPort)" : text)
    }

    /// `N=HOST:PORT` for each in a list with commas. What is no host is left as it is, and refused later.
    static func numbered(_ list: String) -> [String] {
        zip(1..., list.fields(",").map(\.trimmed)).map { number, peer in
            Self.address(peer).map { "\(number)=\($0.text)" } ?? peer
        }
    }

    /// About a cluster that can be made, but is probably not what was meant.
    static func warnings(about peers: [HostPort]) -> [String] {
        var warnings: [String] = []
        if peers.count == 2 {
            warnings.append(
                "Warning: two nodes survive no failure, because both are needed for a majority. Name three.")
        } else if peers.count.isMultiple(of: 2) {
            warnings.append(
                "Warning: \(peers.count) nodes survive no more failures than \(peers.count - 1). Name an odd number.")
        }
        let isShared = peers.contains { !$0.isLoopback && !$0.isWildcard }
        for peer in peers where peer.isWildcard || peer.isLoopback && isShared {
            warnings.append(
                "Warning: the other machines cannot reach \(peer.host), so the cluster would never start. Name that node by an address that they reach."
            )
        }
        return warnings
    }
}
