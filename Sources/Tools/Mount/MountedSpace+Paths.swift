import CFuse
import Files
import Glibc
import Locking
import Replication

/// Keeps calls by path from reaching a file that has lost that path (see `KernelInodes`). An `id` is that of one of the
/// kernel's inodes.
extension MountedSpace {
    typealias Name = KernelInodes.Name

    /// Chooses the inode for a reply that names a file; with the node's lock. Never one that has lost a name:
    ///
    /// 1. Another mount renames `new/job` to `taken/job`.
    /// 2. A program here tries the same. The kernel knows the first name, and looks up the second.
    /// 3. It finds one inode under both, and reports success without a request.
    ///
    /// But two inodes share no memory. So a file that may be mapped keeps its inode under a name that it never lost, if
    /// `RepeatedCalls` can recognize the caller.
    func give(_ node: Node, as name: Name, asked: UInt64) -> (id: UInt64, isKept: Bool) {
        let isFollowing = self.feed.isFollowing
        let knowsCaller = isFollowing && Caller.thread != 0
        let staysWhole = knowsCaller && self.kernel.with { $0.mayBeMapped(node, as: name) }
        if isFollowing, !staysWhole, let id = self.kernel.with({ $0.current(of: node) }) {
            do throws(PosixError) { try self.confirmNames(of: node, id, beside: name) } catch {
                self.kernel.with { $0.retire(id) }
            }
        }
        let (mayKeep, now) = (self.options.cachesNames && self.validity(of: node) > 0, self.clock.uptime())
        if !isFollowing, self.hasLease, node.openCount == 0, self.kernel.with({ $0.isContested(name, at: now) }) {
            // Without reports, only a hold keeps the file for the repeated call. It outlasts the close by a tick.
            try? self.hold(node, byName: false)
            self.keeper.closed(node.number)
        }
        // No answer of the feed may come in between.
        return self.feed.inspect { cache in
            let isWatched = cache.leads(name, to: node)
            return self.kernel.with { inodes in
                let given = inodes.give(
                    node, as: isWatched || node.lostName < asked ? name : nil,
                    mayKeep: mayKeep && (isWatched || !isFollowing),
                    staysWhole: staysWhole || knowsCaller && inodes.mayBeMapped(node), at: now,
                    newID: self.tree.newID)
                if isWatched { inodes.watch(name, of: given.id) }
                return given
            }
        }
    }

    /// They must all lead to the file at one moment. One that is renamed there and back has each of them in turn.
    private func confirmNames(of node: Node, _ id: UInt64, beside name: Name) throws(PosixError) {
        func others() -> [Name] { (self.kernel[id]?.names ?? []).filter { !$0.isSame(as: name) } }
        guard case let known = others(), !known.isEmpty else { return }
        try self.confirm(known.filter { self.isOtherPath($0.parent, to: name.parent) } + self.inDoubt(known), of: node)
        if !self.feed.inspect({ $0.leads(name, to: node) }) { try self.confirm([name], of: node) }
        try self.confirm(others().filter(\.wasLost), of: node)
    }

    /// Whether the kernel may know the directory by two paths, because it was renamed elsewhere.
    private func isOtherPath(_ other: Node, to directory: Node) -> Bool {
        other !== directory && other.number == directory.number && self.clock.uptime() < self.tree.pathExpiry(of: other)
    }

    /// - Returns: whether the feed will tell when this name no longer leads to the node.
    @discardableResult
    func watch(_ name: Name, of node: Node) -> Bool {
        self.feed.inspect { cache in
            guard cache.leads(name, to: node) else { return false }
            self.kernel.with { inodes in for id in inodes.ids(of: node) { inodes.watch(name, of: id) } }
            return true
        }
    }

    // MARK: Checking

    /// Those by which the caller may have come without a lookup.
    func keptNames(of id: UInt64) throws(PosixError) -> [Name] {
        guard let inode = self.kernel[id], !self.repeatedCalls.isRepeated(on: id) else { return [] }
        if inode.wasMisnamed { throw PosixError(ESTALE) }
        return inode.keptNames
    }

