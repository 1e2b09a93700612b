package import Replication

/// A state most of which lies on the disk, as the pages of the newest snapshot that counts. In memory is what has changed since, and
/// that alone is written by the next checkpoint (docs/decisions/0033-pages-on-the-disk.md).
package protocol PagedState: StateMachine {
    /// What it rests on; nil before its first snapshot with pages.
    var stored: StoredPages? { get }
    /// Takes the pages of a snapshot of an entry that it has applied, and forgets the changes up to there. Where it is being
    /// restored they come before the last block. O(changed pages).
    func rest(on pages: StoredPages)
    /// After `beginCheckpoint`, and before its blocks: the next pages, of which about `maxBytes` have to be written. Nil: none are left.
    func nextPages(maxBytes: Int) -> PageStretch?
    /// Bytes that a checkpoint would write.
    var checkpointBytes: Int { get }
    /// Bytes of memory that changes have taken since the last checkpoint began: a few bytes of log may make a whole page.
    var grownBytes: Int { get }
    /// Bytes of all pages, wherever they are.
    var size: Int { get }
    /// Bytes of the pages that are in use, now and after a command. This is what a quota limits.
    var occupiedBytes: Int { get }
    func occupiedBytes(after command: UnsafeRawBufferPointer) -> Int
    /// `size` after a command. It stays the same while pages that were freed are used again.
    func size(after command: UnsafeRawBufferPointer) -> Int
    /// Bytes of the pages that a command's commit changes, with its earlier parts. O(that commit).
    func changedBytes(by command: UnsafeRawBufferPointer) -> Int
}

/// The pages of a state at one moment, for the thread that writes them. Positions count from 0.
package protocol PageSource: Sendable {
    var stored: StoredPages? { get }
    /// Else it is as `stored` has it.
    func isChanged(at position: Int) -> Bool
    /// May wait for the disk. False where what it is made of is bad there.
    func copy(at position: Int, to page: UnsafeMutableRawPointer) -> Bool
}

/// Some pages of a checkpoint: those that follow the stretch before.
package struct PageStretch: Sendable {
    let source: any PageSource
    package let positions: Range<Int>
    /// What it has the disk write.
    package let bytes: Int

    /// From `first` on, as many of `count` as are little work.
    package init(of source: some PageSource, from first: Int, count: Int, maxBytes: Int) {
        var (end, bytes) = (first, 0)
        repeat {
            bytes += PageName.bytes + (source.isChanged(at: end) ? PageName.pageBytes : 0)
            end += 1
        } while end < count && bytes < maxBytes
        self.source = source
        self.positions = first..<end
        self.bytes = bytes
    }
}
