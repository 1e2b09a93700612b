import Files
import Glibc
import Replication

/// Commits the writes to an open file. With a lease, `commit` leaves the work to `MountedSpace+Patches`.
///
/// Without a lease, the mount applies the patch itself. Each commit names the version of the file that it was built on. If
/// another client has changed the file since, the patch is applied to the new version and committed again. Otherwise:
///
/// 1. Mount A reads the whole file in order to compact it.
/// 2. Mount B writes a block and syncs.
/// 3. A commits the bytes that it read, and B's block is gone.
extension MountedSpace {
    /// Up to this size contents go into the log with the entry that names them.
    private static let smallBytes = 64 << 10
    /// Other mounts may write to the same file as fast as they can.
    static let mostAttempts = 100
    /// Compaction is expensive, and is left to a later commit if other mounts keep changing the file.
    private static let mostCompactions = 2
    /// Limits of one log entry.
    private static let maxSourceBytes = 512 << 10
    private static let maxSources = 8000

    /// Gives the cluster what was changed here; with the node's lock. One entry of the log replaces the file, so a reader has
    /// all of it or nothing.
    func commit(_ node: Node) throws(PosixError) {
        // The last commit may have taken effect after all, and its changes must not be sent twice.
        try self.settleCommit(of: node)
        if self.hasLease { return try self.commitPatch(node) }
        // The file has no name any more, and a commit would bring the name back.
        guard !node.isUnlinked else { return }
        guard node.image?.isChanged ?? false else {
            if node.isDirty { try self.describe(node) }
            return
        }
        // Another file has taken the name, and these contents must not replace it.
        guard self.tree.isNamed(node) else { throw PosixError(ESTALE) }
        var condition = node.file.map { Condition.tag($0.tag) } ?? .absent
        for attempt in 0..<Self.mostAttempts {
            do throws(PosixError) {
                return try self.commit(node, if: condition, mayCompact: attempt < Self.mostCompactions)
            } catch {
                // These errors say that the file has changed or moved, so the attempt has certainly not taken effect.
                guard [EEXIST, ESTALE, ENOENT].contains(error.code) else { throw error }
                node.uncertainCommit = nil
                condition = try self.rebase(node)
            }
        }
        throw PosixError(EBUSY)
    }

    /// Commits for a call that reports the outcome itself; with the node's lock. If the commit fails, the call's change is taken
    /// out of the image again. Otherwise a later sync would send a failed truncation, and erase what others have written since.
    /// - Parameter draft: the node's draft from before the call's change.
    func commit(_ node: Node, orReturnTo draft: Node.Draft) throws(PosixError) {
        let base = node.file?.tag
        let earlierCommits = node.commits
        do throws(PosixError) { try self.commit(node) } catch {
            guard self.hasLease else { throw error }
            try? self.settleCommit(of: node)
            let wasApplied = node.commits != earlierCommits
            // The commit has taken effect although its reply was lost, so the call has succeeded.
            if wasApplied { return }
            // A node that is clean has had its changes discarded, and the draft would bring them back.
            guard node.isDirty else { throw error }
            if node.file?.tag == base {
                node.draft = draft
            } else {
                // The commit has met another client's version, and the draft may have pages that would overwrite it.
                self.discard(node, error)
            }
            throw error
        }
    }

    /// Finds out what became of a commit whose outcome is unknown; with the node's lock. If such a commit were simply sent
    /// again, it could be applied twice, and undo what others have written in between.
    func settleCommit(of node: Node) throws(PosixError) {
        guard let tag = node.uncertainCommit, !node.isUnlinked else { return }
        var outcome = try self.space.store.resolve(tag)
        if case .unknown = outcome {
            outcome = CommitOutcome(of: tag, base: node.file?.tag, current: try self.currentFile(of: node))
        }
        node.uncertainCommit = nil
        switch outcome {
        case .applied(let file):
            self.noteForeignChange(of: node, sizes: (node.size, file.size))
            self.finishCommit(of: node, as: file)
        // Sending the patch again could apply it twice, so its data is reported as lost. Without a lease the next attempt
        // names the version that it replaces, and is built again if that has changed.
        case .unknown where self.hasLease:
            self.discard(node, PosixError(EIO))
            throw PosixError(EIO)
        case .notApplied, .unknown: break
        }
    }

