import Files
import NodeCore
import Replication

/// What `ChunkStore+Packs` does, around the same turn, plans and drafts.
extension FilesProcess {
    /// Only while faults come or a full bucket needs it, so that the end of a run finds no chunk on its way.
    func keepPacking() {
        self.after(.milliseconds(50)) {
            guard self.world.phase == .faults || self.files.cleanup.needsRoom else { return }
            if try self.compact(self.keepPacking) { return }
            guard let (draft, purpose) = self.nextDraft(), !draft.packs.isEmpty else { return self.keepPacking() }
            try self.write(draft, for: purpose)
        }
    }

    private func nextDraft() -> (PackDraft, ChunkPurpose)? {
        guard let machine = self.core.appliedState(of: self.group) as? FilesMachine else { return nil }
        let packBytes = SmallObjects.packBytes
        let (work, view) = (machine.nextToPack(packBytes: packBytes), self.core.contents.contentsView)
        // Out of turn too, as when nodes disagree about who is reachable.
        guard
            self.packingTurn.isDue(work, at: self.node.member, of: self.group, view, now: self.now)
                || self.files.random.chance(1, in: 4)
        else { return nil }
        var draft = PackDraft(packBytes: packBytes)
        for (number, bytes) in machine.looseContents(packBytes: packBytes) { draft.add(bytes, as: number) }
        let isShort = self.bucketRoom.isShort
        let sparse = machine.sparseContents(after: nil, isShortOfRoom: isShort).joined()
        guard draft.packs.isEmpty || isShort && !sparse.isEmpty else { return (draft, .accepted) }
        draft = PackDraft(packBytes: packBytes)
        for piece in sparse.filter({ self.read($0.chunk) != nil }) {
            draft.add(self.files.small.bytes(of: .packed(piece)) ?? [], as: piece.number, from: piece.chunk.name)
            guard self.bug == .freesPacksEarly else { continue }
            for node in self.world.present { self.files.chunks(of: node).remove([piece.chunk.name]) }
        }
        return (draft, .compaction)
    }

    private func write(_ draft: PackDraft, for purpose: ChunkPurpose) throws {
        let small = self.files.small
        var packs: [Chunk] = []
        let lengths = draft.packs.map(\.bytes.count)
        try self.write(lengths: lengths, for: purpose, awaitsCopies: self.bug != .namesUnsyncedPacks) {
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
