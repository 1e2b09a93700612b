import Client
import Files

/// Reads the small files of one page of a directory, many with each request.
struct SmallFiles {
    /// A file that is slow to read is not waited for here, because it will be asked for alone.
    private static let patienceSeconds: UInt64 = 2

    private let snapshot: BucketClient
    /// Those that have not been asked for, in the page's order.
    private var unread: ArraySlice<(key: [UInt8], file: FileDescription)>
    /// By the file's number.
    private var fetched: [UInt64: [UInt8]] = [:]

    init(among entries: [FilesReply.Entry], in directory: [UInt8], of snapshot: BucketClient) {
        let files = entries.compactMap { entry in entry.file.map { (key: directory + entry.name, file: $0) } }
        self.snapshot = snapshot
        self.unread = files.filter { (1...UInt64(BucketLoader.smallBytes)).contains($0.file.size) }[...]
    }

    /// To be called in the page's order. Nil if the file has to be read by itself: one beside it may be damaged, or the node may
    /// be of release 0.9.0.
    mutating func contents(of file: FileDescription) -> [UInt8]? {
        if self.unread.first?.file.number == file.number { self.readNext() }
        return self.fetched.removeValue(forKey: file.number)
    }

    private mutating func readNext() {
        let batch = self.unread.prefix(MountRequest.maxReadFiles)
        self.unread.removeFirst(batch.count)
        let sources = batch.map { ContentSource.file(key: $0, number: $1.number, offset: 0, length: $1.size) }
        let request = MountRequest.read(.several(sources))
        let reply = try? Impatience.after(seconds: Self.patienceSeconds) { [snapshot] in try snapshot.call(request) }
        guard case .pieces(let pieces)? = reply, case .bytes(let bytes)? = pieces.first else { return }
        // The reply may end early.
        var rest = bytes[...]
        for (_, file) in batch {
            guard rest.count >= file.size else { return }
            self.fetched[file.number] = Array(rest.prefix(Int(file.size)))
            rest.removeFirst(Int(file.size))
        }
    }
}
