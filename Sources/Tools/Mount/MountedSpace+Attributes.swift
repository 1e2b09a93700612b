import CFuse
import Files
import Glibc
import Locking
import Replication

/// Attributes, and what directories hold.
extension MountedSpace {
    func getattr(_ node: Node, _ id: UInt64) throws(PosixError) -> fuse_attr_out {
        try node.lock.withLock { () throws(PosixError) in
            // Every write makes the kernel ask again, so a dirty file is updated only where the feed makes that cheap.
            let updates = !node.isDirty || self.feed.isFollowing && self.tree.isNamed(node)
            let expiry = updates ? try self.update(node, id) : nil
            try self.recallPath(to: node, id)
            return self.answer(node, until: expiry)
        }
    }

    /// As `recall`, for any mount; with the node's lock.
    @discardableResult
    func update(_ node: Node, _ id: UInt64) throws(PosixError) -> Nanoseconds? {
        do throws(PosixError) {
            if self.feed.isFollowing { return try self.recall(node) }
            try self.refresh(node)
        } catch {
            // The cluster does not keep a deleted directory or pipe for those who have it open.
            let wasDeletedHere = node.file?.status?.links == 0 && !self.tree.isNamed(node)
            let wasJustLookedUp = node.openCount == 0 && self.kernel[id]?.keptNames.isEmpty == true
            guard error.code == ESTALE, wasDeletedHere || wasJustLookedUp else { throw error }
        }
        return nil
    }

    private func answer(_ node: Node, until expiry: Nanoseconds? = nil) -> fuse_attr_out {
        let (seconds, nanoseconds) = self.validity(of: node, until: expiry).split
        return fuse_attr_out(attr_valid: seconds, attr_valid_nsec: nanoseconds, dummy: 0, attr: self.attr(node))
    }

    func setattr(_ node: Node, _ id: UInt64, _ change: fuse_setattr_in) throws(PosixError) -> fuse_attr_out {
        try node.lock.withLock { () throws(PosixError) in
            func has(_ flag: Int32) -> Bool { change.valid & UInt32(flag) != 0 }
            if has(FATTR_SIZE) { try self.resize(node, id, to: change.size, isOpen: has(FATTR_FH)) }
            try self.changeAttributes(change, of: node)
            return self.answer(node)
        }
    }

    private func changeAttributes(_ change: fuse_setattr_in, of node: Node) throws(PosixError) {
        try self.settleCommit(of: node)
        let old = node.attributes
        let oldFields = node.newFields
        self.setAttributes(change, of: node)
        // New times wait for the data's commit. Permissions do not, or they would undo a later change by another mount.
        let isUrgent = self.hasLease && change.valid & UInt32(FATTR_MODE | FATTR_UID | FATTR_GID) != 0
        if node.image?.isChanged == true, !isUrgent { return }
        // If the commit fails, this call's fields must not go with a later one. Those that waited for the data still do.
        defer { node.newFields = node.image?.isChanged == true ? oldFields : [] }
        do throws(PosixError) {
            if node === self.tree.root { try self.commitRoot(node) } else { try self.commit(node) }
        } catch {
            node.attributes = old
            throw error
        }
    }

    /// The root's times last as long as the mount. So do its owner and mode before version 10.
    private func commitRoot(_ root: Node) throws(PosixError) {
        let lines = root.attributes.lines(of: root.newFields.intersection([.mode, .user, .group]))
        guard self.hasLease, !lines.isEmpty else { return }
        do throws(PosixError) { try self.keeper.send(.describeRoot(lines)) } catch {
            guard error.code == EOPNOTSUPP else { throw error }
            self.report("the owner and mode of the root last only until it is unmounted: upgrade all nodes")
        }
        root.changed = self.tree.tick()
    }

    private func setAttributes(_ change: fuse_setattr_in, of node: Node) {
        func has(_ flag: Int32) -> Bool { change.valid & UInt32(flag) != 0 }
        // Times before 1970 have no place in the metadata; nor have those of the year 2242 and later.
        func time(_ seconds: UInt64, _ fraction: UInt32) -> UInt64 {
            seconds < 1 << 33 ? seconds * 1_000_000_000 + UInt64(fraction) : 0
        }
        let old = node.attributes
        let now = self.now()
        func set(_ field: Attributes.Field, _ body: (inout Attributes) -> Void) {
            body(&node.attributes)
            node.attributes.changed = now
            node.newFields.insert(field)
        }
        if has(FATTR_MODE) { set(.mode) { $0.mode = old.mode & Attributes.kind | change.mode & 0o7777 } }
        if has(FATTR_UID) { set(.user) { $0.user = change.uid } }
        if has(FATTR_GID) { set(.group) { $0.group = change.gid } }
        if has(FATTR_MTIME | FATTR_MTIME_NOW) {
            set(.modified) { $0.modified = has(FATTR_MTIME_NOW) ? now : time(change.mtime, change.mtimensec) }
        }
        if has(FATTR_ATIME) {
            set(.accessed) { $0.accessed = has(FATTR_ATIME_NOW) ? now : time(change.atime, change.atimensec) }
        } else if has(FATTR_MTIME) && !has(FATTR_SIZE) || change.valid == 0 {
            // The second is a chown that changes nothing but the ctime.
            set(.accessed) { $0.accessed = old.accessed ?? old.modified }
        }
    }

    func dropSetIDBits(of node: Node, _ id: UInt64) throws(PosixError) {
        try node.lock.withLock { () throws(PosixError) in
            guard node.attributes.setIDBits != 0 else { return }
            try self.update(node, id)
            var change = fuse_setattr_in()
            change.valid = UInt32(FATTR_MODE)
            change.mode = node.attributes.mode & ~node.attributes.setIDBits
            try self.changeAttributes(change, of: node)
            self.notify(.attributes(node: id))
        }
    }

