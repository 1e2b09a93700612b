import Formats

/// A database grows when it has more pages in use. So DELETE, DROP and taking the write lock pass when memory is full.
extension DatabaseMachine {
    package func growth(by command: UnsafeRawBufferPointer) -> Int {
        self.occupiedBytes(after: command) > Self.occupiedBytes(self.state.pages.first) ? command.count : 0
    }

    /// The first part of a commit begins with the first page, and so decides for all parts.
    package func occupiedBytes(after command: UnsafeRawBufferPointer) -> Int {
        let first = self.state.pages.first
        guard let command = try? DatabaseCommand(command),
            command.action == .part || command.action == .commit || command.action == .commitAndRelease,
            let ranges = try? PageChanges.rangesOfFirstPage(in: command.changes)
        else { return Self.occupiedBytes(first) }
        let changed = Page(bytes: (first ?? .zeros).bytes)
        ranges.write(over: changed.bytes)
        return Self.occupiedBytes(changed)
    }

    /// SQLite's header has the number of pages at offset 28, and of free ones at 36.
    private static func occupiedBytes(_ first: Page?) -> Int {
        guard let first else { return 0 }
        defer { withExtendedLifetime(first) {} }
        func field(_ offset: Int) -> Int {
            Int(UInt32(bigEndian: first.bytes.load(fromByteOffset: offset, as: UInt32.self)))
        }
        return (field(28) - field(36)) * Page.size
    }
}
