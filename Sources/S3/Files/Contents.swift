/// Contents of files as the log brought them, by the number of their chunk. Chunks never change; numbers only rise.
///
/// A copy costs O(1), and each change after it what it touches. Everything else is O(log chunks).
struct Contents {
    /// 64 chunks with neighbouring numbers. None is empty.
    private struct Page {
        let number: UInt64
        var chunks: [[UInt8]?] = Array(repeating: nil, count: 64)
        var count = 0
    }

    private var pages: [Page] = []
    /// Of all chunks together, with what each takes beside its bytes.
    private(set) var byteCount = 0

    static let overhead = 48

    private func page(_ number: UInt64) -> Int {
        var low = 0
        var high = self.pages.count
        while low < high {
            let middle = (low + high) / 2
            if self.pages[middle].number >= number { high = middle } else { low = middle + 1 }
        }
        return low
    }

    subscript(chunk: UInt64) -> [UInt8]? {
        let page = self.page(chunk / 64)
        guard page < self.pages.count, self.pages[page].number == chunk / 64 else { return nil }
        return self.pages[page].chunks[Int(chunk % 64)]
    }

    mutating func add(_ bytes: [UInt8], as chunk: UInt64) {
        let page = self.page(chunk / 64)
        if page == self.pages.count || self.pages[page].number != chunk / 64 {
            self.pages.insert(Page(number: chunk / 64), at: page)
        }
        self.pages[page].chunks[Int(chunk % 64)] = bytes
        self.pages[page].count += 1
        self.byteCount += bytes.count + Self.overhead
    }

    mutating func remove(_ chunk: UInt64) {
        let page = self.page(chunk / 64)
        guard page < self.pages.count, self.pages[page].number == chunk / 64,
            let bytes = self.pages[page].chunks[Int(chunk % 64)]
        else { return }
        self.pages[page].chunks[Int(chunk % 64)] = nil
        self.pages[page].count -= 1
        self.byteCount -= bytes.count + Self.overhead
        if self.pages[page].count == 0 { self.pages.remove(at: page) }
    }

    /// The chunk with the lowest number from `chunk` on.
    func first(from chunk: UInt64) -> (chunk: UInt64, bytes: [UInt8])? {
        var start = Int(chunk % 64)
        var page = self.page(chunk / 64)
        if page < self.pages.count, self.pages[page].number != chunk / 64 { start = 0 }
        while page < self.pages.count {
            for at in start..<64 {
                if let bytes = self.pages[page].chunks[at] { return (self.pages[page].number * 64 + UInt64(at), bytes) }
            }
            page += 1
            start = 0
        }
        return nil
    }
}
