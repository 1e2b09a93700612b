import Catalog
import Formats
import NodeCore
import Replication

/// An earlier state of a node's disk.
struct DiskImage {
    let disk: SimulatedDisk
    let member: MemberID
    /// Of the last run that wrote to it, and of the last that began to.
    let run: Run
    let begunRun: Run
    /// What its journal may hold.
    let expected: [DurableState]
}

/// Disks that are lost: emptied while the node is down, or replaced by an older copy of themselves; and what the shell
/// does about it. Nothing is typed: a node whose disk is lost begins anew by itself.
///
/// Bounds: those of `DamageBound`; and an older copy is put back only where every other disk knows of a later run
/// (docs/fault-model.md).
final class LostDisks: WorldPart {
    func injectWipe(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        if self.faults.bound.isMinorityDamaged(with: node) { self.wipe(node, &draw) }
    }

    func wipe(_ node: SimulatedNode, _ draw: inout Random) {
        self.world.takeDown(node, &draw)
        self.note(.wiped, node)
        node.disk = SimulatedDisk()
        node.notedFacts = FactSet()
        self.faults.snapshotRot.forgetRot(of: node)
        node.member = node.founder
        node.expected = [DurableState()]
        node.lostMember = node.member
        if self.options.bug == .emptyDiskVotes {
            self.world.write(self.world.founding(node, after: node.lastRun), node)
        } else {
            node.lastRun = 0
        }
        node.begunRun = node.lastRun
        self.world.startLater(node, &draw)
    }

    /// Puts an earlier image back; makes one where there is none.
    func injectOldCopy(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        if let image = node.image {
            guard self.faults.bound.isMinorityDamaged(with: node),
                self.isKnownToBeOld(image, to: self.present.filter { $0 !== node })
            else { return }
            self.world.takeDown(node, &draw)
            self.putBack(image, at: node)
        } else {
            guard self.mayBeCopied(node) else { return }
            self.world.takeDown(node, &draw)
            node.image = self.image(of: node)
        }
        self.world.startLater(node, &draw)
    }

    func mayBeCopied(_ node: SimulatedNode) -> Bool {
        !node.isDamaged && !self.faults.snapshotRot.hasRot(node) && !self.faults.fileRot.hasRottenFile(node)
            && !self.faults.stateFlips.isWrong(node) && node.lastRun > 0
    }

    /// Of a node that is down.
    func image(of node: SimulatedNode) -> DiskImage {
        DiskImage(
            disk: node.disk.copy(), member: node.member, run: node.lastRun, begunRun: node.begunRun,
            expected: node.expected)
    }

    func putBack(_ image: DiskImage, at node: SimulatedNode) {
        self.note(.oldCopy, node, image.run)
        node.disk = image.disk
        node.notedFacts = FactSet()
        self.faults.snapshotRot.forgetRot(of: node)
        node.member = image.member
        node.lastRun = image.run
        node.begunRun = image.begunRun
        node.expected = image.expected
        node.lostMember = node.member
        node.image = nil
    }

    func isKnownToBeOld(_ image: DiskImage, to others: [SimulatedNode]) -> Bool {
        others.allSatisfy { other in
            // Either copy may rot.
            World.peerRunsFiles.allSatisfy { name in
                guard let file = other.disk.durableFile(name),
                    let known = (try? PeerRuns(file: file.bytes))?[image.member]
                else { return false }
                return known.isRetired || (known.marks.last?.run ?? 0) > image.run
            }
        }
    }

    func injectDisksInTurn(_ draw: inout Random) {
        self.replaceInTurn(self.voting.shuffled(using: &draw)[...], seed: draw.next())
    }

    /// Each disk is wiped as soon as the cluster has made up for the one before.
    private func replaceInTurn(_ nodes: ArraySlice<SimulatedNode>, seed: UInt64) {
        guard self.phase == .faults, let node = nodes.first, !node.isOutside else { return }
        var draw = Random(seed: seed)
        let isDue =
            self.present.allSatisfy { self.faults.bound.damage(of: $0).isEmpty }
            && self.faults.bound.isMinorityDamaged(with: node)
        if isDue { self.wipe(node, &draw) }
        let seed = draw.next()
        self.after(.milliseconds(10)) { self.replaceInTurn(isDue ? nodes.dropFirst() : nodes, seed: seed) }
    }
}
