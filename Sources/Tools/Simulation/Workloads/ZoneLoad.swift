import Catalog
import NodeCore
import Replication

/// The workload `zoned`: the spaces of `PlacedLoad` begin on the first nodes, and balancing spreads them while faults happen.
final class ZoneLoad: WorldPart, SimulatedLoad {
    /// One of up to three zones, with two racks each.
    private func position(of node: NodeID) -> (zone: UInt64, rack: UInt64) {
        var random = Random(seed: self.options.seed ^ 0x7a_6f6e_6573 ^ UInt64(node.rawValue) << 48)
        return (random.below(3), random.below(2))
    }

    func configureBalance(_ configuration: inout NodeConfiguration) {
        let (zone, rack) = self.position(of: configuration.me.node)
        configuration.zone = Zone("zone\(zone)/rack\(rack)")!
        configuration.balance = BalanceRules(patience: .milliseconds(100))
        if self.options.bug == .balancesForEver { configuration.balance?.leastGap = 1 }
    }

    /// The machines that lose power with this one: its zone, if the run's faults may hit several machines at once.
    func sharingPower(with node: SimulatedNode) -> [SimulatedNode] {
        guard self.schedule.model[.totalPowerCut] > 0 else { return [node] }
        return self.present.filter {
            self.position(of: $0.member.node).zone == self.position(of: node.member.node).zone
        }
    }

    var lack: String? { self.isBalanceAtRest ? nil : "a balance at rest" }

    var isBalanceAtRest: Bool {
        self.present.allSatisfy { $0.core?.control.balancer.pendingBalance.isSettled ?? false }
    }

    /// At rest, no healthy node could take a copy from a zone that has two more than its own, or from a node in its own rack that
    /// has two more than itself.
    func checkSpread() throws {
        guard let core = self.present[0].core else { return }
        // A cache's shards are spread before all copies are.
        let placements = core.spaces.filter { self.world.shards == nil || $0.shard != nil }.compactMap {
            $0.placement?.wanted
        }
        func load(_ node: NodeID) -> Int { placements.count { $0.contains(node) } }
        let healthy = self.voting.map(\.member.node).filter { core.table.layout.sites[$0]?.isImpeded == false }
        for holders in placements {
            func copies(near node: NodeID) -> Int {
                holders.count { self.position(of: $0).zone == self.position(of: node).zone }
            }
            for node in healthy where !holders.contains(node) {
                let isCrowded = holders.contains { copies(near: $0) >= copies(near: node) + 2 }
                let isUneven = holders.contains {
                    self.position(of: $0) == self.position(of: node) && load($0) >= load(node) + 2
                }
                if isCrowded || isUneven {
                    throw Violation(.balanced, "node \(node) should have one of the copies on \(holders)")
                }
            }
        }
    }
}
