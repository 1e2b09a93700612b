import Pages

/// Empties b-trees that have unreadable pages, by SQLite's file format (https://www.sqlite.org/fileformat2.html, sections 1.5 to
/// 1.7). SQLite cannot: it reads every page of a tree to free it.
///
/// Each root becomes an empty leaf, and the pages that can be reached from it go to the free list. Unreadable ones are overwritten.
/// Pages that only an unreadable one leads to stay allocated until a VACUUM.
struct DamagedTrees {
    private let pages: PageTable
    private var seen: Set<UInt32>
    private var freed: [UInt32] = []
    private var written: [UInt32: Page] = [:]
    private var hasUnreadable = false

    private enum Kind: UInt8 {
        case indexInterior = 2
        case tableInterior = 5
        case indexLeaf = 10
        case tableLeaf = 13

        var isInterior: Bool { self == .indexInterior || self == .tableInterior }
    }

    /// A trunk of the free list names so many further pages.
    private static let trunkLeaves = Page.size / 4 - 8

    /// - Returns: the pages to write; nil if every page of the trees can be read.
    static func emptying(_ roots: [UInt32], in pages: PageTable) -> [UInt32: Page]? {
        var trees = DamagedTrees(pages: pages, seen: Set(roots + [1]))
        for root in roots { trees.empty(root) }
        guard trees.hasUnreadable, let first = pages.first else { return nil }
        trees.addToFreeList(first)
        return trees.written
    }

    private mutating func empty(_ root: UInt32) {
        let leaf = Page()
        let kind = self.read(root).flatMap { Kind(rawValue: $0.buffer[0]) }
        leaf.put(
            kind == .indexInterior || kind == .indexLeaf ? Kind.indexLeaf.rawValue : Kind.tableLeaf.rawValue, at: 0)
        leaf.put(UInt16(Page.size), at: 5)
        var waiting = [root]
        while let number = waiting.popLast() {
            guard let page = self.read(number) else { continue }
            for child in self.children(of: page) where self.free(child) { waiting.append(child) }
        }
        self.written[root] = leaf
    }

    private mutating func read(_ number: UInt32) -> Page? {
        if let page = try? self.pages.page(number) { return page }
        (self.written[number], self.hasUnreadable) = (Page(), true)
        return nil
    }

    private mutating func free(_ number: UInt32) -> Bool {
        guard number > 0, number <= self.pages.count, self.seen.insert(number).inserted else { return false }
        self.freed.append(number)
        return true
    }

    /// Also frees the overflow pages of its cells.
    private mutating func children(of page: Page) -> [UInt32] {
        guard let kind = Kind(rawValue: page.buffer[0]) else { return [] }
        var children = kind.isInterior ? [page.number(at: 8, bytes: 4)] : []
        for cell in 0..<page.number(at: 3, bytes: 2) {
            var at = page.number(at: (kind.isInterior ? 12 : 8) + 2 * cell, bytes: 2)
            if kind.isInterior {
                children.append(page.number(at: at, bytes: 4))
                at += 4
            }
            guard kind != .tableInterior else { continue }
            let payload = page.varint(at: &at)
            if kind == .tableLeaf { _ = page.varint(at: &at) }
            guard let local = Self.localBytes(of: payload, in: kind) else { continue }
            var next = UInt32(page.number(at: at + local, bytes: 4))
            while self.free(next), let overflow = self.read(next) { next = UInt32(overflow.number(at: 0, bytes: 4)) }
        }
        return children.map { UInt32($0) }
    }

    /// How much of a payload lies in its cell; nil if all of it does.
    private static func localBytes(of payload: Int, in kind: Kind) -> Int? {
        let most = kind == .tableLeaf ? Page.size - 35 : (Page.size - 12) * 64 / 255 - 23
        guard payload > most else { return nil }
        let least = (Page.size - 12) * 32 / 255 - 23
        let local = least + (payload - least) % (Page.size - 4)
        return local <= most ? local : least
    }

    private mutating func addToFreeList(_ old: Page) {
        var head = UInt32(old.number(at: 32, bytes: 4))
        for start in stride(from: 0, to: self.freed.count, by: Self.trunkLeaves + 1) {
            let leaves = self.freed[(start + 1)...].prefix(Self.trunkLeaves)
            let trunk = Page()
            for (at, word) in ([head, UInt32(leaves.count)] + leaves).enumerated() { trunk.put(word, at: 4 * at) }
            head = self.freed[start]
            self.written[head] = trunk
        }
        let first = Page(bytes: old.bytes)
        first.put(head, at: 32)
        first.put(UInt32(truncatingIfNeeded: old.number(at: 36, bytes: 4) + self.freed.count), at: 36)
        // Other connections drop their caches when the change counter moves.
        for offset in [24, 92] { first.put(UInt32(old.number(at: 24, bytes: 4)) &+ 1, at: offset) }
        self.written[1] = first
    }
}

extension Page {
    /// Big-endian. Bytes beyond the page count as zeros.
    fileprivate func number(at offset: Int, bytes: Int) -> Int {
        (offset..<offset + bytes).reduce(0) { $0 << 8 | ($1 < Page.size ? Int(self.buffer[$1]) : 0) }
    }

    fileprivate func varint(at offset: inout Int) -> Int {
        var value = 0
        for place in 0..<9 {
            let byte = self.number(at: offset, bytes: 1)
            offset += 1
            value = value &<< 7 | byte & 0x7f
            if byte < 0x80 || place == 8 { break }
        }
        return value
    }

    fileprivate func put(_ value: some FixedWidthInteger, at offset: Int) {
        withUnsafeBytes(of: value.bigEndian) {
            (self.bytes + offset).copyMemory(from: $0.baseAddress!, byteCount: $0.count)
        }
    }
}
