/// Changes the extents of a file in place. They always cover it without gaps, and each has one reference to its chunk.
struct ExtentEditor {
    private let machine: FilesMachine
    private let owner: UInt64
    private var record: FileRecord

    /// - Parameters:
    ///   - record: of a file that is being revised.
    ///   - keepsContents: false if the file is about to be emptied.
    init(_ machine: FilesMachine, _ record: FileRecord, keepsContents: Bool) {
        guard let owner = record.inode.extentsOwner else {
            fatalError("invariant broken: extents are edited outside a revision")
        }
        self.machine = machine
        self.record = record
        if !keepsContents, machine.countedList(of: owner, record) != nil {
            machine.release(list: owner)
            self.record.size = 0
            self.record.inode.holeBytes = 0
            self.owner = machine.newFile()
        } else {
            self.owner = machine.isShared(list: owner) ? machine.separate(list: owner) : owner
        }
        self.record.inode.extentsOwner = self.owner
        if let only = self.record.extent.take() { self.set(only, end: record.size) }
    }

    /// A sole extent goes back into the record.
    mutating func finish() -> FileRecord {
        if let (first, end) = self.extent(at: 0), end == self.record.size {
            self.set(nil, end: end)
            self.record.extent = first
        }
        return self.record
    }

    mutating func truncate(to size: UInt64) {
        guard size < self.record.size else { return }
        self.remove(size..<self.record.size)
        self.record.size = size
    }

    mutating func grow(to size: UInt64) {
        if size > self.record.size { self.insert(Extent.holes(size - self.record.size), at: self.record.size) }
    }

    /// - Parameter offset: nil for the end.
    mutating func write(_ extents: [Extent], at offset: UInt64?) {
        let start = offset ?? self.record.size
        let end = extents.reduce(start) { $0 + UInt64($1.length) }
        self.grow(to: start)
        if start < self.record.size { self.remove(start..<end) }
        self.insert(extents, at: start)
    }

    private mutating func insert(_ extents: [Extent], at start: UInt64) {
        var end = start
        for extent in extents {
            end += UInt64(extent.length)
            self.set(extent, end: end)
            self.record.inode.holeBytes += extent.holeBytes
        }
        self.record.size = max(self.record.size, end)
    }

    private mutating func remove(_ range: Range<UInt64>) {
        self.split(at: range.lowerBound)
        self.split(at: range.upperBound)
        while let (extent, end) = self.extent(at: range.lowerBound), end <= range.upperBound {
            self.set(nil, end: end)
            self.record.inode.holeBytes -= extent.holeBytes
            self.machine.release(extent.chunk)
        }
    }

    private func split(at offset: UInt64) {
        guard let (extent, end) = self.extent(at: offset), end - offset < UInt64(extent.length) else { return }
        let head = extent.length - UInt32(end - offset)
        self.set(Extent(chunk: extent.chunk, start: extent.start, length: head), end: offset)
        self.set(Extent(chunk: extent.chunk, start: extent.start + head, length: extent.length - head), end: end)
        self.machine.retain(extent.chunk)
        self.machine.wear.cuts += 1
    }

    /// The first that ends after `offset`.
    private func extent(at offset: UInt64) -> (Extent, end: UInt64)? {
        var found: (Extent, end: UInt64)?
        self.machine.forEachExtent(of: self.owner, self.record, from: offset) { extent, end in
            found = (extent, end)
            return false
        }
        return found
    }

    private func set(_ extent: Extent?, end: UInt64) {
        self.machine.map[Key.extent(self.owner, end: end)] = extent?.encoded
    }
}
