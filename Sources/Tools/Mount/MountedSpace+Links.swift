import CFuse
import Files
import Glibc
import Locking

/// Changes of names under a lease. A node may have several names, and the cluster keeps an open file that has none.
extension MountedSpace {
    private func key(_ shownName: [UInt8], in parent: Node, isDirectory: Bool) -> (name: [UInt8], whole: [UInt8]) {
        let name = ShownName.stored(shownName).name + (isDirectory ? [UInt8(ascii: "/")] : [])
        return (name, self.tree.key(of: parent) + name)
    }

    func link(_ node: Node, as shownName: [UInt8], in parent: Node) throws(PosixError) -> fuse_entry_out {
        guard parent.isDirectory else { throw PosixError(ENOTDIR) }
        guard self.hasLease, !node.isDirectory else { throw PosixError(EPERM) }
        let (name, key) = self.key(shownName, in: parent, isDirectory: false)
        try self.check(shownName, key)
        let asked = self.tree.tick()
        let file = try node.lock.withLock { () throws(PosixError) in
            try self.commit(node)
            let link = InodeCommand.link(self.address(of: node), to: key, directory: self.number(ofParent: parent))
            let file = try Space.file(in: self.keeper.send(link))
            self.learn(file, node)
            return file
        }
        let entry = FilesReply.Entry(name: name, directory: 0, file: file)
        return self.adopt(DirectoryHandle.Listed(entry: entry, shownName: shownName, asked: asked), in: parent)
    }

    /// With the node's lock.
    func removeLink(_ shownName: [UInt8], in parent: Node, to node: Node) throws(PosixError) {
        let key = self.key(shownName, in: parent, isDirectory: node.isDirectory).whole
        try self.keeper.send(.unlink(key: key, directory: self.number(ofParent: parent)))
        self.lostLink(shownName, in: parent, to: node)
        let now = self.clock.uptime()
        self.kernel.with { $0.move(Name(shownName, in: parent), to: nil, at: now) }
    }

    /// With the locks of both nodes.
    func moveLink(
        _ from: (shownName: [UInt8], parent: Node), to: (shownName: [UInt8], parent: Node), of node: Node,
        replacing old: Node?, mayReplace: Bool
    ) throws(PosixError) {
        let key = self.key(from.shownName, in: from.parent, isDirectory: node.isDirectory).whole
        let (newName, newKey) = self.key(to.shownName, in: to.parent, isDirectory: node.isDirectory)
        try self.check(to.shownName, newKey)
        // Whoever finds the new name finds the contents.
        try self.commit(node)
        try self.keeper.send(
            .rename(
                key: key, to: newKey, mayReplace: mayReplace, directory: self.number(ofParent: from.parent),
                newDirectory: self.number(ofParent: to.parent)))
        if let old { self.lostLink(to.shownName, in: to.parent, to: old) }
        self.tree.remove(from.shownName, in: from.parent)
        self.tree.add(node, to: to.parent, to.shownName, newName)
        node.changed = self.tree.tick()
        node.lostName = node.changed
        let (new, now) = (Name(to.shownName, in: to.parent), self.clock.uptime())
        self.kernel.with { inodes in
            inodes.move(new, to: nil, at: now)
            inodes.move(Name(from.shownName, in: from.parent), to: new, at: now)
        }
        // The kernel keeps the new name for as long as it would have kept the old one.
        if self.feed.isFollowing, !node.isDirectory, !self.watch(new, of: node) { self.kernel.expire([new.notice]) }
    }

    private func lostLink(_ shownName: [UInt8], in parent: Node, to node: Node) {
        self.tree.remove(shownName, in: parent)
        node.changed = self.tree.tick()
        node.lostName = node.changed
        let links = node.isDirectory ? 0 : max(1, node.file?.status?.links ?? 1) - 1
        node.file?.status?.links = links
    }
}