    /// Fails with `ESTALE` if the caller's path may not lead to the file now; with the node's lock.
    func confirmPath(to node: Node, _ id: UInt64) throws(PosixError) {
        guard self.feed.isFollowing else { return }
        // One name shows that its directory is in its place, and the answer brings the changes of all others.
        var directories: Set<UInt64> = []
        let asked = try self.keptNames(of: id).filter { directories.insert($0.parent.id).inserted }
        try self.confirm(asked, of: node)
        if asked.isEmpty, self.clock.uptime() < self.kernel[id]?.unlinkingUntil ?? 0 { try self.feed.ask([]) }
        let rest = try self.keptNames(of: id).filter { !asked.contains(where: $0.isSame) }
        try self.confirm(self.inDoubt(rest), of: node)
    }

    /// For calls that look the same by path and by descriptor. The kernel does not repeat the latter.
    func confirmPathUnlessOpen(to node: Node, _ id: UInt64) throws(PosixError) {
        try node.lock.withLock { () throws(PosixError) in
            if self.kernel[id]?.openCount == 0 { try self.confirmPath(to: node, id) }
        }
    }

    /// The same, as far as the feed has told; with the node's lock.
    func recallPath(to node: Node, _ id: UInt64) throws(PosixError) {
        guard self.feed.isFollowing, self.kernel[id]?.openCount == 0 else { return }
        try self.confirm(self.inDoubt(self.keptNames(of: id)), of: node)
    }

    private func inDoubt(_ names: [Name]) -> [Name] { self.feed.isTimely ? names.filter(\.isInDoubt) : names }

    private func confirm(_ names: [Name], of node: Node) throws(PosixError) {
        for name in names {
            let stored = ShownName.stored(name.shownName).name
            let address = InodeAddress(node.number, key: self.tree.key(of: name.parent) + stored)
            let wants: [FeedWant] = [.status(address, byName: true), .name(directory: name.parent.number, stored)]
            self.learn(try Space.file(in: Space.checked(self.feed.ask(wants)[0])), node)
            self.tree.add(node, to: name.parent, name.shownName, stored)
            self.watch(name, of: node)
        }
    }

    // MARK: Repeating

    func hasSeveralPaths(_ request: FuseRequest) -> Bool {
        let id = if case .link(let file, _) = request.operation { file } else { request.node }
        return (self.kernel[id]?.names.count ?? 0) > 1
    }

    func lookupNotingRepeat(_ name: [UInt8], in parent: Node) throws(PosixError) -> fuse_entry_out {
        do throws(PosixError) {
            let entry = try self.lookup(name, in: parent)
            if let inode = self.kernel[entry.nodeid] {
                // Any other file gets an inode that needs no check.
                if inode.pageWriters > 0 {
                    self.repeatedCalls.noteLookup(finding: entry.nodeid)
                } else {
                    self.repeatedCalls.end()
                }
            }
            return entry
        } catch {
            self.repeatedCalls.noteLookup(finding: nil)
            throw error
        }
    }

    /// Prepares for the second attempt at a call that has failed with `ESTALE`.
    func expectRepeat(of request: FuseRequest) {
        var id = request.node
        switch request.operation {
        case .link(let file, _):
            id = file
            self.repeatedCalls.expect(on: id)
        case .getattr: self.repeatedCalls.expect(on: id, endsAtLookup: true)
        case .open, .setattr, .setxattr, .readlink: self.repeatedCalls.expect(on: id)
        // The kernel asks for these within other calls too, and then ignores the error.
        case .getxattr: break
        default: return
        }
        guard self.hasInodes, let inode = self.kernel[id] else { return }
        // The cluster then keeps what the lookup finds, even if that is replaced at once.
        if self.hasLease { _ = try? self.keeper.withLease { $0 } }
        let now = self.clock.uptime()
        self.kernel.with { inodes in for name in inode.names { inodes.contest(name, at: now) } }
        self.kernel.expire(inode.keptNames.map(\.notice))
    }
}

extension NameCache {
    fileprivate func leads(_ name: KernelInodes.Name, to node: Node) -> Bool {
        self.file(named: name.shownName, in: name.parent.number)?.status?.inode == node.number
    }
}
