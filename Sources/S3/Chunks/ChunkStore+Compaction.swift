import Files
import NIOPosix
import Replication

/// Moves what is in use out of sparse chunks.
extension ChunkStore {
    /// The least time between two looks for work.
    private static let surveyInterval = Duration.milliseconds(500)

    /// Until it is cancelled. Spaces take turns, a survey at a time.
    func keepCompacting() async {
        var turns: [GroupID: SurveyTurn] = [:]
        var isWorkLeft = true
        while (try? await Task.sleep(for: Self.surveyInterval)) != nil, let client = try? self.client() {
            if !isWorkLeft { await self.surveyAlarm.wait(atMost: Self.idleInterval) }
            isWorkLeft = false
            guard let view = try? await client.view(), view.agreedVersion >= Feature.relocations.version,
                let wears = try? await client.inspect(self.withState { Array($0.spaces.keys) }, { $0.wear }),
                let rooms = try? await self.rooms(of: Array(wears.keys))
            else { continue }
            turns = turns.filter { wears[$0.key] != nil }
            for (group, wear) in wears {
                let isShort = rooms[group]?.isShort == true
                let isPacker = view.packer(of: group) == self.options.member
                let decision = turns[group, default: SurveyTurn()].decide(
                    wear, isShortOfRoom: isShort, isPacker: isPacker, now: Self.now)
                if decision != .idle { isWorkLeft = true }
                let began = Self.now
                guard decision == .now, let findings = try? await self.survey(group, isShortOfRoom: isShort) else {
                    continue
                }
                turns[group]?.surveyed(wear, isShortOfRoom: isShort, findings, took: Self.now - began)
                try? await self.relocate(findings.sparse, in: group)
            }
        }
    }

    /// Nil while this node has no state of the space.
    private func survey(_ group: GroupID, isShortOfRoom: Bool) async throws -> ChunkSurvey.Findings? {
        guard let survey = try await self.client().inspect([group], { $0.survey })[group] else { return nil }
        return try await self.readers.runIfActive {
            survey.sparseChunks(isShortOfRoom: isShortOfRoom, blockBytes: ChunkFormat.alignment)
        }
    }

    /// Chunks that cannot be read do not hold up the others.
    private func relocate(_ chunks: [SparseChunk], in group: GroupID) async throws {
        var draft = RelocationDraft()
        for sparse in chunks {
            try Task.checkCancellation()
            if !draft.hasRoom(for: sparse) {
                try await self.write(draft, in: group)
                draft = RelocationDraft()
            }
            let chunk = sparse.chunk
            guard let bytes = try? await self.read(chunk, 0..<Int(chunk.length), in: group, attempts: 1) else {
                continue
            }
            draft.add(sparse, contents: bytes)
        }
        if !draft.bytes.isEmpty { try await self.write(draft, in: group) }
    }

    private func write(_ draft: RelocationDraft, in group: GroupID) async throws {
        var unwritten: [UInt8]? = draft.bytes
        try await self.write(in: group, for: .compaction) { _ in
            unwritten.take() ?? []
        } name: { source in
            guard case .chunks(let chunks, let placement) = source else { throw FilesFailure.unreadable }
            for command in draft.commands(naming: chunks[0], placement: placement) {
                do { _ = try await self.client().send(command, to: group) } catch FilesFailure.refused(.changed) {
                    continue
                }
            }
        }
    }
}
