/// How a request names its bucket. Only a node knows whether the host or the path does.
package struct BucketAddress: Hashable, Sendable {
    package let host: String
    /// The path's first part, as it was sent.
    let firstSegment: String

    package init(host: String, target: String) {
        let path = target.utf8.prefix { $0 != UInt8(ascii: "?") }
        self.host = host
        self.firstSegment = String(decoding: path.dropFirst().prefix { $0 != UInt8(ascii: "/") }, as: UTF8.self)
    }

    /// Enough of the target to name the bucket.
    package var path: String { "/" + self.firstSegment }

    /// The names that the bucket is likely to have.
    package var names: [String] {
        [String(decoding: self.host.utf8.prefix { $0 != UInt8(ascii: ".") }, as: UTF8.self), self.firstSegment]
    }
}

/// A lane that one request at a time may use.
package struct OpenLane: Sendable {
    private let lane: S3Lane
    private let address: BucketAddress
    private let isNamedByHost: Bool
    private var lastNumber: UInt64 = 0

    init(_ lane: S3Lane, at address: BucketAddress, isNamedByHost: Bool) {
        self.lane = lane
        self.address = address
        self.isNamedByHost = isNamedByHost
    }

    fileprivate var isInBucket: Bool { if case .inBucket = self.lane { true } else { false } }

    fileprivate func serves(_ address: BucketAddress) -> Bool {
        address.host == self.address.host && (self.isNamedByHost || address.firstSegment == self.address.firstSegment)
    }

    mutating func nextTicket() -> S3Ticket {
        self.lastNumber += 1
        return S3Ticket(lane: self.lane, number: self.lastNumber)
    }
}

/// A proxy's idle lanes in all buckets.
package struct S3LanePool: Sendable {
    /// Beyond it, the lane that has been idle the longest is forgotten.
    private static let maxLanes = 1024

    private var idle: [OpenLane] = []

    package init() {}

    /// The lane that was used last comes first, so that its next request soon ends one that was given up. O(lanes).
    package mutating func take(for address: BucketAddress) -> OpenLane? {
        self.idle.lastIndex { $0.serves(address) }.map { self.idle.remove(at: $0) }
    }

    package mutating func giveBack(_ lane: OpenLane) {
        guard lane.isInBucket else { return }
        if self.idle.count == Self.maxLanes { self.idle.removeFirst() }
        self.idle.append(lane)
    }

    /// If one of a bucket's lanes is stale, the others probably are.
    package mutating func forgetLanes(for address: BucketAddress) { self.idle.removeAll { $0.serves(address) } }
}