    private func currentFile(of node: Node) throws(PosixError) -> FileDescription? {
        guard self.hasLease else { return try self.space.find(self.tree.key(of: node))?.file }
        return try Space.file(in: self.space.ask(.inode(.status(self.address(of: node), byName: false))))
    }

    func finishCommit(of node: Node, as file: FileDescription) {
        node.commits += 1
        self.changed(node, to: file)
        self.forgetChanges(of: node)
        node.attributes = self.attributes(of: file, isDirectory: node.isDirectory)
        self.abortUploads(of: node)
    }

    /// One attempt. If it fails, the node's image is still the patch.
    private func commit(_ node: Node, if condition: Condition, mayCompact: Bool) throws(PosixError) {
        guard var image = node.image else { return }
        if let bytes = image.contents(limit: Self.partBytes + Self.maxWrite) {
            return try self.take(node, pieces: 1) { key, tag, metadata throws(PosixError) in
                bytes.count <= Self.smallBytes
                    ? try self.space.write(.bytes(bytes), to: key, condition, tag, metadata)
                    : try self.space.store(bytes, to: key, condition, tag, metadata)
            }
        }
        // Each small change leaves pieces behind, so the file is compacted before they are too many.
        let earlierPieces = image.hasObject ? Attributes.pieces(in: node.file?.metadata ?? []) : 0
        var pieces = image.pieces.count * 2 + earlierPieces
        let exceedsEntry = image.pieces.count * (self.tree.key(of: node).count + 64) > Self.maxSourceBytes
        let isFragmented = pieces > 64 + Int(image.size >> 18)
        if exceedsEntry || (mayCompact && isFragmented) {
            image = try self.compact(image, of: node)
            pieces = 1
        } else if image.written.count > Self.smallBytes {
            try self.store(image.written, of: node)
            image = node.image ?? image
        }
        // The entry names the parts, so they have to be at the cluster before it.
        try self.settleTransfers(of: node)
        try self.take(node, pieces: pieces) { key, tag, metadata throws(PosixError) in
            try self.space.write(.several(try self.sources(of: image, node, key)), to: key, condition, tag, metadata)
        }
    }

    /// Applies the patch to the current version of the file, which may have another name by now.
    ///
    /// - Returns: the condition for the next attempt.
    private func rebase(_ node: Node) throws(PosixError) -> Condition {
        var current = try self.space.find(self.tree.key(of: node))?.file
        if current.map(Space.number) != node.number {
            if let (key, file) = try self.space.locate(node.number) {
                self.tree.follow(node, to: key)
                current = file
            } else {
                // The file was deleted or replaced. Contents that need none of its bytes replace the file that has its name
                // now, so the last close wins.
                let isSelfContained = node.image?.isSelfContained ?? false
                guard current != nil, isSelfContained else { throw PosixError(ESTALE) }
                return .present
            }
        }
        guard let current else { throw PosixError(ESTALE) }
        node.image?.rebase(from: node.file?.size ?? 0, to: current.size)
        node.file = current
        self.notify(.contents(node: node.id))
        // After a truncation to nothing the contents depend on no version, so any version may be replaced.
        let replacesAll = node.image?.truncatedTo == 0
        return replacesAll ? .present : .tag(current.tag)
    }

