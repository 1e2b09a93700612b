import Synchronization

/// Room in memory for contents on their way, in blocks of `ChunkFormat.blockBytes`.
///
/// Nobody waits for it: each transfer has one block of its own, and goes on with that where there are no more. Else a few clients
/// who neither send nor read would stop all others, for as long as they are let.
final class Room: Sendable {
    private let blocks: Int
    private let free: Mutex<Int>

    init(blocks: Int) {
        self.blocks = blocks
        self.free = Mutex(blocks)
    }

    /// - Parameter isAhead: for what may as well come later. Some is left to others then.
    /// - Returns: as many as there are, up to `wanted`.
    fileprivate func take(_ wanted: Int, isAhead: Bool) -> Int {
        self.free.withLock { free in
            let count = min(wanted, isAhead ? max(0, free - self.blocks / 4) : free)
            free -= count
            return count
        }
    }

    fileprivate func giveBack(_ count: Int) { self.free.withLock { $0 += count } }
}

/// What one piece has of the room, until nobody refers to this any more.
final class RoomClaim: Sendable {
    private let room: Room
    private let isAhead: Bool
    private let blocks = Atomic(0)

    init(_ room: Room, isAhead: Bool) {
        self.room = room
        self.isAhead = isAhead
    }

    deinit { self.room.giveBack(self.blocks.load(ordering: .relaxed)) }

    /// - Returns: how many blocks it has grown by.
    func grow(by wanted: Int = 1) -> Int {
        let count = self.room.take(wanted, isAhead: self.isAhead)
        self.blocks.add(count, ordering: .relaxed)
        return count
    }
}
