/// A place in one node's `ChangeFeed`.
package struct FeedPosition: Hashable, Sendable {
    /// Differs for each state that a node builds: after a restart, from a checkpoint, or in another history.
    package var origin: UInt64
    /// How many changes that state has seen.
    package var count: UInt64

    package init(origin: UInt64, count: UInt64) {
        self.origin = origin
        self.count = count
    }
}

/// A name, or the status of a directory, is not what it was.
package struct FeedChange: Hashable, Sendable {
    package var directory: UInt64
    /// As it is stored. Empty for the directory's own status.
    package var name: [UInt8]
    /// The file that has the name now; 0 if there is none.
    package var inode: UInt64

    package init(directory: UInt64, name: [UInt8] = [], inode: UInt64 = 0) {
        self.directory = directory
        self.name = name
        self.inode = inode
    }
}

/// The latest changes to the names of a bucket, as one node has applied them. It is no part of the replicated state.
struct ChangeFeed {
    /// The feed keeps two generations of this size. It stops when both have passed without a question.
    private static let generationBytes = 512 << 10
    private static let bytesPerChange = 64

    private(set) var position: FeedPosition
    private var older: [FeedChange] = []
    private var newer: [FeedChange] = []
    private var newerBytes = 0
    private var generationsLeft = 0

    init(origin: UInt64) { self.position = FeedPosition(origin: origin, count: 0) }

    /// - Parameter change: is evaluated only while a mount follows the feed.
    mutating func record(_ change: @autoclosure () -> FeedChange) {
        self.position.count += 1
        guard self.generationsLeft > 0 else { return }
        let change = change()
        self.newer.append(change)
        self.newerBytes += Self.bytesPerChange + change.name.count
        guard self.newerBytes >= Self.generationBytes else { return }
        self.generationsLeft -= 1
        self.older = self.isFollowed ? self.newer : []
        self.newer = []
        self.newerBytes = 0
    }

    var isFollowed: Bool { self.generationsLeft > 0 }

    /// Oldest first. Empty also if some of them are no longer known: the mount sees that from the positions.
    mutating func changes(after start: FeedPosition?) -> [FeedChange] {
        self.generationsLeft = 2
        guard let start, start.origin == self.position.origin, start.count <= self.position.count,
            self.position.count - start.count <= UInt64(self.older.count + self.newer.count)
        else { return [] }
        let count = Int(self.position.count - start.count)
        return Array(self.older.suffix(max(0, count - self.newer.count)) + self.newer.suffix(count))
    }
}