    /// The tag for the next commit. The commits of one opening form a series, of which a bucket keeps only one version.
    /// - Parameter series: the number by which mounts without inodes know the file.
    func nextTag(of node: Node, series: UInt64) -> EntityTag {
        var tag = Space.tag(series)
        if let last = node.lastTag, last.md5.low == series { tag = last.nextInSeries }
        node.lastTag = node.openCount > 0 ? tag : nil
        return tag
    }

    /// Carries out a write under a new tag, and takes over the file that the cluster makes of it.
    private func take(
        _ node: Node, pieces: Int,
        _ write: (_ key: [UInt8], EntityTag, _ metadata: [UInt8]) throws(PosixError) -> FileDescription
    ) throws(PosixError) {
        let metadata = node.attributes.written(into: node.file?.metadata ?? [], newPieces: pieces)
        let tag = self.nextTag(of: node, series: node.number)
        // This is noted first, because a write that throws may have taken effect.
        node.uncertainCommit = tag
        let file = try write(self.tree.key(of: node), tag, metadata)
        // The kernel has what was written through it, so `finishCommit` may count its pages as those of the new version.
        node.cachedVersion = node.file?.number ?? 0
        self.finishCommit(of: node, as: file)
    }

    /// Stores all contents of the file again, as a few large parts.
    private func compact(_ image: FileImage, of node: Node) throws(PosixError) -> FileImage {
        var whole = FileImage(objectSize: 0)
        for start in stride(from: 0, to: image.size, by: Self.partBytes) {
            var bytes: [UInt8] = []
            for piece in image.pieces(in: start..<start + UInt64(Self.partBytes)) {
                let found =
                    if let here = self.bytes(of: piece, node) { here } else {
                        try self.fetch(piece, node.file, of: node)
                    }
                bytes += found
            }
            let part = try self.nextPart(of: node, length: bytes.count)
            try self.space.store(bytes, as: part)
            whole.insert(part, at: start)
        }
        return whole
    }

    /// The image as a list of sources, from which the cluster puts the new file together.
    private func sources(of image: FileImage, _ node: Node, _ key: [UInt8]) throws(PosixError) -> [ContentSource] {
        let address = InodeAddress(node.number, key: key)
        var sources: [ContentSource] = []
        var zeros: FileImage.Part?
        // The part up to whose end the last source reaches.
        var ended: FileImage.Part?
        for piece in image.pieces {
            let before = ended
            ended = nil
            switch piece.source {
            case .memory: sources.append(.bytes(image.bytes(of: piece)))
            case .object: sources.append(self.source(of: piece, at: address, node.file))
            case .part(let part):
                if piece.offset + piece.length == part.length { ended = part }
                // Parts that follow each other are one source: a large file has thousands.
                if let before, before.upload == part.upload, before.number + 1 == part.number, piece.offset == 0,
                    case .parts(_, _, let parts, let offset, let length) = sources.last
                {
                    sources[sources.count - 1] = .parts(
                        upload: part.upload, key: self.space.uploadKey, parts.lowerBound...part.number, offset: offset,
                        length: length + piece.length)
                } else {
                    sources.append(self.source(of: piece, at: address, nil))
                }
            case .zeros, .hole:
                if piece.length <= 4096 {
                    sources.append(.bytes(image.bytes(of: piece)))
                    continue
                }
                // One part of zeros is stored, and named as often as it takes.
                if zeros == nil { zeros = try self.zeros(of: node) }
                guard let part = zeros else { continue }
                for start in stride(from: 0, to: piece.length, by: Int(part.length)) {
                    sources.append(self.space.source(part, offset: 0, length: min(part.length, piece.length - start)))
                }
            }
            // One log entry names all sources, and its size is limited.
            guard sources.count <= Self.maxSources else { throw PosixError(EFBIG) }
        }
        return sources
    }

    private func zeros(of node: Node) throws(PosixError) -> FileImage.Part {
        let part = try self.nextPart(of: node, length: Self.partBytes)
        try self.space.store([UInt8](repeating: 0, count: Self.partBytes), as: part)
        return part
    }
}
