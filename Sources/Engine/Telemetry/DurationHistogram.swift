/// Counts durations in fixed buckets, as Prometheus expects them. Recording does not allocate.
package struct DurationHistogram: Sendable {
    /// The buckets' upper bounds are 62.5 µs times a power of two, up to 32.768 s. One more bucket has no bound.
    package static let boundedBuckets = 20
    private static let firstBound: UInt64 = 62_500

    private var buckets: InlineArray<21, UInt64> = .init(repeating: 0)
    package private(set) var count: UInt64 = 0
    package private(set) var seconds = 0.0

    package init() {}

    package subscript(bucket: Int) -> UInt64 { self.buckets[bucket] }

    /// In seconds, inclusive.
    package static func bound(of bucket: Int) -> Double { Double(Self.firstBound << UInt64(bucket)) / 1e9 }

    package mutating func record(nanoseconds: UInt64) {
        let multiple = (max(1, nanoseconds) - 1) / Self.firstBound
        self.buckets[min(Self.boundedBuckets, 64 - multiple.leadingZeroBitCount)] += 1
        self.count += 1
        self.seconds += Double(nanoseconds) / 1e9
    }

    package mutating func add(_ other: DurationHistogram) {
        for bucket in self.buckets.indices { self.buckets[bucket] += other.buckets[bucket] }
        self.count += other.count
        self.seconds += other.seconds
    }

    /// Interpolated within its bucket; nil if nothing was recorded.
    package func milliseconds(atQuantile quantile: Double) -> Double? {
        guard self.count > 0 else { return nil }
        var (rank, lower) = (Double(self.count) * quantile, 0.0)
        for bucket in 0..<Self.boundedBuckets {
            let (count, upper) = (Double(self.buckets[bucket]), Self.bound(of: bucket))
            if count > 0, rank <= count { return (lower + (upper - lower) * rank / count) * 1000 }
            rank -= count
            lower = upper
        }
        return lower * 1000
    }
}
