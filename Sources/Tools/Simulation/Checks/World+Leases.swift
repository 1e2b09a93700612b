import Catalog
import NodeCore
import Replication

struct LeaseWatch {
    /// The latest term of each group in which a leader has committed.
    var servedTerms: [GroupID: Term] = [:]
    var turnsWithLease = 0
}

/// Runs with read leases. A stale read needs a client at the right node in the right millisecond, so the rule behind it is
/// checked as well, against the simulator's true time.
extension World {
    /// Longer ones than real nodes have leave more time for other faults, and outlast an election timeout.
    var leaseLength: Nanoseconds {
        guard self.options.reads == .lease else { return 0 }
        let isLong = self.options.seed % 3 == 0 && !self.watchesService
        return isLong ? .milliseconds(600) : ReadLease.standardLength
    }

    func beginLeases() {
        guard self.options.reads == .lease else { return }
        self.drawSlews()
        self.after(.milliseconds(50)) { $0.askForLeases() }
    }

    /// Half of the clocks are at an end of the bound.
    private func drawSlews() {
        // These workloads compare the length of a lock or of a revocation with the true time.
        guard ![.locks, .access].contains(self.options.workload) else { return }
        let bound: Int64 = 100_000
        for node in self.nodes {
            let slew = Int64(self.random.below(UInt64(4 * bound))) - 2 * bound
            node.slew = min(max(slew, -bound), bound)
        }
    }

    /// An operator asks for them again and again, as spaces come and change.
    private func askForLeases() {
        guard self.phase == .faults else { return }
        self.after(.milliseconds(150)) { $0.askForLeases() }
        guard let node = self.anyOperatorsNode(&self.random), let core = node.core else { return }
        for space in core.spaces where space.reads.mode == .quorum && space.strategy.allowsLeases && !space.isHidden {
            self.choose(.lease, for: space, at: node)
        }
    }

    func anyOperatorsNode(_ draw: inout Random) -> SimulatedNode? {
        let node = self.anyNode(&draw)
        return node.isRunning && !node.isPaused && !node.isStopping ? node : nil
    }

    func choose(_ reads: ReadMode, for space: Space, at node: SimulatedNode) {
        var change = SpaceTable.Change(name: space.name)
        change.reads = reads
        self.alter(change, at: node)
    }

    /// After each turn.
    func checkLeases(of core: NodeCore, _ node: SimulatedNode) throws {
        guard self.options.reads == .lease else { return }
        let held = core.leases()
        if !held.isEmpty { self.leases.turnsWithLease += 1 }
        try self.check(held, of: node)
        for (group, term) in core.servedTerms where term > self.leases.servedTerms[group] ?? 0 {
            self.leases.servedTerms[group] = term
            for other in self.nodes {
                try self.check(other.core?.leases(at: other.instant(at: self.now)) ?? [], of: other)
            }
        }
    }

    private func check(_ held: [(group: GroupID, term: Term)], of node: SimulatedNode) throws {
        for (group, term) in held {
            guard let latest = self.leases.servedTerms[group], latest > term else { continue }
            throw Violation(
                .leasesEndInTime,
                "node \(node.number) has a lease on \(group) in term \(term), and term \(latest) has committed")
        }
    }
}
