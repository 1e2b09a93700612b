import CFuse
import Files
import Glibc
import Locking
import Synchronization

/// Files from their opening to their closing.
extension MountedSpace {
    /// So many bytes wait in memory for each open file before they go to the cluster, without a name yet.
    static let partBytes = 4 << 20

    // MARK: Opening and closing

    func open(_ node: Node, _ id: UInt64, _ flags: UInt32) throws(PosixError) -> fuse_open_out {
        let isWriter = Int32(bitPattern: flags) & O_ACCMODE != O_RDONLY || Int32(bitPattern: flags) & O_TRUNC != 0
        if isWriter, self.options.isReadOnly { throw PosixError(EROFS) }
        return try node.lock.withLock { () throws(PosixError) in
            defer { if node.openCount == 0 { self.keeper.closed(node.number) } }
            let truncates = Int32(bitPattern: flags) & O_TRUNC != 0
            let reads = Int32(bitPattern: flags) & O_ACCMODE != O_WRONLY && !truncates
            // An earlier commit may have taken effect unnoticed. It is settled first, so that the open begins from its
            // result.
            try self.settleCommit(of: node)
            try self.holdByPath(node, id, reads: reads)
            if truncates { try self.prepare(.truncation(to: 0), of: node) }
            if node.image == nil { node.image = FileImage(objectSize: node.file?.size ?? 0) }
            defer { self.dropImageUnlessOpen(of: node) }
            if isWriter { node.lastTag = nil }
            if truncates { try self.empty(node, id) }
            return self.opened(node, id, flags, isWriter: isWriter)
        }
    }

    private func empty(_ node: Node, _ id: UInt64) throws(PosixError) {
        let draft = node.draft
        self.noteForeignChange(of: node, sizes: (node.size, 0), origin: id)
        node.image?.truncate(to: 0)
        // Without a lease, the truncation waits for the next commit.
        guard self.hasLease else { return }
        try self.commit(node, orReturnTo: draft)
        node.lastTag = node.file?.tag
    }

    func dropImageUnlessOpen(of node: Node) {
        // Descriptors that are still open need the image, with its uncommitted writes.
        guard node.openCount == 0 else { return }
        self.discard(node, PosixError(EIO))
        node.image = nil
    }

    /// Refreshes the node, and has the cluster keep the file; with the node's lock.
    func hold(_ node: Node, byName: Bool, reads: Bool = false) throws(PosixError) {
        if self.hasLease {
            do throws(PosixError) {
                return try self.keeper.withLease { lease throws(PosixError) in
                    try self.hold(node, byName: byName, reads: reads, under: lease)
                }
            } catch {
                // Files stay readable while nothing can be written.
                guard error.code == ENOSPC || error == LeaseKeeper.ended else { throw error }
            }
        }
        guard self.feed.isFollowing else { return try self.refresh(node, byName: byName) }
        try self.confirmOpen(node, byName: byName, reads: reads, under: nil)
    }

    private func hold(_ node: Node, byName: Bool, reads: Bool, under lease: UInt64) throws(PosixError) {
        if self.feed.isFollowing { return try self.confirmOpen(node, byName: byName, reads: reads, under: lease) }
        if self.keeper.reopen(node.number) { return try self.refresh(node, byName: byName) }
        let file = try self.keeper.hold(node.number, under: lease) {
            .open(self.address(of: node), serial: $0, byName: byName)
        }
        self.learn(file, node)
    }

