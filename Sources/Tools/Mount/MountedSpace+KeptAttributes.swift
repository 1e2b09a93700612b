import CFuse
import Glibc
import Locking

/// Keeps two true values out of the kernel's inode while it would act wrongly on them:
///
/// - A link count below `KernelInodes.Inode.leastLinks`.
/// - A larger size, while it has the old last page. Those who are reading would find zeros at the end of that page.
///
/// The kernel does not keep the attributes in a reply that a notice has overtaken, but it still gives them to `stat`.
extension MountedSpace {
    func answerGetattr(of node: Node, _ id: UInt64) throws(PosixError) -> FuseReply {
        let out = try self.getattr(node, id)
        let reply = self.announcing(size: out.attr.size, of: id, in: .value(out))
        guard self.feed.isFollowing, let inode = self.kernel[id] else { return reply }
        guard inode.permissions == Permissions(out.attr) else {
            self.notePermissions(in: out.attr, of: id)
            return reply
        }
        if inode.isGrowingUnderReaders {
            node.lock.withLock { self.prepareSize(of: node, id) }
            return self.refreshingPages(of: node, id, then: reply)
        }
        let needsSize = inode.openCount > 0 && !inode.size.isRight
        if !needsSize, out.attr.nlink < inode.leastLinks(isNamed: out.attr.nlink > 0, at: self.clock.uptime()) {
            self.notify(.attributes(node: id))
        }
        return reply
    }

    /// For the replies to other requests.
    ///
    /// - Parameter isEntry: the reply gives the kernel a name of the file.
    /// - Returns: whether `stat` may use the attributes.
    func adjust(_ attr: inout fuse_attr, for id: UInt64, isEntry: Bool) -> Bool {
        guard self.feed.isFollowing, let inode = self.kernel[id] else { return true }
        let least = inode.leastLinks(isNamed: isEntry || attr.nlink > 0, at: self.clock.uptime())
        if isEntry, least == 1, inode.isGrowingUnderReaders {
            self.notify(.attributes(node: id))
        } else {
            self.notePermissions(in: attr, of: id)
        }
        guard attr.nlink < least else { return true }
        attr.nlink = least
        return false
    }

    private func notePermissions(in attr: fuse_attr, of id: UInt64) {
        let permissions = Permissions(attr)
        self.kernel.with { $0[id]?.permissions = permissions }
    }
}

/// What the kernel checks a call against. A change of it is never withheld.
struct Permissions: Equatable {
    private let mode: UInt32
    private let user: UInt32
    private let group: UInt32

    init(_ attr: fuse_attr) { (self.mode, self.user, self.group) = (attr.mode, attr.uid, attr.gid) }
}
