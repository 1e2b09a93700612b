import CFuse
import Files
import Glibc
import Locking
import Replication

/// Keeps the kernel's pages and sizes up with changes that did not pass through them. `copy_file_range`, `sendfile`
/// and mappings go by the size that the kernel has, even if it was told to forget that.
extension MountedSpace {
    /// With the node's lock.
    ///
    /// - Parameters:
    ///   - sizes: before and after the change.
    ///   - origin: the inode through which the change came, if any.
    func noteForeignChange(of node: Node, sizes: (old: UInt64, new: UInt64) = (0, 0), origin: UInt64? = nil) {
        let ids = self.kernel.with { $0.ids(of: node) }.filter { $0 != origin }
        // A change through the file's only inode has passed through the kernel's pages, so nothing is stale.
        guard origin == nil || !ids.isEmpty else { return }
        node.cachedVersion = 0
        node.foreignChanges += 1
        if let origin, sizes.new < sizes.old {
            self.kernel.with { $0.noteWritten(sizes.new..<sizes.old, of: node, through: origin) }
        }
        for id in ids {
            if sizes.old != sizes.new, self.feed.isFollowing {
                let wasCurrent = self.kernel.with { $0.current(of: node) } == id
                self.kernel.with { $0.noteWrongSize(of: id, isShort: sizes.old < sizes.new) }
                // Later calls by path then reach a new inode without being refused first.
                if wasCurrent, let inode = self.kernel[id], case .wrong = inode.size {
                    self.kernel.expire(inode.keptNames.map(\.notice))
                }
            }
            if origin != nil { self.notify(.attributes(node: id)) }
            if self.kernel[id]?.openCount != 0 { self.notify(.contents(node: id)) }
        }
    }

    /// An append builds on nothing, so a log goes on after a loss. Its descriptor's syncs still fail, and so does its next close.
    func answerWrite(
        of count: Int, to node: Node, by handle: UInt64, appends: Bool = false, _ write: () throws(PosixError) -> Void
    )
        throws(PosixError) -> FuseReply
    {
        do throws(PosixError) {
            if !appends { try self.checkNothingLost(of: node, since: handle) }
            try write()
            return .value(fuse_write_out(size: UInt32(count), padding: 0))
        } catch {
            // The kernel has put the refused bytes into its cache already.
            node.lock.withLock { self.noteForeignChange(of: node) }
            throw error
        }
    }

    /// Without the caller's thread, only a lookup shows that an open is not the second attempt of the one that was
    /// refused. None comes for a file that is bind-mounted.
    func awaitLookupAfterRefusal(of id: UInt64) {
        while Caller.thread == 0, let refused = self.kernel[id]?.refusedAt,
            self.clock.uptime() < refused + KernelInodes.lookupTimeout
        {
            self.clock.sleep(.milliseconds(2))
        }
    }

    /// Gives a reply from which the kernel takes the file's size, once it has no page that ends earlier. Otherwise:
    ///
    /// 1. A read is answered with the last page, and a program appends a line past the cache.
    /// 2. The reply to a `stat` overtakes both. The kernel takes its size, and only then drops the page.
    /// 3. The reader gets zeros for the line.
    ///
    /// The notice makes the kernel ignore the reply's attributes, so this is only for a size that it gets anyway.
    /// Not for a request during which the kernel locks pages or holds back their writing.
    func announcing(size: UInt64, of id: UInt64, in reply: FuseReply) -> FuseReply {
        self.kernel[id]?.size.isRight == true ? self.droppingPages(endingBefore: size, of: id, then: reply) : reply
    }

    /// The kernel always takes the size from a write. A mapping would write the zeros back, over an appended line.
    func droppingPages(endingBefore size: UInt64, of id: UInt64, then reply: FuseReply) -> FuseReply {
        guard self.feed.isFollowing, let inode = self.kernel[id], inode.openCount > 0,
            inode.shortPages.lackBytes(before: size)
        else {
            return reply
        }
        let reads = inode.shortPages.reads
        return .after(.contents(node: id)) {
            self.kernel.with { $0[id]?.shortPages.noteDropped(at: size, reads: reads) }
            return reply
        }
    }

    func announcing(_ entry: fuse_entry_out) -> FuseReply {
        self.announcing(size: entry.attr.size, of: entry.nodeid, in: .value(entry))
    }

    /// Fetches what `refreshingPages` extends a short inode with; with the node's lock.
    func prepareSize(of node: Node, _ id: UInt64) {
        guard case .short? = self.kernel[id]?.size else { return }
        // An empty file has no last byte, and the kernel's size cannot be short of it.
        guard node.size > 0 else { return self.kernel.with { $0[id]?.size = .right } }
        let offset = node.size - 1
        let piece = (node.image ?? FileImage(objectSize: node.size)).pieces(in: offset..<node.size)[0]
        let byte = (self.bytes(of: piece, node) ?? (try? self.fetch(piece, node.file, of: node)))?.first
        self.kernel.with { inodes in
            guard let byte else { return inodes.noteWrongSize(of: id, isShort: false) }
            inodes[id]?.size = .short(end: (offset, byte))
        }
    }

    /// With an old size, copies stop short. The kernel also clears the gap between that and a write beyond it:
    ///
    /// 1. Another mount adds a record. A program here takes the lock, and reads the page that has it.
    /// 2. The program writes the next record, and the kernel clears the other one in that page.
    /// 3. A read gives those zeros, and a mapping writes them to the file.
    private func extendIfWrong(_ id: UInt64, to size: UInt64) {
        guard size > 0, case .wrong? = self.kernel[id]?.size else { return }
        self.notify(.size(node: id, atLeast: size))
    }

    /// Gives the reply to an open or a lock, once the kernel has the file as the node has it now. The pages go before
    /// the size grows, or those who are reading would find zeros at the end of the last one.
    func refreshingPages(of node: Node, _ id: UInt64, then reply: FuseReply) -> FuseReply {
        let (changes, size) = node.lock.withLock { (node.foreignChanges, node.size) }
        // The pages are dropped only if they lack a change, or the size has yet to grow.
        guard let inode = self.kernel[id], inode.includedChanges != changes || inode.size.end != nil else {
            return reply
        }
        return .after(.contents(node: id)) {
            let end = self.kernel[id]?.size.end
            if let end { self.notify(.end(node: id, offset: end.offset, byte: end.byte)) }
            self.extendIfWrong(id, to: min(size, node.lock.withLock { node.size }))
            node.lock.withLock {
                self.kernel.with { inodes in
                    inodes[id]?.includedChanges = changes
                    if let end { inodes.noteExtended(id, to: end.offset + 1, of: node.size) }
                }
                // So that the next open sends no notice while the holder of a lock reads.
                if node.foreignChanges == changes { node.cachedVersion = node.file?.number ?? 0 }
            }
            return reply
        }
    }
}