    /// The kernel keeps what it has in memory only where that is what the file holds now.
    private func opened(_ node: Node, _ id: UInt64, _ flags: UInt32, isWriter: Bool) -> fuse_open_out {
        let version = node.file?.number ?? 0
        let isKept = node.cachedVersion == version && !self.shouldDropTornPages(of: node)
        if !isKept {
            // Else new contents come cut to the old length.
            self.notify(.attributes(node: id))
            node.cachedVersion = version
            node.hasTornPages = false
        }
        node.openCount += 1
        self.tree.setOpen(true, node)
        // By way of its cache the kernel cuts a write at the end of a page. A commit between the two pieces would let
        // another mount append in the middle.
        let appends = isWriter && Int32(bitPattern: flags) & O_APPEND != 0
        // Only a write through the cache makes the kernel remove a file's capabilities.
        let appendsDirectly =
            appends && self.appendsDirectly.load(ordering: .relaxed)
            && ExtendedAttributes.value(of: Array("security.capability".utf8), in: node.file?.metadata ?? []) == nil
        if appendsDirectly { node.directAppenders += 1 }
        let isDirect = appendsDirectly || !isWriter && self.needsDirectReads(node)
        let writesPages = isWriter && !(isDirect && Int32(bitPattern: flags) & O_ACCMODE == O_WRONLY)
        if writesPages, self.kernel[id]?.size.end == nil { self.prepareSize(of: node, id) }
        if writesPages, !self.mayBeMapped(node) { node.mapping.begin() }
        self.kernel.with { inodes in
            inodes[id]?.openCount += 1
            if writesPages { inodes[id]?.pageWriters += 1 }
        }
        let isMappable = Int32(bitPattern: flags) & O_ACCMODE == O_RDWR
        let hasUnseenPages = isMappable && self.beginSeeingPages(of: node, id)
        let handle = FileHandle(
            losses: node.losses, refusals: node.refusals, isWriter: isWriter, writesPages: writesPages,
            isDirect: isDirect,
            isSynchronous: Int32(bitPattern: flags) & O_DSYNC != 0, appends: Int32(bitPattern: flags) & O_APPEND != 0)
        var openFlags: UInt32 = 0
        if isKept, !hasUnseenPages { openFlags |= UInt32(FOPEN_KEEP_CACHE) }
        if isDirect { openFlags |= UInt32(FOPEN_DIRECT_IO) }
        return fuse_open_out(fh: self.handles.add(handle), flags: openFlags)
    }

    /// Dropping them only makes reads faster, and is not safe while a program here may be writing:
    ///
    /// 1. The kernel changes part of a page that it has, and sends the write.
    /// 2. An open drops that page, and a read of it overtakes the write.
    /// 3. The kernel keeps the old bytes, so the writer reads them after its own `fsync`.
    private func shouldDropTornPages(of node: Node) -> Bool {
        node.hasTornPages && !node.isDirty && !self.mayBeMapped(node)
    }

    /// No notice keeps a reader that uses the kernel's cache safe from appends that pass it:
    ///
    /// 1. The reader gets the last page, filled up with zeros, and waits for a processor.
    /// 2. The kernel drops that page for an append, and takes the new size.
    /// 3. The reader copies from the page that it still holds, up to the new size.
    private func needsDirectReads(_ node: Node) -> Bool { node.directAppenders > 0 }

    func create(
        _ name: [UInt8], in parent: Node, mode: UInt32, _ flags: UInt32, _ owner: (user: UInt32, group: UInt32)
    ) throws(PosixError) -> (fuse_entry_out, fuse_open_out) {
        for _ in 0..<Self.maxCreations {
            do throws(PosixError) {
                let (node, entry) = try self.make(name, in: parent, mode: mode, owner, opens: true)
                return node.lock.withLock {
                    if node.image == nil { node.image = FileImage(objectSize: node.size) }
                    node.lastTag = node.file?.tag
                    return (entry, self.opened(node, entry.nodeid, flags, isWriter: true))
                }
            } catch {
                guard error.code == EEXIST, Int32(bitPattern: flags) & O_EXCL == 0 else { throw error }
            }
            if let opened = try self.openExisting(Name(name, in: parent), flags, owner) { return opened }
        }
        throw PosixError(EBUSY)
    }

    /// Others can make and remove the name as fast as they like.
    private static let maxCreations = 100

