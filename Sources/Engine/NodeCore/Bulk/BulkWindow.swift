import Replication

/// How many bytes of bulk traffic may be on their way over one direction of a link. It is what the link delivers in a short
/// time, since clients' requests wait behind them.
struct BulkWindow {
    static let sizes: ClosedRange<Int> = (16 << 10)...(4 << 20)
    private static let delays: ClosedRange<Nanoseconds> = Nanoseconds.milliseconds(80)...Nanoseconds.seconds(2)

    private(set) var bytes: Int = 64 << 10
    /// A delay that a smaller window has not shortened: other traffic, or a busy processor.
    private var latency: Nanoseconds = 0

    /// Adjusts the window after `bytes` were in flight, and the last of them arrived after `time`.
    ///
    /// - Parameter roundTrip: the link's best round trip, since a later one includes this node's own queue.
    mutating func delivered(_ bytes: Int, in time: Nanoseconds, roundTrip: Nanoseconds) {
        self.latency = min(self.latency, time)
        // A transfer waits a round trip after each piece, which then costs it a fifth of the link.
        let delay = min(max(5 * min(roundTrip, time), 3 * self.latency, Self.delays.lowerBound), Self.delays.upperBound)
        // The window at most doubles in a step, so that one quick delivery cannot flood the link.
        let fitting = Int(min(Double(bytes) * Double(delay) / Double(max(time, 1)), Double(2 * self.bytes)))
        // A delivery that was in time never shrinks the window. It may only have had little to send.
        guard time > delay || fitting > self.bytes else { return }
        // Even the smallest window is late, so this traffic does not cause the delay. Shrinking further would starve
        // the transfer.
        if fitting < self.bytes, self.bytes == Self.sizes.lowerBound { self.latency = time }
        self.bytes = min(max(fitting, Self.sizes.lowerBound), Self.sizes.upperBound)
    }
}
