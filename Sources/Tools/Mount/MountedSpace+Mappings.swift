import CFuse
import Glibc
import Locking

/// Writable mappings of a file for which the kernel has several inodes, each with pages of its own.
extension MountedSpace {
    /// Takes the pages that the kernel writes back from a mapping. The bytes that were written through another inode since
    /// the kernel read those pages are left out, because the pages would undo them (`UnseenWrites`).
    func writeBack(_ node: Node, _ id: UInt64, _ offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(PosixError) {
        // The limit is subtracted from, because adding to a huge offset would overflow.
        guard offset <= Self.maxSize - UInt64(bytes.count) else { throw PosixError(EFBIG) }
        let range = offset..<offset + UInt64(bytes.count)
        try node.lock.withLock { () throws(PosixError) in
            guard node.image != nil, let unseen = self.kernel[id]?.unseen else { throw PosixError(EBADF) }
            self.kernel.with { $0[id]?.isMapped = true }
            guard let seen = unseen.seenParts(of: range) else {
                self.report("changes to a mapping of \(self.path(of: node)) are lost: they could undo other writes")
                throw PosixError(EIO)
            }
            try self.admitMappedWrite(to: node)
            try self.prepare(.write, of: node)
            let old = node.size
            let lacksNoWrite = seen == [range]
            // The pages can be taken whole only if no other inode has written to them, or could be about to.
            if lacksNoWrite, self.kernel.with({ $0.writers(of: node, beside: id) }).isEmpty {
                self.expectOriginals(in: range, of: node, id)
                node.image?.write(bytes, at: offset)
            } else {
                try self.merge(seen, of: bytes, at: offset, into: node, id)
            }
            self.noteForeignChange(of: node, sizes: (old, node.size), origin: id)
            node.seenPages[id]?.note(bytes, at: offset, fileSize: range.upperBound, changes: node.foreignChanges)
        }
    }

    /// Only bytes that differ from the file count as written, so that other mappings can change the rest of the page.
    private func merge(
        _ parts: [Range<UInt64>], of bytes: UnsafeRawBufferPointer, at offset: UInt64, into node: Node, _ id: UInt64
    ) throws(PosixError) {
        guard let end = parts.last?.upperBound else { return }
        var merged: [UInt8] = []
        for piece in node.image?.pieces(in: offset..<end) ?? [] {
            if let here = self.bytes(of: piece, node) {
                merged += here
            } else {
                merged += try self.fetch(piece, node.file, of: node)
            }
        }
        // The mapping may reach beyond the file's end, where the file counts as zeros.
        merged += repeatElement(0, count: Int(end - offset) - merged.count)
        var changed = RangeSet<UInt64>()
        for place in parts.joined() where merged[Int(place - offset)] != bytes[Int(place - offset)] {
            merged[Int(place - offset)] = bytes[Int(place - offset)]
            changed.insert(contentsOf: place..<place + 1)
        }
        merged.withUnsafeBytes { node.image?.write($0, at: offset) }
        for range in changed.ranges { self.kernel.with { $0.noteWritten(range, of: node, through: id) } }
    }

    /// Replies once the file's other inodes have written their mappings back, and dropped their pages.
    func settlingMappings(of node: Node, beside id: UInt64, then reply: @escaping @Sendable () -> FuseReply)
        -> FuseReply
    {
        var first = reply
        for other in self.kernel.with({ $0.writers(of: node, beside: id) }) {
            first = { [next = first] in .after(.contents(node: other), next) }
        }
        return first()
    }

    /// Refuses a descriptor that could be mapped beside another inode's mapping. Otherwise:
    ///
    /// 1. SQLite keeps the index of its write-ahead log in a mapped file, whose directory another mount renames.
    /// 2. A second connection gets a new inode for that file, and so misses the commits of the first.
    /// 3. It writes over them.
    ///
    /// A file that was resized from outside is not shared through memory alone, so merging the writes is enough.
    func answerOpen(of node: Node, _ id: UInt64, _ flags: UInt32) throws(PosixError) -> FuseReply {
        self.awaitLookupAfterRefusal(of: id)
        let opened = try self.open(node, id, flags)
        // Only a descriptor for both reading and writing can be mapped writably.
        guard Int32(bitPattern: flags) & (O_ACCMODE | O_TRUNC) == O_RDWR else {
            return self.refreshingPages(of: node, id, then: .value(opened))
        }
        let reply = FuseReply.value(opened)
        let handle = opened.fh
        return self.settlingMappings(of: node, beside: id) {
            let others = self.kernel.with { inodes in inodes.writers(of: node, beside: id).compactMap { inodes[$0] } }
            guard others.contains(where: { $0.isMapped && $0.size.isRight }) else {
                return self.refreshingPages(of: node, id, then: reply)
            }
            self.report(
                "cannot open \(self.path(of: node)) for reading and writing: its names have changed elsewhere "
                    + "since a program here mapped it; close it in that program first")
            self.names.with(alone: false) { self.release(node, id, handle) }
            return .failure(EBUSY)
        }
    }
}
