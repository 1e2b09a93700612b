import CFuse
import Files
import Glibc
import Replication

/// What a mount does otherwise when it follows the change feed (decision 0063).
extension MountedSpace {
    /// Open files whose first contents may wait in memory.
    private static let maxPrefetched = 1024

    /// Twice in the time for which the cache may answer.
    func catchUp() {
        _ = try? self.feed.ask([])
        self.kernelNames.repeatNotices()
    }

    /// The directories that a call by path works in. Empty for calls by descriptor, which the kernel does not repeat.
    func directories(of request: FuseRequest) -> [Node] {
        guard let node = self.tree.node(request.node) else { return [] }
        switch request.operation {
        case .lookup, .symlink, .mknod, .mkdir, .unlink, .rmdir, .create, .opendir: return [node]
        case .rename(_, let other, _, _): return [node, self.tree.node(other)].compactMap { $0 }
        case .link(let file, _): return [node, self.tree.node(file).flatMap(self.tree.parent)].compactMap { $0 }
        case .open, .setattr, .setxattr, .readlink:
            return node.isDirectory ? [node] : [self.tree.parent(of: node)].compactMap { $0 }
        default: return []
        }
    }

    /// Fails with `ESTALE` unless the directory's path still leads to it.
    func ask(_ wants: [FeedWant], in directory: Node) throws(PosixError) -> [FilesReply] {
        let address = InodeAddress(directory.number, key: self.tree.key(of: directory))
        let findings = try self.feed.ask(wants + [.status(address, byName: true)])
        _ = try Space.checked(findings[wants.count])
        return findings
    }

    /// Before a change of a file. One that is not open here was found by a name, which may be another file's by now.
    /// `ESTALE` then makes the kernel look it up again.
    func confirmName(of node: Node) throws(PosixError) {
        guard self.feed.isFollowing, !node.isDirectory else { return }
        try node.lock.withLock { () throws(PosixError) in
            if node.openCount == 0, self.tree.isNamed(node) { try self.refresh(node, byName: true) }
        }
    }

    /// Whether the feed will tell when this name no longer leads to the node.
    func isWatched(_ node: Node, as shownName: [UInt8], in parent: Node) -> Bool {
        !node.isDirectory
            && self.feed.inspect { $0.file(named: shownName, in: parent.number)?.status?.inode } == node.number
    }

    // MARK: Attributes

    /// Brings the node up to date, from memory if it can; with its lock.
    ///
    /// - Returns: until when the kernel may keep the attributes, if they come from memory.
    func recall(_ node: Node) throws(PosixError) -> Nanoseconds? {
        let place = node.isDirectory ? nil : self.tree.place(of: node)
        let remembered = self.feed.recall { cache in
            place.map { cache.file(named: $0.name, in: $0.parent.number) } ?? cache.status(ofDirectory: node.number)
        }
        if let (file, expiry) = remembered, file.status?.inode == node.number, self.validity(of: node) > 0 {
            self.learn(file, node)
            return expiry
        }
        if let place { try self.refresh(node, named: place) } else { try self.refresh(node) }
        return nil
    }

    private func refresh(_ node: Node, named place: Tree.Name) throws(PosixError) {
        let directory = place.parent.number
        let status = FeedWant.status(self.address(of: node), byName: node.openCount == 0)
        var wants = [.name(directory: directory, place.name), status]
        if self.feed.inspect({ $0.lacksMuch(of: directory) }) {
            wants.append(.listing(directory: directory, after: []))
        }
        let findings = try self.feed.ask(wants)
        let named = try Space.entries(in: findings[0]).entries.first { $0.file?.status?.inode == node.number }
        if let file = named?.file { return self.learn(file, node) }
        self.kernelNames.expire([FuseNotice.Name(parent: place.parent.id, name: place.shownName)])
        self.learn(try Space.file(in: Space.checked(findings[1])), node)
    }

    // MARK: Opening

    /// The kernel does not say by which of a file's names it opens it. So if one of them has gone to another file, it has
    /// to look its path up again. With the node's lock.
    func confirmAllNames(of node: Node) throws(PosixError) {
        let aliases = self.tree.aliases(of: node)
        guard self.feed.isFollowing, !aliases.isEmpty, let place = self.tree.place(of: node) else { return }
        _ = try self.feed.ask([])
        var lost: [Tree.Name] = []
        for name in aliases + [place] where !self.isWatched(node, as: name.shownName, in: name.parent) {
            let finding = try self.feed.ask([.name(directory: name.parent.number, name.name)])[0]
            let entries = (try? Space.entries(in: finding).entries) ?? []
            if !entries.contains(where: { $0.file?.status?.inode == node.number }) { lost.append(name) }
        }
        guard let first = lost.first else { return }
        for name in lost { self.tree.remove(name.shownName, in: name.parent) }
        self.kernelNames.expire(lost.map { FuseNotice.Name(parent: $0.parent.id, name: $0.shownName) })
        self.repeatedOpens.expect(first.shownName)
        throw PosixError(ESTALE)
    }

    /// One question, and no entry. With the node's lock.
    ///
    /// - Parameter reads: small contents come with the answer, unless the kernel has them.
    func confirmOpen(_ node: Node, byName: Bool, reads: Bool, under lease: UInt64?) throws(PosixError) {
        if let lease { try self.keeper.open(self.tree.address(of: node), under: lease) }
        let known = reads && self.tree.openCount < Self.maxPrefetched ? node.cachedVersion : nil
        let status = FeedWant.status(self.address(of: node), byName: byName, contentsUnless: known)
        let findings = try self.feed.ask([status] + (lease.map { [.lease($0)] } ?? []))
        if let lease { try self.keeper.checkIsAlive(lease, by: findings[1]) }
        let file = try Space.file(in: Space.checked(findings[0]))
        self.learn(file, node)
        if case .object(_, _, _, let pieces) = findings[0], case .bytes(let bytes)? = pieces.first,
            UInt64(bytes.count) == file.size
        {
            node.prefetched = (file.number, bytes)
        }
    }

    /// Programs open a directory also to sync it or to work in it, so a large one is listed only when it is read.
    func opendir(_ node: Node) throws(PosixError) -> fuse_open_out {
        if self.feed.isFollowing {
            let number = node.number
            let lists = self.feed.inspect { $0.isSmall(number) && $0.listing(of: number) == nil }
            _ = try self.ask(lists ? [.listing(directory: number, after: [])] : [], in: node)
        }
        return fuse_open_out(fh: self.handles.add(DirectoryHandle()), flags: 0)
    }
}
