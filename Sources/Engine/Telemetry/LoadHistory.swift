package import AdminAPI

/// A node's requests in the last second, and in each of the last 60 minutes.
package struct LoadHistory: Sendable {
    package private(set) var latest = NodeReport.Load(time: 0)
    /// The last 60 minutes are kept for the console, and older ones are dropped. They are only in memory, so a restart
    /// clears this node's part. They follow the wall clock, so those of several nodes can be added. The last one is
    /// incomplete.
    package private(set) var minutes: [NodeReport.Load] = []
    private var minute = (counts: RequestCounts(), seconds: 0.0)

    package init() {}

    /// - Parameters:
    ///   - seconds: the period's length, more than 0.
    ///   - time: its end, in seconds since 1970.
    package mutating func add(_ counts: RequestCounts, seconds: Double, endingAt time: Int) {
        self.latest = Self.load(counts, seconds: seconds, time: time - Int(seconds))
        let start = time - time % 60
        if self.minutes.last?.time != start { self.minute = (RequestCounts(), 0) }
        self.minute.counts.add(counts)
        self.minute.seconds += seconds
        self.minutes.removeAll { $0.time >= start || $0.time <= start - 3600 }
        self.minutes.append(Self.load(self.minute.counts, seconds: self.minute.seconds, time: start))
    }

    private static func load(_ counts: RequestCounts, seconds: Double, time: Int) -> NodeReport.Load {
        func rounded(_ value: Double) -> Double { (value * 100).rounded() / 100 }
        var load = NodeReport.Load(time: time)
        load.requests_per_second = rounded(Double(counts.total) / seconds)
        load.errors_per_second = rounded(Double(counts.errors) / seconds)
        load.p99_ms = rounded(counts.latency.milliseconds(atQuantile: 0.99) ?? 0)
        return load
    }
}
