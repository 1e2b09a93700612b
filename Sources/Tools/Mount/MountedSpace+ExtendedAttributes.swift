import CFuse
import Files
import Glibc
import Locking

/// Extended attributes are as current as the other attributes.
extension MountedSpace {
    private static let (onlyCreates, onlyReplaces): (UInt32, UInt32) = (1, 2)

    /// - Parameters:
    ///   - name: nil for the list of names.
    ///   - room: 0 asks for the size.
    func getxattr(_ name: [UInt8]?, of node: Node, _ id: UInt64, room: Int) throws(PosixError) -> FuseReply {
        guard self.hasInodes else { throw PosixError(ENOSYS) }
        if let name { try ExtendedAttributes.check(name) }
        let metadata = try node.lock.withLock { () throws(PosixError) -> [UInt8] in
            // The kernel asks for this one before every write, which must not wait for the cluster.
            let mayPrecedeWrite = node.openCount > 0 && name == Array("security.capability".utf8)
            if self.feed.isFollowing, !mayPrecedeWrite {
                try self.update(node, id)
                try self.recallPath(to: node, id)
            }
            return node.file?.metadata ?? []
        }
        let bytes: [UInt8]
        if let name {
            guard let value = ExtendedAttributes.value(of: name, in: metadata) else { throw PosixError(ENODATA) }
            bytes = value
        } else {
            bytes = ExtendedAttributes.names(in: metadata).flatMap { $0 + [0] }
        }
        if room == 0 { return .value(fuse_getxattr_out(size: UInt32(bytes.count), padding: 0)) }
        guard bytes.count <= room else { throw PosixError(ERANGE) }
        return .bytes(bytes)
    }

    /// - Parameter value: nil removes it.
    func setxattr(_ name: [UInt8], to value: [UInt8]?, of node: Node, flags: UInt32) throws(PosixError) {
        guard self.hasLease, node !== self.tree.root else { throw PosixError(EOPNOTSUPP) }
        try ExtendedAttributes.check(name)
        try node.lock.withLock { () throws(PosixError) in
            if flags != 0 || value == nil {
                try self.refresh(node)
                let exists = ExtendedAttributes.value(of: name, in: node.file?.metadata ?? []) != nil
                if exists, flags & Self.onlyCreates != 0 { throw PosixError(EEXIST) }
                if !exists, value == nil || flags & Self.onlyReplaces != 0 { throw PosixError(ENODATA) }
            }
            var patch = FilePatch(self.address(of: node))
            patch.lines = [ExtendedAttributes.line(name, value)]
            patch.changed = self.now()
            self.learn(try Space.file(in: self.keeper.send(.patch(patch))), node)
        }
    }
}
