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
    /// PostgreSQL starts after the node, and may fail over then.
    private static let patienceForSupervised = Nanoseconds.seconds(30)

    func considerOwnReturn() {
        guard let lastAlive = self.configuration.lastAlive, !self.identity.beganEmpty else { return }
        switch self.ownReturn {
        case .starting:
            if self.mayServe { self.ownReturn = .serving(since: self.now) }
        case .serving(let since):
            guard self.now - since >= Self.patienceForWitnesses, self.system.hasState else { return }
            guard self.supervised.values.allSatisfy(\.isServing) || self.now - since >= Self.patienceForSupervised
            else { return }
            self.ownReturn = .checked
            guard self.incidents.isDetailed, !self.catalog.incidents.contains(where: self.coversOwnAbsence) else {
                return
            }
            let start = self.configuration.wall
            self.incidents.wasDown(
                run: self.configuration.run - 1, window: start.nanoseconds - min(lastAlive, start).nanoseconds,
                repair: since - self.startedAt, changes: self.lossyFailovers(after: lastAlive), start: self.startedAt,
                wall: start)
        case .checked: break
        }
    }

    /// The ledger counts lost writes by these.
    private func lossyFailovers(after time: WallTime) -> [Incident.GroupChange] {
        var changes = self.catalog.records.successions.values.filter { $0.at > time }.map(\.change)
        // Each start of PostgreSQL begins a new term.
        for (group, space) in self.supervised where space.isServing {
            guard let loss = space.losses.last, loss.term == space.term, let primary = space.primary else { continue }
            changes.append(Incident.GroupChange(group: group, from: loss.node, to: primary, term: space.term))
        }
        return changes.sorted { $0.group < $1.group }
    }

    /// Peers may not have seen the runs in between, so the time counts as well as the run.
    private func coversOwnAbsence(_ incident: Incident) -> Bool {
        guard incident.node == self.configuration.me.node, incident.kind == .node, incident.cause != .allDown,
            incident.cause != .crashed,
            incident.run < self.configuration.run
        else { return false }
        if incident.run == self.configuration.run - 1, incident.cause != .silent { return true }
        guard let closed = incident.closed else { return true }
        return incident.authority.detected.nanoseconds &+ closed &+ .seconds(1) >= self.configuration.wall.nanoseconds
    }
}
