import Digests
package import Replication

/// Stands for a request and the key that has signed it. It is the same at the proxy and at every node.
package struct RequestDigest: Sendable {
    package let hash: Hash128

    /// The signature covers the other headers that matter. A form has its boundary in its type.
    private static let headers = ["host", "authorization", "content-length", "content-type"]

    /// - Parameter header: gives all values of a name.
    package init(method: String, target: String, header: (String) -> [String]) {
        self.hash = Hash128(ofLines: [method, target] + Self.headers.map { header($0).joined(separator: ",") })
    }
}

extension Hash128 {
    /// The first half of their SHA-256, so nobody can find other lines with the same hash.
    package init(ofLines lines: [String]) {
        func word(_ bytes: ArraySlice<UInt8>) -> UInt64 { bytes.reduce(0) { $0 << 8 | UInt64($1) } }
        let digest = SHA256.digest(of: Array(lines.joined(separator: "\n").utf8))
        self.init(low: word(digest[0..<8]), high: word(digest[8..<16]))
    }
}
