import Formats
import Synchronization

/// The checksums of the pages that the kernel has for one inode that can be mapped (decision 0083).
///
/// A mapping writes back whole pages. The checksum tells whether the file still has the bytes that such a page began with.
final class SeenPages {
    /// Limits the checksums of all files of a mount.
    final class Budget: Sendable {
        /// These checksums cover 4 GiB of files that are opened with `O_RDWR`, and take about 30 MB. Further pages get
        /// no checksum, so a mapping can overwrite another machine's bytes in them without an error.
        static let standardPages = 1 << 20

        private let limit: Int
        private let used = Atomic(0)

        init(pages: Int = Budget.standardPages) { self.limit = pages }

        /// Closed files may keep their checksums only while that leaves half of the budget to open ones.
        var hasRoomForClosedFiles: Bool { self.used.load(ordering: .relaxed) <= self.limit / 2 }

        fileprivate func take() -> Bool {
            guard self.used.load(ordering: .relaxed) < self.limit else { return false }
            self.used.add(1, ordering: .relaxed)
            return true
        }

        fileprivate func giveBack(_ pages: Int) { self.used.subtract(pages, ordering: .relaxed) }
    }

    struct Page {
        let checksum: UInt32
        /// The low bits of the node's `foreignChanges` when the file was last known to have these bytes.
        let changes: UInt32
    }

    static let pageBytes: UInt64 = 4096
    private static let zeros = [UInt8](repeating: 0, count: Int(SeenPages.pageBytes))

    private let budget: Budget
    /// By the page's number. The largest file has 2^31 pages.
    private var pages: [UInt32: Page] = [:]

    init(within budget: Budget) { self.budget = budget }

    deinit { self.budget.giveBack(self.pages.count) }

    /// The kernel fills a file's last page up with zeros, so the checksum includes those.
    static func checksum(of bytes: UnsafeRawBufferPointer) -> UInt32 {
        CRC32C.of(Self.zeros[bytes.count...], seed: CRC32C.of(bytes))
    }

    /// Cuts a range of the file at the boundaries of pages.
    static func parts(of range: Range<UInt64>) -> [Range<UInt64>] {
        guard !range.isEmpty else { return [] }
        let first = range.lowerBound - range.lowerBound % Self.pageBytes
        return stride(from: first, to: range.upperBound, by: Int(Self.pageBytes)).map { start in
            (start..<start + Self.pageBytes).clamped(to: range)
        }
    }

    private static func number(at offset: UInt64) -> UInt32 { UInt32(clamping: offset / Self.pageBytes) }

    func page(at offset: UInt64) -> Page? { self.pages[Self.number(at: offset)] }

    /// Takes note of bytes that the kernel has read or written. A page that they cover only in part becomes unknown.
    func note(_ bytes: UnsafeRawBufferPointer, at offset: UInt64, fileSize: UInt64, changes: Int) {
        for part in Self.parts(of: offset..<offset + UInt64(bytes.count)) {
            let beginsPage = part.lowerBound % Self.pageBytes == 0
            let endsPage = part.upperBound % Self.pageBytes == 0 || part.upperBound == fileSize
            // The old checksum goes in any case, since a page with a wrong one would be refused although nobody else
            // changed it.
            self.forgetPage(at: part.lowerBound)
            guard beginsPage, endsPage, self.budget.take() else { continue }
            let contents = bytes[Int(part.lowerBound - offset)..<Int(part.upperBound - offset)]
            self.pages[Self.number(at: part.lowerBound)] = Page(
                checksum: Self.checksum(of: UnsafeRawBufferPointer(rebasing: contents)),
                changes: UInt32(truncatingIfNeeded: changes))
        }
    }

    /// The kernel cuts a range out of its cache. It reads the inner pages again, but changes those at the ends in place.
    func noteCut(_ range: Range<UInt64>) {
        self.forgetPage(at: range.lowerBound)
        self.forgetPage(at: range.upperBound)
    }

    private func forgetPage(at offset: UInt64) {
        // Only a page that had a checksum has taken from the budget.
        guard self.pages.removeValue(forKey: Self.number(at: offset)) != nil else { return }
        self.budget.giveBack(1)
    }
}