    /// Somebody else has made the file since the kernel looked. The kernel takes it for new, and checks no permission.
    ///
    /// - Returns: nil if it is gone again.
    private func openExisting(_ name: Name, _ flags: UInt32, _ caller: (user: UInt32, group: UInt32))
        throws(PosixError) -> (fuse_entry_out, fuse_open_out)?
    {
        var entry: fuse_entry_out
        do throws(PosixError) { entry = try self.lookup(name.shownName, in: name.parent) } catch {
            guard error.code == ENOENT else { throw error }
            return nil
        }
        var isOpen = false
        defer { if !isOpen { self.forget(entry.nodeid, lookups: 1) } }
        let node = try self.node(entry.nodeid)
        guard entry.attr.mode & Attributes.kind == Attributes.file else {
            throw PosixError(node.isDirectory ? EISDIR : ESTALE)
        }
        let attributes = node.lock.withLock { node.attributes }
        guard attributes.allowOpening(Int32(bitPattern: flags), by: caller.user, in: [caller.group] + Caller.groups)
        else {
            // The kernel knows more of the caller. It decides in a second attempt, unless this may be that one.
            let now = self.clock.uptime()
            throw PosixError(self.kernel.with { $0.isContested(name, at: now) } ? EACCES : ESTALE)
        }
        do throws(PosixError) {
            let opened = try self.open(node, entry.nodeid, flags)
            isOpen = true
            entry.attr = node.lock.withLock { self.attr(node) }
            if !self.adjust(&entry.attr, for: entry.nodeid, isEntry: true) {
                entry.attr_valid = 0
                entry.attr_valid_nsec = 0
            }
            return (entry, opened)
        } catch {
            guard error.code == ESTALE else { throw error }
            return nil
        }
    }

    /// A descriptor is closed, which ends its owner's locks on the file. A reader that has no exclusive lock is not told of
    /// the failures of other descriptors' writes.
    func flush(_ node: Node, _ handle: UInt64, by owner: FileLock.Owner) throws(PosixError) {
        let file = try self.handles.file(handle)
        // Each child of a service closes the log that it has inherited, and would exit with an error for an old loss.
        if file.isWriter, file.appends, case let losses = node.lock.withLock({ node.losses }), losses > file.losses,
            file.noteClose(afterLosses: losses)
        {
            return try node.lock.withLock { () throws(PosixError) in try self.close(node, unlocking: [owner]) }
        }
        if file.isWriter { return try self.sync(node, handle, unlocking: [owner]) }
        guard self.keeper.lease.owners(of: node.number).contains(owner) else { return }
        if node.lock.withLock({ self.closeReader(of: node, unlocking: [owner]) }) { return }
        try self.sync(node, handle, unlocking: [owner])
    }

    /// Returns once the cluster has all that was written. It fails if data was discarded or refused since the descriptor was
    /// opened, even though the commit itself then finds nothing to do.
    func sync(_ node: Node, _ handle: UInt64, unlocking owners: [FileLock.Owner]) throws(PosixError) {
        try node.lock.withLock { () throws(PosixError) in try self.close(node, unlocking: owners) }
        try self.checkNothingLost(of: node, since: handle)
        let refusals = node.lock.withLock { node.refusals }
        guard try self.handles.file(handle).refusals == refusals else { throw PosixError(EIO) }
    }

    func syncIfSynchronous(_ node: Node, _ handle: UInt64) throws(PosixError) {
        if (try? self.handles.file(handle))?.isSynchronous == true { try self.sync(node, handle, unlocking: []) }
    }

    /// Throws if written data was discarded since the descriptor was opened. Its later writes may build on that data.
    func checkNothingLost(of node: Node, since handle: UInt64) throws(PosixError) {
        guard try self.handles.file(handle).losses == node.lock.withLock({ node.losses }) else { throw PosixError(EIO) }
    }

