import AdminAPI
import Catalog
import NodeCore
import Replication

/// The ledger at one moment. It is cheap to take, and can be added up off the core loop.
struct AvailabilitySource: Sendable {
    private let ledger: Ledger
    private let spaces: [Space]
    private let present: Set<NodeID>
    private let now: WallTime

    init(_ core: NodeCore) {
        (self.ledger, self.spaces) = (core.reporter.ownView, core.spaces)
        (self.present, self.now) = (core.reporter.present, core.ledgerTime)
    }

    /// - Parameter name: of a space or a shard. Nil gives all spaces, without their failovers.
    func infos(of name: String?) -> [AvailabilityInfo] {
        let ledger = self.ledger.closingAll(present: self.present, now: self.now)
        return self.spaces.filter { space in name.map { space.name == $0 } ?? !space.isHidden }.map { space in
            let isSharded = space.shard != nil && !space.isHidden
            let groups =
                isSharded ? self.spaces.filter { $0.parent == space.group.id }.map(\.group.id) : [space.group.id]
            var info = AvailabilityInfo(space: space.name)
            info.last_day = Self.period(groups.map { ledger.availability.totals(of: $0, days: 1, now: self.now) })
            info.last_30_days = Self.period(groups.map { ledger.availability.totals(of: $0, days: 30, now: self.now) })
            let failovers = name == nil ? [] : groups.flatMap(ledger.failovers).sorted { $0.time < $1.time }
            info.failovers = failovers.suffix(AvailabilityInfo.maxFailovers).map(self.describe)
            return info
        }
    }

    /// A sharded cache has the times of its worst shard.
    private static func period(_ parts: [ServiceTotals]) -> AvailabilityInfo.Period {
        func milliseconds(_ time: (ServiceTotals) -> Nanoseconds) -> Double {
            (Double(parts.map(time).max() ?? 0) / 1e6).rounded(.up)
        }
        var period = AvailabilityInfo.Period()
        period.seconds_without_service = milliseconds(\.withoutService) / 1000
        period.seconds_unmeasured = milliseconds(\.unmeasured) / 1000
        period.longest_wait_ms = milliseconds(\.longestWait)
        period.refused_requests = parts.map(\.refused).reduce(0, &+)
        return period
    }

    private func describe(_ failover: Failover) -> AvailabilityInfo.Failover {
        var info = AvailabilityInfo.Failover(
            time: timestamp(failover.time), group: failover.name, loss: failover.loss.text)
        if failover.from != Failover.nobody { info.from = failover.from.number }
        if failover.to != Failover.nobody { info.to = failover.to.number }
        if failover.filing.incident > 0, failover.filing.incident <= self.ledger.lastID {
            info.incident = failover.filing.incident
        }
        return info
    }
}
