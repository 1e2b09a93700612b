import NIOCore

/// What went through the node's client port, for INFO: since it began, or since `CONFIG RESETSTAT`.
struct Traffic {
    struct Amount {
        var commands: UInt64 = 0
        var inputBytes: UInt64 = 0
        var outputBytes: UInt64 = 0
    }

    var total = Amount()
    var connections: UInt64 = 0
    /// That found no place.
    var refused: UInt64 = 0
    /// Of the last second or so.
    private(set) var perSecond = Amount()
    private var counted: (at: NIODeadline, total: Amount) = (.now(), Amount())

    /// To be called now and then.
    mutating func count(now: NIODeadline) {
        let time = Double((now - self.counted.at).nanoseconds) / 1e9
        guard time >= 1 else { return }
        func rate(_ amount: KeyPath<Amount, UInt64>) -> UInt64 {
            UInt64(Double(self.total[keyPath: amount] - self.counted.total[keyPath: amount]) / time)
        }
        self.perSecond = Amount(
            commands: rate(\.commands), inputBytes: rate(\.inputBytes), outputBytes: rate(\.outputBytes))
        self.counted = (now, self.total)
    }

    mutating func reset() { self = Traffic() }
}
