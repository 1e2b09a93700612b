import Formats
package import Replication

/// The directory of a node's snapshots.
package protocol PageDirectory {
    /// Those that begin with the prefix.
    func names(_ prefix: String) -> [String]
    func has(_ name: String) -> Bool
    /// Nil: it is gone, or the disk cannot read it. Throws where the system could not look.
    func read(_ name: String) throws -> [UInt8]?
    /// Both are durable when they return.
    func replace(_ name: String, with bytes: [UInt8]) throws
    func remove(_ name: String) throws
    /// Makes it where there is none.
    func open(_ name: String) throws -> any SlotFile
}

/// Pages that cannot be had, or not be kept.
package struct PageFailure: Error, CustomStringConvertible {
    package let description: String
    init(_ description: String) { self.description = description }
}

/// The pages of the snapshots of all groups. Used by the thread that writes snapshots, and so is all that it hands out but
/// `StoredPages`.
package final class PageShelves {
    private let directory: any PageDirectory
    private let key: HashKey
    private var shelves: [GroupID: PageShelf] = [:]

    /// - Parameter key: of the cluster.
    package init(in directory: any PageDirectory, key: HashKey) { (self.directory, self.key) = (directory, key) }

    package func shelf(of group: GroupID) throws -> PageShelf {
        if let shelf = self.shelves[group], !shelf.heap.file.isRemoved { return shelf }
        self.shelves[group] = try PageShelf(group, in: self.directory, key: self.key)
        return self.shelves[group]!
    }

    /// Of a finished snapshot. Nil where it has none, as far as can be told.
    package func pages(of group: GroupID, at index: LogIndex) -> StoredPages? {
        self.hasHeap(group) ? (try? self.shelf(of: group))?.pages(at: index) : nil
    }

    /// A scrubber has found these bad, in a snapshot that may be gone by now.
    /// - Returns: whether one that is still there has any of them.
    package func doubt(_ places: [PagePlace], of group: GroupID) -> Bool {
        guard self.hasHeap(group), let shelf = try? self.shelf(of: group) else { return false }
        let filed = shelf.allPages
        let places = places.filter { place in filed.contains { $0.has(place) } }
        for place in places { shelf.heap.doubt(place) }
        return !places.isEmpty
    }

    /// Snapshots were removed: pages that they alone had make room. What the disk refuses is left for the next time.
    /// - Parameter isDropped: the group is gone.
    package func tidy(_ group: GroupID, isDropped: Bool = false) {
        guard self.hasHeap(group) else { return }
        try? self.shelf(of: group).tidy()
        guard isDropped else { return }
        // At once, whoever still has the file open.
        if let file = self.shelves.removeValue(forKey: group)?.heap.file { file.release(0..<file.slotCount) }
        try? self.directory.remove(PageList.heapName(group))
    }

    private func hasHeap(_ group: GroupID) -> Bool {
        self.shelves[group] != nil || self.directory.has(PageList.heapName(group))
    }
}

