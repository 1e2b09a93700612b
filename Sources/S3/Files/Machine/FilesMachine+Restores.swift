/// Changes to a state that is rebuilt from an archive, and that no node has loaded yet.
extension FilesMachine {
    /// S3's `DeleteBucket` closes a bucket before it drops the space, so that is how the archive ends. Returns whether it was
    /// closed.
    package func reopen() -> Bool {
        guard self.map[Key.closed] != nil else { return false }
        self.map[Key.closed] = nil
        return true
    }

    /// Removes the current objects, except those whose keys begin with the prefix and the directories above them.
    ///
    /// - Returns: the chunks with the contents of those that stay. Snapshots, versions and uploads may name others.
    package func keepOnly(under prefix: [UInt8]) -> Set<ChunkName> {
        var unwanted: [[UInt8]] = []
        var chunks: Set<ChunkName> = []
        var walk = self.names.walk(from: [])
        while let (key, file) = self.names.next(&walk) {
            let isAbove = key.last == NameTree.slash && prefix.starts(with: key)
            guard isAbove || key.starts(with: prefix) else {
                unwanted.append(key)
                continue
            }
            for extent in self.extents(of: file, self.record(file)) {
                if let name = self.packed(extent.chunk)?.chunk.name ?? ChunkName(rawValue: extent.chunk) {
                    chunks.insert(name)
                }
            }
        }
        for key in unwanted { self.removeName(key) }
        return chunks
    }
}
