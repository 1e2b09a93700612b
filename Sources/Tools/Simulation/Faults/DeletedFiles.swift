import Formats
import NodeCore
import Replication

/// Whole files that somebody deletes. Snapshots are deleted in `SnapshotRot`.
final class DeletedFiles: WorldPart {
    /// The newest segment of a journal, while its node is down. Within the bound of `DamageBound`.
    func injectDeletedSegment(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        guard node.isRunning, node.core!.health.isReady, node.disk.condition == .well,
            self.faults.bound.damage(of: node).isEmpty,
            self.faults.bound.isMinorityDamaged(with: node), !node.journal!.isFailing,
            let newest = node.journal!.extents.max(by: { $0.generation < $1.generation }), newest.durableBlocks > 0,
            newest.durableBlocks * JournalFormat.blockBytes < SimulatedJournal.segmentBytes / 2
        else { return }
        self.world.takeDown(node, &draw)
        node.disk.remove(SimulatedJournal.name(of: newest.file))
        node.disk.syncDirectory()
        (node.lostMember, node.hasJournalRot, node.wasHitBySingleRot) = (node.member, true, false)
        self.world.startLater(node, &draw)
    }

    /// A file of the quarantine of a running node is deleted or corrupted, while all other nodes have good copies.
    func injectQuarantineRot(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        guard let name = node.core?.tails.keptTails.first, self.present.count > 2, self.world.changes == nil,
            self.present.allSatisfy({
                !$0.rottenTails.contains(name) && $0.core?.tails.keptTails.contains(name) ?? false
            }),
            let file = node.disk.file("quarantine/" + name)
        else { return }
        node.rottenTails.insert(name)
        if draw.chance(1, in: 2) { return node.disk.remove("quarantine/" + name) }
        let at = Int(draw.below(UInt64(file.bytes.count)))
        node.disk.rot(file) { $0[at] ^= 0x10 }
    }
}
