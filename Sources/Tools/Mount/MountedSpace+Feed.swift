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
        self.kernel.repeatNotices()
        let now = self.clock.uptime()
        self.kernel.with { $0.endDepartures(at: now) }
    }

    /// The directories that a call by path works in. Empty for calls by descriptor, which the kernel does not repeat.
    func directories(of request: FuseRequest) -> [Node] {
        guard let node = try? self.node(request.node) else { return [] }
        func parents(_ id: UInt64) -> [Node] { self.kernel[id]?.keptNames.map(\.parent) ?? [] }
        switch request.operation {
        case .lookup, .symlink, .mknod, .mkdir, .unlink, .rmdir, .create, .opendir: return [node]
        case .rename(_, let other, _, _): return [node, self.tree.node(other)].compactMap { $0 }
        case .link(let file, _): return [node] + parents(file)
        case .open, .setattr, .setxattr, .readlink:
            return node.isDirectory ? [node] : parents(request.node)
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
        let status = FeedWant.status(self.address(of: node), byName: false)
        var wants = [.name(directory: directory, place.name), status]
        if self.feed.inspect({ $0.lacksMuch(of: directory) }) {
            wants.append(.listing(directory: directory, after: []))
        }
        let findings = try self.feed.ask(wants)
        let named = try Space.entries(in: findings[0]).entries.first { $0.file?.status?.inode == node.number }
        if let file = named?.file { return self.learn(file, node) }
        self.learn(try Space.file(in: Space.checked(findings[1])), node)
    }

    // MARK: Opening

    /// Holds the file for an open, unless the caller's path may lead elsewhere by now; with the node's lock.
    func holdByPath(_ node: Node, _ id: UInt64, reads: Bool) throws(PosixError) {
        let kept = try self.keptNames(of: id)
        guard self.feed.isFollowing else { return try self.hold(node, byName: !kept.isEmpty) }
        if kept.count == 1, let place = self.tree.place(of: node),
            kept[0].isSame(as: Name(place.shownName, in: place.parent))
        {
            try self.hold(node, byName: true, reads: reads)
            // A lookup can have given the node another name to ask by.
            if try self.keptNames(of: id).contains(where: \.isInDoubt) { try self.confirmPath(to: node, id) }
        } else {
            try self.confirmPath(to: node, id)
            try self.holdWhereverItIs(node, reads: reads)
        }
        guard reads else { return }
        self.prepareSize(of: node, id)
        let now = self.clock.uptime()
        let lingers = self.kernel[id]?.lingersWithWrongSize(at: now) == true && !self.repeatedCalls.isRepeated(on: id)
        if lingers || self.kernel.with({ $0.refuseForSize(id, mayHaveName: !kept.isEmpty, at: now) }) {
            self.notify(.attributes(node: id))
            throw PosixError(ESTALE)
        }
        if self.kernel[id]?.size.end == nil { self.prepareSize(of: node, id) }
    }

    private func holdWhereverItIs(_ node: Node, reads: Bool) throws(PosixError) {
        do throws(PosixError) { try self.hold(node, byName: node.openCount == 0, reads: reads) } catch {
            guard error.code == ESTALE else { throw error }
            guard self.hasLease else { return try self.hold(node, byName: false, reads: reads) }
            // It has lost its name since the lookup. A report that lets it go may be on its way, so this takes an entry.
            let file = try self.keeper.withLease { lease throws(PosixError) in
                try self.keeper.hold(node.number, under: lease) {
                    .open(self.address(of: node), serial: $0, byName: false)
                }
            }
            self.learn(file, node)
        }
    }

    /// One question, and no entry. With the node's lock.
    ///
    /// - Parameter reads: small contents come with the answer, unless the kernel has them.
    func confirmOpen(_ node: Node, byName: Bool, reads: Bool, under lease: UInt64?) throws(PosixError) {
        let known = reads && self.tree.openCount < Self.maxPrefetched ? node.cachedVersion : nil
        let status = FeedWant.status(self.address(of: node), byName: byName, contentsUnless: known)
        let findings =
            if let lease { try self.ask(status, opening: node, under: lease) } else { try self.feed.ask([status]) }
        let file = try Space.file(in: Space.checked(findings[0]))
        self.learn(file, node)
        if case .object(_, _, _, let pieces) = findings[0], case .bytes(let bytes)? = pieces.first,
            UInt64(bytes.count) == file.size
        {
            node.prefetched = (file.number, bytes)
        }
    }

    private func ask(_ status: FeedWant, opening node: Node, under lease: UInt64) throws(PosixError) -> [FilesReply] {
        var findings: [FilesReply] = []
        _ = try self.keeper.carryOut(under: lease) { () throws(PosixError) in
            try self.keeper.open(self.tree.address(of: node), under: lease)
            findings = try self.feed.ask([status, .lease(lease)])
            return findings[1]
        }
        return findings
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