    /// The kernel has dropped a handle: its last descriptor is closed, and its last mapping is gone.
    func release(_ node: Node, _ id: UInt64, _ handle: UInt64) {
        let closed = try? self.handles.file(handle)
        let isWriter = closed?.isWriter ?? false
        self.handles.remove(handle)
        self.kernel.with { inodes in
            inodes[id]?.openCount -= 1
            if closed?.writesPages == true { inodes[id]?.pageWriters -= 1 }
        }
        self.commitNeighbors(of: node)
        node.lock.withLock {
            var owners = node.lockHandles.filter { $0.value == handle }.map(\.key)
            if self.hasClaim(on: node), !self.mayBeMapped(node) { owners.append(SharedMapping.claim.owner) }
            if node.openCount == 1 {
                self.finish(node, unlocking: owners)
            } else if isWriter || !self.closeReader(of: node, unlocking: owners) {
                // After a failure the data stays for those who still have the file open.
                try? self.close(node, unlocking: owners)
            }
            // A writer's close ends the series of tags, so its contents are a version even while others have the file open.
            if isWriter { node.lastTag = nil }
            if isWriter, closed?.isDirect == true { node.directAppenders -= 1 }
            node.openCount -= 1
            guard node.openCount == 0 else { return }
            self.tree.setOpen(false, node)
            self.keeper.closed(node.number)
            node.lastTag = nil
            node.image = nil
            node.prefetched = nil
            self.trimSeenPages(of: node)
            self.abortUploads(of: node)
        }
    }

    /// Commits at the last release, and discards what cannot be committed; with the node's lock. No error can be returned any
    /// more. A program that wrote through a mapping hears of it from `msync`, and all others have heard of it from `close`.
    func finish(_ node: Node, unlocking owners: [FileLock.Owner]) {
        do throws(PosixError) { try self.close(node, unlocking: owners) } catch { self.discard(node, error) }
    }

    // MARK: Reading

    func read(_ node: Node, _ id: UInt64, _ handle: FileHandle, _ offset: UInt64, _ size: Int) throws(PosixError)
        -> [UInt8]
    {
        let changes = node.lock.withLock { node.foreignChanges }
        let bytes = try self.contents(of: node, id, handle, offset, size)
        guard !handle.isDirect else { return bytes }
        let fileSize = bytes.count < size ? offset + UInt64(bytes.count) : .max
        node.lock.withLock {
            bytes.withUnsafeBytes { node.seenPages[id]?.note($0, at: offset, fileSize: fileSize, changes: changes) }
        }
        return bytes
    }

    private func contents(of node: Node, _ id: UInt64, _ handle: FileHandle, _ offset: UInt64, _ size: Int)
        throws(PosixError) -> [UInt8]
    {
        guard offset <= UInt64(Int64.max) else { throw PosixError(EINVAL) }
        let lease = self.keeper.lease
        // The program believes that it still has its lock, and would read what another mount is changing.
        if lease.hasLostLocks, !lease.owners(of: node.number).isEmpty { throw LeaseKeeper.ended }
        for _ in 0..<10 {
            // What is here is taken at once; the rest is fetched while others may write.
            let (file, isWhole, pieces, memory) = try node.lock.withLock { () throws(PosixError) in
                try self.placeAppendedBytes(of: node, before: offset &+ UInt64(size))
                // The kernel asks for the size before it reads past the end of its cache, but not before a direct read.
                if handle.isDirect, !handle.isWriter, offset >= node.size { _ = try? self.update(node, id) }
                guard let image = node.image else { throw PosixError(EBADF) }
                let pieces = image.pieces(in: offset..<offset &+ UInt64(size))
                self.kernel.with { inodes in
                    inodes[id]?.unseen.see(offset..<offset &+ UInt64(size))
                    if offset &+ UInt64(size) > image.size { inodes[id]?.shortPages.noteRead(endingAt: image.size) }
                }
                return (node.file, !image.isChanged, pieces, pieces.map { self.bytes(of: $0, node) })
            }
            do throws(PosixError) {
                if isWhole, let file, pieces.count == 1, pieces[0].source == .object, memory[0] == nil,
                    let bytes = try self.readAhead(pieces[0], file, of: node, handle)
                {
                    return bytes
                }
                var bytes: [UInt8] = []
                for (piece, memory) in zip(pieces, memory) {
                    let part = if let memory { memory } else { try self.fetch(piece, file, of: node) }
                    if bytes.isEmpty { bytes = part } else { bytes += part }
                }
                return bytes
            } catch {
                // It may have been written since: here, which ends its uploads, or by somebody else.
                try node.lock.withLock { () throws(PosixError) in
                    // If the node has a newer version by now, the read is simply repeated on that.
                    guard node.file?.number == file?.number else { return }
                    guard error.code == ESTALE || error.code == ENOENT else { throw error }
                    try self.refresh(node)
                }
            }
        }
        throw PosixError(ESTALE)
    }

