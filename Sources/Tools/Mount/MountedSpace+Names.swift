import CFuse
import Files
import Glibc
import Locking
import Replication

/// Names: looked up, made, moved and taken away.
extension MountedSpace {
    private static let slash = UInt8(ascii: "/")

    /// What the cluster has under a name that the kernel shows.
    private func find(_ shownName: [UInt8], in parent: Node) throws(PosixError) -> FilesReply.Entry? {
        guard parent.isDirectory else { throw PosixError(ENOTDIR) }
        let (name, isTwin) = ShownName.stored(shownName)
        let entries =
            if self.feed.isFollowing {
                try Space.entries(in: self.ask([.name(directory: parent.number, name)], in: parent)[0]).entries
            } else {
                try self.space.find(name, in: self.tree.key(of: parent), withStatus: self.hasInodes)
            }
        let (file, directory) = (
            entries.first { $0.name.last != Self.slash }, entries.first { $0.name.last == Self.slash }
        )
        // Of an object and a directory with one name the directory has it.
        return isTwin ? (directory == nil ? nil : file) : directory ?? file
    }

    /// The node of an entry, which the kernel gets to know by the answer that this makes.
    func adopt(_ listed: DirectoryHandle.Listed, in parent: Node) -> fuse_entry_out {
        let entry = listed.entry
        let node = self.tree.adopt(
            parent, listed.shownName, entry.name, number: self.number(of: entry), asked: listed.asked,
            byInode: self.hasInodes && entry.name.last != Self.slash, self.attributes(of: entry))
        return node.lock.withLock {
            self.learn(entry, asked: listed.asked, node)
            return self.entry(node, listed, in: parent)
        }
    }

    /// The kernel counts from when it reads a reply, and rounds up.
    private static let kernelDelay = Nanoseconds.milliseconds(50)

    private func entry(_ node: Node, _ listed: DirectoryHandle.Listed, in parent: Node) -> fuse_entry_out {
        let validity = self.validity(of: node, until: listed.expiry)
        var nameValidity = self.options.cachesNames ? validity : 0
        var out = fuse_entry_out()
        if node.isDirectory {
            out.nodeid = node.id
            self.tree.noteName(of: node, keptUntil: self.clock.uptime() + nameValidity + Self.kernelDelay)
        } else {
            let (id, isKept) = self.give(node, as: Name(listed.shownName, in: parent), asked: listed.asked)
            out.nodeid = id
            nameValidity = !isKept ? 0 : self.feed.isFollowing ? KernelNames.validity : validity
        }
        (out.entry_valid, out.entry_valid_nsec) = nameValidity.split
        out.attr = self.attr(node)
        if self.adjust(&out.attr, for: out.nodeid, isEntry: true) {
            (out.attr_valid, out.attr_valid_nsec) = validity.split
        }
        return out
    }

    func lookup(_ shownName: [UInt8], in parent: Node) throws(PosixError) -> fuse_entry_out {
        let asked = self.tree.tick()
        let found = try self.find(shownName, in: parent)
        self.kernel.with { $0.endDeparture(of: Name(shownName, in: parent)) }
        guard let entry = found else {
            if self.hasInodes, self.tree.child(parent, shownName) != nil { self.tree.remove(shownName, in: parent) }
            throw PosixError(shownName.count > Self.maxName ? ENAMETOOLONG : ENOENT)
        }
        return self.adopt(DirectoryHandle.Listed(entry: entry, shownName: shownName, asked: asked), in: parent)
    }

    /// Of names that are made here, in bytes, as on other file systems: programs count on it. S3 may have longer ones.
    static let maxName = 255

    func check(_ shownName: [UInt8], _ key: [UInt8]) throws(PosixError) {
        guard shownName.count <= Self.maxName, key.count <= FilesMachine.maxKeyLength else {
            throw PosixError(ENAMETOOLONG)
        }
        guard ShownName.stored(shownName).isTwin else { return }
        // Except for a file beside a directory, the key belongs to the name without the suffix.
        guard key.last != Self.slash, try self.space.find(key + [Self.slash]) != nil else { throw PosixError(EINVAL) }
    }

