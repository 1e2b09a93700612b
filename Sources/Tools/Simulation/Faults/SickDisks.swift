import NodeCore
import Replication

/// Disks that refuse for a while: full, read-only, failing, stuck. Each ends by itself.
final class SickDisks: WorldPart {
    func injectFullDisk(_ draw: inout Random) { self.sicken(.full(isCopyOnWrite: draw.chance(1, in: 4)), &draw) }
    func injectReadOnlyDisk(_ draw: inout Random) { self.sicken(.readOnly, &draw) }
    func injectWriteErrors(_ draw: inout Random) { self.sicken(.failsWrites, &draw) }
    func injectSyncErrors(_ draw: inout Random) { self.sicken(.failsSyncs, &draw) }
    func injectStuckDisk(_ draw: inout Random) { self.sicken(.stuck, &draw) }

    func injectLastingSlowDisk(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        node.slowSync = .milliseconds(300) + draw.below(.milliseconds(2700))
        self.note(.slowDisk, node, node.slowSync)
        self.after(.seconds(4) + draw.below(.seconds(6))) { node.slowSync = 0 }
    }

    private func sicken(_ condition: DiskCondition, _ draw: inout Random) {
        self.sicken(self.anyNode(&draw), condition, for: Self.length(&draw) * 2)
    }

    func sicken(_ node: SimulatedNode, _ condition: DiskCondition, for length: Nanoseconds) {
        node.disk.condition = condition
        node.sicknesses += 1
        let sickness = node.sicknesses
        self.world.counts.sickDisks += 1
        let code: UInt64 =
            switch condition {
            case .well: 0
            case .full: 1
            case .readOnly: 2
            case .failsWrites, .failsSyncs: 3
            case .stuck: 4
            }
        self.note(.diskSick, node, code, length)
        self.after(length) { if node.sicknesses == sickness { self.cure(node) } }
    }

    private func cure(_ node: SimulatedNode) {
        guard node.disk.condition != .well else { return }
        node.disk.condition = .well
        self.note(.diskWell, node)
    }

    func heal() {
        for node in self.nodes {
            node.diskExtra = 0
            node.slowSync = 0
            node.disk.failingSyncs = 0
            self.cure(node)
        }
    }

    func injectSlowDisk(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        node.diskExtra = 10_000_000 + draw.below(draw.chance(1, in: 4) ? 2_000_000_000 : 200_000_000)
        self.note(.slowDisk, node, node.diskExtra)
        self.after(Self.length(&draw)) { node.diskExtra = 0 }
    }

    func injectFailedSync(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        guard node.isRunning else { return }
        node.disk.failingSyncs = draw.chance(1, in: 4) ? 2 : 1
    }

    /// All disks become full together, as they do where each node has all the data.
    func injectFullDisks(_ draw: inout Random) {
        let length = ReadCheck.maxSilence + Self.length(&draw) * 4
        for node in self.nodes {
            let delay = draw.below(60_000_000)
            self.after(delay) { self.sicken(node, .full(isCopyOnWrite: false), for: length) }
        }
    }
}
