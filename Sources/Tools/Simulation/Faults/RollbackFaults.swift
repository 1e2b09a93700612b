import NodeCore
import Replication

/// A majority's disks are copied one after the other while the cluster serves, and later all of the copies are put back.
///
/// That happens at an instant when a remaining disk has everything that was committed. So the most advanced logs are complete, and
/// every invariant goes on to hold if, and only if, the cluster continues from them.
final class RollbackFaults: WorldPart {
    /// The copies made so far. Nil: no rollback is planned.
    private var images: [(node: SimulatedNode, image: DiskImage)]?

    func inject(_ draw: inout Random) {
        guard self.images == nil, self.present.count >= 3, self.world.changes == nil else { return }
        self.images = []
        self.advanceRollback(Random(seed: draw.next()))
    }

    private func advanceRollback(_ seed: Random) {
        var draw = seed
        guard self.phase == .faults, let images = self.images else { return }
        let others = self.present.filter { node in !images.contains { $0.node === node } }
        var pause = Nanoseconds.milliseconds(3)
        // The rest know of each copied node's next run: otherwise nobody could tell that its disk went back.
        if self.isWholeAndServing, images.allSatisfy({ self.faults.lostDisks.isKnownToBeOld($0.image, to: others) }) {
            if images.count * 2 <= self.present.count {
                let node = others[Int(draw.below(UInt64(others.count)))]
                self.world.takeDown(node, &draw)
                self.images!.append((node, self.faults.lostDisks.image(of: node)))
                self.after(draw.below(.milliseconds(20)), .start(node.index, life: node.life))
                pause = draw.below(.milliseconds(300))
            } else if self.holdsEverything(others), self.holdAllChunks(others) {
                self.images = nil
                guard images.allSatisfy({ $0.image.member == $0.node.member }) else { return }
                for (node, image) in images {
                    self.world.takeDown(node, &draw)
                    self.faults.lostDisks.putBack(image, at: node)
                    self.world.startLater(node, &draw)
                }
                for node in others where draw.chance(1, in: 2) {
                    self.world.kill(node, &draw)
                    self.world.startLater(node, &draw)
                }
                return
            }
        }
        self.after(pause) { [draw] in self.advanceRollback(draw) }
    }

    private var isWholeAndServing: Bool {
        self.present.allSatisfy { node in
            node.isAwake && node.core!.health.isReady && node.version >= Feature.recovery.version
                && node.disk.condition == .well && self.faults.bound.damage(of: node).isEmpty
                && self.faults.lostDisks.mayBeCopied(node)
        }
    }

    /// Whether these nodes' logs are durable, and one of them has each group's latest term and all that was committed in it.
    private func holdsEverything(_ keepers: [SimulatedNode]) -> Bool {
        Set(self.present.flatMap { $0.core!.groupStatus.map(\.id) }).allSatisfy { group in
            let views = self.present.compactMap { $0.core!.inspect(group) }
            let (term, commit) = (views.map(\.term).max() ?? 0, views.map(\.commit).max() ?? 0)
            let cores = keepers.map { $0.core! }
            return cores.allSatisfy { $0.durableIndex(of: group) == $0.inspect(group)?.last }
                && cores.contains { core in
                    guard let last = core.inspect(group)?.last else { return false }
                    return last >= commit && core.entryTerm(group, at: last) == term
                }
        }
    }

    /// Chunks go to a majority of the disks, which may be just those that are about to go back. One that is on a single disk
    /// is not committed, unless an earlier rollback has taken its other copies.
    private func holdAllChunks(_ keepers: [SimulatedNode]) -> Bool {
        guard let files = self.world.files else { return true }
        let (all, kept) = (self.present.map(files.chunks), keepers.map(files.chunks))
        let acknowledged = files.objects.filter { $0.state == .acknowledged }.flatMap(\.chunks)
        let owed = Set(acknowledged + self.present.flatMap(files.namedChunks))
        return all.flatMap(\.held).allSatisfy { chunk in
            kept.contains { $0.holds(chunk) } || all.count { $0.holds(chunk) } == 1 && !owed.contains(chunk)
        }
    }
}
