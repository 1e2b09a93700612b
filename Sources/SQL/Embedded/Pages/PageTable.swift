import Formats
package import PageStore
package import Replication

/// All pages of a database at one moment, numbered from 1: those of a snapshot, on the disk, and what has changed since. A value: a
/// copy costs nothing and stays as it is while the original goes on, since what both have is shared. So a reader, a checkpoint and a
/// transaction each simply have their own, and none waits for another.
package struct PageTable: Sendable {
    /// A database may have 16 GiB of pages. Page numbers from outside are checked against this count before memory is
    /// taken. A write beyond it finds the database full, and the import of a larger file fails with `54000`.
    package static let maxCount: UInt32 = 1 << 22

    package private(set) var stored: StoredPages?
    /// 64 branches of 32 pages each, and so on: a change copies the way to a page, not the table.
    private var branches: [[[PageChange?]?]?] = []
    /// Each transaction changes it.
    private var firstChange: PageChange? {
        didSet {
            let count = self.first.map { UInt32(bigEndian: $0.bytes.load(fromByteOffset: 28, as: UInt32.self)) }
            self.count = min(count ?? 0, Self.maxCount)
        }
    }
    /// See `forDraft`.
    private var ahead: [UInt32: PageChange]?
    private let cache: PageCache.Share?
    /// Pages in the database, as its first page says, and nothing else: a counter would be one more thing that can differ.
    package private(set) var count: UInt32 = 0
    package private(set) var changedPages = 0
    /// Memory that the changes take.
    package private(set) var changedBytes = 0

    /// A page cannot be had.
    package enum Failure: Error {
        /// It is bad on the disk, until it is repaired.
        case rotten
        /// Its bytes are not what they were where the change was made: this replica had another page before.
        case differs
    }

    /// - Parameter cache: nil: the table never rests on stored pages.
    package init(cache: PageCache? = nil) { self.cache = cache.map(PageCache.Share.init) }

    private subscript(number: UInt32) -> PageChange? {
        get {
            if number == 1 { return self.firstChange }
            if let change = self.ahead?[number] { return change }
            let place = Int(number - 1)
            return place >> 11 < self.branches.count ? self.branches[place >> 11]?[place >> 5 & 63]?[place & 31] : nil
        }
        set {
            guard number == 1 || self.ahead == nil else { return self.ahead![number] = newValue }
            let old = self[number]
            self.changedPages += (newValue == nil ? 0 : 1) - (old == nil ? 0 : 1)
            self.changedBytes += (newValue?.usedMemory ?? 0) - (old?.usedMemory ?? 0)
            guard number > 1 else { return self.firstChange = newValue }
            let place = Int(number - 1)
            let (branch, leaf) = (place >> 11, place >> 5 & 63)
            while self.branches.count <= branch { self.branches.append(nil) }
            if self.branches[branch] == nil { self.branches[branch] = Array(repeating: nil, count: 64) }
            if self.branches[branch]![leaf] == nil { self.branches[branch]![leaf] = Array(repeating: nil, count: 32) }
            self.branches[branch]![leaf]![place & 31] = newValue
        }
    }

    /// A copy for a writer, whose changes are few and will be dropped: they lie on top, and no branch is copied for them.
    var forDraft: PageTable {
        var table = self
        table.ahead = table.ahead ?? [:]
        return table
    }

    // MARK: Reading

    /// Always in memory. Nil: the database is empty.
    package var first: Page? { self.firstChange?.whole }

    /// May wait for the disk: not on the core loop. One that was never written is all zeros.
    package func page(_ number: UInt32) throws(Failure) -> Page {
        if let page = self.pageInMemory(number) { return page }
        let page = Page(bytes: nil)
        guard self.make(number, in: page.bytes) else { throw .rotten }
        guard self[number]?.fits(page.bytes) ?? true else { throw .differs }
        self.cache?.keep(page, number, as: self[number]?.version ?? self.stored!.hash(at: Int(number - 1))!)
        return page
    }

    package func pageInMemory(_ number: UInt32) -> Page? {
        if let change = self[number] { return change.whole ?? self.cache?.page(number, as: change.version) }
        guard let version = self.stored?.hash(at: Int(number - 1)) else { return .zeros }
        return self.cache?.page(number, as: version)
    }

    /// Of what the disk has, and the ranges.
    private func make(_ number: UInt32, in page: UnsafeMutableRawPointer) -> Bool {
        guard self.stored!.read(Int(number - 1), into: page) else { return false }
        guard let change = self[number] else { return true }
        change.write(over: page)
        if !change.fits(page) { self.noteDifference(in: number) }
        return true
    }

    /// Some page is known to be bad on the disk.
    package var isDamaged: Bool { self.stored?.isDamaged ?? false }

    /// A page that was found not to be what its writer had, in this table or a copy: none of them is to be read from any more.
    package var differing: UInt32? { self.cache?.differing }
    func noteDifference(in number: UInt32) { self.cache?.noteDifference(in: number) }

    // MARK: Changing

    /// - Parameter index: of the entry that brings it.
    package mutating func set(_ number: UInt32, to page: Page, index: LogIndex = 0) {
        self[number] = PageChange(page, index: index)
    }

    /// As the other table has it, where it is whole there.
    mutating func take(_ number: UInt32, from other: PageTable) { self[number] = other[number] }

    /// Never waits for the disk: ranges over a page that is not in memory are kept until somebody wants it.
    /// - Returns: false where the page is in memory, and does not come to that checksum.
    mutating func write(_ ranges: PageRanges, over number: UInt32, checksum: UInt32, index: LogIndex) -> Bool {
        let old = self[number]
        let page = (ranges.isWholePage ? .zeros : self.pageInMemory(number)).map { Page(bytes: $0.bytes) }
        if let page { ranges.write(over: page.bytes) }
        let fits = page.map { CRC32C.of($0.buffer) == checksum } ?? true
        if let page, ranges.isWholePage || old?.whole != nil || Int(number) > self.stored?.count ?? 0 {
            self.set(number, to: page, index: index)
            return fits
        }
        let change = PageChange(ranges, after: old, checksum: checksum, index: index)
        self[number] = change
        if let page, fits { self.cache?.keep(page, number, as: change.version) }
        return fits
    }

    /// What lay beyond the end counts as zeros when the database grows again, on every replica, whatever its disk has there.
    /// - Parameter last: what the count was before.
    mutating func dropBeyondEnd(last: UInt32, index: LogIndex = 0) {
        let count = self.count
        guard count < last else { return }
        let zeros = PageChange(.zeros, index: index)
        for number in count + 1...last { self[number] = zeros }
    }

    /// Changes that came later stay as they are, though they began on older pages: ranges are absolute bytes, and each has all
    /// since then. O(changed pages).
    package mutating func rest(on stored: StoredPages) {
        let (branches, first) = (self.branches, self.firstChange.take())
        self.stored = stored
        self.branches = []
        self.changedPages = 0
        self.changedBytes = 0
        self[1] = first
        for case let (high, branch?) in branches.enumerated() {
            for case let (middle, leaf?) in branch.enumerated() {
                for case let (low, change?) in leaf.enumerated() {
                    if change.index > stored.index { self[UInt32(high << 11 | middle << 5 | low) + 1] = change }
                }
            }
        }
    }
}

extension PageTable: PageSource {
    package func isChanged(at position: Int) -> Bool {
        position >= self.stored?.count ?? 0 || self[UInt32(position + 1)] != nil
    }

    /// Past the cache, so that what is written does not depend on who has read what. A page that differs is written as it is:
    /// the replicas' digests tell who is right.
    package func copy(at position: Int, to page: UnsafeMutableRawPointer) -> Bool {
        let number = UInt32(position + 1)
        guard let whole = self[number]?.whole ?? (position < self.stored?.count ?? 0 ? nil : .zeros) else {
            return self.make(number, in: page)
        }
        page.copyMemory(from: whole.bytes, byteCount: Page.size)
        return true
    }
}
