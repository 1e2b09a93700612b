package import AdminAPI

/// A node's slowest requests of the last hour.
package struct SlowRequests: Sendable {
    /// Quicker requests are not kept. It is also where Redis's slow log begins.
    package static let thresholdNanoseconds: UInt64 = 10_000_000
    /// This many of the slowest requests within `memorySeconds` are listed.
    package static let maxListed = 10
    private static let periodSeconds = 300
    private static let memorySeconds = 3600

    /// Each period keeps its own slowest, so that there are others to show when a burst of slow ones has become too
    /// old.
    private var periods: [Int: [NodeReport.SlowRequest]] = [:]

    package init() {}

    package mutating func add(_ request: NodeReport.SlowRequest) {
        let period = request.time / Self.periodSeconds
        if self.periods[period] == nil {
            let recent = period - Self.memorySeconds / Self.periodSeconds...period
            self.periods = self.periods.filter { recent.contains($0.key) }
        }
        let kept = self.periods[period] ?? []
        guard kept.count < Self.maxListed || request.ms > kept[kept.count - 1].ms else { return }
        self.periods[period] = Self.slowest(of: kept + [request])
    }

    /// - Parameter now: seconds since 1970.
    package func list(now: Int) -> [NodeReport.SlowRequest] {
        Self.slowest(of: self.periods.values.joined().filter { $0.time > now - Self.memorySeconds })
    }

    private static func slowest(of requests: [NodeReport.SlowRequest]) -> [NodeReport.SlowRequest] {
        Array(requests.sorted { ($0.ms, $0.time) > ($1.ms, $1.time) }.prefix(Self.maxListed))
    }
}
