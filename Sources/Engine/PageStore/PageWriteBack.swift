package import Replication

/// The pages of a checkpoint, on their way to the disk: those that have changed. Who lets go of it abandons it.
package final class PageWriteBack: SlotHolder {
    private let shelf: PageShelf
    private let failures: Int
    /// Snapshots that do not count yet have pages that the state still holds for changed.
    private let known: [StoredPages]
    private var names: [PageName] = []
    private(set) var slots: [UInt32] = []

    package init(on shelf: PageShelf) {
        self.shelf = shelf
        self.failures = shelf.failures
        self.known = shelf.allPages
        shelf.admit(self)
    }

    /// - Throws: what the disk refuses; `PageFailure` where a page was changed in part, and the rest of it is bad.
    package func write(_ stretch: PageStretch) throws {
        invariant(stretch.positions.lowerBound == self.slots.count, "\(stretch.positions) after \(self.slots.count)")
        let stored = stretch.source.stored.flatMap { $0.heap === self.shelf.heap ? $0 : nil }
        var page = [UInt8](repeating: 0, count: PageName.pageBytes)
        var (pages, targets): ([UInt8], [UInt32]) = ([], [])
        pages.reserveCapacity(stretch.bytes)
        for position in stretch.positions {
            if let stored, !stretch.source.isChanged(at: position) {
                self.add(stored.list.names[position], stored.slots[position])
                continue
            }
            guard page.withUnsafeMutableBytes({ stretch.source.copy(at: position, to: $0.baseAddress!) }) else {
                throw PageFailure("page \(position + 1) is bad on the disk")
            }
            let name = page.withUnsafeBytes { PageName(of: $0, key: self.shelf.key) }
            if let place = self.known.place(of: name, at: position), !self.shelf.heap.isBad(place) {
                self.add(name, place.slot)
                continue
            }
            targets.append(self.shelf.takeSlot())
            pages += page
            self.add(name, targets.last!)
        }
        try self.shelf.write(pages, to: targets)
    }

    private func add(_ name: PageName, _ slot: UInt32) {
        self.names.append(name)
        self.slots.append(slot)
    }

    /// They are durable when this returns. Their list's blocks are to end the snapshot's file.
    package func finish(at index: LogIndex) throws -> StoredPages {
        try self.shelf.file(PageList(self.names), at: self.slots, index: index, failures: self.failures)
    }
}
