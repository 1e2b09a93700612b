package import Replication
import Synchronization

/// A file of slots that take one page each. Any thread reads; one writes.
package protocol SlotFile: Sendable {
    /// Up to its end, used or not.
    var slotCount: Int { get }
    /// Somebody has removed it: what is written now is gone with the process.
    var isRemoved: Bool { get }
    /// Whole pages, from a slot on. False where not all of them came.
    func read(into pages: UnsafeMutableRawBufferPointer, at slot: UInt32) -> Bool
    func write(_ pages: UnsafeRawBufferPointer, at slot: UInt32) throws
    /// Sends what was written on its way to the disk, once what went before has arrived: others' syncs wait behind it.
    func flush() throws
    func sync() throws
    /// Gives the room back to the file system.
    func release(_ slots: Range<Int>)
}

/// The pages of all snapshots of a group on this node's disk, and which of them were found bad.
final class PageHeap: Sendable {
    let file: any SlotFile
    private let bad = Mutex<[UInt32: PagePlace]>([:])
    private let mendings = Atomic(0)

    init(_ file: any SlotFile) { self.file = file }

    /// A bad one is noted, unless it may have been mended since:
    ///
    /// 1. A reader finds the page bad. The repair that another one has brought about writes it, and takes the note away.
    /// 2. The reader would note it again, and the same rot be repaired and booked twice.
    func read(_ place: PagePlace, into page: UnsafeMutableRawBufferPointer) -> Bool {
        while true {
            let before = self.mendings.load(ordering: .acquiring)
            if self.file.read(into: page, at: place.slot), place.name.fits(UnsafeRawBufferPointer(page)) { return true }
            let isNoted = self.bad.withLock { bad in
                guard self.mendings.load(ordering: .acquiring) == before else { return false }
                bad[place.slot] = place
                return true
            }
            if isNoted { return false }
        }
    }

    func doubt(_ place: PagePlace) { self.bad.withLock { $0[place.slot] = place } }
    func isBad(_ place: PagePlace) -> Bool { self.bad.withLock { $0[place.slot] == place } }
    func hasBad(where isOfInterest: (PagePlace) -> Bool) -> Bool {
        self.bad.withLock { $0.values.contains(where: isOfInterest) }
    }

    func write(_ pages: UnsafeRawBufferPointer, at first: UInt32) throws {
        try self.file.write(pages, at: first)
        self.bad.withLock { bad in
            guard !bad.isEmpty else { return }
            for slot in first..<first + UInt32(pages.count / PageName.pageBytes)
            where bad.removeValue(forKey: slot) != nil {
                self.mendings.add(1, ordering: .releasing)
            }
        }
    }
}

/// As long as one lives, nothing else is written into its slots.
protocol SlotHolder: AnyObject {
    var slots: [UInt32] { get }
}

/// The pages of one snapshot. They stay on the disk for as long as anybody has this, also where the snapshot is gone.
package final class StoredPages: Sendable, SlotHolder {
    package let index: LogIndex
    package let list: PageList
    let slots: [UInt32]
    let heap: PageHeap

    init(_ list: PageList, at slots: [UInt32], in heap: PageHeap, index: LogIndex) {
        self.list = list
        self.slots = slots
        self.heap = heap
        self.index = index
    }

    package var count: Int { self.slots.count }
    package var usedMemory: Int { self.count * (MemoryLayout<PageName>.stride + 4) }

    /// Equal only for equal pages. Nil beyond the end.
    package func hash(at position: Int) -> Hash128? { position < self.count ? self.list.names[position].hash : nil }

    /// Waits for the disk: not on the core loop.
    /// - Returns: false where the page is bad. `isDamaged` says so from then on, until it is mended where it lies.
    package func read(_ position: Int, into page: UnsafeMutableRawPointer) -> Bool {
        self.heap.read(
            self.place(position), into: UnsafeMutableRawBufferPointer(start: page, count: PageName.pageBytes))
    }

    /// Some page is known to be bad. O(1) where none of the heap is.
    package var isDamaged: Bool { self.heap.hasBad(where: self.has) }

    func has(_ place: PagePlace) -> Bool { place.position < self.count && self.place(place.position) == place }

    func place(_ position: Int) -> PagePlace {
        PagePlace(position: position, slot: self.slots[position], name: self.list.names[position])
    }

    /// To a peer the pages, in their order, follow the snapshot's file as if they stood in it.
    /// - Parameter offset: from the end of the file.
    /// - Returns: whole pages, as far as they are good; nil where the first is not, or begins elsewhere.
    package func bytes(at offset: UInt64, atMost limit: Int) -> [UInt8]? {
        let (first, rest) = Int(clamping: offset).quotientAndRemainder(dividingBy: PageName.pageBytes)
        guard rest == 0, first < self.count else { return nil }
        let end = min(self.count, first + max(1, limit / PageName.pageBytes))
        let bytes = [UInt8](unsafeUninitializedCapacity: (end - first) * PageName.pageBytes) { buffer, filled in
            for position in first..<end {
                guard self.read(position, into: buffer.baseAddress! + filled) else { break }
                filled += PageName.pageBytes
            }
        }
        return bytes.isEmpty ? nil : bytes
    }
}
