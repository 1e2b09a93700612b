package import Pages

/// Loads a SQLite file of any size into a database without tables, a few MiB at a time.
///
/// Every table is reached through page 1. So all other pages are committed first, behind a page 1 that lists no tables, and the
/// real one comes last. Clients see an empty database, and then all of the file.
package struct PageImport {
    /// An import commits 4 MiB at a time, so that a file may be larger than a transaction.
    private static let batchPages = 1024

    /// Offsets in page 1.
    private enum Field {
        static let changeCounter = 24
        static let pageCount = 28
        static let schemaCookie = 40
        static let encoding = 56
        static let validFor = 92
        /// The free list, auto-vacuum, and the application's version and ID.
        static let ofContents = [32, 36, 52, 60, 64, 68]
        static let schemaTree = 100
    }

    private let session: DatabaseSession
    private var first: Page?
    private var batch: [UInt32: Page] = [:]
    /// The page 1 that this import committed last.
    private var placeholder: Page?
    package private(set) var count: UInt32 = 0

    package init(into session: DatabaseSession) { self.session = session }

    package var isBatchFull: Bool { self.batch.count >= Self.batchPages }

    package mutating func append(_ page: Page) throws {
        self.count += 1
        if self.first == nil { self.first = page } else { self.batch[self.count] = page }
        guard let first, self.count > 1 || Self.isHeader(first), self.count <= first[Field.pageCount] else {
            throw DatabaseSession.NotAFile()
        }
        guard first[Field.pageCount] <= PageTable.maxCount else { throw DatabaseError.tooLarge }
    }

    /// May be repeated after an error that says that nothing took effect, and so may `finish`.
    package mutating func commitBatch() throws {
        guard let first else { return }
        let placeholder = Self.empty(like: first, count: self.count)
        try self.commit(behind: placeholder, isLast: false)
        self.placeholder = placeholder
        self.batch = [:]
    }

    package func finish() throws {
        guard let first, first[Field.pageCount] == self.count else { throw DatabaseSession.NotAFile() }
        try self.commit(behind: Page(bytes: first.bytes), isLast: true)
    }

    /// Frees the pages of an import that failed. If this fails too, the next import replaces them.
    package mutating func abandon() {
        guard let placeholder else { return }
        self.batch = [:]
        try? self.commit(behind: Self.empty(like: placeholder, count: 1), isLast: false)
    }

    private func commit(behind first: Page, isLast: Bool) throws {
        defer { self.session.abandon() }
        try self.session.beginWriting()
        let old = self.session.pages.first ?? .zeros
        // Every commit changes page 1, so this notices other writers, and batches that a failover has lost.
        guard try self.placeholder.map({ $0.buffer.elementsEqual(old.buffer) }) ?? self.hasNoTables() else {
            throw DatabaseSession.HasTables()
        }
        // Connections tell by these counters that their cache and their statements are old.
        for field in [Field.changeCounter, Field.schemaCookie] { first[field] = max(old[field], first[field]) &+ 1 }
        first[Field.validFor] = first[Field.changeCounter]
        var written = self.batch
        written[1] = first
        if isLast, !self.isSound(with: written) { throw DatabaseSession.NotAFile() }
        try self.session.commit(written)
    }

    private func hasNoTables() throws -> Bool {
        guard let tables = try self.session.statement("SELECT 1 FROM sqlite_schema") else { return false }
        defer { tables.reset() }
        return try !tables.step()
    }

    /// A corrupt database would be refused to every client, for good. Reads all pages.
    private func isSound(with written: [UInt32: Page]) -> Bool {
        var draft = Draft(on: self.session.pages)
        draft.add(written)
        let file = PageFile()
        file.show(draft.pages, isWritable: false)
        do {
            let connection = try SQLiteConnection(file)
            // Indexes may compute.
            try self.session.configure(connection)
            return try connection.isWell()
        } catch {
            return false
        }
    }

    /// Pages of 4 KiB without reserved bytes, a rollback journal, and UTF-8 or no encoding yet.
    private static func isHeader(_ page: Page) -> Bool {
        page.buffer.starts(with: Array("SQLite format 3\0".utf8) + [0x10, 0, 1, 1, 0]) && page[Field.encoding] <= 1
    }

    private static func empty(like first: Page, count: UInt32) -> Page {
        let page = Page()
        page.bytes.copyMemory(from: first.bytes, byteCount: Field.schemaTree)
        for field in Field.ofContents { page[field] = 0 }
        page[Field.pageCount] = count
        // A table's leaf without cells, whose contents begin at the end of the page.
        page[Field.schemaTree] = 0x0d00_0000
        page[Field.schemaTree + 4] = 0x0010_0000
        return page
    }
}

extension Page {
    fileprivate subscript(offset: Int) -> UInt32 {
        get { UInt32(bigEndian: self.bytes.load(fromByteOffset: offset, as: UInt32.self)) }
        set { self.bytes.storeBytes(of: newValue.bigEndian, toByteOffset: offset, as: UInt32.self) }
    }
}
