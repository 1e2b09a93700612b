import Replication

/// The shortest round trip to each peer in the last ten to twenty minutes. Over a short time, load would pass for distance:
///
/// 1. Node 1 leads a busy space, so its answers are late. It seems far, and hands over.
/// 2. Now node 2 is busy, and seems far.
struct Survey {
    private static let period = Nanoseconds.seconds(600)

    private var began: Instant
    private var current: [NodeID: Nanoseconds] = [:]
    private var previous: [NodeID: Nanoseconds] = [:]

    init(now: Instant) { self.began = now }

    /// - Parameter roundTrip: 0 if it is not known yet.
    mutating func add(_ roundTrip: Nanoseconds, to node: NodeID, now: Instant) {
        // The last period is kept beside the new one, so that the minimum never rests on only a few samples.
        if now - self.began >= Self.period {
            self.began = now
            self.previous = self.current
            self.current = [:]
        }
        if roundTrip > 0 { self.current[node] = min(roundTrip, self.current[node] ?? .max) }
    }

    /// In milliseconds. A small change keeps the reported value, so that jitter causes neither entries nor transfers.
    func distance(to node: NodeID, reported: UInt16?) -> UInt16? {
        guard let shortest = self.current[node] else { return reported }
        let measured = UInt16(clamping: min(shortest, self.previous[node] ?? .max) / 1_000_000)
        guard let reported else { return measured }
        return abs(Int(measured) - Int(reported)) > 2 + Int(reported) / 3 ? measured : reported
    }
}
