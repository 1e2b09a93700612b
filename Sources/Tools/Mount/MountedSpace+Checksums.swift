import Digests
import Files
import Glibc
import Replication

/// Gives the files that were written here their true MD5, in the metadata where rclone looks for it. No commit can do that,
/// because it would have to read the whole file. The next commit removes the line again.
extension MountedSpace {
    private static let checksumName = "x-amz-meta-md5chksum"
    /// One changed page of a disk image must not cause a read of all of it.
    private static let maxChecksumBytes: UInt64 = 1 << 30
    /// After each request the job rests for so many times as long as that has taken.
    private static let restPerWork: UInt64 = 4

    /// A file that fails is left without a checksum.
    func addChecksums() {
        for node in self.checksums.takeDue(at: self.clock.uptime()) { try? self.addChecksum(to: node) }
    }

    private func addChecksum(to node: Node) throws(PosixError) {
        // Earlier versions cannot keep locks, and some of them would keep the line when the contents change.
        guard try self.keeper.beginKeepingLocks(), let file = try self.fileWithoutChecksum(node) else { return }
        let digest = StreamingDigest(.md5)
        for start in stride(from: 0, to: file.size, by: Self.partBytes) {
            let length = min(UInt64(Self.partBytes), file.size - start)
            let piece = FileImage.Piece(source: .object, offset: start, length: length, start: start)
            digest.update(try self.resting { () throws(PosixError) in try self.fetch(piece, file, of: node) })
        }
        var patch = FilePatch(self.address(of: node))
        // The state refuses the line if the contents have changed since the first read.
        patch.base = file.number
        patch.lines = [MetadataLine(Self.checksumName, Base64.encode(digest.finish()))]
        _ = try self.resting { () throws(PosixError) in try self.keeper.send(.patch(patch)) }
    }

    /// Nil also if a program is writing to it, which brings it into the queue again.
    private func fileWithoutChecksum(_ node: Node) throws(PosixError) -> FileDescription? {
        try self.withLocked(node) { () throws(PosixError) -> FileDescription? in
            guard !node.isDirty else { return nil }
            try self.refresh(node)
            // A deleted file is not worth reading, because nobody can ask for its checksum by name.
            guard let file = node.file, file.size <= Self.maxChecksumBytes, file.status?.links != 0 else { return nil }
            let lines = file.metadata.split(separator: UInt8(ascii: "\n"))
            return lines.contains { $0.starts(with: (Self.checksumName + ":").utf8) } ? nil : file
        }
    }

    private func resting<Value>(after work: () throws(PosixError) -> Value) throws(PosixError) -> Value {
        let began = self.clock.uptime()
        let value = try work()
        self.clock.sleep(Self.restPerWork * (self.clock.uptime() - began))
        return value
    }
}
