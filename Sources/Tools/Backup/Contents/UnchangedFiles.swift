import BackupFormat
import Files

/// The large files of a bucket's previous backup, which need not be read again. A file's contents never change, because a write
/// makes a file with another number. So an entry that is the same in every field has the same bytes.
struct UnchangedFiles {
    private let earlier: EarlierStream
    /// Where each one's contents are in the earlier stream.
    private var ranges: [RestoredEntry: Range<Int>] = [:]

    /// Nil if there is no previous backup. Of a damaged one it has the files that can be found.
    init?(for writer: SpaceWriter) {
        guard let earlier = writer.earlierStream(), let reader = try? earlier.reader(progress: writer.keepAlive),
            var stream = try? BucketStream(reader, under: [], skipsContents: true)
        else { return nil }
        var ranges: [RestoredEntry: Range<Int>] = [:]
        _ = try? stream.forEach { entry in
            guard let size = entry.file.flatMap({ Int(exactly: $0.size) }), size > BucketLoader.smallBytes,
                size <= Int.max - reader.position
            else { return }
            ranges[entry] = reader.position..<reader.position + size
        }
        self.earlier = earlier
        self.ranges = ranges
    }

    /// Returns false, and writes nothing, if the file has to be read.
    func writeContents(of entry: RestoredEntry, to writer: SpaceWriter) throws -> Bool {
        guard let range = self.ranges[entry] else { return false }
        return try writer.reuse(range, of: self.earlier)
    }
}
