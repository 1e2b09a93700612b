package import Pages

/// A database as the file that SQLite would have of it.
extension DatabaseSession {
    /// What one transaction may change (`DatabaseState.maxPartBytes`), with room for what goes along.
    package static let maxReplacedPages = 500 << 20 / Page.size

    /// The bytes are no database in the form that is kept here: pages of 4 KiB, a rollback journal, UTF-8.
    package struct NotAFile: Error {
        package init() {}
    }

    package struct HasTables: Error {}

    /// All that was committed before this call, page by page.
    /// - Returns: how many they are.
    package func readPages(_ body: (Page) throws -> Void) throws -> Int {
        try self.beginReading()
        let pages = self.pages
        for number in 1..<pages.count + 1 {
            try body(self.database.page(number, of: pages, isCancelled: self.isCancelled))
        }
        return Int(pages.count)
    }

    /// Makes the database another one, in a transaction of its own.
    /// - Throws: `HasTables` where it is not empty.
    package func replaceAll(with pages: [Page]) throws {
        guard let first = pages.first, Self.isHeader(first, count: pages.count), self.isWell(pages) else {
            throw NotAFile()
        }
        try self.beginWriting()
        guard let tables = try self.statement("SELECT count(*) FROM sqlite_schema"), try tables.step() else { return }
        let count = tables[column: 0]
        tables.reset()
        guard count == .integer(0) else { throw HasTables() }
        // Connections tell by these counters that their cache and their statements are old.
        let old = self.pages.first
        Self.advance(first, past: old, at: [24, 92])
        Self.advance(first, past: old, at: [40])
        try self.commit(pages)
    }

    /// As SQLite finds it: what is not well would be refused to each client, for good. O(bytes).
    private func isWell(_ pages: [Page]) -> Bool {
        var table = PageTable()
        for (index, page) in pages.enumerated() { table.set(UInt32(index + 1), to: page) }
        let file = PageFile()
        file.show(table, isWritable: false)
        do {
            let connection = try SQLiteConnection(file)
            // Indexes may compute.
            try self.configure(connection)
            return try connection.isWell()
        } catch {
            return false
        }
    }

    private static func isHeader(_ page: Page, count: Int) -> Bool {
        func byte(_ at: Int) -> UInt8 { page.buffer[at] }
        return page.buffer.prefix(16).elementsEqual("SQLite format 3\0".utf8)
            && byte(16) == 0x10 && byte(17) == 0 && byte(18) == 1 && byte(19) == 1 && byte(20) == 0
            && self.number(in: page, at: 28) == count && self.number(in: page, at: 56) == 1
    }

    private static func number(in page: Page, at offset: Int) -> UInt32 {
        UInt32(bigEndian: page.bytes.load(fromByteOffset: offset, as: UInt32.self))
    }

    private static func advance(_ page: Page, past old: Page?, at places: [Int]) {
        let last = max(old.map { self.number(in: $0, at: places[0]) } ?? 0, self.number(in: page, at: places[0]))
        for place in places {
            page.bytes.storeBytes(of: (last &+ 1).bigEndian, toByteOffset: place, as: UInt32.self)
        }
    }
}
