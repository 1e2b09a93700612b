package import Pages

/// A database as the file that SQLite would have of it.
extension DatabaseSession {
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
}