/// One group's heap, and who has which of its slots. A page is written into a slot that nobody has, and stays there for all later
/// snapshots until it changes. So a write that is torn harms nobody.
package final class PageShelf {
    let heap: PageHeap
    let key: HashKey
    private let group: GroupID
    private let directory: any PageDirectory

    /// A file of slots on the disk; `pages`, once its snapshot's list was read too.
    private struct Filed {
        var slots: [UInt32]
        var pages: StoredPages?
    }

    private struct Holder {
        weak var holder: (any SlotHolder)?
    }

    private var filed: [LogIndex: Filed] = [:]
    private var holders: [Holder] = []
    /// As of the last `count`, and what was handed out since. None below `lowestFree` is free.
    private var isTaken: [Bool] = []
    private var lowestFree = 0
    /// The system tells of lost writes once, to whoever asks first: they may have been another one's.
    private(set) var failures = 0
    /// Of a transfer that broke off, for the next one; until there is a new snapshot, or a write has failed.
    var remnant: PageGathering.Remnant?

    fileprivate init(_ group: GroupID, in directory: any PageDirectory, key: HashKey) throws {
        self.group = group
        self.directory = directory
        self.key = key
        self.heap = PageHeap(try directory.open(PageList.heapName(group)))
        let prefix = "\(group.rawValue)-"
        for name in directory.names(prefix) where name.hasSuffix(".slots") {
            guard let index = LogIndex(name.dropFirst(prefix.count).dropLast(".slots".count)) else { continue }
            self.filed[index] = Filed(slots: try directory.read(name).flatMap { try? PageList.read($0).slots } ?? [])
        }
    }

    // MARK: Snapshots' pages

    /// Of a snapshot whose file was read. Reads none of them.
    /// - Throws: where it is not known where they are, or the heap ends before them.
    package func pages(of list: PageList, at index: LogIndex) throws -> StoredPages {
        guard let pages = try self.find(list, at: index) else {
            throw PageFailure("\(PageList.slotsName(self.group, index)) is gone or bad")
        }
        guard Int(pages.slots.max() ?? 0) < self.heap.file.slotCount else {
            throw PageFailure("\(PageList.heapName(self.group)) ends early")
        }
        return pages
    }

    func find(_ list: PageList, at index: LogIndex) throws -> StoredPages? {
        if let pages = self.filed[index]?.pages, pages.list == list { return pages }
        guard let slots = try self.directory.read(PageList.slotsName(self.group, index)).flatMap(list.slots) else {
            return nil
        }
        let pages = self.keep(list, at: slots, index: index)
        let end = self.heap.file.slotCount
        for position in slots.indices where slots[position] >= end { self.heap.doubt(pages.place(position)) }
        return pages
    }

    fileprivate func pages(at index: LogIndex) -> StoredPages? {
        guard let filed = self.filed[index] else { return nil }
        if let pages = filed.pages { return pages }
        var list = PageList()
        guard let file = try? self.directory.read(SnapshotFormat.name(self.group, index)),
            (try? SnapshotFormat.read(file).blocks.forEach { try list.take($0) }) != nil
        else { return nil }
        return try? self.find(list, at: index)
    }

    /// The newest first.
    var allPages: [StoredPages] { self.filed.keys.sorted(by: >).compactMap(self.pages) }

    /// Makes pages durable, and then where they are. The snapshot's file gets its name after that.
    /// - Parameter failures: as they were when the first of them was written.
    func file(_ list: PageList, at slots: [UInt32], index: LogIndex, failures: Int) throws -> StoredPages {
        try self.attempt(self.heap.file.sync)
        guard failures == self.failures, !self.heap.file.isRemoved else {
            throw PageFailure("\(PageList.heapName(self.group)) may have lost pages that were written")
        }
        try self.directory.replace(PageList.slotsName(self.group, index), with: list.file(of: slots))
        self.remnant = nil
        return self.keep(list, at: slots, index: index)
    }

    private func keep(_ list: PageList, at slots: [UInt32], index: LogIndex) -> StoredPages {
        let pages = StoredPages(list, at: slots, in: self.heap, index: index)
        self.filed[index] = Filed(slots: slots, pages: pages)
        self.holders.append(Holder(holder: pages))
        return pages
    }

    /// A file of slots is gone for good before its slots are another's:
    ///
    /// 1. A snapshot's files are removed, and its slots written over. The power goes, and the files are back.
    /// 2. The next checkpoint finds a page's name in them, and would take that slot for it.
    fileprivate func tidy() throws {
        for index in self.filed.keys.sorted() where !self.directory.has(SnapshotFormat.name(self.group, index)) {
            try self.directory.remove(PageList.slotsName(self.group, index))
            self.filed[index] = nil
        }
        self.count()
        // The lowest free ones stay for the next checkpoints: to give room back and take it again holds up others' syncs.
        var kept = min(self.isTaken.count { $0 }, 1 << 16)
        var run = 0
        for slot in 0...self.isTaken.count {
            guard slot < self.isTaken.count, !self.isTaken[slot] else {
                if run >= 16 { self.heap.file.release(slot - run..<slot) }
                run = 0
                continue
            }
            if kept > 0 { kept -= 1 } else { run += 1 }
        }
    }

    // MARK: Slots

    /// Before somebody takes slots: it keeps them for as long as it lives. O(pages of all who have any).
    func admit(_ holder: any SlotHolder) {
        self.holders.append(Holder(holder: holder))
        self.count()
    }

    private func count() {
        self.holders.removeAll { $0.holder == nil }
        self.isTaken = Array(repeating: false, count: self.heap.file.slotCount)
        self.lowestFree = 0
        for slots in self.filed.values.filter({ $0.pages == nil }).map(\.slots)
            + self.holders.compactMap({ $0.holder?.slots }) + [self.remnant?.slots ?? []]
        {
            for slot in slots where slot != Self.noSlot { self.take(Int(slot)) }
        }
    }

    static let noSlot = UInt32.max

    private func take(_ slot: Int) {
        if slot >= self.isTaken.count { self.isTaken += repeatElement(false, count: slot + 1 - self.isTaken.count) }
        self.isTaken[slot] = true
    }

    /// The lowest that is free. O(1), on the whole.
    func takeSlot() -> UInt32 {
        while self.lowestFree < self.isTaken.count, self.isTaken[self.lowestFree] { self.lowestFree += 1 }
        self.take(self.lowestFree)
        return UInt32(self.lowestFree)
    }

    /// - Parameter slots: one for each of the pages. Neighbours are written together.
    func write(_ pages: [UInt8], to slots: [UInt32]) throws {
        guard !slots.isEmpty else { return }
        try pages.withUnsafeBytes { pages in
            var first = 0
            for end in 1...slots.count where end == slots.count || slots[end] != slots[end - 1] + 1 {
                let run = pages[first * PageName.pageBytes..<end * PageName.pageBytes]
                try self.attempt { try self.heap.write(UnsafeRawBufferPointer(rebasing: run), at: slots[first]) }
                first = end
            }
        }
        try self.attempt(self.heap.file.flush)
    }

    private func attempt(_ write: () throws -> Void) throws {
        do { try write() } catch {
            self.failures += 1
            self.remnant = nil
            throw error
        }
    }
}

extension [StoredPages] {
    /// Where one of these has that very page.
    func place(of name: PageName, at position: Int) -> PagePlace? {
        self.first { position < $0.count && $0.list.names[position] == name }?.place(position)
    }
}
