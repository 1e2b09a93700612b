import Formats
import PageStore
import Pages
import Replication

/// A node's snapshots of one group, in memory.
final class MemoryDisk: PageDirectory {
    final class Heap: SlotFile, @unchecked Sendable {
        // @unchecked: a test has one thread.
        var bytes: [UInt8] = []
        var (pagesRead, pagesWritten, pagesReleased) = (0, 0, 0)
        var failsSync = false
        var isRemoved: Bool { false }
        var slotCount: Int { self.bytes.count / Page.size }

        func read(into pages: UnsafeMutableRawBufferPointer, at slot: UInt32) -> Bool {
            guard slot < self.slotCount else { return false }
            self.bytes.withUnsafeBytes {
                pages.baseAddress!.copyMemory(from: $0.baseAddress! + Int(slot) * Page.size, byteCount: pages.count)
            }
            self.pagesRead += 1
            return true
        }

        func write(_ pages: UnsafeRawBufferPointer, at slot: UInt32) {
            let start = Int(slot) * Page.size
            self.bytes += [UInt8](repeating: 0, count: max(0, start + pages.count - self.bytes.count))
            self.bytes.withUnsafeMutableBytes {
                ($0.baseAddress! + start).copyMemory(from: pages.baseAddress!, byteCount: pages.count)
            }
            self.pagesWritten += pages.count / Page.size
        }

        func flush() {}
        func sync() throws { if self.failsSync { throw MalformedBytes("the disk refuses") } }

        func release(_ slots: Range<Int>) {
            [UInt8](repeating: 0, count: slots.count * Page.size).withUnsafeBytes {
                self.write($0, at: UInt32(slots.lowerBound))
            }
            self.pagesWritten -= slots.count
            self.pagesReleased += slots.count
        }
    }

    let heap = Heap()
    var files: [String: [UInt8]] = [:]
    private var indexes: [LogIndex] = []
    private(set) lazy var shelves = self.restart()
    var shelf: PageShelf { get throws { try self.shelves.shelf(of: .default) } }

    func names(_ prefix: String) -> [String] { Array(self.files.keys).filter { $0.hasPrefix(prefix) } }
    func has(_ name: String) -> Bool { Array(self.files.keys).contains(name) }
    func read(_ name: String) -> [UInt8]? { self.files[name] }
    func replace(_ name: String, with bytes: [UInt8]) { self.files[name] = bytes }
    func remove(_ name: String) { self.files[name] = nil }
    func open(_ name: String) -> any SlotFile { self.heap }

    func restart() -> PageShelves { PageShelves(in: self, key: HashKey(low: 1, high: 2)) }

    func write(_ table: PageTable, at index: LogIndex) throws -> StoredPages {
        let writeBack = PageWriteBack(on: try self.shelf)
        var next = 0
        while next < table.count {
            let stretch = PageStretch(of: table, from: next, count: Int(table.count), maxBytes: 20_000)
            try writeBack.write(stretch)
            next = stretch.positions.upperBound
        }
        self.files[SnapshotFormat.name(.default, index)] = []
        self.indexes.append(index)
        return try writeBack.finish(at: index)
    }

    func remove(below index: LogIndex) {
        for old in self.indexes where old < index { self.files[SnapshotFormat.name(.default, old)] = nil }
        self.shelves.tidy(.default)
    }
}
