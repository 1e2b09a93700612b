import Files
import Glibc

/// Commits the writes to an open file as a patch to its inode, which the log applies to whatever the file holds by then.
extension MountedSpace {
    /// With the node's lock.
    func commitPatch(_ node: Node) throws(PosixError) {
        guard node.isDirty else { return }
        // An image that names no part does not wait for any. A full bucket would refuse those that a truncation has cut off.
        if node.image?.hasParts == true { try self.settleTransfers(of: node) }
        // Pages from a mapping are compared first, so that they do not undo another machine's changes to them.
        guard node.replacedPages.isEmpty else { return try self.commitReplacedPages(of: node) }
        try self.sendPatch(of: node, ifVersion: nil)
    }

    /// - Parameter base: if the file has another number than this by then, the patch is refused with `EEXIST`.
    func sendPatch(of node: Node, ifVersion base: UInt64?) throws(PosixError) {
        var patch = FilePatch(self.address(of: node))
        patch.base = base
        patch.changed = node.attributes.changed
        if let image = node.image, image.isChanged {
            self.fill(&patch, from: image, objectSize: node.file?.size ?? 0)
            patch.tag = self.nextTag(of: node, series: node.file?.inode ?? node.number)
            node.newFields.insert(.modified)
            node.uncertainCommit = patch.tag
        }
        patch.lines = node.attributes.lines(of: node.newFields)
        if self.hasClaim(on: node) { patch.lines.append(SharedMapping.mark) }
        // Contents are committed under the lease whose locks they were written under. Other patches take the present one.
        let changesContents = patch.tag != nil
        let fence = changesContents ? node.fence : nil
        let reply: FilesReply
        do throws(PosixError) {
            reply = try self.keeper.send(.patch(patch), under: fence, data: node.image?.written ?? [])
        } catch {
            // A patch that was certainly refused leaves nothing to settle.
            if !error.isUncertain { node.uncertainCommit = nil }
            // If the lease has ended, another mount may have the lock by now. If the patch names something that is gone,
            // no later attempt can succeed. After any other error the data stays for the next sync.
            let isStale = error.code == ESTALE && changesContents
            if error == LeaseKeeper.ended || isStale { self.discard(node, error) }
            throw error
        }
        guard case .inode(.patched(let file, let previous, let crowded)) = reply else { throw PosixError(EIO) }
        // The log has applied the patch to another version than this mount knew, so the kernel's pages lack those changes.
        if previous != node.file?.tag { self.noteForeignChange(of: node, sizes: (node.size, file.size)) }
        self.finishCommit(of: node, as: file)
        if changesContents { self.checksums.add(node, at: self.clock.uptime()) }
        // The commit has succeeded, whatever becomes of the compaction.
        if let crowded { try? self.compact(window: crowded, of: node, file) }
    }

    /// Puts only what was changed here into the patch, so that other mounts' writes to the rest of the file stay.
    private func fill(_ patch: inout FilePatch, from image: FileImage, objectSize: UInt64) {
        // A write takes its bytes from the request's data, followed by the patch's sources.
        var supplied = UInt64(image.written.count)
        for piece in image.pieces {
            // Appended bytes get their offset from the log.
            let offset = image.appended == nil ? piece.start : nil
            switch piece.source {
            case .object, .hole: continue
            case .memory:
                patch.writes.append(FilePatch.Write(at: offset, from: piece.offset, length: piece.length))
                continue
            case .part(let part):
                patch.sources.append(self.space.source(part, offset: piece.offset, length: piece.length))
            case .zeros: patch.sources.append(.zeros(piece.length))
            }
            patch.writes.append(FilePatch.Write(at: offset, from: supplied, length: piece.length))
            supplied += piece.length
        }
        patch.truncation = image.truncatedTo
        // A size is named only if it was changed here. Otherwise the patch would undo another mount's truncation.
        let isResized = image.size != objectSize || image.truncatedTo != nil
        if image.appended == nil, isResized { patch.minimumSize = image.size }
    }

    /// Rewrites a window as one extent, unless the file changes in between.
    private func compact(window start: UInt64, of node: Node, _ file: FileDescription) throws(PosixError) {
        guard start < file.size else { return }
        let length = min(FilePatch.windowBytes, file.size - start)
        let bytes = try self.fetch(
            FileImage.Piece(source: .object, offset: start, length: length, start: start), file, of: node)
        var patch = FilePatch(self.address(of: node))
        // Without this condition, the bytes that were just read would overwrite a write that another mount has made
        // since.
        patch.base = file.number
        patch.writes = [FilePatch.Write(at: start, from: 0, length: length)]
        self.learn(try Space.file(in: self.keeper.send(.patch(patch), data: bytes)), node)
    }

    /// Does all that can fail before a change of the image, so that a refused call leaves nothing in it; with the
    /// node's lock.
    func prepare(_ change: FileImage.Change, of node: Node) throws(PosixError) {
        try self.settleCommit(of: node)
        if self.hasLease {
            // The changes so far are committed first if one patch could not hold this one too.
            let pieceCount = node.image?.pieces.count ?? 0
            let isCrowded = pieceCount > FilePatch.maxWrites / 2
            if isCrowded || node.image?.canAdd(change) == false { try self.commit(node) }
            let lease = self.keeper.lease
            // A lock often protects other files too, so one lost lock stops all of this mount's writes.
            if lease.hasLostLocks { throw LeaseKeeper.ended }
            // Uncommitted data keeps the first lease that it was written under. A later lease must not commit it, because
            // another mount may have had the lock in between.
            if !node.isDirty { node.fence = nil }
            if node.fence == nil, lease.fence != MountLease.unfenced { node.fence = lease.fence }
        }
        switch change {
        case .append, .write: try self.storeIfMuchIsWritten(of: node)
        case .truncation: break
        }
        node.attributes.modified = self.now()
        node.attributes.changed = node.attributes.modified
    }
}
