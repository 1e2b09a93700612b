package import Replication

/// Why a chunk is written. That decides how much of a disk it may take.
package enum ChunkPurpose: CaseIterable, Sendable {
    /// Contents that a client is sending.
    case upload
    /// Contents that the bucket has accepted already: a new pack, or a copy that a node lacks.
    case accepted
    /// It replaces chunks that take at least as much: sparse ones, or a damaged copy.
    case compaction

    /// Uploads stop so long before the margin, so that what was accepted still finds room on every holder.
    package static let headroom = Chunk.maxBytes + (64 << 10)

    var use: DiskRoom.Use {
        switch self {
        case .upload, .accepted: .contents
        case .compaction: .compaction
        }
    }

    package func fits(_ bytes: Int, in room: DiskRoom) -> Bool {
        room.available(for: self.use) >= (self == .upload ? Self.headroom : bytes)
    }
}
