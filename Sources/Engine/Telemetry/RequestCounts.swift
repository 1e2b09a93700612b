package enum ClientProtocol: String, Sendable, CaseIterable {
    case redis, postgres, s3
}

/// What requests are counted under.
package struct RequestSource: Hashable, Sendable {
    package var clientProtocol: ClientProtocol
    /// Empty if the request named no existing space.
    package var space: String

    package init(_ clientProtocol: ClientProtocol, space: String) {
        self.clientProtocol = clientProtocol
        self.space = space
    }
}

/// Answered requests, and how long their clients waited.
package struct RequestCounts: Sendable {
    package private(set) var total: UInt64 = 0
    package private(set) var errors: UInt64 = 0
    package private(set) var latency = DurationHistogram()
    /// The slowest of those recorded here, if it reached `SlowRequests.thresholdNanoseconds`. `add` does not carry it
    /// over.
    private(set) var slowest: (nanoseconds: UInt64, operation: String?)?

    package init() {}

    /// - Parameters:
    ///   - nanoseconds: nil if the client asked to wait, as with `BLPOP`.
    ///   - operation: its name, which is asked only of a slow request.
    package mutating func record(nanoseconds: UInt64?, hasFailed: Bool, operation: @autoclosure () -> String? = nil) {
        self.total += 1
        if hasFailed { self.errors += 1 }
        guard let nanoseconds else { return }
        self.latency.record(nanoseconds: nanoseconds)
        if nanoseconds >= self.slowest?.nanoseconds ?? SlowRequests.thresholdNanoseconds {
            self.slowest = (nanoseconds, operation())
        }
    }

    package mutating func add(_ other: RequestCounts) {
        self.total += other.total
        self.errors += other.errors
        self.latency.add(other.latency)
    }
}
