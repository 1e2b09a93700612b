/// An inode's cached pages that a read has filled up with zeros, from where the file ended.
struct ShortPages {
    /// No such page ends earlier.
    private var end: UInt64?
    /// Counts those reads.
    private(set) var reads = 0

    mutating func noteRead(endingAt end: UInt64) {
        self.end = min(self.end ?? end, end)
        self.reads += 1
    }

    func lackBytes(before size: UInt64) -> Bool { self.end ?? size < size }

    /// The kernel has dropped all pages, at some time after the file had this size and this count of reads.
    mutating func noteDropped(at size: UInt64, reads: Int) {
        // A read since the count was taken may have made a new short page, but none that ends before `size`.
        self.end = reads == self.reads ? nil : self.end.map { max($0, size) }
    }
}
