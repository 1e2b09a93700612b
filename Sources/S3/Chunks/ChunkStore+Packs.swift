import Files
package import Replication
import Synchronization

/// Moves small contents from the state into packs, and reads them from there.
extension ChunkStore {
    /// The least time between two looks for work, unless this node is packing.
    private static let packingInterval = Duration.milliseconds(200)

    /// Until it is cancelled. Spaces take turns, an entry at a time.
    func keepPacking() async {
        var turns: [GroupID: PackingTurn] = [:]
        var active: Set<GroupID> = []
        var isWorkLeft = false
        while !Task.isCancelled, let client = try? self.client() {
            if active.isEmpty { try? await Task.sleep(for: Self.packingInterval) }
            // Work that is left is retried by time: its packer may have failed, or may be a node that has gone.
            if !isWorkLeft { await self.packingAlarm.wait(atMost: Self.idleInterval) }
            let work = (try? await client.inspect(self.withState { Array($0.spaces.keys) }) { $0.nextToPack() }) ?? [:]
            turns = turns.filter { work[$0.key] != nil }
            active.formIntersection(work.keys)
            isWorkLeft = !work.isEmpty
            guard isWorkLeft, let view = try? await client.view() else { continue }
            for (group, next) in work {
                let isDue = turns[group, default: PackingTurn()].isDue(
                    next, at: self.options.member, of: group, view, now: Self.now)
                guard active.remove(group) != nil || isDue else { continue }
                if (try? await self.pack(group)) == true { active.insert(group) }
            }
        }
    }

    /// Merges some sparse packs, and packs some contents. Returns false if there was nothing to move.
    package func pack(_ group: GroupID) async throws -> Bool {
        // First, as it makes room; and also while contents keep coming, or overwritten ones would never leave the
        // disks.
        let merged = (try? await self.write(self.draftFromSparsePacks(of: group), in: group, for: .compaction)) == true
        var draft = PackDraft()
        let loose = try await self.client().inspect([group]) { $0.looseContents() }
        for contents in loose[group] ?? [] { draft.add(contents.bytes, as: contents.number) }
        do { return try await self.write(draft, in: group, for: .accepted) || merged } catch  where merged {
            return true
        }
    }

    /// Writes the packs of one entry, and sends it. Returns false if the draft is empty.
    private func write(_ draft: PackDraft, in group: GroupID, for purpose: ChunkPurpose) async throws -> Bool {
        guard !draft.packs.isEmpty else { return false }
        var packs = draft.packs[...]
        _ = try await self.write(in: group, for: purpose) { _ in
            packs.popFirst()?.bytes ?? []
        } name: { source in
            guard case .chunks(let chunks, let placement) = source else { throw FilesFailure.unreadable }
            return try await self.client().send(draft.command(naming: chunks, placement: placement), to: group)
        }
        return true
    }

    /// Goes on where the last call ended, so that packs which cannot be read do not hold up the others.
    private func draftFromSparsePacks(of group: GroupID) async throws -> PackDraft {
        let isShort = try await self.room(of: group).isShort
        let last = self.withState { $0.spaces[group]?.lastCompacted }
        let sparse = try await self.client().inspect([group]) { machine in
            let next = machine.sparseContents(after: last, isShortOfRoom: isShort)
            return next.isEmpty ? machine.sparseContents(after: nil, isShortOfRoom: isShort) : next
        }
        var draft = PackDraft()
        for pieces in sparse[group] ?? [] {
            guard let chunk = pieces.first?.chunk else { continue }
            self.withState { $0.spaces[group]?.lastCompacted = chunk.name }
            guard let bytes = try? await self.read(chunk, 0..<Int(chunk.length), in: group, attempts: 1) else {
                continue
            }
            for piece in pieces { draft.add(bytes[piece.range], as: piece.number, from: chunk.name) }
        }
        return draft
    }

    /// Follows the contents if they have moved to another pack since the piece was found.
    func read(_ piece: PackedPiece, in group: GroupID) async throws -> [UInt8] {
        var piece = piece
        while true {
            do { return try await self.readThroughCache(piece, in: group) } catch {
                guard case .pieces(let found) = try await self.client().ask(.packed(piece), in: group),
                    case .packed(let moved)? = found.first, moved.chunk != piece.chunk
                else { throw error }
                piece = moved
            }
        }
    }

    private func readThroughCache(_ piece: PackedPiece, in group: GroupID) async throws -> [UInt8] {
        var bytes: [UInt8] = []
        let (length, range) = (Int(piece.chunk.length), piece.range)
        let blocks = ChunkFormat.blocks(range, of: length)
        for start in stride(from: blocks.lowerBound, to: blocks.upperBound, by: Self.blockBytes) {
            let key = BlockCache.Key(group: group, chunk: piece.chunk, start: start)
            let extent = start..<min(start + Self.blockBytes, length)
            let block: [UInt8]
            if let cached = self.blocks.withLock({ $0[key] }) {
                block = cached
            } else {
                block = try await self.read(piece.chunk, extent, in: group)
                self.blocks.withLock { $0.add(block, for: key) }
            }
            let wanted = range.clamped(to: extent)
            bytes += block[(wanted.lowerBound - start)..<(wanted.upperBound - start)]
        }
        return bytes
    }
}