    // MARK: Making

    /// Makes a file of any kind, or a directory, where there is none. Others see it at once.
    ///
    /// - Parameter contents: where a link leads.
    func make(
        _ shownName: [UInt8], in parent: Node, mode: UInt32, _ owner: (user: UInt32, group: UInt32),
        _ contents: [UInt8] = [], device: UInt32 = 0, opens: Bool = false
    ) throws(PosixError) -> (node: Node, entry: fuse_entry_out) {
        guard parent.isDirectory else { throw PosixError(ENOTDIR) }
        let kind = mode & Attributes.kind
        guard self.hasLease || kind != S_IFBLK && kind != S_IFCHR else { throw PosixError(EPERM) }
        let isDirectory = kind == Attributes.directory
        let name = ShownName.stored(shownName).name + (isDirectory ? [Self.slash] : [])
        var attributes = Attributes(
            mode: kind == 0 ? mode | Attributes.file : mode, user: owner.user, group: owner.group, modified: self.now())
        attributes.device = device
        // What colleagues make in a directory that has the bit belongs to their group, at any depth.
        let above = parent.lock.withLock { parent.attributes }
        if above.mode & S_ISGID != 0 {
            attributes.group = above.group
            if isDirectory { attributes.mode |= S_ISGID }
        }
        // Numbers that the space itself gives are far lower.
        let number = UInt64.random(in: 1 << 62..<1 << 63)
        let key = self.tree.key(of: parent) + name
        try self.check(shownName, key)
        let metadata = attributes.lines(of: Set(Attributes.Field.allCases)).flatMap(\.encoded)
        let file = try self.createFile(key, in: parent, Space.tag(number), metadata, contents, opens: opens)
        var entry = FilesReply.Entry(name: name, directory: isDirectory ? Space.number(of: file) : 0, file: file)
        if isDirectory, !self.hasLease {
            guard let made = try self.space.find(key) else { throw PosixError(ENOENT) }
            entry = made
        }
        let made = DirectoryHandle.Listed(entry: entry, shownName: shownName, asked: self.tree.tick())
        let out = self.adopt(made, in: parent)
        return (try self.node(out.nodeid), out)
    }

    private func createFile(
        _ key: [UInt8], in parent: Node, _ tag: EntityTag, _ metadata: [UInt8], _ contents: [UInt8], opens: Bool
    )
        throws(PosixError) -> FileDescription
    {
        guard self.hasLease else { return try self.space.create(key, tag, metadata, contents) }
        func command(_ serial: UInt64) -> InodeCommand {
            .create(
                key: key, tag, metadata: metadata, contents: contents, serial: serial,
                directory: self.number(ofParent: parent))
        }
        guard opens else { return try Space.file(in: self.keeper.send(command(0))) }
        return try self.keeper.withLease { lease throws(PosixError) in try self.keeper.hold(nil, under: lease, command)
        }
    }

    func readlink(_ node: Node, _ id: UInt64) throws(PosixError) -> [UInt8] {
        try node.lock.withLock { () throws(PosixError) in
            try self.confirmPath(to: node, id)
            guard let file = node.file else { throw PosixError(EINVAL) }
            // S3 can give an object of any size the mode of a link.
            guard file.size < PATH_MAX else { throw PosixError(ENAMETOOLONG) }
            if self.feed.isFollowing, let known = node.prefetched, known.version == file.number { return known.bytes }
            let target = try self.fetch(
                FileImage.Piece(source: .object, offset: 0, length: file.size, start: 0), file, of: node)
            node.prefetched = (file.number, target)
            return target
        }
    }

    // MARK: Taking away