    /// Appended bytes get their offset from the log, so they are committed before anybody reads them; with the node's lock.
    ///
    /// 1. A program appends a line, and `tail` reads it at the end of this mount's image.
    /// 2. Another mount's line is committed first, and takes that offset.
    /// 3. `tail` goes on behind it. It misses the other line, and shows the first one again.
    private func placeAppendedBytes(of node: Node, before end: UInt64) throws(PosixError) {
        guard let appended = node.image?.appended, appended < end else { return }
        do throws(PosixError) { try self.commit(node) } catch {
            // Files stay readable in a full bucket.
            guard error.code == ENOSPC else { throw error }
        }
    }

    /// Nil for what only the cluster has; with the node's lock.
    func bytes(of piece: FileImage.Piece, _ node: Node) -> [UInt8]? {
        switch piece.source {
        case .memory, .zeros, .hole: return node.image?.bytes(of: piece)
        case .object:
            guard let (version, bytes) = node.prefetched, version == node.file?.number,
                piece.offset + piece.length <= UInt64(bytes.count)
            else { return nil }
            return Array(bytes[Int(piece.offset)..<Int(piece.offset + piece.length)])
        case .part(let part):
            let transfer = node.transfers.first { $0.part == part }
            return transfer.map { Array($0.bytes[Int(piece.offset)..<Int(piece.offset + piece.length)]) }
        }
    }

    private func readAhead(
        _ piece: FileImage.Piece, _ file: FileDescription, of node: Node, _ handle: FileHandle
    ) throws(PosixError) -> [UInt8]? {
        try handle.ahead.read(piece.start..<piece.end, version: file.number, size: file.size) { range in
            let wanted = FileImage.Piece(
                source: .object, offset: range.lowerBound, length: UInt64(range.count), start: range.lowerBound)
            return self.workers.start { () throws(PosixError) in try self.fetch(wanted, file, of: node) }
        }
    }

    func fetch(
        _ piece: FileImage.Piece, _ file: FileDescription?, of node: Node
    ) throws(PosixError) -> [UInt8] {
        var bytes: [UInt8] = []
        while UInt64(bytes.count) < piece.length {
            var rest = piece
            rest.offset += UInt64(bytes.count)
            rest.length -= UInt64(bytes.count)
            let more = try self.space.read(self.source(of: rest, at: self.address(of: node), file))
            // An empty answer makes no progress, and the loop would never end.
            guard !more.isEmpty else { throw PosixError(EIO) }
            if bytes.isEmpty { bytes = more } else { bytes += more }
        }
        return bytes
    }

    /// Of what the cluster has.
    func source(of piece: FileImage.Piece, at address: InodeAddress, _ file: FileDescription?) -> ContentSource {
        if case .part(let part) = piece.source {
            return self.space.source(part, offset: piece.offset, length: piece.length)
        }
        if self.hasLease, let inode = file?.status?.inode {
            let address = InodeAddress(inode, key: address.key, route: address.route)
            return .inode(address, offset: piece.offset, length: piece.length)
        }
        return .file(key: address.key, number: file?.number ?? 0, offset: piece.offset, length: piece.length)
    }

    // MARK: Writing

