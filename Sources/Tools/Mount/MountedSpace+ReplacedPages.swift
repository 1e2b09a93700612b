import Files
import Glibc

/// A page that a mapping has written, and that is not yet committed.
struct ReplacedPage {
    /// What the mapping has written of it, from its start.
    var length: UInt64
    /// What it had before the program changed it.
    let original: SeenPages.Page
}

/// A page from a mapping replaces only the bytes that it began with (decision 0083). Otherwise:
///
/// 1. Programs on mounts A and B map one page, and each changes its own bytes.
/// 2. A commits the page.
/// 3. B commits the page too, with the old bytes in the place of A's.
extension MountedSpace {
    /// Machines that keep writing to other pages of the file must not hold a commit off for ever. So it stops naming the
    /// version that it has compared with after so many attempts, or once it has read so many bytes for comparisons.
    private static let maxConditionalCommits = 8
    private static let maxComparedBytes: UInt64 = 16 << 20

    /// Begins to keep checksums for an inode that can be mapped; with the node's lock.
    ///
    /// - Returns: true if the kernel has to drop its pages, because they have none.
    func beginSeeingPages(of node: Node, _ id: UInt64) -> Bool {
        // Checksums that exist already describe the kernel's pages, and starting again would lose them.
        guard self.hasLease, node.seenPages[id] == nil else { return false }
        node.seenPages[id] = SeenPages(within: self.pageBudget)
        return node.size > 0
    }

    /// The checksums of a closed file are kept if they can spare its next open from dropping the kernel's pages.
    func trimSeenPages(of node: Node) {
        let current = self.kernel.with { $0.current(of: node) }
        let keepsCurrent = self.pageBudget.hasRoomForClosedFiles
        node.seenPages = node.seenPages.filter { keepsCurrent && $0.key == current }
    }

    /// Remembers what the cluster must still have where a mapping is about to write; with the node's lock.
    func expectOriginals(in range: Range<UInt64>, of node: Node, _ id: UInt64) {
        guard let image = node.image, let seen = node.seenPages[id] else { return }
        for part in SeenPages.parts(of: range) where part.lowerBound % SeenPages.pageBytes == 0 {
            let length = UInt64(part.count)
            // A page that is written back again keeps its first original, because that is what the cluster still has.
            if let replaced = node.replacedPages[part.lowerBound] {
                node.replacedPages[part.lowerBound]?.length = max(replaced.length, length)
            } else if let original = seen.page(at: part.lowerBound), image.isUnwritten(part) {
                node.replacedPages[part.lowerBound] = ReplacedPage(length: length, original: original)
            }
        }
    }

    /// Commits a patch that has pages of a mapping, without those that another client has changed.
    func commitReplacedPages(of node: Node) throws(PosixError) {
        var comparedBytes: UInt64 = 0
        for attempt in 0..<Self.mostAttempts {
            do throws(PosixError) {
                self.refuse(pagesAt: try self.contestedPages(of: node, counting: &comparedBytes), of: node)
                let isConditional = attempt < Self.maxConditionalCommits && comparedBytes < Self.maxComparedBytes
                return try self.sendPatch(of: node, ifVersion: isConditional ? node.file?.number : nil)
            } catch {
                guard error.code == EEXIST || error.code == ESTALE, node.isDirty else { throw error }
                // Another client has changed the file since the comparison, so the pages are compared again.
                try self.refresh(node)
            }
        }
        throw PosixError(EIO)
    }

    /// Takes pages out of the image. Counting the refusal makes the next sync of each open descriptor fail.
    private func refuse(pagesAt starts: [UInt64], of node: Node) {
        // Without a refused page, no descriptor's sync may fail.
        guard !starts.isEmpty else { return }
        for start in starts {
            guard let page = node.replacedPages.removeValue(forKey: start) else { continue }
            node.image?.giveUp(start..<start + page.length, objectSize: node.file?.size ?? 0)
        }
        node.refusals += 1
        self.noteForeignChange(of: node)
        self.report("pages of a mapping of \(self.path(of: node)) are refused: another machine has changed them")
    }

    /// Reads the replaced pages that others may have changed, and returns where those begin that differ from their originals.
    private func contestedPages(of node: Node, counting comparedBytes: inout UInt64) throws(PosixError) -> [UInt64] {
        let changes = UInt32(truncatingIfNeeded: node.foreignChanges)
        var doubtful = RangeSet<UInt64>()
        // A page needs no comparison if no foreign change has been noted since its checksum was taken.
        for (start, page) in node.replacedPages where page.original.changes != changes {
            doubtful.insert(contentsOf: start..<start + page.length)
        }
        var contested: [UInt64] = []
        for run in doubtful.ranges {
            for start in stride(from: run.lowerBound, to: run.upperBound, by: Self.partBytes) {
                let range = start..<min(run.upperBound, start + UInt64(Self.partBytes))
                contested += try self.contestedPages(of: node, in: range)
                comparedBytes += UInt64(range.count)
            }
        }
        return contested
    }

    private func contestedPages(of node: Node, in range: Range<UInt64>) throws(PosixError) -> [UInt64] {
        var stored: [UInt8] = []
        for piece in FileImage(objectSize: node.file?.size ?? 0).pieces(in: range) {
            stored += try self.fetch(piece, node.file, of: node)
        }
        // The file may have been shortened, and what is beyond its end counts as zeros.
        stored += repeatElement(0, count: range.count - stored.count)
        let changed = SeenPages.parts(of: range).filter { part in
            let bytes = stored[Int(part.lowerBound - range.lowerBound)..<Int(part.upperBound - range.lowerBound)]
            return bytes.withUnsafeBytes(SeenPages.checksum) != node.replacedPages[part.lowerBound]?.original.checksum
        }
        return changed.map(\.lowerBound)
    }
}
