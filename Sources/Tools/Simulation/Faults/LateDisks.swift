import Catalog
import NodeCore
import Replication

/// A majority's disks are restored from snapshots of running nodes, and serve. The other nodes return late, with all that the
/// cluster agreed after the snapshots.
///
/// That abandoned history comes from a second world with the same seed, which goes on where this one loses its power. So the
/// checks of this world know only the history that is served, and all of them must hold. It needs a run without other faults.
final class LateDisks: WorldPart {
    /// This is the second world.
    private var isAbandoned = false
    private var hasBegun = false
    /// Of the second world's nodes, at its end.
    private var images: [DiskImage] = []
    private var lateDisks: [MemberID] = []

    var hasHappened: Bool { !self.lateDisks.isEmpty }

    /// Whether the node has yet to set the abandoned history aside.
    func hasOtherHistory(_ node: SimulatedNode) -> Bool { self.lateDisks.contains(node.member) }

    func inject(_ draw: inout Random) throws {
        let isAlone = FaultKind.allCases.allSatisfy { $0 == .lateDisk || self.schedule.model[$0] == 0 }
        guard isAlone, !self.hasBegun, self.nodes.count >= 3, self.now > .seconds(1),
            self.now + .seconds(8) < self.options.faultTime, self.isServing(self.nodes)
        else { return }
        self.hasBegun = true
        guard !self.isAbandoned else { return self.goOn(&draw) }
        let images = try self.abandonedDisks()
        let count = 1 + Int(draw.below(UInt64((self.nodes.count - 1) / 2)))
        let late = Array(self.nodes.shuffled(using: &draw).prefix(count))
        let restored = self.nodes.filter { node in !late.contains { $0 === node } }
        for node in self.nodes { self.world.losePower(node, &draw) }
        for node in late { self.faults.lostDisks.putBack(images[node.index], at: node) }
        self.lateDisks = late.map(\.member)
        for node in restored { self.world.startLater(node, &draw) }
        for node in late { self.start(node, draw.below(.seconds(4)), afterServiceBy: restored) }
    }

    private func isServing(_ nodes: [SimulatedNode]) -> Bool { nodes.allSatisfy { $0.core?.health.isReady == true } }

    private func start(_ node: SimulatedNode, _ delay: Nanoseconds, afterServiceBy others: [SimulatedNode]) {
        guard !self.isServing(others) else { return self.after(delay, .start(node.index, life: node.life)) }
        self.after(.milliseconds(20)) { self.start(node, delay, afterServiceBy: others) }
    }

    // MARK: The abandoned history

    private func abandonedDisks() throws -> [DiskImage] {
        let other = World(self.options)
        other.faults.lateDisks.isAbandoned = true
        do throws(SimulationFailure) { _ = try other.run() } catch {
            guard !other.faults.lateDisks.images.isEmpty else { throw Violation(error.invariant, error.detail) }
        }
        return other.faults.lateDisks.images
    }

    /// Some seconds of service, with few or many changes of leader, and perhaps a restart.
    private func goOn(_ draw: inout Random) {
        for _ in 0..<[0, 2, 20][Int(draw.below(3))] {
            let seed = draw.next()
            self.after(draw.below(.seconds(2))) {
                var draw = Random(seed: seed)
                self.faults.votes.injectTransfer(&draw)
            }
        }
        for node in self.nodes where draw.chance(1, in: 4) {
            self.world.kill(node, &draw)
            self.after(draw.below(.milliseconds(100)), .start(node.index, life: node.life))
        }
        self.after(.seconds(4) + draw.below(.seconds(2))) { [seed = draw.next()] in
            var draw = Random(seed: seed)
            for node in self.nodes { self.world.losePower(node, &draw) }
            self.images = self.nodes.map(self.faults.lostDisks.image)
            throw Violation(.terminates, "the abandoned history ends here")
        }
    }

    // MARK: The end

    /// Each late disk has acknowledged writes that the cluster lacks.
    func checkEnd() throws {
        guard self.hasHappened, let core = self.present[0].core else { return }
        let incidents = String(decoding: core.incidentsJSON(), as: UTF8.self)
        let causes = core.ledger.closed.map(\.cause)
        for disk in self.lateDisks {
            guard !self.nodes.contains(where: { $0.member == disk }) else {
                throw Violation(.noHistoryVanishes, "node \(disk.node) has not set its history aside")
            }
            guard causes.contains(.rolledBack), !causes.contains(.diskLost),
                incidents.contains("lost-\(disk.incarnation)")
            else {
                throw Violation(.noHistoryVanishes, "no incident tells of node \(disk.node)'s disk" + core.ledger.story)
            }
        }
    }
}
