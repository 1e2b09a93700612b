import CFuse
import Files
import Glibc

/// Extended attributes are read from what the last lookup or open brought: the kernel asks for one before every write.
extension MountedSpace {
    private static let (onlyCreates, onlyReplaces): (UInt32, UInt32) = (1, 2)

    /// - Parameters:
    ///   - name: nil for the list of names.
    ///   - room: 0 asks for the size.
    func getxattr(_ name: [UInt8]?, of node: Node, room: Int) throws(PosixError) -> FuseReply {
        guard self.hasInodes else { throw PosixError(ENOSYS) }
        let metadata = node.lock.withLock { node.file?.metadata ?? [] }
        let bytes: [UInt8]
        if let name {
            try ExtendedAttributes.check(name)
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
