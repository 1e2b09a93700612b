/// The owner and mode of a mount's root. It has no object, so they lie among the bucket's settings, where backups have them.
extension FilesMachine {
    private static let rootSetting = Key.setting(Array("mount-root".utf8))
    /// Ample for an owner, a group and a mode.
    private static let maxRootBytes = 1024

    var rootAttributes: [UInt8] { self.map[Self.rootSetting] ?? [] }

    func describeRoot(_ lines: [MetadataLine]) throws(FilesReply.Refusal) -> FilesReply {
        let root = InodeAddress(NameTree.root, key: [])
        var patch = FilePatch(root)
        patch.lines = lines
        let metadata = patch.metadata(after: self.rootAttributes)
        guard metadata.count <= Self.maxRootBytes else { throw .limitReached }
        self.map[Self.rootSetting] = DirectoryAttributes(in: metadata).encoded
        self.feed.record(FeedChange(directory: NameTree.root))
        return .written(try self.status(ofDirectory: root, in: self.names))
    }
}
