package import Formats
package import Replication

/// Brings the pages of a snapshot together whose file is there: a peer's, which has just come, or this node's own, which is repaired.
/// What the heap has already is not asked for. A bad page is written anew where it lies, so that those who wait for it go on.
///
/// Who lets go of it abandons it. What a peer had sent by then is not asked for again by the next one, whichever snapshot that is of.
package final class PageGathering: SlotHolder {
    /// Rot comes in patches: so many pages after a bad one are looked at.
    private static let neighbours = 256

    /// Sent in place of a page that no node can read. The receiver goes on, and has that page as a bad one.
    package static let lostPage: [UInt8] = [0]

    /// Pages that have their slots, of a snapshot that never became whole.
    struct Remnant {
        let list: PageList
        let slots: [UInt32]

        func slot(of name: PageName, at position: Int) -> UInt32? {
            position < self.slots.count && self.list.names[position] == name ? self.slots[position] : nil
        }
    }

    private let shelf: PageShelf
    private var leavesRemnant: Bool
    private let failures: Int
    private let list: PageList
    private let index: LogIndex
    /// Where the pages begin in what peers send.
    private let fileBytes: Int
    private(set) var slots: [UInt32]
    /// All before it are there.
    private var position = 0
    private var suspectedUntil = 0
    private var page = [UInt8](repeating: 0, count: PageName.pageBytes)
    /// Bytes that were written.
    package private(set) var written = 0

    /// - Parameter isOwn: the pages were here. Where it is not known in which slots, all of the heap is read to find them.
    package init(_ list: PageList, at index: LogIndex, after fileBytes: Int, isOwn: Bool, on shelf: PageShelf) throws {
        self.list = list
        self.index = index
        self.fileBytes = fileBytes
        self.shelf = shelf
        self.failures = shelf.failures
        self.leavesRemnant = !isOwn
        let own = try shelf.find(list, at: index)
        let known = own.map { [$0] } ?? shelf.allPages
        self.slots = list.names.enumerated().map { position, name in
            known.place(of: name, at: position)?.slot ?? shelf.remnant?.slot(of: name, at: position) ?? PageShelf.noSlot
        }
        if isOwn, own == nil { self.search() }
        shelf.admit(self)
        try self.take([], at: UInt64(fileBytes))
    }

    deinit {
        guard self.leavesRemnant, self.failures == self.shelf.failures else { return }
        self.shelf.remnant = Remnant(list: self.list, slots: self.slots)
    }

    /// After the last piece of a peer's file, which was found to have this list. Nil where it names no pages.
    /// - Throws: `MalformedBytes` where that is not what the piece says.
    convenience init?(of piece: SnapshotPiece, _ list: PageList, on shelves: PageShelves) throws {
        let end = Int(piece.offset) + piece.bytes.count
        guard end + list.count * PageName.pageBytes == piece.size else {
            throw MalformedBytes("it is not the snapshot that was announced")
        }
        guard !list.isEmpty else { return nil }
        try self.init(list, at: piece.mark.index, after: end, isOwn: false, on: shelves.shelf(of: piece.group))
    }

    private func search() {
        var wanted = Dictionary(
            grouping: self.slots.indices.filter { self.slots[$0] == PageShelf.noSlot }, by: { self.list.names[$0].hash }
        )
        for slot in 0..<UInt32(clamping: self.shelf.heap.file.slotCount) where !wanted.isEmpty {
            self.page.withUnsafeMutableBytes { page in
                guard self.shelf.heap.file.read(into: page, at: slot) else { return }
                let hash = PageName(of: UnsafeRawBufferPointer(page), key: self.shelf.key).hash
                for position in wanted.removeValue(forKey: hash) ?? [] { self.slots[position] = slot }
            }
        }
    }

    /// Of the first bytes that a peer has to send; nil: all is there.
    package var wanted: UInt64? {
        self.position < self.slots.count ? UInt64(self.fileBytes + self.position * PageName.pageBytes) : nil
    }

    /// - Returns: `wanted`.
    /// - Throws: `MalformedBytes` where it was of no use.
    package func take(_ piece: SnapshotPiece) throws -> UInt64? {
        let before = self.wanted
        if piece.bytes == Self.lostPage, piece.offset == before {
            try self.skipPage()
        } else {
            try self.take(piece.bytes, at: piece.offset)
        }
        guard self.wanted != before else { throw MalformedBytes("a page is not the one that is named") }
        return self.wanted
    }

    private func skipPage() throws {
        if self.slots[self.position] == PageShelf.noSlot {
            self.slots[self.position] = self.shelf.takeSlot()
            try self.shelf.write([UInt8](repeating: 0, count: PageName.pageBytes), to: [self.slots[self.position]])
        }
        self.shelf.heap.doubt(
            PagePlace(position: self.position, slot: self.slots[self.position], name: self.list.names[self.position]))
        self.position += 1
        if let next = self.wanted { try self.take([], at: next) }
    }

    /// Takes a peer's bytes as far as they are right. Where `wanted` is the same afterwards, they were of no use.
    package func take(_ bytes: [UInt8], at offset: UInt64) throws {
        guard offset == self.wanted else { return }
        let first = self.position
        var (pages, targets): ([UInt8], [UInt32]) = ([], [])
        pages.reserveCapacity(bytes.count)
        while self.position < self.slots.count {
            let place = PagePlace(
                position: self.position, slot: self.slots[self.position], name: self.list.names[self.position])
            if self.isMissing(place) {
                let sent = bytes.dropFirst((self.position - first) * PageName.pageBytes).prefix(PageName.pageBytes)
                if sent.withUnsafeBytes(place.name.fits) {
                    pages += sent
                } else if place.slot != PageShelf.noSlot, self.read(place) {
                    // The disk has lost it, and the system's cache not yet.
                    pages += self.page
                } else {
                    break
                }
                if place.slot == PageShelf.noSlot { self.slots[self.position] = self.shelf.takeSlot() }
                targets.append(self.slots[self.position])
            }
            self.position += 1
        }
        try self.shelf.write(pages, to: targets)
        self.written += pages.count
    }

    private func isMissing(_ place: PagePlace) -> Bool {
        guard place.slot != PageShelf.noSlot else { return true }
        guard self.shelf.heap.isBad(place) || place.position < self.suspectedUntil && !self.read(place) else {
            return false
        }
        self.suspectedUntil = place.position + Self.neighbours
        return true
    }

    private func read(_ place: PagePlace) -> Bool {
        self.page.withUnsafeMutableBytes { self.shelf.heap.read(place, into: $0) }
    }

    /// Once nothing is wanted: all is durable when this returns.
    package func finish() throws {
        self.leavesRemnant = false
        _ = try self.shelf.file(self.list, at: self.slots, index: self.index, failures: self.failures)
    }
}