    private func resize(_ node: Node, _ id: UInt64, to size: UInt64, isOpen: Bool) throws(PosixError) {
        guard !node.isDirectory else { throw PosixError(EISDIR) }
        // The log refuses a larger file, so the call fails before it changes the image.
        guard size <= Self.maxSize else { throw PosixError(EFBIG) }
        if !isOpen { try self.confirmPath(to: node, id) }
        let wasDirty = node.isDirty
        if !isOpen || self.hasLease, !wasDirty {
            try self.refresh(node, byName: !isOpen && !self.feed.isFollowing && self.tree.isNamed(node))
        }
        try self.prepare(.truncation(to: size), of: node)
        if node.image == nil { node.image = FileImage(objectSize: node.file?.size ?? 0) }
        defer { self.dropImageUnlessOpen(of: node) }
        self.noteForeignChange(of: node, sizes: (node.size, size), origin: id)
        if size < node.size { node.seenPages[id]?.noteCut(size..<node.size) }
        let draft = node.draft
        if self.hasLease, wasDirty || size != node.size {
            node.image?.truncate(to: size)
        } else {
            node.image?.resize(to: size)
        }
        node.newFields.insert(.modified)
        // A truncation by name is a version of its own.
        if !isOpen { node.lastTag = nil }
        defer { if !isOpen { node.lastTag = nil } }
        if !isOpen || self.hasLease { try self.commit(node, orReturnTo: draft) }
    }

    /// Gives the cluster new attributes of a file that is as it was; with the node's lock.
    func describe(_ node: Node) throws(PosixError) {
        defer { node.newFields = [] }
        let key = self.tree.key(of: node)
        for _ in 0..<10 {
            do throws(PosixError) {
                let metadata = node.attributes.written(into: node.file?.metadata ?? [], newPieces: nil)
                let file: FileDescription
                if let known = node.file {
                    file = try self.space.describe(key, number: known.number, metadata)
                } else {
                    // A directory that nobody made: now somebody does.
                    file = try self.space.create(key, Space.tag(node.number), metadata)
                }
                return self.changed(node, to: file)
            } catch {
                // The attempt is repeated only if the name still leads to this file. Another file must not get these
                // attributes.
                guard error.code == ESTALE || error.code == EEXIST, let entry = try self.space.find(key),
                    self.number(of: entry) == node.number
                else { throw error }
                node.file = entry.file
                if !node.isDirectory { node.image?.revert(to: entry.file?.size ?? 0) }
            }
        }
        throw PosixError(EBUSY)
    }

    // MARK: Directories

    func readdir(
        _ node: Node, _ directory: DirectoryHandle, _ offset: UInt64, _ room: Int, _ withAttributes: Bool
    ) throws(PosixError) -> [UInt8] {
        try directory.lock.withLock { () throws(PosixError) in
            if offset == 0 {
                // From the beginning: as it is now.
                directory.listed = []
                directory.isWhole = false
            }
            var buffer = DirectoryBuffer(room: room)
            var at = offset
            while true {
                let (name, number, mode): ([UInt8], UInt64, UInt32)
                var listed: DirectoryHandle.Listed?
                switch at {
                case 0: (name, number, mode) = (Array(".".utf8), node.number, Attributes.directory)
                case 1: (name, number, mode) = (Array("..".utf8), 1, Attributes.directory)
                default:
                    // A program can seek to any offset, and one beyond the listing is its end.
                    guard at - 2 <= UInt64(directory.listed.count) else { return buffer.bytes }
                    let place = Int(at - 2)
                    if place == directory.listed.count, !directory.isWhole { try self.readOn(node, directory) }
                    guard place < directory.listed.count else { return buffer.bytes }
                    let found = directory.listed[place]
                    listed = found
                    (name, number, mode) = (
                        found.shownName, self.number(of: found.entry), self.attributes(of: found.entry).mode
                    )
                }
                guard buffer.fits(name, withAttributes: withAttributes) else { return buffer.bytes }
                at += 1
                var entry = withAttributes ? fuse_entry_out() : nil
                // A name that went since the directory was read would come back: then the kernel asks for itself.
                if withAttributes, let listed, !self.tree.hasRemoved(from: node, since: listed.asked) {
                    entry = self.adopt(listed, in: node)
                }
                buffer.append(name, number: number, mode: mode, next: at, entry)
            }
        }
    }

    private func readOn(_ node: Node, _ directory: DirectoryHandle) throws(PosixError) {
        let asked = self.tree.tick()
        let remembered = directory.isUnread ? self.feed.recall({ $0.listing(of: node.number) }) : nil
        directory.isUnread = false
        let (entries, isTruncated) =
            if let remembered { (remembered.value, false) } else {
                try self.page(of: node, after: directory.listed.last?.entry.name ?? [])
            }
        for entry in entries {
            let isDirectory = entry.name.last == UInt8(ascii: "/")
            let name = ShownName.shown(entry.name, hasTwin: !isDirectory && entry.directory != 0)
            directory.listed.append(
                DirectoryHandle.Listed(entry: entry, shownName: name, asked: asked, expiry: remembered?.expiry))
        }
        directory.isWhole = !isTruncated
    }

    private func page(of node: Node, after name: [UInt8]) throws(PosixError) -> ([FilesReply.Entry], Bool) {
        guard self.feed.isFollowing else {
            return try self.space.entries(of: self.tree.key(of: node), after: name, withStatus: self.hasInodes)
        }
        return try Space.entries(in: self.feed.ask([.listing(directory: node.number, after: name)])[0])
    }
}
