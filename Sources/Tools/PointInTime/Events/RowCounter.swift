/// Counts the rows in trees of pages. After a change it reads only the changed pages, and those above them.
struct RowCounter {
    typealias Node = (rows: Int, children: [UInt32])

    /// As in SQLite.
    private static let maxDepth = 20

    private var known: [UInt32: (rows: UInt32, parent: UInt32)] = [:]

    /// For each page that changes.
    mutating func forget(_ page: UInt32) {
        var next = page
        while let forgotten = self.known.removeValue(forKey: next) { next = forgotten.parent }
    }

    mutating func rows(under page: UInt32, parent: UInt32 = 0, depth: Int = 0, reading read: (UInt32) -> Node) -> Int {
        var rows = Int(self.known[page]?.rows ?? 0)
        if self.known[page] == nil, depth < Self.maxDepth {
            let node = read(page)
            rows = node.rows
            for child in node.children {
                rows += self.rows(under: child, parent: page, depth: depth + 1, reading: read)
            }
        }
        self.known[page] = (UInt32(clamping: rows), parent)
        return rows
    }
}
