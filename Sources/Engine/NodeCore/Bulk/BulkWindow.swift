import Replication

/// How many bytes of bulk traffic may be on their way over one direction of a link. It is what the link delivers in a short
/// time, since clients' requests wait behind them.
struct BulkWindow {
    static let sizes: ClosedRange<Int> = (16 << 10)...(4 << 20)
    private static let delays: ClosedRange<Nanoseconds> = Nanoseconds.milliseconds(80)...Nanoseconds.seconds(2)

    private(set) var bytes: Int = 64 << 10
    /// The round trip without our own queue.
    private var latency: Nanoseconds?

    /// So many bytes were on their way, and the last of them had arrived after `time`.
    mutating func delivered(_ bytes: Int, in time: Nanoseconds, roundTrip: Nanoseconds) {
        if roundTrip > 0 { self.latency = min(self.latency ?? .max, roundTrip) }
        // A transfer waits a round trip after each piece, which then costs it a fifth of the link.
        let delay = min(max(5 * (self.latency ?? 0), Self.delays.lowerBound), Self.delays.upperBound)
        let fitting = Int(min(Double(bytes) * Double(delay) / Double(max(time, 1)), Double(2 * self.bytes)))
        guard time > delay || fitting > self.bytes else { return }
        // Even the least is late, so the delay is not ours. Shrinking further would starve the transfer.
        if fitting < Self.sizes.lowerBound { self.latency = nil }
        self.bytes = min(max(fitting, Self.sizes.lowerBound), Self.sizes.upperBound)
    }
}
