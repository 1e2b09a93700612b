/// Goes through the pages of a database's state machine, which no node drives.
final class ReplayedPages: DatabasePages {
    private let count: UInt32
    private let page: (UInt32) throws -> [UInt8]
    private let progress: (Int) throws -> Void
    private var last: UInt32 = 0

    /// - Parameter page: by its number, from 1.
    init(count: UInt32, page: @escaping (UInt32) throws -> [UInt8], progress: @escaping (Int) throws -> Void) {
        self.count = count
        self.page = page
        self.progress = progress
    }

    func next() throws -> [UInt8]? {
        guard self.last < self.count else { return nil }
        self.last += 1
        let bytes = try self.page(self.last)
        try self.progress(bytes.count)
        return bytes
    }

    func rewind() { self.last = 0 }
}