    /// - Parameters:
    ///   - place: the offset, or nil to append.
    ///   - expected: the offset at which the kernel believes the bytes to be. For an append, the file may end elsewhere.
    ///   - syncs: the write is committed before the call returns, and is taken back if that fails.
    func write(
        _ node: Node, _ id: UInt64, _ place: UInt64?, expected: UInt64, syncs: Bool, _ bytes: UnsafeRawBufferPointer
    ) throws(PosixError) {
        try node.lock.withLock { () throws(PosixError) in
            guard node.image != nil else { throw PosixError(EBADF) }
            try self.prepare(place == nil ? .append : .write, of: node)
            let offset = place ?? node.size
            // The limit is subtracted from, because adding to a huge offset would overflow.
            guard offset <= Self.maxSize - UInt64(bytes.count) else { throw PosixError(EFBIG) }
            let old = node.size
            let draft: Node.Draft? = syncs ? node.draft : nil
            if place == nil { node.image?.append(bytes) } else { node.image?.write(bytes, at: offset) }
            // If the bytes have landed elsewhere than the kernel believes, this inode's own pages are stale too.
            let origin = offset == expected ? id : nil
            self.noteForeignChange(of: node, sizes: (old, node.size), origin: origin)
            self.kernel.with { $0.noteWritten(offset..<offset + UInt64(bytes.count), of: node, through: id) }
            node.seenPages[id]?.note(bytes, at: offset, fileSize: node.size, changes: node.foreignChanges)
            if offset % 4096 != 0 { node.hasTornPages = true }
            if let draft { try self.commit(node, orReturnTo: draft) }
        }
    }

    func storeIfMuchIsWritten(of node: Node) throws(PosixError) {
        if let written = node.image?.written, written.count >= Self.partBytes { try self.store(written, of: node) }
    }

    static let maxSize = FilePatch.maxFileBytes

    func allocate(_ node: Node, _ id: UInt64, _ offset: UInt64, _ length: UInt64, _ mode: UInt32) throws(PosixError) {
        // `FALLOC_FL_KEEP_SIZE`, `FALLOC_FL_PUNCH_HOLE` and `FALLOC_FL_ZERO_RANGE`.
        let keepsSize: UInt32 = 1
        let punches: UInt32 = 2
        let zeros: UInt32 = 16
        guard mode & ~(keepsSize | punches | zeros) == 0 else { throw PosixError(EOPNOTSUPP) }
        // The length is checked first, so that neither this subtraction nor the sums below can overflow.
        guard length <= Self.maxSize, offset <= Self.maxSize - length else { throw PosixError(EFBIG) }
        try node.lock.withLock { () throws(PosixError) in
            guard node.image != nil else { throw PosixError(EBADF) }
            try self.prepare(.write, of: node)
            let old = node.size
            if mode & (punches | zeros) != 0 {
                node.image?.erase(offset..<offset + length)
                node.seenPages[id]?.noteCut(offset..<offset + length)
                self.kernel.with { $0.noteWritten(offset..<offset + length, of: node, through: id) }
            }
            if mode & keepsSize == 0, offset + length > node.size { node.image?.resize(to: offset + length) }
            self.noteForeignChange(of: node, sizes: (old, node.size), origin: id)
        }
    }

    /// `copy_file_range`, which `cp` uses. The copy names the bytes that the cluster has already, so none are read or written.
    /// That takes an upload and three more entries, so a small range is copied by value.
    func copy(
        _ source: Node, _ offset: UInt64, to node: Node, _ id: UInt64, _ newOffset: UInt64, _ length: UInt64
    ) throws(PosixError) -> fuse_write_out {
        // After `EOPNOTSUPP` the kernel copies by itself, with reads and writes.
        guard source !== node else { throw PosixError(EOPNOTSUPP) }
        // Two copies in opposite directions would deadlock if they did not lock in one order.
        let locked = [source, node].sorted { $0.id < $1.id }
        for each in locked { each.lock.lock() }
        defer { for each in locked { each.lock.unlock() } }
        // The cluster can copy only what it has.
        guard let image = source.image, !image.isChanged, !source.isUnlinked, let file = source.file, node.image != nil
        else { throw PosixError(EOPNOTSUPP) }
        guard offset < file.size else { return fuse_write_out() }
        let length = min(length, file.size - offset, 1 << 30)
        guard newOffset <= Self.maxSize - length else { throw PosixError(EFBIG) }
        try self.prepare(.write, of: node)
        let old = node.size
        defer { self.noteForeignChange(of: node, sizes: (old, node.size), origin: id) }
        let piece = FileImage.Piece(source: .object, offset: offset, length: length, start: offset)
        do throws(PosixError) { try self.insert(piece, of: source, file, into: node, at: newOffset) } catch {
            // The source was shortened elsewhere. The kernel's reads find its new end.
            throw error.code == ESTALE ? PosixError(EOPNOTSUPP) : error
        }
        self.kernel.with { $0.noteWritten(newOffset..<newOffset + length, of: node, through: id) }
        node.seenPages[id]?.noteCut(newOffset..<newOffset + length)
        return fuse_write_out(size: UInt32(length), padding: 0)
    }

