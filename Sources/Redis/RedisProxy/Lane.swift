/// The proxy's side of a lane. One client after another uses it, so a cache keeps only as many lanes as the proxy has had
/// clients at once.
package struct Lane: Sendable {
    let id: UInt64
    /// Of the last attachment that was sent.
    private var epoch: UInt64 = 0

    mutating func nextEpoch() -> UInt64 {
        self.epoch += 1
        return self.epoch
    }

    fileprivate init(id: UInt64) { self.id = id }
}

/// The lanes of one run of a proxy.
package struct LanePool: Sendable {
    private var nextID: UInt64
    private var free: [Lane] = []

    /// - Parameter firstID: random, so that no other run uses the same lanes.
    package init(firstID: UInt64) { self.nextID = firstID }

    package mutating func take() -> Lane {
        if let lane = self.free.popLast() { return lane }
        defer { self.nextID &+= 1 }
        return Lane(id: self.nextID)
    }

    /// - Parameter lane: of a session that is closed.
    package mutating func giveBack(_ lane: Lane) { self.free.append(lane) }
}
