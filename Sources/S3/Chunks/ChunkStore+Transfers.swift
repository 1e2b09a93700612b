package import Files
package import Replication
import Synchronization

/// Contents on their way in and out: a few chunks at a time, whatever their length.
extension ChunkStore {
    /// Chunks of one transfer that are written, or read ahead, at the same time.
    private static let underWay = 4

    /// Writes what `next` gives until it gives nothing. When all is durable `name` sends the entry that names it. What has no name
    /// then never will have one.
    ///
    /// - Parameter next: gives up to `blockBytes`, and as much again each time that it asks for more and may have it; at most
    ///   `pieceBytes`.
    package func write<Outcome>(
        in group: GroupID, for purpose: ChunkPurpose = .upload,
        _ next: (_ mayHaveMore: () -> Bool) async throws -> [UInt8],
        name: (ContentSource) async throws -> Outcome
    ) async throws -> Outcome {
        let written = WrittenChunks()
        defer { self.settle(written.inOrder.map(\.chunk), in: group) }
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            var (count, done) = (0, 0)
            var demand = ContentsDemand()
            while true {
                let claim = RoomClaim(self.room, isAhead: count > done)
                // The block of its own is for a transfer with nothing under way.
                guard count - done < Self.underWay, claim.grow() == 1 || count == done else {
                    _ = try await tasks.next()
                    done += 1
                    continue
                }
                let bytes = try await next { claim.grow() == 1 }
                if bytes.isEmpty { break }
                demand.written += bytes.count
                if purpose == .upload { try await self.checkQuota(of: group, for: demand) }
                let place = count
                count += 1
                tasks.addTask {
                    defer { withExtendedLifetime(claim) {} }
                    written.add(try await self.write(bytes, in: group, for: purpose), at: place)
                }
            }
            try await tasks.waitForAll()
        }
        for _ in 0..<10 {
            let placement = self.withState { $0.spaces[group]?.placement.version ?? 0 }
            for (at, each) in written.inOrder.enumerated() where each.placement != placement {
                written.add((each.chunk, try await self.bringAgain(each.chunk, in: group, for: purpose)), at: at)
            }
            guard written.inOrder.allSatisfy({ $0.placement == placement }) else { continue }
            do {
                return try await name(.chunks(written.inOrder.map(\.chunk), placement: placement))
            } catch FilesFailure.refused(.moved) {
                try await self.lookForHolders(of: group)
            } catch FilesFailure.refused(.notHeld) {
                // The others may have dismissed this writer while it was away.
                self.upkeep(of: group).alarm.ring()
                throw FilesFailure.refused(.notHeld)
            }
        }
        throw ChunkFailure(description: "The cluster's nodes change too often just now.")
    }

    /// Other nodes keep the space's chunks since it was written.
    private func bringAgain(_ chunk: Chunk, in group: GroupID, for purpose: ChunkPurpose) async throws -> UInt64 {
        let bytes = try await self.read(chunk, 0..<Int(chunk.length), in: group)
        let sums = bytes.withUnsafeBytes { ChunkFormat.sums(of: $0) }
        return try await self.bring(chunk, bytes, sums, in: group, for: purpose)
    }

    package func read(_ piece: ContentPiece, in group: GroupID) async throws -> [UInt8] {
        switch piece {
        case .bytes(let bytes): bytes
        case .packed(let piece): try await self.read(piece, in: group)
        case .chunk(let chunk, let start, let length):
            try await self.read(chunk, Int(start)..<Int(start) + Int(length), in: group)
        }
    }

    /// Reads what `next` gives until it gives nothing, and hands it on in order, in pieces for which there is room.
    package func read(
        in group: GroupID, _ next: () async throws -> [ContentPiece], _ take: ([UInt8]) async throws -> Void
    ) async throws {
        try await withThrowingTaskGroup(of: (Int, ReadPiece).self) { tasks in
            var pieces: ArraySlice<ContentPiece> = []
            var ready: [Int: ReadPiece] = [:]
            var (asked, taken) = (0, 0)
            var isMore = true
            while true {
                while isMore, asked - taken < Self.underWay {
                    if pieces.isEmpty { pieces = try await next()[...] }
                    guard let piece = pieces.first else {
                        isMore = false
                        break
                    }
                    let claim = RoomClaim(self.room, isAhead: asked > taken)
                    let blocks = claim.grow(by: piece.blocks)
                    guard blocks == piece.blocks || asked == taken else { break }
                    let (first, rest) = piece.split(after: max(1, blocks))
                    pieces.removeFirst()
                    if let rest { pieces.insert(rest, at: pieces.startIndex) }
                    let place = asked
                    asked += 1
                    tasks.addTask { (place, ReadPiece(bytes: try await self.read(first, in: group), claim: claim)) }
                }
                guard taken < asked else { return }
                while ready[taken] == nil, let (place, piece) = try await tasks.next() { ready[place] = piece }
                let piece = ready.removeValue(forKey: taken)!
                try await take(piece.bytes)
                withExtendedLifetime(piece.claim) { taken += 1 }
            }
        }
    }

    /// Reads it and hands it on in one, where there is room for that. False where there is not, or where it cannot be read.
    package func readAtOnce(
        _ piece: ContentPiece, in group: GroupID, _ take: ([UInt8]) async throws -> Void
    ) async throws -> Bool {
        let claim = RoomClaim(self.room, isAhead: false)
        guard piece.blocks == 1 || claim.grow(by: piece.blocks) == piece.blocks,
            let bytes = try? await self.read(piece, in: group)
        else { return false }
        try await take(bytes)
        return withExtendedLifetime(claim) { true }
    }
}

private struct ReadPiece: Sendable {
    var bytes: [UInt8]
    var claim: RoomClaim
}

extension ContentPiece {
    /// How many of its chunk's blocks it lies in. Contents that the log brought count as one.
    package var blocks: Int {
        guard case .chunk(_, let start, let length) = self else { return 1 }
        return ChunkFormat.blocks(Int(start)..<Int(start) + Int(length), of: Chunk.maxBytes).count
            / ChunkFormat.blockBytes
    }

    /// Its first blocks, and what comes after them.
    package func split(after blocks: Int) -> (first: ContentPiece, rest: ContentPiece?) {
        guard blocks < self.blocks, case .chunk(let chunk, let start, let length) = self else { return (self, nil) }
        let border = (start / UInt32(ChunkFormat.blockBytes) + UInt32(blocks)) * UInt32(ChunkFormat.blockBytes)
        return (
            .chunk(chunk, start: start, length: border - start),
            .chunk(chunk, start: border, length: start + length - border)
        )
    }
}

/// Also where a transfer fails it is known what it has written.
private final class WrittenChunks: Sendable {
    private let chunks = Mutex<[Int: (chunk: Chunk, placement: UInt64)]>([:])

    func add(_ chunk: (chunk: Chunk, placement: UInt64), at place: Int) { self.chunks.withLock { $0[place] = chunk } }
    var inOrder: [(chunk: Chunk, placement: UInt64)] {
        self.chunks.withLock { $0.sorted { $0.key < $1.key }.map(\.value) }
    }
}
