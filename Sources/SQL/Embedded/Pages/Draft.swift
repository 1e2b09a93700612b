/// What a writer has executed on top of committed pages, and what of it no entry has yet.
package struct Draft: Sendable {
    package private(set) var pages: PageTable
    /// As the last entry that was made leaves them, and which have changed since.
    private var sealed: PageTable
    private var changed: Set<UInt32> = []

    package init(on pages: PageTable = PageTable()) { (self.pages, self.sealed) = (pages.forDraft, pages) }

    /// Nothing was executed since the last entry was made.
    package var isEmpty: Bool { self.changed.isEmpty }

    /// Takes what one transaction wrote. O(pages written).
    package mutating func add(_ written: [UInt32: Page]) {
        let last = self.pages.count
        for (number, page) in written { self.pages.set(number, to: page) }
        self.changed.formUnion(written.keys)
        let count = self.pages.count
        if count < last { self.changed.formUnion(count + 1...last) }
        self.pages.dropBeyondEnd(last: last)
    }

    /// What the next entry changes: all that was added since the last one.
    package mutating func seal() -> Seal {
        defer { (self.sealed, self.changed) = (self.pages, []) }
        return Seal(before: self.sealed, after: self.pages, changed: self.changed)
    }

    /// The last entry that was made is committed, and has left these pages. What was added since goes on top of them, so that
    /// nothing is kept twice.
    package mutating func adopt(_ committed: PageTable) {
        let executed = self.pages
        self.pages = committed.forDraft
        self.sealed = committed
        for number in self.changed { self.pages.take(number, from: executed) }
    }

    /// All that transactions changed between two entries.
    package struct Seal: Sendable {
        fileprivate let before: PageTable
        fileprivate let after: PageTable
        fileprivate let changed: Set<UInt32>

        /// Hands the changes over in pieces of about `size` bytes, in the order of pages: the first page, which tells how
        /// many there are, comes first. Stops where `body` returns false. May wait for the disk.
        /// - Returns: the last piece; nil if it was stopped.
        package func encode(size: Int, _ body: ([UInt8]) -> Bool) -> [UInt8]? {
            var changes: [UInt8] = []
            let count = self.after.count
            for number in self.changed.sorted() where number <= count {
                if changes.count > size {
                    guard body(changes) else { return nil }
                    changes.removeAll(keepingCapacity: true)
                }
                PageChanges.append(
                    number, from: try? self.before.page(number), to: self.after.pageInMemory(number)!, to: &changes)
            }
            return changes
        }
    }
}
