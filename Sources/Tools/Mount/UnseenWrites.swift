/// The bytes of a file that were written through another of the kernel's inodes, and that this inode's pages may lack.
/// The kernel writes a mapped page back whole, which would undo them.
struct UnseenWrites {
    /// At most this many written ranges are kept for a kernel inode that has not read them again. Beyond that, writing
    /// back a page that was mapped before them fails with `EIO`.
    static let maxRanges = 16384

    private var exact = RangeSet<UInt64>()
    /// Covers the writes that were too many to record. The pages are dropped a moment after each write, so the kernel
    /// has nearly always read them again before it writes them back.
    private var blurred = RangeSet<UInt64>()

    mutating func add(_ range: Range<UInt64>) {
        self.exact.insert(contentsOf: range)
        self.blurIfFull()
    }

    /// The range was read or written through this inode.
    mutating func see(_ range: Range<UInt64>) {
        self.exact.remove(contentsOf: range)
        self.blurred.remove(contentsOf: range)
        self.blurIfFull()
    }

    /// The parts of the range in which this inode's pages lack no write. Nil if that is no longer known.
    func seenParts(of range: Range<UInt64>) -> [Range<UInt64>]? {
        // Within a blurred range nobody knows which bytes were written, so a page there could undo any of them.
        guard !self.blurred.ranges.contains(where: { $0.overlaps(range) }) else { return nil }
        return Array(RangeSet(range).subtracting(self.exact).ranges)
    }

    private mutating func blurIfFull() {
        guard self.exact.ranges.count + self.blurred.ranges.count > Self.maxRanges else { return }
        let all = self.exact.union(self.blurred).ranges
        self.blurred = RangeSet(all[0].lowerBound..<all[all.count - 1].upperBound)
        self.exact = RangeSet()
    }
}