    private func insert(
        _ piece: FileImage.Piece, of source: Node, _ file: FileDescription, into node: Node, at newOffset: UInt64
    ) throws(PosixError) {
        if piece.length <= FeedWant.maxContentBytes {
            let bytes =
                if let here = self.bytes(of: piece, source) { here } else { try self.fetch(piece, file, of: source) }
            bytes.withUnsafeBytes { node.image?.write($0, at: newOffset) }
        } else {
            let part = try self.nextPart(of: node, length: Int(piece.length))
            try self.space.store(self.source(of: piece, at: self.address(of: source), file), as: part)
            node.image?.insert(part, at: newOffset)
        }
    }

    /// Numbers a part for bytes that belong to no file yet. It begins an upload if there is none, or the last one is full.
    func nextPart(of node: Node, length: Int) throws(PosixError) -> FileImage.Part {
        if node.uploads.isEmpty || node.lastPart == FilesMachine.maxPartNumber {
            node.uploads.append(try self.space.beginUpload())
            node.lastPart = 0
        }
        node.lastPart += 1
        return FileImage.Part(
            upload: node.uploads[node.uploads.count - 1], number: node.lastPart, length: UInt64(length))
    }

    /// At most so many parts of one file are on their way at the same time, which bounds its memory.
    private static let mostTransfers = 3

    /// Sends on what waits in memory, while the program goes on.
    func store(_ written: [UInt8], of node: Node) throws(PosixError) {
        if node.transfers.count >= Self.mostTransfers {
            try self.settleTransfers(of: node, leaving: Self.mostTransfers - 1)
        }
        let part = try self.nextPart(of: node, length: written.count)
        let space = self.space
        let outcome = self.workers.start { () throws(PosixError) in try space.store(written, as: part) }
        node.transfers.append((part, written, outcome))
        node.image?.writtenBecame(part)
    }

    /// Waits for the oldest transfers, until only `count` are left. A part that did not arrive is sent again. If that fails
    /// too, it stays in the list, because the list has the only copy of its bytes.
    func settleTransfers(of node: Node, leaving count: Int = 0) throws(PosixError) {
        while node.transfers.count > count {
            let (part, bytes, outcome) = node.transfers[0]
            do throws(PosixError) { try outcome.get() } catch { try self.space.store(bytes, as: part) }
            node.transfers.removeFirst()
        }
    }

    func abortUploads(of node: Node) {
        for upload in node.uploads {
            // What stays goes when the space is mounted here again.
            try? self.space.abort(upload)
        }
        node.uploads = []
        node.transfers = []
        node.lastPart = 0
    }

    /// Gives up what could not be committed. Counting the loss makes the descriptors that are open now fail.
    func discard(_ node: Node, _ error: PosixError) {
        if node.image?.isChanged == true {
            let reason = error == LeaseKeeper.ended ? "the lease has ended" : String(cString: strerror(error.code))
            self.report("what was written to \(self.path(of: node)) since its last sync is lost: \(reason)")
            node.losses += 1
            self.noteForeignChange(of: node, sizes: (node.size, node.file?.size ?? 0))
        }
        // A commit that is still under way must not take effect later, so the keeper settles it.
        if let tag = node.uncertainCommit { self.keeper.leave(.commit(tag)) }
        self.forgetChanges(of: node)
    }

    func forgetChanges(of node: Node) {
        node.image?.revert(to: node.file?.size ?? 0)
        node.replacedPages = [:]
        node.uncertainCommit = nil
        node.fence = nil
        node.newFields = []
        node.dirtyRounds = 0
    }
}
