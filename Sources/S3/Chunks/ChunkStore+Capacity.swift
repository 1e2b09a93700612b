import Platform

extension ChunkStore {
    /// Bytes of this node's disk: those that chunks may still take, and all.
    package var capacity: (free: Int, total: Int) {
        (self.disk.room ?? 0, Files.space(around: self.disk.directory)?.total ?? 0)
    }
}
