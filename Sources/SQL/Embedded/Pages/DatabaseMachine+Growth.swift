import Formats

/// A database grows when it has more pages in use. So DELETE, DROP and taking the write lock pass when memory is full.
extension DatabaseMachine {
    package func growth(by command: UnsafeRawBufferPointer) -> Int {
        self.occupiedBytes(after: command) > self.occupiedBytes ? command.count : 0
    }

    package var occupiedBytes: Int { Self.occupiedBytes(self.state.pages.first) }

    package func occupiedBytes(after command: UnsafeRawBufferPointer) -> Int {
        Self.occupiedBytes(self.firstPage(after: command))
    }

    package func size(after command: UnsafeRawBufferPointer) -> Int {
        Self.field(.pages, of: self.firstPage(after: command)) * Page.size
    }

    package func changedBytes(by command: UnsafeRawBufferPointer) -> Int {
        guard let command = try? DatabaseCommand(command), command.changesPages else { return 0 }
        let earlier = command.basis.parts == 0 ? [] : self.state.parts
        let pages = earlier.reduce(PageChanges.pageCount(in: command.changes)) { count, part in
            count + part.withUnsafeBytes(PageChanges.pageCount)
        }
        return pages * Page.size
    }

    /// The first part of a commit begins with the first page, and so decides for all parts.
    private func firstPage(after command: UnsafeRawBufferPointer) -> Page? {
        let first = self.state.pages.first
        guard let command = try? DatabaseCommand(command), command.changesPages,
            let ranges = try? PageChanges.rangesOfFirstPage(in: command.changes)
        else { return first }
        let changed = Page(bytes: (first ?? .zeros).bytes)
        ranges.write(over: changed.bytes)
        return changed
    }

    /// Offsets in SQLite's header.
    private enum HeaderField: Int {
        case pages = 28
        case freePages = 36
    }

    private static func occupiedBytes(_ first: Page?) -> Int {
        (Self.field(.pages, of: first) - Self.field(.freePages, of: first)) * Page.size
    }

    private static func field(_ field: HeaderField, of first: Page?) -> Int {
        guard let first else { return 0 }
        defer { withExtendedLifetime(first) {} }
        return Int(UInt32(bigEndian: first.bytes.load(fromByteOffset: field.rawValue, as: UInt32.self)))
    }
}

extension DatabaseCommand {
    fileprivate var changesPages: Bool {
        self.action == .part || self.action == .commit || self.action == .commitAndRelease
    }
}
