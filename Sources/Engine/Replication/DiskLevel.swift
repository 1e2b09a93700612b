/// What a node tells the others about its disk.
package struct DiskLevel: Equatable, Sendable {
    package var room: DiskRoom
    /// It is full to the last block, read-only, failing or stuck: the node acknowledges no write, or soon will not.
    package var isFailing: Bool
    /// It is much slower than its peers'. From `Feature.slowDisks` on.
    package var isSlow: Bool
    /// It is failing, and its journal already takes no writes. From `Feature.slowDisks` on.
    package var hasFailed: Bool

    package init(room: DiskRoom, isFailing: Bool, isSlow: Bool = false, hasFailed: Bool = false) {
        self.room = room
        self.isFailing = isFailing
        self.isSlow = isSlow
        self.hasFailed = hasFailed
    }

    package func takesWrites(for use: DiskRoom.Use) -> Bool { !self.isFailing && !self.room.isShort(for: use) }
}
