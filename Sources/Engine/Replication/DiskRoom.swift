/// A node's account of its disk: how much each use may still take. Whatever stores data, or plans to, asks this.
///
/// The last part of the disk is a *margin*. Uses stop at different depths in it, so that whatever frees room can still run when
/// whatever takes room has stopped.
package struct DiskRoom: Equatable, Sendable {
    package enum Use: CaseIterable, Sendable {
        /// New contents of buckets, and new copies of spaces. They leave the whole margin.
        case contents
        /// Growth of a database, which goes on for a while beside a full bucket.
        case tables
        /// Rewriting live data in order to free more than it takes.
        case compaction
        /// The log, its checkpoints, and repairs.
        case log
    }

    /// Some file systems claim to have no end.
    private static let largestDisk = 1 << 50
    private static let ordinaryWrite = 4 << 20

    package let free: Int
    package let total: Int
    package let margin: Int

    /// - Parameter wantedMargin: what the log and its checkpoints can take. A small disk gives them an eighth of itself.
    /// - Parameter takenByLog: what the log has grown by already. It counts for up to half of the margin. Otherwise a
    ///   bucket could stay full when it is empty, as the log keeps its files.
    package init(free: Int, total: Int, wantedMargin: Int, takenByLog: Int = 0) {
        // The limits keep the arithmetic with these sizes from overflowing.
        self.free = min(max(0, free), Self.largestDisk)
        self.total = min(max(0, total), Self.largestDisk)
        let whole = min(wantedMargin, self.total / 8)
        self.margin = whole - min(takenByLog, whole / 2)
    }

    /// For a disk that does not tell its size.
    package static let unlimited = DiskRoom(free: .max, total: .max, wantedMargin: 0)

    /// Bytes that must stay free after this use.
    package func floor(for use: Use) -> Int {
        switch use {
        case .contents: self.margin
        case .tables: self.margin / 4 * 3
        case .compaction: self.margin / 2
        case .log: 0
        }
    }

    package func available(for use: Use) -> Int { max(0, self.free - self.floor(for: use)) }

    /// With so much available, a use has no `RoomShortage`.
    package var ampleBytes: Int { RoomShortage.ampleBytes(of: self.total / 8) }

    package func isAmple(for use: Use) -> Bool { self.available(for: use) >= self.ampleBytes }

    /// So little is left for this use that its ordinary writes are refused, or are about to be.
    package func isShort(for use: Use) -> Bool {
        // The log is left out, because it may use the disk to its end.
        use != .log && self.available(for: use) < min(Self.ordinaryWrite, self.margin / 8)
    }
}
