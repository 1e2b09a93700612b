/// The bytes of a file that were written through another of the kernel's inodes, and that this inode's pages may lack.
/// The kernel writes a mapped page back whole, which would undo them.
struct UnseenWrites {
    /// The pages are dropped a moment after each write, so only the latest writes matter.
    private static let maxRanges = 1024

    private var newer = RangeSet<UInt64>()
    private var older = RangeSet<UInt64>()

    mutating func add(_ range: Range<UInt64>) {
        if self.newer.ranges.count >= Self.maxRanges { (self.older, self.newer) = (self.newer, RangeSet()) }
        self.newer.insert(contentsOf: range)
    }

    /// The range was read or written through this inode.
    mutating func see(_ range: Range<UInt64>) {
        self.newer.remove(contentsOf: range)
        self.older.remove(contentsOf: range)
    }

    func seenParts(of range: Range<UInt64>) -> [Range<UInt64>] {
        Array(RangeSet(range).subtracting(self.newer).subtracting(self.older).ranges)
    }
}
