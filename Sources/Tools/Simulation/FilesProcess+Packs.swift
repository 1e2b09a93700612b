import Files
import NodeCore
import Replication

/// What `ChunkStore+Packs` does, around the same turn, plans and drafts.
extension FilesProcess {
    /// Only while faults come, so that the end of a run finds no chunk on its way.
    func keepPacking() {
        self.after(.milliseconds(50)) {
            guard self.world.phase == .faults else { return }
            guard let draft = self.nextDraft(), !draft.packs.isEmpty else { return self.keepPacking() }
            try self.write(draft)
        }
    }

    private func nextDraft() -> PackDraft? {
        guard let machine = self.core.appliedState(of: self.group) as? FilesMachine else { return nil }
        let (packBytes, now) = (SmallObjects.packBytes, self.node.instant(at: self.world.now))
        let (work, view) = (machine.nextToPack(packBytes: packBytes), self.core.contentsView)
        // Out of turn too, as when nodes disagree about who is reachable.
        guard
            self.packingTurn.isDue(work, at: self.node.member, of: self.group, view, now: now)
                || self.world.random.chance(1, in: 4)
        else { return nil }
        var draft = PackDraft(packBytes: packBytes)
        for (number, bytes) in machine.looseContents(packBytes: packBytes) { draft.add(bytes, as: number) }
        guard draft.packs.isEmpty else { return draft }
        for piece in machine.sparseContents(after: nil).joined().filter({ self.disk.holds($0.chunk) }) {
            draft.add(self.world.files!.small.bytes(of: .packed(piece)) ?? [], as: piece.number, from: piece.chunk.name)
            guard self.bug == .freesPacksEarly else { continue }
            for node in self.world.present { self.world.chunks(of: node).remove([piece.chunk.name]) }
        }
        return draft
    }

    private func write(_ draft: PackDraft) throws {
        let small = self.world.files!.small
        var packs: [Chunk] = []
        try self.write(lengths: draft.packs.map(\.bytes.count), awaitsCopies: self.bug != .namesUnsyncedPacks) {
            chunks, placement in
            packs = chunks
            for (chunk, pack) in zip(chunks, draft.packs) {
                small.packs[chunk] = pack.bytes
                for item in pack.items { small.written[item.number, default: []].append(chunk) }
            }
            return draft.command(naming: chunks, placement: placement)
        } done: { reply in
            if reply == .done { small.named += packs }
            self.keepPacking()
        }
    }
}