    /// The node that has the name; the kernel has nearly always just looked it up.
    private func child(_ shownName: [UInt8], of parent: Node) throws(PosixError) -> (node: Node, lent: UInt64?) {
        if let known = self.tree.child(parent, shownName) { return (known, nil) }
        let found = try self.lookup(shownName, in: parent)
        return (try self.node(found.nodeid), found.nodeid)
    }

    func unlink(_ shownName: [UInt8], in parent: Node) throws(PosixError) {
        let (node, lent) = try self.child(shownName, of: parent)
        defer { if let lent { self.forget(lent, lookups: 1) } }
        try node.lock.withLock { () throws(PosixError) in
            if self.hasLease { return try self.removeLink(shownName, in: parent, to: node) }
            try self.keepContents(of: node)
            let key = self.tree.key(of: node)
            try self.withCurrentNumber(of: node) { number throws(PosixError) in
                try self.space.unlink(key, number: number)
            }
            self.lostName(node)
        }
    }

    /// Others may have written to the file since it was last seen: then it is asked for again, whatever it holds now.
    private func withCurrentNumber<Result>(
        of node: Node, _ body: (UInt64) throws(PosixError) -> Result
    ) throws(PosixError) -> Result {
        for _ in 0..<10 {
            do throws(PosixError) { return try body(node.isDirectory ? node.number : node.file?.number ?? 0) } catch {
                guard error.code == ESTALE, let entry = try self.space.find(self.tree.key(of: node)) else {
                    throw error
                }
                guard !node.isDirectory else { throw PosixError(ESTALE) }
                node.file = entry.file
            }
        }
        throw PosixError(EBUSY)
    }

    private func lostName(_ node: Node) {
        node.isUnlinked = true
        self.tree.remove(node)
    }

    /// Before a file loses its name: who has it open goes on with what it holds.
    private func keepContents(of node: Node) throws(PosixError) {
        guard node.openCount > 0, let file = node.file, node.image?.hasObject == true else { return }
        let part = try self.nextPart(of: node, length: Int(file.size))
        try self.space.store(
            .file(key: self.tree.key(of: node), number: file.number, offset: 0, length: file.size), as: part)
        node.image?.objectBecame(part)
    }

    // MARK: Moving

    func rename(
        _ shownName: [UInt8], in parent: Node, to newShownName: [UInt8], in newParent: Node, mayReplace: Bool
    ) throws(PosixError) {
        let (node, lent) = try self.child(shownName, of: parent)
        defer { if let lent { self.forget(lent, lookups: 1) } }
        var old = self.tree.child(newParent, newShownName)
        // With inodes, the new name may be one that the file had before another mount renamed it.
        if old === node {
            guard self.hasLease else { return }
            old = nil
        }
        guard !self.tree.isWithin(newParent, node) else { throw PosixError(EINVAL) }
        guard newParent.isDirectory else { throw PosixError(ENOTDIR) }
        if let old, old.isDirectory != node.isDirectory { throw PosixError(old.isDirectory ? EISDIR : ENOTDIR) }
        // Always in one order: two threads may exchange names.
        let locked = [node, old].compactMap { $0 }.sorted { $0.id < $1.id }
        for each in locked { each.lock.lock() }
        defer { for each in locked { each.lock.unlock() } }
        if self.hasLease {
            return try self.moveLink(
                (shownName, parent), to: (newShownName, newParent), of: node, replacing: old, mayReplace: mayReplace)
        }
        if let old { try self.keepContents(of: old) }
        let newName = old?.name ?? ShownName.stored(newShownName).name + (node.isDirectory ? [Self.slash] : [])
        let newKey = self.tree.key(of: newParent) + newName
        try self.check(newShownName, newKey)
        let key = self.tree.key(of: node)
        let file = try self.withCurrentNumber(of: node) { number throws(PosixError) in
            try self.space.rename(
                key, FilesReply.Entry(name: node.name, directory: node.isDirectory ? number : 0, file: node.file),
                to: newKey)
        }
        if let old { self.lostName(old) }
        self.tree.move(node, to: newParent, newShownName, newName)
        if let file { self.changed(node, to: file) }
    }
}
