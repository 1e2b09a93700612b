/// About the cluster's own certificate authority.
package enum AuthorityRequest: Codable, Equatable, Sendable {
    case show
    /// For a cluster that has none.
    case create
    case rotate(overlapSeconds: Int)

    /// `ca rotate` refuses a longer overlap of the old and the new authority.
    package static let maxOverlapSeconds = 366 * 86_400

    init(words: [String]) throws(AdminError) {
        switch (words.first?.uppercased(), words.count, words.last.flatMap { Int($0) }) {
        case (nil, _, _): self = .show
        case ("CREATE", 1, _): self = .create
        case ("ROTATE", 2, let seconds?) where (0...Self.maxOverlapSeconds).contains(seconds):
            self = .rotate(overlapSeconds: seconds)
        default:
            throw .refused("usage: KINTSUGI CA [CREATE | ROTATE overlap-seconds], with an overlap of up to 366 days")
        }
    }

    var words: [String] {
        switch self {
        case .show: []
        case .create: ["CREATE"]
        case .rotate(let seconds): ["ROTATE", "\(seconds)"]
        }
    }
}

/// The public part of a certificate authority. Times are in ISO 8601.
package struct AuthorityInfo: Codable, Equatable, Sendable {
    /// PEM. Missing from a node's status.
    package var certificate: String?
    /// SHA-256.
    package var fingerprint: String
    package var expires: String?
    /// Until then, clients may still trust the authority before it.
    package var overlap_until: String?
    /// After a rotation: the nodes that were not seen to use it yet.
    package var behind: [Int]?

    package init(fingerprint: String, expires: String?, overlap_until: String? = nil) {
        self.fingerprint = fingerprint
        self.expires = expires
        self.overlap_until = overlap_until
    }
}
