import Catalog
import Replication

/// When all nodes die together, none is left to record it. So each node checks, after a start, that the ledger has its absence.
enum OwnReturn {
    case starting
    case serving(since: Instant)
    case checked
}

extension NodeCore {
    /// The reports of peers that saw this node die are in the ledger by then.
    private static let patienceForWitnesses = Nanoseconds.milliseconds(1500)

    func considerOwnReturn() {
        guard let lastAlive = self.configuration.lastAlive, !self.identity.beganEmpty else { return }
        switch self.ownReturn {
        case .starting:
            if self.mayServe { self.ownReturn = .serving(since: self.now) }
        case .serving(let since):
            guard self.now - since >= Self.patienceForWitnesses, self.system.hasState else { return }
            self.ownReturn = .checked
            guard self.incidents.isDetailed, !self.catalog.incidents.contains(where: self.coversOwnAbsence) else {
                return
            }
            let start = self.configuration.wall
            self.incidents.wasDown(
                run: self.configuration.run - 1, window: start.nanoseconds - min(lastAlive, start).nanoseconds,
                repair: since - self.startedAt, start: self.startedAt, wall: start)
        case .checked: break
        }
    }

    /// Peers may not have seen the runs in between, so the time counts as well as the run.
    private func coversOwnAbsence(_ incident: Incident) -> Bool {
        guard incident.node == self.configuration.me.node, incident.kind == .node, incident.cause != .allDown,
            incident.run < self.configuration.run
        else { return false }
        if incident.run == self.configuration.run - 1, incident.cause != .silent { return true }
        guard let closed = incident.closed else { return true }
        return incident.authority.detected.nanoseconds &+ closed &+ .seconds(1) >= self.configuration.wall.nanoseconds
    }
}
