/// Whether every `WATCH` of a transaction has taken effect. In Redis it needs no other node, so clients send `EXEC` without
/// looking at its reply.
struct WatchRequests {
    /// Of the latest request, until it succeeds.
    private var keys: [[UInt8]] = []
    private var hasEarlierFailure = false

    /// To be asked when no request is under way. A retry with the same keys makes up for a failure.
    var hasFailure: Bool { self.hasEarlierFailure || !self.keys.isEmpty }

    mutating func begin(_ keys: [[UInt8]]) {
        if !self.keys.isEmpty, self.keys != keys { self.hasEarlierFailure = true }
        self.keys = keys
    }

    mutating func refuse() { self.hasEarlierFailure = true }

    /// - Returns: the keys of the latest request.
    mutating func succeed() -> [[UInt8]] {
        defer { self.keys = [] }
        return self.keys
    }
}
