import NIOCore

/// A node that is to leave keeps its vote until the others have its contents (`Placement`). One that does not answer cannot give
/// them.
extension ChunkStore {
    /// How many pieces of files no node has that answers now: those that do not are to be given up. Nil: it cannot be told.
    package func countLost(_ answer: @escaping @Sendable (Int?) -> Void) {
        // A task may begin a thread: not on the core loop, whose threads share its descriptors.
        self.chunkLoop.execute { Task { answer(try? await self.lost()) } }
    }

    private func lost() async throws -> Int {
        var lost = 0
        for space in try await self.client().spaces() { lost += try await self.audit(space.group).withCopies[0] }
        return lost
    }
}
